"""What images of one area have in common under any reflection: spots, edges, and some lines."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.multiview.views.line_view import LineView

MIN_CELL_PX = 1.5
# Standard deviations of Gaussian filters, in cells:
DETAIL_SIGMA = 0.8
EDGE_SIGMA = 1.2
BACKGROUND_SIGMA = 3.0
CONTRAST_SIGMA = 12.0  # over which the contrast is made even
FRINGE_SIGMA = 8.0  # over which parallel edges are taken for fringes
SATURATION = 3.0  # multiple of the usual contrast, beyond which a feature counts no more
LINE_WEIGHT = 2.5
EDGE_WEIGHT = 2.0
FRINGE_COHERENCE = 0.06  # of the edges of an area, at which its features count half
MASK_MARGIN_CELLS = 2


def choose_cell(views: Sequence[LineView], n_cells: int) -> float:
    """Return the size in px of the cells, with at most so many along any side of the views."""
    return float(max(max(view.size.max() for view in views) / n_cells, MIN_CELL_PX))


def extract_features(view: LineView, cell: float) -> np.ndarray:
    """Return maps (5, h, w) without a mean: one of spots, two of lines and two of edges.

    Lines and edges are the cosine and the sine of twice their direction. So an edge matches even
    if its bright and its dark side are exchanged.
    """
    shape = (view.size[::-1] // cell + 1).astype(int)
    grid = cell * np.indices(shape)
    smoothed = ndimage.gaussian_filter(view.image, DETAIL_SIGMA * cell)
    image = ndimage.map_coordinates(smoothed, grid, order=1)
    is_valid = ndimage.map_coordinates(view.is_valid, grid, order=0)
    is_valid = ndimage.binary_erosion(is_valid, iterations=MASK_MARGIN_CELLS, border_value=1)

    spots = _equalise(_remove_background(image))
    lines = LINE_WEIGHT * _remove_background(_draw_crests(view, cell, image.shape))
    along_y, along_x = np.gradient(ndimage.gaussian_filter(image, EDGE_SIGMA))
    directions = _equalise(along_x + 1j * along_y) ** 2
    edges = EDGE_WEIGHT * _remove_background(directions)

    # Thickness fringes move with the reflection, and would match any other fringes.
    coherence = np.abs(ndimage.gaussian_filter(directions, FRINGE_SIGMA))
    weights = is_valid / (1 + (coherence / FRINGE_COHERENCE) ** 2)
    return (weights * [spots, lines.real, lines.imag, edges.real, edges.imag]).astype(np.float32)


def _draw_crests(view: LineView, cell: float, shape: tuple[int, ...]) -> np.ndarray:
    crests = view.crests
    x, y = np.rint(crests.positions / cell).astype(int).T
    drawing = np.zeros(shape, complex)
    cells = np.ravel_multi_index((y, x), shape, mode="clip")
    np.add.at(drawing.ravel(), cells, crests.strengths * np.exp(2j * crests.angles) / cell)
    return ndimage.gaussian_filter(drawing, DETAIL_SIGMA)


def _remove_background(values: np.ndarray) -> np.ndarray:
    return values - ndimage.gaussian_filter(values, BACKGROUND_SIGMA)


def _equalise(values: np.ndarray) -> np.ndarray:
    """Return real or complex values relative to those around them, with a magnitude below 1."""
    magnitudes = np.abs(values)
    usual = SATURATION * ndimage.gaussian_filter(magnitudes, CONTRAST_SIGMA) + np.median(magnitudes)
    return values / np.hypot(magnitudes, usual + np.finfo(np.float32).tiny)
