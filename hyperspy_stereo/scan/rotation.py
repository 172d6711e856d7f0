"""Rotation between the scan and the detector, from the data themselves."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import pairwise
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage

from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.dead_pixels import without_lost_frames
from hyperspy_stereo.scan.detectors import incidence_of
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.kikuchi import bin_patterns, square_cells
from hyperspy_stereo.scan.light_field import light_field_masks
from hyperspy_stereo.scan.line_shifts import (
    LineShifts,
    band_pass,
    common_motion,
    measure_line_shifts,
    relative_to_background,
)
from hyperspy_stereo.scan.parallax import parallax_direction
from hyperspy_stereo.scan.projection import project
from hyperspy_stereo.scan.refocusing.disc_parallax import disc_parallax

if TYPE_CHECKING:
    from dask.array import Array


LIKE = 0.9  # correlation over the band: 0.96 and more if only its strength varies, else below 0.6
UNCERTAIN, UNKNOWN = 3.5, 20.0  # degrees
# Rows along the Kikuchi line, disc radii: the excitation error is about even over their height.
N_ROWS, ROW_HEIGHT = 7, 0.12
# Views along the line, and the part of the disc that they fill, disc radii.
N_COLUMNS, REACH = 11, 0.9
CELLS_WITHOUT_BAND = 10  # across the disc


@dataclass(frozen=True)
class RotationFit:
    """Scan-to-detector rotation.

    Attributes
    ----------
    angle
        Degrees: incidence in the scan = R(angle) @ incidence on the detector (its y negated first
        for a flipped scan). In (-180, 180] if the sign of the defocus was given, else (-90, 90].
    sigma
        Standard error, degrees: from leaving out one line at a time, or from a bootstrap.
    defocus
        Median depth of the lines from the focus plane, in the unit of the pixel size; positive
        beyond the crossover of the probe (overfocus).
    residual
        Shift at right angles to the parallax that stays unexplained at the rim of the used
        incidences, scan px: its median over the points, or its standard deviation over the windows.
    n_points, n_lines
        How much was used: points on lines, or windows of the image and no line.
    """

    angle: float
    sigma: float
    defocus: float
    residual: float
    n_points: int
    n_lines: int


def scan_rotation(
    stack: np.ndarray | Array,
    disc: Disc,
    kikuchi_azimuth: float,
    band: dict | None = None,
    *,
    descan: np.ndarray | None = None,
    convergence_angle: float = 1.0,
    pixel_size: float = 1.0,
    scan_flip: bool = False,
    defocus_sign: int | None = None,
    max_shift: float = 12.0,
    odd: np.ndarray | None = None,
    warn: bool = True,
) -> RotationFit:
    """Measure the rotation between scan and detector from a 4D-STEM scan of lines.

    Views along the Kikuchi line differ by parallax alone. The rotation is the one with which they
    can be refocused best, each part of the image on a depth of its own. Where the band has no sharp
    edges and the picture keeps its shape all over it, parallax across the band can be used, too:
    then `fit_rotation` follows the lines through views from the whole band.

    Parameters
    ----------
    stack
        (Ny, Nx, H, W) counts, NumPy or dask.
    disc, descan, odd
        From `fit_disc` and `fit_descan`, and (H, W) bool, dead pixels to leave out.
    kikuchi_azimuth, band
        From `kikuchi_azimuth`. Without `band` the line passes through the disc centre, and the
        band is 0.35 disc radii wide.
    convergence_angle, pixel_size
        Semi-angle of the disc in mrad, and step of the scan; they scale `defocus`.
    scan_flip
        True if the y axis of the detector is mirrored against the scan.
    defocus_sign
        +1 if the specimen lies beyond the crossover of the probe (overfocus, z > 0), -1 if before
        it. It decides between the angle and the angle + 180, which mirror depth.
    max_shift
        Largest motion of the specimen over half a radius of the disc, either way, scan px.
    warn
        Whether to warn of an unsure result.

    Raises
    ------
    ValueError
        If lines or parallax are missing, or the rotation is uncertain by more than 20 degrees.

    Warns
    -----
    UserWarning
        If it is uncertain by more than 3.5 degrees, or `defocus_sign` is given but the lines lie on
        both sides of the focus plane.
    """
    if defocus_sign not in (None, -1, 1):
        raise ValueError(f"defocus_sign must be +1, -1 or None; got {defocus_sign!r}.")
    _require_positions(stack)
    band = {"w0": 0.0, "width": 0.35 * disc.radius} | (band or {})
    unsure = None
    if "edges" not in band:
        rigid = _rigid_views(stack, disc, kikuchi_azimuth, band, descan, odd)
        if rigid is not None:
            try:
                return fit_rotation(
                    rigid[0],
                    rigid[1] * convergence_angle,
                    kikuchi_azimuth,
                    pixel_size=pixel_size,
                    scan_flip=scan_flip,
                    defocus_sign=defocus_sign,
                    max_shift=max_shift,
                    warn=warn,
                )
            except ValueError as too_few:  # what moves along the Kikuchi line need not be a line
                unsure = too_few

    centre = float(np.mean(band.get("edges", band["w0"])))
    masks, grid = light_field_masks(
        disc, stack.shape[2:], kikuchi_azimuth, centre, convergence_angle, odd
    )
    _require_views(masks, disc)
    views = without_lost_frames(np.asarray(project(stack, masks, descan)))
    phi = np.deg2rad(kikuchi_azimuth)
    along = incidence_of(masks, disc) @ (np.cos(phi), np.sin(phi)) / disc.radius
    try:
        parallax = parallax_direction(views, grid, along, 2 * max_shift)
        angle = parallax.azimuth - (-kikuchi_azimuth if scan_flip else kikuchi_azimuth)
        depth = parallax.depth / convergence_angle
        fit = RotationFit(angle, parallax.sigma, depth, parallax.residual, parallax.n_windows, 0)
        depth_sigma = parallax.depth_sigma / convergence_angle
        return _settled(fit, depth_sigma, pixel_size, defocus_sign, warn)
    except ValueError as nothing:
        raise unsure or nothing from None


def rotation_without_band(
    stack: np.ndarray | Array,
    disc: Disc,
    *,
    descan: np.ndarray | None,
    convergence_angle: float,
    pixel_size: float,
    scan_flip: bool,
    defocus_sign: int | None,
    odd: np.ndarray | None,
    warn: bool,
) -> tuple[RotationFit, bool | None]:
    """Measure the rotation and the flip where the whole disc shows one picture.

    Arguments, errors and warnings are those of `scan_rotation`. The flip is None unless the data
    show it; the rotation is then that for `scan_flip`.
    """
    _require_positions(stack)
    labels, centres = square_cells(disc, stack.shape[2:], CELLS_WITHOUT_BAND, odd)
    motion = disc_parallax(bin_patterns(stack, labels, descan), centres, scan_flip)
    depth, depth_sigma = np.array([motion.parallax, motion.error]) / convergence_angle
    fit = RotationFit(motion.rotation, motion.sigma, depth, motion.error, len(centres), 0)
    fit = _settled(fit, depth_sigma, pixel_size, defocus_sign, warn)
    return fit, motion.flip if motion.shows_flip else None


def _require_positions(stack: np.ndarray | Array) -> None:
    if min(stack.shape[:2]) < 24:
        raise ValueError(
            f"Only {stack.shape[1]} x {stack.shape[0]} positions: the rotation can be measured "
            "from 24 x 24. Give the scan rotation."
        )


def _require_views(masks: np.ndarray, disc: Disc) -> None:
    if not len(masks):
        raise ValueError(
            f"The disc of radius {disc.radius:.1f} px at {disc.centre} contains no row of views "
            "along the Kikuchi line: check calibrate_disc and calibrate_kikuchi."
        )


def _rigid_views(
    stack: np.ndarray | Array,
    disc: Disc,
    azimuth: float,
    band: dict,
    descan: np.ndarray | None,
    dead: np.ndarray | None,
) -> tuple[np.ndarray, np.ndarray] | None:
    """Return the views of a band and their incidences in disc radii, if all show one picture."""
    centre, width = band["w0"] / disc.radius, band["width"] / disc.radius
    masks, centres, row = row_masks(disc, stack.shape[2:], azimuth, centre, dead)
    _require_views(masks, disc)
    views = without_lost_frames(np.asarray(project(stack, masks, descan)))
    rows = [(views[row == r], centres[row == r, 0]) for r in np.unique(row)]
    if not likeness_across(rows) > LIKE:
        return None
    in_band = np.abs(centres[:, 1] - centre) < max(1.3 * width, 0.2)
    cos, sin = np.cos(np.deg2rad(azimuth)), np.sin(np.deg2rad(azimuth))
    return views[in_band], centres[in_band] @ [[cos, sin], [-sin, cos]]


def row_masks(
    disc: Disc,
    shape: tuple[int, int],
    azimuth: float,
    offset: float,
    dead: np.ndarray | None = None,
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Detectors in rows along the Kikuchi line: masks, centres along and across it, and rows."""
    # `offset` and centres are in disc radii. Masks hold shares of pixels: with whole ones the
    # centres of a row would scatter about the line, each at an excitation error of its own.
    phi, fine = np.deg2rad(azimuth), 6  # parts along each side of a pixel
    part = (np.arange(fine) + 0.5) / fine - 0.5
    u = ((np.arange(shape[1])[:, None] + part).ravel() - disc.centre[0]) / disc.radius
    v = ((np.arange(shape[0])[:, None] + part).ravel() - disc.centre[1])[:, None] / disc.radius
    along, across = u * np.cos(phi) + v * np.sin(phi), v * np.cos(phi) - u * np.sin(phi)
    half = N_ROWS * ROW_HEIGHT / 2
    column = np.floor((along + REACH) * N_COLUMNS / (2 * REACH)).astype(int)
    row = np.floor((across - offset + half) / ROW_HEIGHT).astype(int)
    inside = (np.hypot(u, v) < REACH) & (np.abs(across - offset) < half)
    if dead is not None:
        inside &= ~dead.repeat(fine, axis=0).repeat(fine, axis=1)
    whole = 2 * REACH / N_COLUMNS * ROW_HEIGHT * (disc.radius * fine) ** 2
    masks, centres, rows = [], [], []
    for r, c in np.ndindex(N_ROWS, N_COLUMNS):
        cell = inside & (row == r) & (column == c)
        if cell.sum() >= 0.6 * whole:
            masks.append(cell.reshape(shape[0], fine, shape[1], fine).mean((1, 3)))
            centres.append((along[cell].mean(), across[cell].mean()))
            rows.append(r)
    return np.array(masks, np.float32), np.reshape(centres, (-1, 2)), np.array(rows)


