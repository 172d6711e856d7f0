"""The detectors of the light field: rows parallel to the Kikuchi band, cut into columns.

Within a row the excitation error is the same, so that its views differ by parallax alone. From row
to row the contrast of a dislocation changes completely.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.cleaning.record import Cleaning
from hyperspy_stereo.scan.dead_pixels import describe_lost_frames, lost_frames, without_lost_frames
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.rectified import rectify, rectify_many

LAYOUT = "light field"
# Middles of the rows from that of the band, in units of `row_pitch`; wider where less happens.
_HALF = np.array([0.5, 1.5, 2.5, 3.5, 4.5, 5.6, 7.0, 9.0, 12.0])
ROW_KNOTS = np.concatenate([-_HALF[::-1], _HALF])
N_ROWS, N_COLUMNS = len(ROW_KNOTS) - 2, 8
USED_RADIUS = 0.93  # of the disc; its rim moves with every error of the descan
MIN_VIEW_WEIGHT = 0.15  # of a whole view next to the band's middle
SAMPLES_ACROSS_DISC = 144  # at least; coarse detector pixels are divided


def row_pitch(convergence_angle: float) -> float:
    """Return the distance of the inner rows in disc radii, for a semi-angle in mrad.

    Contrast changes across the band within 3 to 5 mrad; a narrow probe has room for finer rows.
    The outermost rows always lie within the disc, as they are what tells texture from lines.
    """
    return float(np.clip(convergence_angle / 14, 2.5, 4.5) / max(convergence_angle, 25.0))


def view_weights(
    along: np.ndarray, across: np.ndarray, band_centre: float, pitch: float, usable: np.ndarray
) -> np.ndarray:
    """Return the weight (N_ROWS, N_COLUMNS, n) of n directions in each view; 0 in missing views.

    Parameters
    ----------
    along, across : (n,) ndarray
        Even samples of the disc along and across the band, in disc radii from its centre.
    band_centre, pitch : float
        Middle of the band and `row_pitch`, in disc radii.
    usable : (n,) bool ndarray
        Samples that may be used.
    """
    inside = usable & (np.hypot(along, across) < USED_RADIUS)
    column = np.floor((along / USED_RADIUS + 1) / 2 * N_COLUMNS)
    in_column = (column == np.arange(N_COLUMNS)[:, None]) & inside
    knots = band_centre + pitch * ROW_KNOTS
    weights = np.zeros((N_ROWS, N_COLUMNS, len(along)), np.float32)
    for row in range(N_ROWS):
        triangle = np.interp(across, knots[row : row + 3], [0, 1, 0])
        members = np.flatnonzero(inside & (triangle > 0))
        if len(members):
            views = in_column[:, members] * triangle[members]
            weights[row][:, members] = _on_common_centroid(views, across[members])
    samples_per_area = inside.sum() / (np.pi * USED_RADIUS**2)
    whole_view = samples_per_area * pitch * 2 * USED_RADIUS / N_COLUMNS
    weights[weights.sum(axis=2) < MIN_VIEW_WEIGHT * whole_view] = 0
    return weights


def _on_common_centroid(views: np.ndarray, across: np.ndarray) -> np.ndarray:
    """Tilt the weights (columns, n) of a row until all its views have one centroid across the band.

    Otherwise they differ in contrast, which looks like parallax.
    """
    offset = across - np.average(across, weights=views.sum(axis=0))
    for _ in range(4):
        slope = -(views @ offset) / np.maximum(views @ offset**2, 1e-12)
        views = views * np.clip(1 + slope[:, None] * offset, 0, 2)
    return views / np.maximum(views.max(axis=1, keepdims=True), 1)


def light_field_masks(
    disc: Disc,
    shape: tuple[int, int],
    azimuth: float,
    band_centre: float,
    convergence_angle: float,
    dead: np.ndarray | None = None,
    min_samples: int = SAMPLES_ACROSS_DISC,
) -> tuple[np.ndarray, np.ndarray]:
    """Return the masks (V, H, W) of the views that the disc has room for, and their row and column.

    Parameters
    ----------
    disc : Disc
        Bright-field disc.
    shape : (int, int)
        Rows and columns of the patterns.
    azimuth : float
        Direction of the band in detector axes, degrees.
    band_centre : float
        Middle of the band from the centre of the disc along (-sin, cos) of the azimuth, px.
    convergence_angle : float
        Semi-angle of the disc, mrad.
    dead : (H, W) bool ndarray, optional
        Pixels to leave out.
    min_samples : int
        Least number of samples across the disc; coarser pixels are divided.
    """
    parts = int(np.ceil(min_samples / (2 * disc.radius)))
    y, x = np.indices(shape).reshape(2, -1)
    pixels = np.flatnonzero(np.hypot(x - disc.centre[0], y - disc.centre[1]) < disc.radius + 1)
    dy, dx = (np.indices((parts, parts)).reshape(2, -1) + 0.5) / parts - 0.5
    u = (x[pixels, None] + dx - disc.centre[0]).ravel() / disc.radius
    v = (y[pixels, None] + dy - disc.centre[1]).ravel() / disc.radius
    cos, sin = np.cos(np.deg2rad(azimuth)), np.sin(np.deg2rad(azimuth))
    along, across = u * cos + v * sin, v * cos - u * sin
    # A pixel belongs to one column only, so that columns count different electrons.
    along = along.reshape(len(pixels), -1).mean(axis=1).repeat(parts**2)
    alive = np.ones(len(pixels), bool) if dead is None else ~dead.ravel()[pixels]

    pitch = row_pitch(convergence_angle)
    weights = view_weights(along, across, band_centre / disc.radius, pitch, alive.repeat(parts**2))
    weights = weights.reshape(N_ROWS, N_COLUMNS, len(pixels), -1).mean(axis=3)
    # Whole pixels lie elsewhere than their parts.
    pixel_across = across.reshape(len(pixels), -1).mean(axis=1)
    for row in weights:
        if row.any():
            row[:] = _on_common_centroid(row, pixel_across)
    grid = np.argwhere(weights.any(axis=2))
    masks = np.zeros((len(grid), shape[0] * shape[1]), np.float32)
    masks[:, pixels] = weights[tuple(grid.T)]
    return masks.reshape(-1, *shape), grid


def cleaned_views(views: np.ndarray, cleaning: Cleaning, warn: bool = True) -> np.ndarray:
    """Correct dose and order of the views (V, Ny, Nx) of a scan, and fill its lost frames."""
    views = cleaning.corrected(views)
    if warn:
        warn_of_lost_frames(views)
    return without_lost_frames(views)


def warn_of_lost_frames(views: np.ndarray) -> bool:
    """Warn if views (V, Ny, Nx) have lost frames, and return whether they have."""
    lost = lost_frames(views)
    if lost.any():
        report_doubt(
            f"{describe_lost_frames(lost)} In the views their pixels are filled from those around.",
            ImageQualityWarning,
        )
    return bool(lost.any())


def clean_and_rectify(
    views: np.ndarray,
    cleaning: Cleaning,
    azimuth: float,
    many: bool,
    displacement: np.ndarray | None,
    warn: bool = True,
) -> np.ndarray:
    views = cleaned_views(views, cleaning, warn)
    return rectify_many(views, azimuth, displacement) if many else rectify(views, azimuth)[0]
