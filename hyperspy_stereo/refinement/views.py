"""The measurement that is fitted: views in rows along the Kikuchi band, refocused on the foil."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import fft

from hyperspy_stereo.scan.disc import Disc

BEYOND_BAND_MRAD = 7.5  # how far the rows reach past its edges; further out lines show faintly
MIN_HALF_RANGE_MRAD = 13.0
MIN_ROW_PITCH_MRAD = 2.4
USED_RADIUS = 0.93  # of the disc; its rim moves with every error of the descan
# Each row is read in narrow parts, which are refocused and then merged into a few columns.
N_COLUMNS, PARTS_PER_COLUMN = 3, 4
MIN_VIEW_AREA = 0.25  # fraction of the largest view
NOISE_FREQUENCIES = 0.5  # the finest fraction along x and y, where there is little but noise
MIN_NOISE = 0.005  # relative; no model is better than this


@dataclass(frozen=True, eq=False)
class BandViews:
    """V = columns x rows views of N positions. Depths are in nm from the plane of refocusing.

    Attributes
    ----------
    contrast : (N, V) float32 ndarray
        Each view relative to its mean, minus 1.
    noise : (V,) ndarray
        Standard deviation of the noise of `contrast`.
    valid : (N, V) bool ndarray
        False where refocusing has moved a view beyond the scan.
    shape : (int, int)
        Rows and columns of the scan.
    step : float
        Distance of the positions, nm.
    normal : (2,) ndarray
        Unit vector across the band in the scan, along g.
    slopes : (columns, 2) ndarray
        Direction in the scan of the rays of each column at the middle of the band, rad.
    across : (columns, rows) ndarray
        Incidence of each view along `normal`, from the middle of the band, rad.
    resolution : float
        Standard deviation of a view's weights across the band, rad.
    defocus : float
        Depth of the plane of refocusing below the focus, nm.
    """

    contrast: np.ndarray
    noise: np.ndarray
    valid: np.ndarray
    shape: tuple[int, int]
    step: float
    normal: np.ndarray
    slopes: np.ndarray
    across: np.ndarray
    resolution: float
    defocus: float

    @property
    def size(self) -> np.ndarray:
        """Distance (2,) along x and y from the first position to the last, nm."""
        return self.step * (np.array(self.shape[::-1]) - 1)


def row_pitch(mrad_per_px: float) -> float:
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

    n_parts = N_COLUMNS * PARTS_PER_COLUMN
    half_chord = np.sqrt(max(radius**2 - band_centre**2, 1.0))
    part = np.floor((along / half_chord + 1) / 2 * n_parts).clip(0, n_parts - 1)
    pitch = row_pitch(mrad_per_px)
    half_range = max(band_width / 2 + BEYOND_BAND_MRAD, MIN_HALF_RANGE_MRAD)
    n_each_side = max(round(half_range / (pitch * mrad_per_px)), 2)
    middles = band_centre + pitch * np.arange(-n_each_side, n_each_side + 1)
    rows = np.maximum(1 - np.abs(across - middles[:, None, None]) / pitch, 0) * inside
    masks = (part == np.arange(n_parts)[:, None, None, None]) * rows

    areas = masks.reshape(N_COLUMNS, PARTS_PER_COLUMN, len(rows), -1).sum(axis=(1, 3))
    return masks[:, areas.min(axis=0) > MIN_VIEW_AREA * areas.max()].astype(np.float32)


def merge_views(
    counts: np.ndarray,
    incidence: np.ndarray,
    normal: np.ndarray,
    band_centre: float,
    resolution: float,
    step: float,
    defocus: float,
) -> BandViews:
    """Refocus the views of `band_masks` on the depth `defocus`, and merge them into columns.

    `counts` is (parts, rows, H, W) and `incidence` (parts, rows, 2), in rad in the scan. The middle
    of the band is at `band_centre` rad along `normal`. See `BandViews` for the rest.
    """
    n_rows, height, width = counts.shape[1:]
    grouped = (N_COLUMNS, PARTS_PER_COLUMN, n_rows)
    levels = counts.mean(axis=(2, 3)).reshape(grouped)
    weights = levels / levels.sum(axis=1, keepdims=True)
    merged_incidence = (weights[..., None] * incidence.reshape(*grouped, 2)).sum(axis=1)

    images = np.zeros((N_COLUMNS, n_rows, height, width), np.float32)
    for part, (views, angles) in enumerate(zip(counts, incidence, strict=True)):
        images[part // PARTS_PER_COLUMN] += _shifted(views, angles * defocus / step)
    contrast = images / images.mean(axis=(2, 3), keepdims=True) - 1

    source = np.indices((height, width))[::-1].T.swapaxes(0, 1).reshape(-1, 1, 2)
    source = source - merged_incidence.reshape(-1, 2) * defocus / step
    valid = ((source > 0) & (source < (width - 1, height - 1))).all(axis=2)

    along = np.array([normal[1], -normal[0]])
    slopes = np.outer((merged_incidence @ along).mean(axis=1), along) + band_centre * normal
    return BandViews(
        contrast=np.ascontiguousarray(contrast.reshape(-1, height * width).T),
        noise=_noise(contrast).ravel(),
        valid=valid,
        shape=(height, width),
        step=step,
        normal=normal,
        slopes=slopes,
        across=merged_incidence @ normal - band_centre,
        resolution=resolution,
        defocus=defocus,
    )


def _shifted(images: np.ndarray, shifts: np.ndarray) -> np.ndarray:
    """Move images (n, H, W) by x and y (n, 2) in px; unlike interpolation, without blur."""
    margin = int(np.abs(shifts).max()) + 4
    padded = np.pad(images, ((0, 0), (margin, margin), (margin, margin)), mode="symmetric")
    size = padded.shape[1:]
    along_x = np.exp(-2j * np.pi * shifts[:, :1] * fft.rfftfreq(size[1]))
    along_y = np.exp(-2j * np.pi * shifts[:, 1:] * fft.fftfreq(size[0]))
    spectrum = fft.rfft2(padded) * (along_y[:, :, None] * along_x[:, None]).astype(np.complex64)
    return fft.irfft2(spectrum, s=size)[:, margin:-margin, margin:-margin]


def _noise(contrast: np.ndarray) -> np.ndarray:
    """Return the noise of images (..., H, W); the counts of one electron need not be known."""
    height, width = (max(int(NOISE_FREQUENCIES * side), 1) for side in contrast.shape[-2:])
    finest = fft.dctn(contrast, axes=(-2, -1), norm="ortho")[..., -height:, -width:]
    return np.maximum(np.sqrt((finest**2).mean(axis=(-2, -1))), MIN_NOISE)