def likeness_across(rows: list[tuple[np.ndarray, np.ndarray]]) -> float:
    """Median correlation of neighbouring rows of views: 1 if only their contrast differs."""
    # It is corrected for noise by the correlation of two halves of the same row (C. Spearman, Am.
    # J. Psychol. 15 (1904) 72), and NaN where fewer than two rows show contrast.
    shape = tuple(np.subtract(rows[0][0].shape[1:], 14))

    def covariance(image, other):
        """Largest over shifts up to 5 px."""
        product = np.fft.irfft2(image * np.conj(other), s=shape) / np.prod(shape)
        around = np.arange(-5, 6)
        return float(product[np.ix_(around, around)].max())

    halves = []
    for views, incidence in rows:
        if len(views) < 5:
            continue
        near = np.argsort(np.abs(incidence))[:6]
        near = near[np.argsort(incidence[near])]
        spectra = []
        for half in (views[near[::2]], views[near[1::2]]):
            image = relative_to_background(half.mean(axis=0, dtype=np.float64))
            image = band_pass(image, 1.6, 8.0)[7:-7, 7:-7]
            spectra.append(np.fft.rfft2(image - image.mean()))
        halves.append((spectra, covariance(*spectra)))
    # images with far less contrast than the best are mostly noise
    least = max(1e-8, *(own / 16 for _, own in halves)) if halves else 0.0
    halves = [(spectra, own) for spectra, own in halves if own > least]
    found = [
        np.mean([covariance(a, b) for a in one for b in other]) / np.sqrt(own * others)
        for (one, own), (other, others) in pairwise(halves)
    ]
    return float(np.median(found)) if found else float("nan")


