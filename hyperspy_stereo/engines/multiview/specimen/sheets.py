"""Faults and boundaries: flat regions in the foil whose images are the fringes that the views show.

The largest patch of fringes in any view is laid on planes of all inclinations and depths. The plane
that takes most of it to fringes in the other views is chosen, and its fringes are then used up.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage
from skimage.measure import approximate_polygon, find_contours

from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions, project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.specimen.habits import spread_normals
from hyperspy_stereo.image.sampling import nearest_values

BINNING = 2  # of the maps
MAX_LOG_ODDS = 3.0  # of a pixel in one view
HIDDEN_LOG_ODDS = -0.7  # of a pixel in all views of a reflection, as g·R may be a whole number
MAX_VANISHED_LOG_ODDS = -3.0  # their mean over a fault; a boundary shows under any reflection
# Of a patch:
MIN_AREA_PX = 400
MIN_WIDTH_PX = 18  # of a square within it; a narrower one may be a bundle of lines
MIN_MEAN_LOG_ODDS = 1.6
MAX_SHARED_FRACTION = 0.5  # with an earlier sheet
MAX_SHEETS = 60
N_SAMPLES = 160  # of a patch
N_DEPTHS = 21
ROUGH_STRIDE = 5  # of the samples, in a first search
N_FINE_NORMALS = 12  # that it leaves
TRIAL_NORMALS = spread_normals(120)
MIN_COSINE = 0.1  # between a plane's normal and the beam of its patch
FACE_MARGIN_PX = 8.0
MAX_ENLARGEMENT = 1.5  # of a patch in another view, up to which it counts more
MIN_SUPPORT = 1.0  # log odds of the other views, for a pixel that belongs to a sheet
MIN_SUPPORTED_FRACTION = 0.25  # of a patch
USED_MARGIN_PX = 10  # around a sheet, in which no other is sought
SPAN_WEIGHT = 0.25  # of the score; most sheets run from one face to the other
# Fractions of the best score:
LATTICE_SCORE = 0.75  # from which a plane of the lattice is preferred
RIVAL_SCORE = 0.9  # from which another plane fits as well
LATTICE_ERROR_DEG = 2.0
MIN_ERROR_DEG = 8.0
OUTLINE_TOLERANCE_PX = 0.7  # binned
MIN_CROSSING_FRACTION = 0.7  # of its way through the field, for a boundary
MIN_BOUNDARY_FRACTION = 0.55  # of the side of the field


class Sheet(NamedTuple):
    """A fault or a boundary.

    Attributes
    ----------
    outline : (n, 3) ndarray
        Its closed outline in the foil, px.
    normal : (3,) ndarray
        Unit normal of its plane.
    normal_error : float
        Error of that normal in degrees; infinite without tilts.
    is_boundary : bool
        Whether it crosses the field, and shows under every reflection.
    """

    outline: np.ndarray
    normal: np.ndarray
    normal_error: float
    is_boundary: bool


def find_sheets(
    geometry: Geometry, log_odds: Sequence[np.ndarray], fault_normals: np.ndarray
) -> list[Sheet]:
    """Return the sheets for maps of their `log_odds` in each view, the largest first.

    The `fault_normals` (n, 3) are those of the planes in which the crystal has faults.
    """
    finder = _Finder(geometry, log_odds, fault_normals)
    sheets: list[Sheet] = []
    for _ in range(MAX_SHEETS):
        source = int(np.argmax([len(patch) for patch in finder.patches]))
        if len(finder.patches[source]) == 0:
            break
        sheets += filter(None, [finder.explain_patch(source)])
    return sheets


class _Finder:
    """The binned `maps` of the fringes that no sheet has, and the largest of their `patches`."""

    def __init__(
        self, geometry: Geometry, log_odds: Sequence[np.ndarray], fault_normals: np.ndarray
    ) -> None:
        self._geometry, self._fault_normals = geometry, fault_normals
        self.maps = [
            (view.is_valid * each.clip(-MAX_LOG_ODDS, MAX_LOG_ODDS))[::BINNING, ::BINNING]
            for view, each in zip(geometry.views, log_odds, strict=True)
        ]
        self._is_open = [_keep_clear_patches(each > 0, each) for each in self.maps]
        self._regions: list[tuple[int, np.ndarray]] = []  # the view and the mask of each sheet
        self.patches = [_find_largest_patch(mask) for mask in self._is_open]

    def explain_patch(self, source: int) -> Sheet | None:
        """Return the sheet of the largest patch of a view, if the other views confirm one."""
        patch = self.patches[source]
        normal, offset, error = self._choose_plane(source, patch[:: len(patch) // N_SAMPLES + 1])

        def lift(pixels: np.ndarray) -> np.ndarray:
            return self._lift(source, pixels, normal[None], np.array([[offset]]))[0, 0]

        support = self._measure_support(source, lift(patch), normal)
        is_supported = support.clip(HIDDEN_LOG_ODDS).sum(axis=0) > MIN_SUPPORT
        # Without tilts, no other image need show it.
        supported = patch[is_supported] if self._geometry.has_tilts else patch
        mask = np.pad(_draw_patch(supported, self.maps[source].shape), 2)
        region = _find_largest_patch(ndimage.binary_closing(mask)[2:-2, 2:-2])
        is_enough = len(region) >= MIN_SUPPORTED_FRACTION * len(patch)
        if not (is_enough and self._is_clear(source, region)):
            self._use_up(source, patch)
            return None

        in_views = project(self._geometry.cameras, lift(region))
        for view, positions in enumerate(in_views):
            self._use_up(view, positions)
        if any(self._is_part(in_views[view], mask) for view, mask in self._regions):
            return None
        self._regions.append((source, _draw_patch(region, self.maps[source].shape)))
        outline = lift(_trace_outline(region))
        can_vanish = support.mean(axis=1).min() < MAX_VANISHED_LOG_ODDS
        return Sheet(outline, normal, error, not can_vanish and self._crosses_field(outline))

    @staticmethod
    def _is_part(positions: np.ndarray, mask: np.ndarray) -> bool:
        """Return whether positions (n, 2) are a rest of the sheet that has a binned mask."""
        return bool(nearest_values(mask, positions / BINNING).mean() > MAX_SHARED_FRACTION)

    def _is_clear(self, source: int, region: np.ndarray) -> bool:
        log_odds = self.maps[source]
        return bool(_keep_clear_patches(_draw_patch(region, log_odds.shape), log_odds).any())

    def _choose_plane(self, source: int, pixels: np.ndarray) -> tuple[np.ndarray, float, float]:
        """Return the normal of the best plane for some pixels, its offset, and its error."""
        geometry = self._geometry
        if not self._geometry.has_tilts:
            return np.array([0.0, 0.0, 1.0]), 0.0, np.inf
        beam = beam_directions(geometry.cameras[source])
        lattice, trials = (
            each[np.abs(each @ beam) > MIN_COSINE] for each in (self._fault_normals, TRIAL_NORMALS)
        )
        _, rough = self._score_planes(source, pixels[::ROUGH_STRIDE], trials, N_DEPTHS // 2)
        normals = np.vstack([lattice, trials[np.argsort(-rough.max(axis=1))[:N_FINE_NORMALS]]])
        is_of_lattice = np.arange(len(normals)) < len(lattice)
        offsets, by_depth = self._score_planes(source, pixels, normals, N_DEPTHS)
        scores = by_depth.max(axis=1) / (by_depth.max() + 1e-9)

        preferred = scores * (is_of_lattice & (scores >= LATTICE_SCORE))
        best = int((preferred if preferred.any() else scores).argmax())
        is_rival = scores >= RIVAL_SCORE * scores[best]
        angles = np.degrees(np.arccos(np.abs(normals[is_rival] @ normals[best]).clip(max=1)))
        error = max(float(np.sqrt(np.mean(angles**2))), MIN_ERROR_DEG)
        if preferred.any() and np.count_nonzero(is_rival & is_of_lattice) == 1:
            error = LATTICE_ERROR_DEG
        return normals[best], float(offsets[best, by_depth[best].argmax()]), error

    def _score_planes(
        self, source: int, pixels: np.ndarray, normals: np.ndarray, n_depths: int
    ) -> tuple[np.ndarray, np.ndarray]:
        """Return the offsets (normals, depths) of planes through a patch, and their scores."""
        camera = self._geometry.cameras[source]
        beam = beam_directions(camera)
        middle = back_project(camera, pixels.mean(axis=0, keepdims=True))
        top, bottom = self._geometry.faces.crossings(middle, beam)[:, 0]
        offsets = normals @ (middle + np.linspace(top, bottom, n_depths)[:, None] * beam).T
        points = self._lift(source, pixels, normals, offsets)
        support = self._measure_support(source, points, normals[:, None, None])
        spans = np.ptp(points[..., 2], axis=2) / abs((bottom - top) * beam[2])
        totals = support.sum(axis=3).clip(0).sum(axis=0)
        return offsets, totals * (1 + SPAN_WEIGHT * spans.clip(max=1))

    def _lift(
        self, source: int, pixels: np.ndarray, normals: np.ndarray, offsets: np.ndarray
    ) -> np.ndarray:
        """Return the points (k, m, n, 3) of pixels (n, 2) on planes with `offsets` (k, m)."""
        camera = self._geometry.cameras[source]
        starts, beam = back_project(camera, pixels), beam_directions(camera)
        heights = offsets[..., None] - (normals @ starts.T)[:, None]
        return starts + (heights / (normals @ beam)[:, None, None])[..., None] * beam

    def _measure_support(self, source: int, points: np.ndarray, normals: np.ndarray) -> np.ndarray:
        """Return the log odds (reflections, ...) that other views give to points (..., 3)."""
        geometry = self._geometry
        flat = points.reshape(-1, 3)
        top, bottom = geometry.faces.widened(FACE_MARGIN_PX).depths(flat)
        is_inside = ((flat[:, 2] > top) & (flat[:, 2] < bottom)).reshape(points.shape[:-1])
        areas = np.abs(normals @ beam_directions(geometry.cameras).T)
        by_group = np.zeros((geometry.groups.max() + 1, *is_inside.shape))
        for view in set(range(len(self.maps))) - {source}:
            positions = project(geometry.cameras[view], flat)
            values = nearest_values(self.maps[view], positions / BINNING)
            values = (values * geometry.views[view].contains(positions)).reshape(is_inside.shape)
            # A plane that one view sees edge-on would put all its points on a few good pixels.
            enlargement = np.minimum(areas[..., view] / areas[..., source], MAX_ENLARGEMENT)
            by_group[geometry.groups[view]] += enlargement * values
        return is_inside * by_group

    def _use_up(self, view: int, positions: np.ndarray) -> None:
        is_open = self._is_open[view]
        if not is_open.any():
            return
        is_used = _draw_patch(positions, is_open.shape)
        is_used = is_open & ndimage.maximum_filter(is_used, 2 * USED_MARGIN_PX // BINNING + 1)
        if not is_used.any():
            return
        is_open &= ~is_used
        is_open &= _keep_clear_patches(is_open, self.maps[view])
        self.patches[view] = _find_largest_patch(is_open)

    def _crosses_field(self, outline: np.ndarray) -> bool:
        """Return whether an outline runs through most of the first view, along its trace."""
        view = self._geometry.views[0]
        positions = project(self._geometry.cameras[0], outline)
        middle = positions.mean(axis=0)
        direction = np.linalg.svd(positions - middle, full_matrices=False)[2][0]
        steps = np.arange(-view.size.sum(), view.size.sum())
        way = np.count_nonzero(view.contains(middle + steps[:, None] * direction))
        min_length = max(MIN_CROSSING_FRACTION * way, MIN_BOUNDARY_FRACTION * view.size.min())
        return bool(np.ptp(positions @ direction) > min_length)


def _keep_clear_patches(mask: np.ndarray, log_odds: np.ndarray) -> np.ndarray:
    """Return the parts of a binned mask that are large, wide and sure."""
    labels, count = ndimage.label(mask)
    sizes = np.bincount(labels[mask], minlength=count + 1)
    totals = np.bincount(labels[mask], log_odds[mask], count + 1)
    is_clear = np.zeros(count + 1, bool)
    is_clear[labels[ndimage.minimum_filter(mask, MIN_WIDTH_PX // BINNING)]] = True
    is_clear &= (sizes * BINNING**2 >= MIN_AREA_PX) & (totals >= MIN_MEAN_LOG_ODDS * sizes)
    return is_clear[labels]


def _draw_patch(pixels: np.ndarray, shape: tuple[int, ...]) -> np.ndarray:
    """Return the binned mask of some pixels (n, 2) of a view."""
    x, y = np.rint(pixels / BINNING).astype(int).clip(0, np.subtract(shape[::-1], 1)).T
    mask = np.zeros(shape, bool)
    mask[y, x] = True
    return mask


def _find_largest_patch(mask: np.ndarray) -> np.ndarray:
    """Return x and y (n, 2) of the largest connected part of a binned mask, in px of its view."""
    labels, _ = ndimage.label(mask)
    sizes = np.bincount(labels[mask], minlength=1)
    return BINNING * np.argwhere(mask & (labels == sizes.argmax()))[:, ::-1]


def _trace_outline(region: np.ndarray) -> np.ndarray:
    """Return the closed outline (n, 2) of a patch."""
    corner = region.min(axis=0) - 2 * BINNING
    x, y = ((region - corner) // BINNING).T
    mask = np.zeros((x.max() + 3, y.max() + 3))
    mask[x, y] = 1
    contour = max(find_contours(ndimage.binary_fill_holes(mask), 0.5), key=len)
    return corner + BINNING * approximate_polygon(contour, OUTLINE_TOLERANCE_PX)
