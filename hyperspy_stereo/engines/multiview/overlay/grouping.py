"""The largest group of views that prove their places, each on the features of all the others."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np
from scipy import ndimage
from skimage.transform import warp

from hyperspy_stereo.engines.multiview.overlay.marks import Marks, map_positions
from hyperspy_stereo.engines.multiview.overlay.voting import Overlay, find_overlay
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.runtime.threads import in_threads

SAME_PLACE_CELLS = 6.0
# In standard deviations:
MIN_ONE_SIDED_LEAD = 2.0  # which unrelated images reach now and then
MIN_LEAD = 2.7  # mean of both directions
SURE_LEAD = 5.0
CLEAR_LEAD = 8.0  # from which further views do not change a place
# Cells along a view. The fine ones resolve texture, such as ion damage, and take much longer.
N_CELLS = 200
N_FINE_CELLS = 320
MAX_ANCHORS = 3  # views from which a group is grown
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


class Overlays:
    """Lays some views on each other; the maps that it returns are in their pixels."""

    def __init__(
        self, views: Sequence[LineView], n_cells: int = N_CELLS, line_weight: float = LINE_WEIGHT
    ) -> None:
        self._views = views
        cell = choose_cell(views, n_cells)
        self._features = in_threads(lambda view: extract_features(view, cell, line_weight), views)
        self._to_pixels = np.diag([cell, cell, 1])
        self._to_cells = np.linalg.inv(self._to_pixels)

        #: The lead with which each view was last placed by `grow`.
        self.leads: dict[int, float] = {}

    def find(self, index: int, placed: Mapping[int, np.ndarray]) -> Overlay:
        """Return the map to a view, from the maps to the `placed` ones; the first is the frame."""
        affine, lead, shared = find_overlay(self._merge(placed), self._features[index])
        return Overlay(
            self._to_pixels @ affine @ self._to_cells, lead, map_positions(self._to_pixels, shared)
        )

    def is_proved(self, overlay: Overlay, index: int, placed: Mapping[int, np.ndarray]) -> bool:
        """Return whether a result of `find` holds; the view's own tiles must confirm a weak one."""
        if not MIN_ONE_SIDED_LEAD <= overlay.lead < SURE_LEAD:
            return overlay.lead >= SURE_LEAD
        backwards = find_overlay(self._features[index], self._merge(placed))
        round_trip = backwards.affine @ self._to_cells @ overlay.affine
        errors = map_positions(round_trip - self._to_cells, overlay.shared)
        is_same_place = np.median(np.linalg.norm(errors, axis=1)) < SAME_PLACE_CELLS
        return bool(is_same_place and (overlay.lead + backwards.lead) / 2 >= MIN_LEAD)

    def _merge(self, placed: Mapping[int, np.ndarray]) -> np.ndarray:
        shape = self._features[next(iter(placed))].shape
        merged = np.zeros(shape, np.float32)
        for other, affine in placed.items():
            in_cells = self._to_cells @ affine @ self._to_pixels
            merged += [
                warp(each, in_cells, output_shape=shape[1:]) for each in self._features[other]
            ]
        merged /= np.sqrt(len(placed))
        return merged

    def find_by_texture(self, index: int, other: int) -> Overlay | None:
        """Return the map from another view to a view on fine cells, if it is beyond doubt."""
        pair = [self._views[other], self._views[index]]
        if choose_cell(pair, N_FINE_CELLS) == MIN_CELL_PX:  # they would show nothing new
            return None
        overlay = Overlays(pair, N_FINE_CELLS).find(1, {0: np.eye(3)})
        return overlay if overlay.lead >= CLEAR_LEAD else None

    def grow(self, start: Mapping[int, np.ndarray]) -> dict[int, np.ndarray]:
        """Return the maps of some views, and those of all that can be placed on them."""
        placed = dict(start)
        while waiting := [index for index in range(len(self._features)) if index not in placed]:
            overlays = in_threads(lambda index: self.find(index, placed), waiting)
            best = int(np.argmax([overlay.lead for overlay in overlays]))
            if not self.is_proved(overlays[best], waiting[best], placed):
                break
            for index, overlay in zip(waiting, overlays, strict=True):
                if overlay.lead >= min(overlays[best].lead, CLEAR_LEAD):
                    placed[index] = overlay.affine
                    self.leads[index] = overlay.lead
        return placed


def overlay_views(
    views: Sequence[LineView], marks: Mapping[int, Marks]
) -> tuple[dict[int, np.ndarray], list[int]]:
    """Return maps (3, 3) from the first placed view to each placed one, by their indices.

    The indices of the views whose places are unsure follow.
    """
    overlays = Overlays(views)
    marked = {index: each.fit_affine() for index, each in marks.items()}
    placed = overlays.grow({0: np.eye(3), **marked})
    others = [index for index in range(len(views)) if index not in placed]
    for anchor in others[:-1][: MAX_ANCHORS - 1]:
        if marks or 2 * len(placed) > len(views):
            break
        placed = max(placed, overlays.grow({anchor: np.eye(3)}), key=len)
    first = min(placed)
    for index in range(len(views)):
        if index not in placed and (overlay := overlays.find_by_texture(index, first)):
            placed[index] = overlay.affine @ placed[first]
    from_first = np.linalg.inv(placed[min(placed)])
    unsure = [index for index in placed if overlays.leads.get(index, np.inf) < SURE_LEAD]
    return {index: placed[index] @ from_first for index in sorted(placed)}, unsure


def choose_cell(views: Sequence[LineView], n_cells: int) -> float:
    """Return the size in px of the cells, with at most so many along any side of the views."""
    return float(max(max(view.size.max() for view in views) / n_cells, MIN_CELL_PX))


def extract_features(view: LineView, cell: float, line_weight: float = LINE_WEIGHT) -> np.ndarray:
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
    lines = line_weight * _remove_background(_draw_crests(view, cell, image.shape))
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