def fit_rotation(
    views: np.ndarray,
    incidence: np.ndarray,
    kikuchi_azimuth: float | None = None,
    *,
    pixel_size: float = 1.0,
    scan_flip: bool = False,
    defocus_sign: int | None = None,
    max_shift: float = 12.0,
    warn: bool = True,
) -> RotationFit:
    """Measure the rotation between scan and detector from virtual images.

    A line at depth z moves by -z R(psi) theta; only its motion along its own normal n is visible.
    The rate of this motion over all incidences, a 2-vector in detector axes, must point along
    R(-psi) n, whatever the depth: that gives psi. Each line may add a rate of its own across the
    Kikuchi line (its contrast shifts with the excitation error), which points at various depths
    distinguish from parallax.

    Parameters
    ----------
    views, incidence
        (V, Ny, Nx) images, at least 6, and (V, 2) mrad in detector axes, spread in two dimensions.
    kikuchi_azimuth
        Degrees in detector axes; None if there is no shift of contrast across the disc.
    pixel_size, scan_flip, defocus_sign, warn
        As for `scan_rotation`; so are errors and warnings.
    max_shift
        Largest motion of a line over the incidences, either way, scan px.
    """
    views, incidence = np.asarray(views), np.asarray(incidence, float)
    if views.ndim != 3 or min(views.shape[1:], default=0) < 24 or len(views) < 6:
        raise ValueError(
            "fit_rotation needs at least 6 views (V, Ny, Nx) of at least 24 x 24 positions; got "
            f"shape {views.shape}."
        )
    if incidence.shape != (len(views), 2):
        raise ValueError(
            f"incidence needs shape ({len(views)}, 2), one (x, y) in mrad per view; got "
            f"{incidence.shape}."
        )
    if not (np.isfinite(views).all() and np.isfinite(incidence).all()):
        raise ValueError("The views or their incidences have NaN or infinite values.")
    if np.linalg.matrix_rank(incidence - incidence.mean(axis=0), tol=1e-6) < 2:
        raise ValueError(
            "All incidences lie on one line: the rotation cannot be separated from the depth of "
            "the lines. Use views spread over the disc in two dimensions."
        )
    if defocus_sign not in (None, -1, 1):
        raise ValueError(f"defocus_sign must be +1, -1 or None; got {defocus_sign!r}.")
    mirror = np.array([1.0, -1.0 if scan_flip else 1.0])
    theta = incidence * mirror
    coarse = common_motion(views, theta, max_shift)
    if coarse.any():
        back = (theta - theta.mean(axis=0)) @ coarse.T
        pairs = zip(views.astype(float), back, strict=True)
        views = np.stack([ndimage.shift(v, -s[::-1], order=3, mode="nearest") for v, s in pairs])
    shifts = measure_line_shifts(views, theta, max_shift)
    # the line moves by rate @ theta after the common motion A theta was taken out: add n A
    rate = shifts.rate + shifts.normal @ coarse
    if len(rate) < 8 or len(np.unique(shifts.chain)) < 2:
        raise ValueError(
            f"Only {len(rate)} points on lines could be followed over the disc. Give the scan "
            "rotation, or use a scan with more lines or more counts."
        )
    across = np.zeros(2)
    if kikuchi_azimuth is not None:
        phi = np.deg2rad(kikuchi_azimuth)
        across = np.array([-np.sin(phi), np.cos(phi)]) * mirror
    reach = float(np.linalg.norm(theta - theta.mean(axis=0), axis=1).max())
    fit, depth_sigma = _best_rotation(shifts, rate, across, reach)
    return _settled(fit, depth_sigma, pixel_size, defocus_sign, warn)


