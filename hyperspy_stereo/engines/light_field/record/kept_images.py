"""The images that lines keep of their light field: two views, and the refocused one."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.image.sampling import shifted_linearly
from hyperspy_stereo.lines.record import source_images
from hyperspy_stereo.lines.record.source_images import SourceImages, half_disc_views
from hyperspy_stereo.scan.refocusing.lens import Lens


def make_source_images(
    counts: np.ndarray,
    incidence: np.ndarray,
    rows: np.ndarray,
    inside: np.ndarray | None,
    cores: CoreVolume,
    angle: float,
    points: np.ndarray,
    pair: tuple[np.ndarray, np.ndarray] | None,
) -> SourceImages:
    """Return two views with their cores, and the image that is in focus at some points.

    Parameters
    ----------
    counts, incidence, rows : (V, H, W), (V, 2) and (V,) ndarray
        The views, their directions in mrad, and the row along the band that each is in.
    inside : (H, W) bool ndarray, optional
        The pixels that were scanned.
    cores : CoreVolume
        What the U-Net has found in the views.
    angle : float
        Convergence semi-angle, mrad.
    points : (n, 3) ndarray
        Positions that are to be in focus, px.
    pair : tuple of ndarray, optional
        Two views and their incidences; by default the left and the right third of the disc.
    """
    slopes = np.tan(incidence / 1000)
    rim_slope = np.tan(angle / 1000)
    if cores.spherical:
        shifts = Lens(spherical=cores.binning * cores.spherical).shifts(slopes / rim_slope)
        pairs = zip(counts.astype(np.float32), shifts, strict=True)
        counts = np.array([shifted_linearly(view, shift) for view, shift in pairs])
    depth = np.median(points[:, 2]) if len(points) else 0.0
    images, of_pair = pair or half_disc_views(counts, incidence, float(depth))
    lines = cores.projections(np.tan(of_pair / 1000) / rim_slope, counts.shape[1:])
    source = SourceImages.of_views(images, lines, None, of_pair, inside)
    chosen = source_images.views_with_dark_lines(counts, slopes, rows, points)
    sharp = source_images.refocused_image(counts[chosen], slopes[chosen], points, inside)
    return replace(source, refocused=sharp)
