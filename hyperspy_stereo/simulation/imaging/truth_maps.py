"""The exact truth of simulated views as lines, masks and maps."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from itertools import pairwise

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.beam import TwoBeam
from hyperspy_stereo.simulation.checks import require
from hyperspy_stereo.simulation.contrast.columns import exit_depth
from hyperspy_stereo.simulation.imaging.microscope import Microscope, ScanPath, blurred, scanned
from hyperspy_stereo.simulation.imaging.rendering import Slicing, spot_profiles
from hyperspy_stereo.simulation.imaging.view_geometry import ViewGeometry, lines_in_foil
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.simulation.specimens.paths import runs
from hyperspy_stereo.simulation.truth import Truth


@compiled()
def _draw_view(xy, line, along, disparity, depth, half_width, maps):
    """Give each pixel near a line the values of the nearest one, then flag the ambiguous ones."""
    index, shift_map, depth_map, ambiguous = maps
    height, width = index.shape
    best, arc = np.full(index.shape, np.inf, np.float32), np.zeros(index.shape, np.float32)
    for flagging, a in np.ndindex(2, max(len(xy) - 1, 0)):
        if line[a] < 0 or line[a + 1] != line[a]:
            continue
        # Within 1 px beyond its mask a line makes the pixels of other lines ambiguous.
        reach = half_width + flagging
        ax, ay = xy[a, 0], xy[a, 1]
        ex, ey = xy[a + 1, 0] - ax, xy[a + 1, 1] - ay
        square = ex * ex + ey * ey + 1e-12
        left, right = int(ax + min(ex, 0.0) - reach), int(ax + max(ex, 0.0) + reach) + 2
        top, bottom = int(ay + min(ey, 0.0) - reach), int(ay + max(ey, 0.0) + reach) + 2
        for y in range(max(top, 0), min(bottom, height)):
            for x in range(max(left, 0), min(right, width)):
                t = min(max(((x - ax) * ex + (y - ay) * ey) / square, 0.0), 1.0)
                distance = np.sqrt((x - ax - t * ex) ** 2 + (y - ay - t * ey) ** 2)
                if distance > reach:
                    continue
                shift = disparity[a] + t * (disparity[a + 1] - disparity[a])
                if not flagging and distance < best[y, x]:
                    best[y, x], index[y, x], shift_map[y, x] = distance, line[a], shift
                    depth_map[y, x] = depth[a] + t * (depth[a + 1] - depth[a])
                    arc[y, x] = along[a] + t * (along[a + 1] - along[a])
                elif flagging and index[y, x] >= 0 and abs(shift - shift_map[y, x]) > 1.0:
                    # 10 px further on, a line that meets itself counts as another.
                    ambiguous[y, x] |= index[y, x] != line[a] or abs(along[a] - arc[y, x]) >= 10.0


@dataclass(frozen=True)
class Visibility:
    """Which parts of a line count as visible; lengths in nm. Chosen by eye on simulations."""

    strength: float = 0.08  # least of a line that can be visible, see `contrast_strength`
    reach: float = 6.0  # from the line within which its image may lie
    fine: float = 1.5  # smoothing of the line's image
    coarse: float = 16.0  # and of its surroundings
    neighbour: float = 9.0  # a line this near in the image hides which of the two is visible
    # A gap ends a line where the depth changes by more than this share of an oscillation, or else
    # over more than this length; what is visible over less than `shortest` is chance.
    gap_depth: float = 0.75
    gap_length: float = 12.0
    shortest: float = 10.0


VISIBLE = Visibility()


def contrast_strength(line: np.ndarray, burgers: np.ndarray, beam: TwoBeam) -> np.ndarray:
    """How strongly a line bends the reflecting planes at each of its points."""
    way = np.gradient(line, axis=0)
    way /= np.maximum(np.linalg.norm(way, axis=1, keepdims=True), 1e-12)
    edge = burgers - (way @ burgers)[:, None] * way
    residual = np.abs(edge @ beam.g) + np.abs(np.cross(burgers, way) @ beam.g)
    return np.abs(beam.g @ burgers) + residual / 8


def visible_parts(
    lines: list[np.ndarray],
    burgers: list[np.ndarray],
    beam: TwoBeam,
    geometry: ViewGeometry,
    clean: np.ndarray,
    reference: np.ndarray,
    min_contrast: float,
) -> list[np.ndarray]:
    """Where each line is visible in each view; (V, n) bool for each."""
    pixel, period = geometry.pixel_size, 1 / np.hypot(beam.s, 1 / beam.xi_g)
    points = np.concatenate(lines)
    ends = np.cumsum([0] + [len(line) for line in lines])
    parts = [slice(first, last) for first, last in pairwise(ends)]
    steps = np.linalg.norm(np.diff(points, axis=0, prepend=points[:1]), axis=1)
    steps[ends[:-1]] = 0.0
    arc = np.cumsum(steps)
    strengths = [contrast_strength(*line, beam) for line in zip(lines, burgers, strict=True)]
    strong = np.concatenate(strengths) >= VISIBLE.strength
    visible = np.zeros((geometry.n_views, len(points)), bool)
    for view, xy in enumerate(geometry.project(points)):
        plain = reference[view]
        change = (clean[view] - plain) / np.maximum(plain, 0.1 * float(np.median(plain)) + 1e-12)
        fine, coarse = (
            ndimage.gaussian_filter(change, nm / pixel, mode="nearest", truncate=3.0)
            for nm in (VISIBLE.fine, VISIBLE.coarse)
        )
        size = 2 * max(round(VISIBLE.reach / pixel), 1) + 1
        contrast = ndimage.maximum_filter(np.abs(fine - coarse), size, mode="nearest")
        pixels, inside = _pixels(xy, geometry.shape)
        value = np.zeros(len(points))
        value[inside] = contrast[pixels[inside, 1], pixels[inside, 0]]
        found = (value >= min_contrast) & strong
        radius = VISIBLE.neighbour / pixel
        gaps = [
            cKDTree(xy[part]).query(pixels, distance_upper_bound=radius + 1)[0] for part in parts
        ]
        shared = (np.count_nonzero(np.array(gaps) <= radius, axis=0) > 1) | ~inside
        for part in parts:
            along = arc[part] - arc[part.start]
            answer = _freed(found[part], shared[part], along)
            visible[view, part] = _smoothed(answer, along, points[part, 2], period) & inside[part]
    return [visible[:, part] for part in parts]


def _pixels(xy: np.ndarray, shape: tuple[int, int]) -> tuple[np.ndarray, np.ndarray]:
    """Column and row (n, 2) of the pixel nearest to each point, and whether it is in the image."""
    pixels = np.rint(xy).astype(int)
    return pixels, ((pixels >= 0) & (pixels < shape[::-1])).all(axis=1)


def _freed(visible: np.ndarray, uncertain: np.ndarray, along: np.ndarray) -> np.ndarray:
    """Where another line is near, the answer of the nearest position that is free of it."""
    free = np.flatnonzero(~uncertain)
    if free.size == 0 or not uncertain.any():
        return visible
    after = np.clip(np.searchsorted(free, np.arange(len(visible))), 0, free.size - 1)
    before = np.maximum(after - 1, 0)
    nearer = np.abs(along[free[after]] - along) <= np.abs(along[free[before]] - along)
    nearest = np.where(nearer, free[after], free[before])
    return np.where(uncertain, visible & visible[nearest], visible)


def _smoothed(
    visible: np.ndarray, along: np.ndarray, depth: np.ndarray, period: float
) -> np.ndarray:
    """Close gaps that an oscillation explains, then drop pieces too short to be visible."""
    visible = visible.copy()
    for first, last in runs(~visible):
        if first == 0 or last == len(visible):
            continue
        length = along[last] - along[first - 1]
        rise = np.ptp(depth[first - 1 : last + 1])
        steep = rise > 0.3 * length and rise <= VISIBLE.gap_depth * period
        if length <= VISIBLE.gap_length or steep:
            visible[first:last] = True
    for first, last in runs(visible):
        if along[last - 1] - along[first] < min(VISIBLE.shortest, along[-1] / 2):
            visible[first:last] = False
    return visible


def scanned_truth(
    specimen: Specimen,
    geometry: ViewGeometry,
    render: Callable[[Specimen, Slicing], np.ndarray],
    slicing: Slicing,
    paths: list[ScanPath],
    microscope: Microscope,
    line_width: float,
) -> tuple[Truth, np.ndarray]:
    """Truth of views that are scanned along uneven paths, and the views before their scan."""
    images = render(specimen, slicing)
    # The reference is the foil without its lines; a perfect crystal needs no slices.
    height = slicing[0] if specimen.boundaries or specimen.faults else 1e6
    reference = render(replace(specimen, dislocations=(), kinds=()), (height, slicing[1]))
    picture = spotless = blurred(images, microscope)
    if specimen.spots:
        transmission = np.ones_like(images)
        for spot, window, profile in spot_profiles(specimen, geometry):
            transmission[window] *= (1 - spot.absorption * profile**2).astype(np.float32)
        picture = blurred(images * np.clip(transmission, 0, None), microscope)
    rows = np.stack([path.rows for path in paths]) * geometry.pixel_size
    columns = np.stack([path.columns for path in paths]) * geometry.pixel_size
    truth = truth_of(
        specimen,
        replace(geometry, rows=rows, columns=columns),
        np.stack([scanned(v[None], p, False)[0] for v, p in zip(picture, paths, strict=True)]),
        blurred(reference, microscope),
        contrast_views=spotless,
        line_width=line_width,
    )
    return truth, picture


def truth_of(
    specimen: Specimen,
    geometry: ViewGeometry,
    clean: np.ndarray,
    reference: np.ndarray | None = None,
    *,
    contrast_views: np.ndarray | None = None,
    line_width: float = 3.0,
    min_contrast: float = 0.07,
) -> Truth:
    """The truth of views; its `disparity` and `depth` are those of the line nearest in the image.

    Parameters
    ----------
    specimen : Specimen
        In the frame of the views.
    geometry : ViewGeometry
        The views and, where their scan was uneven, how.
    clean : (V, H, W) ndarray
        Views before noise, for the record.
    reference : (V, H, W) ndarray, optional
        The views of the same specimen without dislocations, on an even grid; None takes every
        line as visible wherever it is in the image.
    contrast_views : (V, H, W) ndarray, optional
        Views on an even grid to compare with `reference`. Default: `clean`.
    line_width : float, default 3.0
        Width of the lines in `line_mask`, px.
    min_contrast : float, default 0.07
        Least contrast of a visible line: change of the intensity relative to the same foil without
        dislocations, at the scale of a line's image and beyond what the surroundings have of it.

    Raises
    ------
    ValueError
        If the line width is not above zero.
    """
    require(line_width > 0, "line_width", "above 0 px", line_width)
    # a line is followed to the outer edge of the last pixel that shows positions inside the foil
    field, far = np.asarray(specimen.size), np.zeros(2)
    for view in range(geometry.n_views):
        entrance = geometry.entry(view, 0.0)
        middle = geometry.entry(view, specimen.thickness)
        thickest = max(float(specimen.thickness_at(*at).max()) for at in (entrance, middle))
        for position in (entrance, geometry.entry(view, max(thickest, 0.0))):
            low, high = (np.array([f(at) for at in position]) for f in (np.min, np.max))
            far = np.maximum(far, np.maximum(-low, high - field))
    lines, owners = lines_in_foil(specimen, geometry.pixel_size, tuple(far + geometry.pixel_size))
    lines = [line - (0.0, 0.0, geometry.zero_depth) for line in lines]
    if reference is None:
        limit = np.array(geometry.shape[::-1]) - 0.5
        placed = [geometry.project(line) for line in lines]
        visible = [((xy >= -0.5) & (xy < limit)).all(axis=2) for xy in placed]
    elif lines:
        even = replace(geometry, rows=0 * geometry.rows, columns=0 * geometry.columns)
        views = clean if contrast_views is None else contrast_views
        burgers = [specimen.dislocations[k].burgers for k in owners]
        visible = visible_parts(lines, burgers, specimen.beam, even, views, reference, min_contrast)
    else:
        visible = []

    points = np.concatenate([np.zeros((0, 3)), *lines])
    owner = np.repeat(np.arange(len(lines)), np.array([len(line) for line in lines], int))
    shown = np.concatenate([np.zeros((geometry.n_views, 0), bool), *visible], axis=1)
    steps = np.linalg.norm(np.diff(points, axis=0, prepend=points[:1]), axis=1)
    along = np.cumsum(steps) / geometry.pixel_size
    shift = geometry.disparity(points) if geometry.n_views > 1 else np.zeros(len(points))
    xy, z = geometry.project(points), points[:, 2]
    distractors = np.zeros((geometry.n_views, *geometry.shape), bool)
    for _, window, profile in spot_profiles(specimen, geometry):
        distractors[window] |= profile > 0
    return Truth(
        specimen=specimen,
        lines=lines,
        kinds=[specimen.kinds[k] for k in owners],
        visible=visible,
        incidence=geometry.incidence,
        geometry=geometry.geometry,
        pixel_size=geometry.pixel_size,
        clean=np.asarray(clean, np.float32),
        boundary_mask=boundary_mask(specimen, geometry),
        distractor_mask=distractors,
        reference=None if reference is None else np.asarray(reference, np.float32),
        **drawn_lines(xy, shown, owner, along, shift, z, geometry.shape, line_width),
    )


def drawn_lines(
    placed: np.ndarray,
    seen: np.ndarray,
    owner: np.ndarray,
    along: np.ndarray,
    disparity: np.ndarray,
    depth: np.ndarray,
    shape: tuple[int, int],
    line_width: float = 3.0,
) -> dict[str, np.ndarray]:
    """Maps of lines from their points in the views (V, N, 2), px; `along` is the length, px."""
    size = (len(placed), *shape)
    depth = np.ascontiguousarray(depth)  # one layout, one compilation
    maps: dict[str, np.ndarray] = {
        "line_index": np.full(size, -1, np.int16),
        "disparity": np.full(size, np.nan, np.float32),
        "depth": np.full(size, np.nan, np.float32),
        "ambiguous": np.zeros(size, bool),
    }
    for points, visible, *own in zip(placed, seen, *maps.values(), strict=True):
        line = np.where(visible, owner, -1)
        _draw_view(points, line, along, disparity, depth, line_width / 2, tuple(own))
    return {"line_mask": maps["line_index"] >= 0, **maps}


def boundary_mask(specimen: Specimen, geometry: ViewGeometry) -> np.ndarray:
    """Pixels whose rays cross a boundary or a fault between the faces of the foil."""
    mask = np.zeros((geometry.n_views, *geometry.shape), bool)
    deviations = specimen.grain_deviations
    for view in range(geometry.n_views if specimen.boundaries else 0):
        x, y = geometry.entry(view, 0.0)
        slope_x, slope_y = geometry.rays[view]
        depth = exit_depth(specimen, x, y, geometry.rays[view], 0.0)
        ends = [(x, y, 0.0), (x + slope_x * depth, y + slope_y * depth, depth)]
        for number, plane in enumerate(specimen.boundaries):
            if deviations[number] == deviations[number + 1]:
                continue
            # signed distances from the plane where the ray enters and leaves
            above, below = (
                sum(n * (at - p) for n, at, p in zip(plane.normal, end, plane.point, strict=True))
                for end in ends
            )
            half = 1.5 * geometry.pixel_size * np.hypot(*plane.normal[:2])
            mask[view] |= (np.minimum(above, below) <= half) & (np.maximum(above, below) >= -half)
    for fault in specimen.faults:
        # a fault whose g . R is near to a whole number has no contrast
        phase = float(specimen.beam.g @ fault.displacement)
        points = _strip_points(fault, specimen, geometry)
        if abs(phase - round(phase)) <= 0.02 or not len(points):
            continue
        for view, xy in enumerate(geometry.project(points)):
            pixels, inside = _pixels(xy, geometry.shape)
            mask[view, pixels[inside, 1], pixels[inside, 0]] = True
    return mask


def _strip_points(fault, specimen: Specimen, geometry: ViewGeometry) -> np.ndarray:
    """Points of a faulted strip inside the foil, half a pixel apart, z from zero disparity."""
    step = geometry.pixel_size / 2
    a, b = fault.edge_a, fault.edge_b
    longer = np.maximum(*(np.linalg.norm(np.diff(edge, axis=0), axis=1) for edge in (a, b)))
    knots = np.arange(len(a))
    fine = np.concatenate(
        [np.linspace(k, k + 1, int(np.ceil(size / step)) + 1) for k, size in enumerate(longer)]
    )
    a, b = (np.column_stack([np.interp(fine, knots, axis) for axis in edge.T]) for edge in (a, b))
    count = int(np.ceil(np.linalg.norm(b - a, axis=1).max() / step)) + 1
    share = np.linspace(0, 1, count)[:, None, None]
    points = (a + share * (b - a)).reshape(-1, 3)
    inside = (points[:, 2] >= 0) & (points[:, 2] <= specimen.thickness_at(*points[:, :2].T))
    return points[inside] - (0.0, 0.0, geometry.zero_depth)