def _best_rotation(
    shifts: LineShifts, rate: np.ndarray, across: np.ndarray, reach: float
) -> tuple[RotationFit, float]:
    """Rotation at which the rates agree best with the normals, and the error of the depth."""
    # Rates and depths are in px per mrad. `across` is the direction in which contrast shifts, zero
    # if it does not, and `reach` the largest incidence.
    _, chain = np.unique(shifts.chain, return_inverse=True)
    n = int(chain.max()) + 1
    # a hundredth of a pixel over the disc: no rate is known better, whatever the counts
    covariance = shifts.covariance + (0.05 / reach) ** 2 * np.eye(2)
    prior = (reach / 1.5) ** 2  # of a contrast shift: about 1.5 px over the disc

    def misfits(psi):
        """Each line's cost, and of each point R(-psi) n, sideways misfit and contrast shift."""
        c, s = np.cos(psi), np.sin(psi)
        along = shifts.normal @ np.array([[c, -s], [s, c]])
        side = np.stack([-along[:, 1], along[:, 0]], axis=1)
        misfit = (side * rate).sum(axis=1)
        error = np.sqrt(np.einsum("ni,nij,nj->n", side, covariance, side))
        lever, kappa, weight = side @ across, np.zeros(n), np.ones(len(misfit))
        for _ in range(4 if across.any() else 0):
            w = weight / error**2
            top = np.bincount(chain, w * lever * misfit, n)
            kappa = top / (np.bincount(chain, w * lever**2, n) + prior)
            left = misfit - lever * kappa[chain]
            weight = 1 / (1 + (left / (3 * error)) ** 2)
        misfit = misfit - lever * kappa[chain]
        cost = 9 * np.bincount(chain, np.log1p((misfit / (3 * error)) ** 2), n)
        return cost + prior * kappa**2, along, misfit, kappa[chain]

    coarse = np.deg2rad(np.arange(-90.0, 90.0, 2.0))
    start = coarse[np.argmin([misfits(psi)[0].sum() for psi in coarse])]
    # lines count one by one, so that leaving one out takes no new fit
    step = np.deg2rad(0.5)
    grid = start + step * np.arange(-44, 45)
    costs = np.stack([misfits(psi)[0] for psi in grid], axis=1)
    totals = np.concatenate([costs.sum(axis=0)[None], costs.sum(axis=0) - costs])
    best = np.clip(totals.argmin(axis=1), 1, len(grid) - 2)
    low, middle, high = (totals[np.arange(n + 1), best + k] for k in (-1, 0, 1))
    bend = np.maximum(low - 2 * middle + high, 1e-300)
    angles = grid[best] + step * np.clip(0.5 * (low - high) / bend, -1, 1)
    angle, others = angles[0], np.rad2deg(angles[1:] - angles[0])
    # lines whose contrast shifts alike agree with each other, and not with the truth: the error is
    # at least what the curvature of the cost within 3 degrees says
    wide = totals[0, np.clip(best[0] + np.array([-6, 0, 6]), 0, len(grid) - 1)]
    bend = (wide[0] - 2 * wide[1] + wide[2]) / 3.0**2
    sigma = max(np.sqrt((n - 1) / n * np.sum(others**2)), np.sqrt(2 / bend) if bend > 0 else np.inf)
    _, along, sideways, kappa = misfits(angle)
    depth = -(along * (rate - kappa[:, None] * across)).sum(axis=1)
    defocus, residual = float(np.median(depth)), float(np.median(np.abs(sideways)) * reach)
    fit = RotationFit(float(np.rad2deg(angle)), float(sigma), defocus, residual, len(rate), n)
    return fit, 1.25 * float(np.std(depth)) / np.sqrt(n)


