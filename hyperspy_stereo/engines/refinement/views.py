"""The measurement that is fitted: an image for each row of the disc along the Kikuchi band.

Within a row, views differ by parallax alone, which the U-Net has read already. So they are merged,
each position in focus at the depth of the lines near it. What is left is the rocking curve.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import fft, ndimage

from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.light_field import USED_RADIUS

BEYOND_BAND_MRAD = 8.0  # how far the rows reach past its edges; further out lines show faintly
MIN_ROW_PITCH_MRAD = 2.4  # a rocking curve has no finer detail, and more rows cost time
N_PARTS = 12  # of a row, so narrow that parallax does not blur one
MIN_ROW_AREA = 0.25  # fraction of the largest row; less is mostly the rim
FOCUS_STEP_PX = 0.5  # of parallax between the images that are blended; more would blur them
SLOW_PX = 10.0  # standard deviation of a blur that parallax does not change
FADE_PX = 3.0  # over which the images fade towards a part that is left out
MIN_NOISE = 0.003  # relative; no model is better than this


@dataclass(frozen=True, eq=False)
class BandViews:
    """Images of N positions in R rows of the disc. Depths are in nm from a plane in the foil.

    Attributes
    ----------
    contrast : (N, R) float32 ndarray
        Each image relative to its mean, minus 1.
    noise : (R,) ndarray
        Standard deviation of the noise of `contrast`.
    coverage : (N, R) float32 ndarray
        Fraction of each row that refocusing has not moved beyond the scan; contrast fades with it.
        It is 0 where the foil is no slab of the crystal.
    shape : (int, int)
        Rows and columns of the scan.
    step : float
        Distance of the positions, nm.
    normal : (2,) ndarray
        Unit vector across the band in the scan, along g.
    slope : (2,) ndarray
        Direction in the scan of the rays at the middle of the band, rad.
    across : (R,) ndarray
        Incidence of each row along `normal`, from the middle of the band, rad.
    resolution : float
        Standard deviation of a row's weights across the band, rad.
    defocus : float
        How far depth 0 lies below the focus of rays that fan out across the band, nm.
    aperture : float
        Convergence semi-angle, rad.
    spherical_shift : float
        By how much spherical aberration had moved the views at the rim of the disc, px.
    """

    contrast: np.ndarray
    noise: np.ndarray
    coverage: np.ndarray
    shape: tuple[int, int]
    step: float
    normal: np.ndarray
    slope: np.ndarray
    across: np.ndarray
    resolution: float
    defocus: float
    aperture: float
    spherical_shift: float = 0.0

    @property
    def is_fitted(self) -> np.ndarray:
        """Which positions (N,) count; the others are no slab of the crystal."""
        return self.coverage.max(axis=1) > 0

    @property
    def size(self) -> np.ndarray:
        """Distance (2,) along x and y from the first position to the last, nm."""
        return self.step * (np.array(self.shape[::-1]) - 1)


def scan_positions(shape: tuple[int, int], step: float) -> np.ndarray:
    """Return x and y (N, 2) of all positions of a scan, row by row."""
    return step * np.argwhere(np.ones(shape, bool))[:, ::-1]


def row_pitch_px(mrad_per_px: float) -> float:
    """Return the distance of the rows in px of the detector."""
    return max(1.0, MIN_ROW_PITCH_MRAD / mrad_per_px)


def band_masks(
    disc: Disc,
    usable: np.ndarray,
    azimuth: float,
    band_centre: float,
    band_width: float,
    mrad_per_px: float,
) -> np.ndarray:
    """Return the detectors (parts, rows, H, W) of the rows that the disc has room for.

    `usable` (H, W) marks the pixels that work. The band runs at `azimuth` degrees on the detector,
    `band_centre` px from the middle of the disc, and is `band_width` mrad wide.
    """
    y, x = np.indices(usable.shape) - np.reshape(disc.centre[::-1], (2, 1, 1))
    cos, sin = np.cos(np.radians(azimuth)), np.sin(np.radians(azimuth))
    along, across = x * cos + y * sin, y * cos - x * sin
    radius = USED_RADIUS * disc.radius
    inside = usable * np.clip(radius + 0.5 - np.hypot(x, y), 0, 1)

    half_chord = np.sqrt(max(radius**2 - band_centre**2, 1.0))
    part = np.floor((along / half_chord + 1) / 2 * N_PARTS).clip(0, N_PARTS - 1)
    pitch = row_pitch_px(mrad_per_px)
    half_range = band_width / 2 + BEYOND_BAND_MRAD
    n_each_side = max(round(half_range / (pitch * mrad_per_px)), 2)
    middles = band_centre + pitch * np.arange(-n_each_side, n_each_side + 1)
    rows = np.maximum(1 - np.abs(across - middles[:, None, None]) / pitch, 0) * inside
    masks = (part == np.arange(N_PARTS)[:, None, None, None]) * rows

    areas = masks.sum(axis=(0, 2, 3))
    return masks[:, areas > MIN_ROW_AREA * areas.max()].astype(np.float32)


def merge_views(
    counts: np.ndarray,
    incidence: np.ndarray,
    depths: np.ndarray,
    normal: np.ndarray,
    band_centre: float,
    resolution: float,
    step: float,
    defocus: float,
    aperture: float,
    spherical: float,
    is_slab: np.ndarray,
) -> BandViews:
    """Merge the views of `band_masks` into rows, in focus at the `depths` (H, W) of the lines.

    `counts` is (parts, rows, H, W) and `incidence` (parts, rows, 2), in rad in the scan. The middle
    of the band is at `band_centre` rad along `normal`, and `spherical` is C3 in nm. Only the
    positions (H, W) that are `is_slab` count. See `BandViews` for the rest.
    """
    levels = counts.mean(axis=(2, 3), where=is_slab)
    weights = levels / levels.sum(axis=0)
    along = np.array([normal[1], -normal[0]])
    parallax = np.multiply.outer(incidence @ along, along) / step * (weights > 0)[..., None]
    squared_angle = np.square(incidence).sum(axis=2)
    view_defocus = defocus + spherical * squared_angle
    shifts = incidence * (view_defocus / step * (weights > 0))[..., None]
    defocus_across = view_defocus + 2 * spherical * np.square(incidence @ normal)

    def merged(row: int) -> np.ndarray:
        excess = (counts[:, row] - levels[:, row, None, None]) / levels[:, row].sum()
        # Slow changes stay where they are: moved, they would leave a step at the border.
        slow = ndimage.gaussian_filter(excess, (0, SLOW_PX, SLOW_PX), mode="nearest")
        detail = _focused_sum(excess - slow, shifts[:, row], parallax[:, row], depths)
        return detail + slow.sum(axis=0)

    rows = range(counts.shape[1])
    contrast = np.array(in_threads(merged, rows))
    coverage = [_coverage(weights[:, row], shifts[:, row], depths.shape) for row in rows]
    noise = measure_noise(contrast)
    if not is_slab.all():
        fade = np.clip(ndimage.distance_transform_edt(is_slab) / FADE_PX, 0, 1)
        # What is cut off would leave a step of the slow changes of brightness.
        slow = ndimage.gaussian_filter(contrast * fade, (0, SLOW_PX, SLOW_PX))
        contrast = fade * (contrast - slow / (ndimage.gaussian_filter(fade, SLOW_PX) + 1e-9))
        coverage = [fade.ravel() * each for each in coverage]
    return BandViews(
        contrast=np.ascontiguousarray(contrast.reshape(len(rows), -1).T, np.float32),
        noise=noise,
        coverage=np.ascontiguousarray(np.transpose(coverage), np.float32),
        shape=depths.shape,
        step=step,
        normal=normal,
        slope=band_centre * normal,
        across=(weights * (incidence @ normal)).sum(axis=0) - band_centre,
        resolution=resolution,
        defocus=float(np.average(defocus_across, weights=levels)),
        aperture=aperture,
        spherical_shift=abs(spherical) * aperture**3 / step,
    )


def _focused_sum(
    images: np.ndarray, shifts: np.ndarray, parallax: np.ndarray, depths: np.ndarray
) -> np.ndarray:
    """Add images (n, H, W), moved by `shifts` (n, 2) px and `parallax` (n, 2) times the depths.

    They are moved in Fourier space, as interpolation would blur them and their noise.
    """
    spacing = FOCUS_STEP_PX / np.abs(parallax).max()
    planes = np.arange(np.floor(depths.min() / spacing), np.ceil(depths.max() / spacing) + 1)
    margin = int(np.abs(shifts).max() + FOCUS_STEP_PX * np.abs(planes).max()) + 1
    size = [fft.next_fast_len(side + margin, real=True) for side in depths.shape]
    spectra = fft.rfft2(images.astype(np.float32), s=size)
    total = np.zeros(depths.shape)
    for plane in planes:
        x, y = (shifts + plane * spacing * parallax).T
        along_x = np.exp(-2j * np.pi * np.outer(x, fft.rfftfreq(size[1]))).astype(np.complex64)
        along_y = np.exp(-2j * np.pi * np.outer(y, fft.fftfreq(size[0]))).astype(np.complex64)
        spectrum = (spectra * along_y[:, :, None] * along_x[:, None]).sum(axis=0)
        image = fft.irfft2(spectrum, s=size)[: depths.shape[0], : depths.shape[1]]
        total += np.maximum(1 - np.abs(depths / spacing - plane), 0) * image
    return total


def _coverage(weights: np.ndarray, shifts: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Return the weight (N,) of the images that still cover each position after their shifts."""
    x, y = (
        np.minimum(np.arange(side) - shift + 1, side - np.arange(side) + shift).clip(0, 1)
        for side, shift in zip(shape[::-1], shifts.T[..., None], strict=True)
    )
    return ((weights * y.T) @ x).ravel()


def measure_noise(contrast: np.ndarray) -> np.ndarray:
    """Return the noise of images (R, H, W), from the finer half of their frequencies."""
    height, width = contrast.shape[1:]
    finest = fft.dctn(contrast, axes=(1, 2), norm="ortho")[:, height // 2 :, width // 2 :]
    return np.maximum(np.sqrt((finest**2).mean(axis=(1, 2))), MIN_NOISE)
