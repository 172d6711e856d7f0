"""The Kikuchi line in the bright-field disc, found blind."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage, optimize

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.bands.in_pattern import Band, find_bands, find_filling_band
from hyperspy_stereo.scan.dead_pixels import without_lost_frames
from hyperspy_stereo.scan.descan import mean_pattern
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.line_shifts import white_noise
from hyperspy_stereo.scan.projection import project

if TYPE_CHECKING:
    from dask.array import Array

CELLS = 20  # across the disc, narrow enough for the band
# Relative noise of a cell, that of some twenty electrons: above it, larger cells do better.
NOISY = 0.2
SIGNIFICANT = 12  # least F of the band against an even map
MIDDLE_PX = 128  # side of the part of a scan whose contrast is read where the band is known
RIVAL_POWER = 0.5  # of the strongest band in the mean pattern; others above it compete with it
RIVAL_MARGIN = 1.5  # by which a rival must explain the contrast better than the strongest band
# Contrast overrules the mean pattern if it varies so much over the disc, and fits so much better.
CLEAR_MODULATION, CONTRAST_MARGIN = 0.6, 4.0
MIN_BROAD_RADII = 0.12  # width of the contrast in a disc that is hardly wider than the band
SMALL_PROBE_MRAD = 17.0  # a smaller disc is hardly wider than a usual band
PATTERN_SIGMA_DEG = 0.3  # usual error of an azimuth from the mean pattern
PIXELS_PER_BATCH = 100_000  # of the images that are filtered in one call


def kikuchi_azimuth(
    stack: np.ndarray | Array,
    disc: Disc,
    descan: np.ndarray | None = None,
    odd: np.ndarray | None = None,
    pattern: np.ndarray | None = None,
    convergence_angle: float = np.inf,
) -> tuple[float, dict]:
    """Measure the direction and position of the Kikuchi band that shows the dislocations.

    Direction and edges are those of the strongest band in the mean pattern. Where it shows none,
    two alike, or only such as the contrast does not follow, and for the position of the line, the
    contrast of the scan decides.

    Dislocations show only in parts of the disc near the Bragg condition: their contrast is constant
    along the Kikuchi line and falls off across it. The disc is cut into cells, and a Gaussian band
    is fitted to the relative variance of their band-passed images. White noise is measured in each
    image and subtracted, so that the gain of the detector need not be known.

    Parameters
    ----------
    stack
        (Ny, Nx, H, W) counts, NumPy or dask (one pass); at least 16 x 16 positions.
    disc, descan, odd
        From `fit_disc` and `fit_descan`, and (H, W) bool, dead pixels to leave out.
    pattern
        (H, W) mean pattern, if it is known; else it takes one more pass.
    convergence_angle
        Semi-angle in mrad. Under a small probe, one band fills the disc, and is found by that.

    Returns
    -------
    azimuth : float
        Degrees in detector axes (x right, y down), in [0, 180).
    band : dict
        ``w0``: offset of the line from the disc centre along its normal (-sin, cos), px.
        ``width``: standard deviation of the contrast across it, px. ``azimuth_sigma`` (degrees),
        ``w0_sigma`` (px): standard errors. ``significance``: F of the band against an even map.
        ``modulation``: how much the contrast varies over the disc, 0 (even) to 1.
        ``edges``: offsets of the band's two edges, px, if the mean pattern shows them.

    Raises
    ------
    ValueError
        If there is no band: give the azimuth, or g, instead.

    Warns
    -----
    UserWarning
        If two bands are about equally strong.

    References
    ----------
    J. Immerkaer, Comput. Vis. Image Underst. 64 (1996) 300 (the noise measurement).

    Examples
    --------
    >>> from hyperspy_stereo.scan import fit_disc
    >>> from hyperspy_stereo.simulation import simulate_scan
    >>> scan = simulate_scan((48, 48), (32, 32), seed=2)
    >>> azimuth, band = kikuchi_azimuth(scan.stack, fit_disc(scan.stack.sum((0, 1))))
    >>> abs(azimuth - scan.kikuchi_azimuth) < 3
    True
    """
    if getattr(stack, "ndim", 0) != 4 or min(stack.shape[:2]) < 16:
        raise ValueError(
            "kikuchi_azimuth needs a scan (Ny, Nx, H, W) of at least 16 x 16 positions; got shape "
            f"{getattr(stack, 'shape', None)}. Give the azimuth instead."
        )
    pattern = mean_pattern(stack) if pattern is None else pattern
    is_small = convergence_angle < SMALL_PROBE_MRAD
    filling = find_filling_band(pattern, disc, odd) if is_small else None
    bands = find_bands(pattern, disc, odd) if filling is None else [filling]
    if not bands:
        return _band_of_contrast(*_contrast_of_cells(stack, disc, descan, odd), disc)
    # The descan is the same about the middle of the scan.
    cuts = [max((n - MIDDLE_PX) // 2, 0) for n in stack.shape[:2]]
    middle = tuple(slice(cut, n - cut) for cut, n in zip(cuts, stack.shape[:2], strict=True))
    centres, maps = _contrast_of_cells(stack[middle], disc, descan, odd)
    rivals = [band for band in bands if band.power >= RIVAL_POWER * bands[0].power]
    if filling is None and _is_contrast_elsewhere(rivals, centres, maps[0]):
        with suppress(ValueError):  # the quarters of the scan do not agree on it
            return _band_of_contrast(centres, maps, disc)
    return _band_of_pattern(rivals, centres, maps[0], disc)


def _is_contrast_elsewhere(bands: list[Band], centres: np.ndarray, variance: np.ndarray) -> bool:
    """Return whether the contrast clearly follows none of the strong bands of the mean pattern.

    A small disc is no wider than the band of g, which then looks like shading. The sharpest stripe
    in it may be the line of a weak reflection.
    """
    _, free = _fit_band(centres, variance)
    # Narrow contrast is that of a band which crosses the right one in a large disc.
    if free["modulation"] < CLEAR_MODULATION or free["width"] < MIN_BROAD_RADII:
        return False
    along_bands = max(_fit_band(centres, variance, b.azimuth)[1]["significance"] for b in bands)
    return bool(free["significance"] > CONTRAST_MARGIN * along_bands)


def _band_of_pattern(
    rivals: list[Band], centres: np.ndarray, variance: np.ndarray, disc: Disc
) -> tuple[float, dict]:
    """Choose among the bands of the mean pattern, and find where along its normal contrast is."""
    fits = [_fit_band(centres, variance, band.azimuth)[1] for band in rivals]
    significance = np.array([fit["significance"] for fit in fits])
    significance[0] = max(RIVAL_MARGIN * significance[0], SIGNIFICANT)
    chosen = int(significance.argmax())
    band, figures = rivals[chosen], fits[chosen]
    if len(rivals) > 1:
        listed = ", ".join(f"{rival.azimuth:.0f}" for rival in rivals)
        report_doubt(
            f"Kikuchi bands of similar strength cross the disc at {listed} degrees, as near a zone "
            f"axis; the one at {band.azimuth:.0f} degrees shows most contrast and is taken. Give "
            "another by calibrate_kikuchi(azimuth=...), or tilt the specimen some degrees further "
            "along the band that you want.",
            CalibrationWarning,
        )
    for length in ("w0", "width", "w0_sigma"):
        figures[length] *= disc.radius
    width = band.edges[1] - band.edges[0]
    if figures["significance"] < SIGNIFICANT or abs(figures["w0"] - band.centre) > width:
        figures |= {"w0": band.centre, "width": width}
    return band.azimuth, figures | {"azimuth_sigma": PATTERN_SIGMA_DEG, "edges": list(band.edges)}


def _contrast_of_cells(
    stack: np.ndarray | Array, disc: Disc, descan: np.ndarray | None, dead: np.ndarray | None
) -> tuple[np.ndarray, np.ndarray]:
    """Return the centres (n, 2) of cells of the disc, and their `contrast_maps`."""
    labels, _ = square_cells(disc, stack.shape[2:], CELLS, dead)
    middle = tuple(slice(max(n // 2 - 16, 0), n // 2 + 16) for n in stack.shape[:2])
    some = bin_patterns(stack[middle], labels)
    noise = np.median([white_noise(v) / max(v.mean(), 1e-12) for v in some])
    fits = np.sqrt(2**28 / (12 * stack.shape[0] * stack.shape[1]))  # 256 MB of images at once
    across = int(np.clip(min(fits, CELLS * NOISY / max(noise, 1e-12)), 8, CELLS))
    labels, centres = square_cells(disc, stack.shape[2:], across, dead)
    maps = contrast_maps(bin_patterns(stack, labels, descan))
    used = np.isfinite(maps[0])
    if used.sum() < 20:
        raise ValueError(
            f"Only {used.sum()} cells of the disc have counts. Check the disc (centre "
            f"{disc.centre}, radius {disc.radius:.1f} px) against the mean pattern."
        )
    return centres[used], maps[:, used]


def _band_of_contrast(centres: np.ndarray, maps: np.ndarray, disc: Disc) -> tuple[float, dict]:
    """Find the band from where in the disc the contrast is, and nothing else."""
    azimuth, band = _fit_band(centres, maps[0])
    # Neighbouring cells see the same lines, so that the formal error of the fit is too good: the
    # quarters of the scan see others. Those without any do not count.
    quarters = [_fit_band(centres, part) for part in maps[1:] if np.ptp(part) > 0]
    off = [(a - azimuth + 90) % 180 - 90 for a, b in quarters if b["significance"] >= SIGNIFICANT]
    if off:
        spread = float(1.4826 * np.median(np.abs(off)) / np.sqrt(len(off)))
        band["azimuth_sigma"] = max(band["azimuth_sigma"], spread)
    if (
        band["significance"] < SIGNIFICANT
        or band["modulation"] < 0.4
        or not band["azimuth_sigma"] < 12
    ):
        raise ValueError(
            "No Kikuchi band can be seen: the contrast is about even over the disc (it varies by "
            f"{band['modulation']:.0%}, F = {band['significance']:.1f}, azimuth uncertain by "
            f"{min(band['azimuth_sigma'], 90):.0f} degrees). Give the azimuth of the Kikuchi line, "
            "or the direction of g (the line is perpendicular to g); if the specimen is far from "
            "every Bragg condition, tilt it until a band runs through the disc."
        )
    for length in ("w0", "width", "w0_sigma"):
        band[length] *= disc.radius
    return azimuth, band


def square_cells(
    disc: Disc, shape: tuple[int, int], across: int, dead: np.ndarray | None = None
) -> tuple[np.ndarray, np.ndarray]:
    """Cut the disc into square cells: labels (H, W), -1 outside, and centres in disc radii."""
    size = max(1, round(2 * disc.radius / across))
    y, x = np.indices(shape)
    u, v = (x - disc.centre[0]) / disc.radius, (y - disc.centre[1]) / disc.radius
    column = np.floor((x - disc.centre[0]) / size + 0.5).astype(int)
    row = np.floor((y - disc.centre[1]) / size + 0.5).astype(int)
    inside = np.hypot(u, v) < 0.92
    if dead is not None:
        inside &= ~dead
    labels = np.full(inside.shape, -1, np.int32)
    keys = np.stack([row[inside], column[inside]])
    _, index, counts = np.unique(keys, axis=1, return_inverse=True, return_counts=True)
    kept = counts >= min(0.5 * size * size, int(counts.max()))
    labels[inside] = np.where(kept, np.cumsum(kept) - 1, -1)[index.ravel()]
    cells = np.arange(labels.max() + 1)
    return labels, np.stack([ndimage.mean(c, labels, cells) for c in (u, v)], axis=1)


def bin_patterns(
    stack: np.ndarray | Array, labels: np.ndarray, descan: np.ndarray | None = None
) -> np.ndarray:
    """Sum every pattern over labelled groups of pixels, in one pass."""
    # Masks of floats follow the descan by fractions of a pixel; float16 takes the least memory.
    masks = (labels == np.arange(labels.max() + 1)[:, None, None]).astype(np.float16)
    return without_lost_frames(np.asarray(project(stack, masks, descan)).astype(np.float32))


def contrast_maps(views: np.ndarray) -> np.ndarray:
    """Relative variance of images (n, Ny, Nx) at the scale of lines, less noise; NaN if dark."""
    height, width = (n // 2 for n in views.shape[1:])  # of images binned by two
    margin = 2 if min(height, width) >= 12 else 1
    # The whole scan, and its quarters where they are large enough to count on their own.
    areas = [np.s_[margin:-margin, margin:-margin]]
    if min(height, width) >= 24:
        rows, columns = (
            (slice(margin, n // 2 - margin), slice(n // 2 + margin, -margin))
            for n in (height, width)
        )
        areas += [(row, column) for row in rows for column in columns]

    def band_passed(image):
        """Between blurs of 1 and 4 px of the scan, and the wider blur."""
        coarse = ndimage.gaussian_filter(image, 2.0, mode="nearest", axes=(-2, -1))
        return ndimage.gaussian_filter(image, 0.5, mode="nearest", axes=(-2, -1)) - coarse, coarse

    impulse = np.zeros((33, 33))
    impulse[16, 16] = 1
    noise_share = float((band_passed(impulse)[0] ** 2).sum()) / 4
    maps = np.full((len(areas), len(views)), np.nan)
    views = views[:, : 2 * height, : 2 * width]
    means = views.mean(axis=(1, 2), dtype=np.float64)
    lit, n_at_once = np.flatnonzero(means > 0), max(PIXELS_PER_BATCH // views[0].size, 1)
    for first in range(0, len(lit), n_at_once):
        batch = lit[first : first + n_at_once]
        some = views[batch]
        pairs = some[:, ::2] + some[:, 1::2]
        passed, local = band_passed((pairs[..., ::2] + pairs[..., 1::2]) / 4)
        # relative to the local mean: a thicker, darker part counts as much as a bright one
        local = np.maximum(local, 0.05 * means[batch, None, None], dtype=local.dtype)
        passed /= local
        # second differences along both axes are blind to lines and ramps, not to noise
        padded = np.pad(some, ((0, 0), (1, 1), (1, 1)), mode="edge")
        rough = np.abs(np.diff(np.diff(padded, 2, axis=1), 2, axis=2))
        rough = (rough / local.repeat(2, axis=1).repeat(2, axis=2)).reshape(-1, height, 2, width, 2)
        for a, (row, column) in enumerate(areas):
            # the middle half, as a median alone jumps by a sixth where a cell holds an electron
            sizes = np.sort(rough[:, row, :, column].reshape(len(batch), -1))
            quarter = sizes.shape[1] // 4
            middle = sizes[:, quarter : sizes.shape[1] - quarter].mean(axis=1)
            noise = middle / 0.6932 / 6  # of a normal distribution; 6: of the operator
            variance = passed[:, row, column].var(axis=(1, 2), dtype=np.float64)
            maps[a, batch] = variance - noise_share * noise**2
    return maps


def _fit_band(
    centres: np.ndarray, variance: np.ndarray, azimuth: float | None = None
) -> tuple[float, dict]:
    """Fit a Gaussian band and an even floor: azimuth in degrees, the band's figures in radii."""
    x, y = centres.T

    def band(angle, w0, width):
        # square of the contrast's Gaussian: variance goes as contrast squared
        return np.exp(-(((y * np.cos(angle) - x * np.sin(angle) - w0) / width) ** 2))

    def fitted(parameters):
        shape = band(*parameters)
        design = np.column_stack([shape, np.ones_like(shape)])
        amplitude, floor = np.linalg.lstsq(design, variance, rcond=None)[0]
        return amplitude * shape + floor, amplitude

    angles = np.deg2rad(np.arange(0, 180, 6.0) if azimuth is None else [azimuth])
    grid = np.meshgrid(angles, np.arange(-0.8, 0.81, 0.1), (0.15, 0.25, 0.4, 0.6))
    trials = np.stack([axis.ravel() for axis in grid])
    shapes = band(*trials[..., None])
    shapes -= shapes.mean(axis=1, keepdims=True)
    rest = variance - variance.mean()
    start = trials[:, np.argmax(shapes @ rest / (np.linalg.norm(shapes, axis=1) + 1e-12))]
    scale = variance.std() + 1e-300

    def residual(parameters):
        return (variance - fitted(parameters)[0]) / scale

    bounds = ([-np.inf, -1.5, 0.08], [np.inf, 1.5, 2.0])
    if azimuth is not None:  # it is held
        bounds[0][0], bounds[1][0] = angles[0], angles[0] + 1e-6
    noise = 1.4826 * np.median(np.abs(residual(start))) + 1e-9
    fit = optimize.least_squares(residual, start, bounds=bounds, loss="soft_l1", f_scale=2 * noise)
    # the error is that of the weighted problem, scaled by what is left over
    left = float(np.sum(residual(fit.x) ** 2)) / max(len(variance) - 5, 1)
    sigma = np.sqrt(np.diag(np.linalg.pinv(fit.jac.T @ fit.jac)) * left)
    modelled, amplitude = fitted(fit.x)
    even = float(rest @ rest) / scale**2
    gain = (even / left - max(len(variance) - 5, 1)) / 3 if amplitude > 0 else 0.0
    angle, w0, width = fit.x
    half_turns = np.floor(np.rad2deg(angle) / 180)
    low, high = max(float(modelled.min()), 0.0), max(float(modelled.max()), 1e-300)
    return float(np.rad2deg(angle) - 180 * half_turns), {
        "w0": float(-w0 if half_turns % 2 else w0),  # the normal reverses with the line
        "width": float(width),
        "azimuth_sigma": float(np.rad2deg(sigma[0])),
        "w0_sigma": float(sigma[1]),
        "significance": float(gain),
        "modulation": 1 - low / high,
    }