def _settled(
    fit: RotationFit,
    depth_sigma: float,
    pixel_size: float,
    defocus_sign: int | None,
    warn: bool,
) -> RotationFit:
    """Choose one of two opposite angles, scale the defocus, and refuse what is not known."""
    angle, sigma, depth = fit.angle, fit.sigma, fit.defocus
    if sigma > UNKNOWN or not np.isfinite(sigma):
        raise ValueError(
            f"The rotation stays uncertain by {sigma:.0f} degrees: the lines hardly move over the "
            "disc, or lie at one depth where their contrast shifts. Give the scan rotation, or "
            "record with more defocus."
        )
    if warn and sigma > UNCERTAIN:
        report_doubt(
            f"The rotation is uncertain by {sigma:.0f} degrees. Give it from a calibration "
            "specimen, or record with more defocus, more lines or more counts.",
            CalibrationWarning,
            DoubtCode.ROTATION_UNCERTAIN,
        )
    degrees = (angle + 90) % 180 - 90
    if round((angle - degrees) / 180) % 2:
        depth = -depth
    degrees = 90.0 if degrees == -90 else degrees
    if defocus_sign is not None and depth * defocus_sign < 0:
        degrees, depth = (degrees + 360) % 360 - 180, -depth
        degrees = 180.0 if degrees == -180 else degrees
    # rates are px per mrad: a depth of one pixel moves a line by 0.001 px per mrad
    if warn and defocus_sign is not None and abs(depth) < 2 * depth_sigma:
        report_doubt(
            "The lines lie about evenly on both sides of the focus plane "
            f"({depth * 1e3 * pixel_size:.3g} +- {depth_sigma * 1e3 * pixel_size:.2g}): the sign "
            "of the defocus can hardly tell the rotation from its opposite. Check the sign of "
            "depth, or give the rotation.",
            CalibrationWarning,
        )
    return replace(fit, angle=float(degrees), defocus=float(depth * 1e3 * pixel_size))
