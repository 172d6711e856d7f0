"""Alignment of a tilt series: three views determine what two cannot."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import combinations, pairwise

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage as ndi
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.affine import compose_affine, rotation_affine
from hyperspy_stereo.geometry.overlap import common_rectangle
from hyperspy_stereo.geometry.views import as_incidence
from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.image.burnt_in import burnt_in
from hyperspy_stereo.registration.by_lines import (
    VARIANCE,
    Lines,
    Pieces,
    first_fit,
    line_points,
    thinned,
)
from hyperspy_stereo.registration.pair import (
    SMALLEST,
    checked_image,
    lines_of,
    on_working_grid,
    resampled,
)
from hyperspy_stereo.registration.similarity import normalise
from hyperspy_stereo.runtime.threads import in_threads


@dataclass(frozen=True)
class SeriesLimits:
    """How tilt series are registered; chosen on simulated series of 3 to 9 tilts."""

    points: int = 600  # of the lines of each view, which are matched to the other views
    fewest: int = 30  # points of lines, without which a view gives no information
    few: int = 200  # points of lines, below which the outlines of any features are used instead
    far: float = 3.0  # times `USUAL`, beyond which a view is clearly rotated or scaled
    depth: float = 0.2  # of the width of the frame, spread of the depths of lines
    steep: float = 1.0  # spread of the gradient of depth
    own: float = 0.5  # px by which the image of a line moves as its contrast changes with the tilt
    facing: float = 0.85  # cosine between two lines above which they may be the same
    # Gain up to which views count as registered. Lines whose contrast changes with the tilt give 1
    # to 3; a shift of half a px in each view gives 5 and more.
    by_chance: float = 4.0
    # Share of agreeing lines up to which views do not fit: views of different areas reach 0.14,
    # registered ones 0.3 and more.
    unrelated: float = 0.2
    # Gain in agreement for which the tilt axis is not taken as vertical: lines whose images move
    # along the axis with the tilt give up to 0.035.
    better: float = 0.04
    # Factor on the formal error of anything that grows with the tilt: the offset of a line's image
    # from its core also grows with the tilt, so it is not independent between views.
    shared: float = 2.5


LIMITS = SeriesLimits()


# Spread of shifts (px), rotation (half a degree) and scale between tilts at one magnification.
USUAL = np.array([100.0, 100.0, 0.009, 0.003])
# For each round: neighbouring views on each side that lines are matched to, and the search radius,
# px. Depths from close neighbours guide the search in more distant views.
ROUNDS = (
    *((1, 14), (1, 10), (1, 8), (1, 6), (2, 8), (2, 6), (3, 6), (3, 5), (4, 5)),
    *[(4, 4)] * 4,
    *[(4, 3)] * 6,
)


@dataclass(frozen=True, eq=False)
class Placements:
    """How far each of V views is from its correct position."""

    # (V, 4): shift in x and y (px), rotation about the centre (rad, from x to y), and scale - 1.
    values: np.ndarray
    covariance: np.ndarray  # (V, 4, V, 4)
    gain: float  # fall of chi-square per free parameter: about 1 if the views were registered
    agreement: float  # share of the lines that lie where the other views predict them


def _placed(
    lines: Sequence[Lines], shape: tuple, tilt: np.ndarray, azimuth: float, start: np.ndarray
) -> Placements:
    """Fit the placements of the views, in a centred frame whose x lies along `azimuth`."""
    views, slope, shorten = len(lines), np.tan(tilt), np.cos(tilt)
    centre, axes = (np.array(shape[::-1]) - 1) / 2, rotation_affine(azimuth)[:, :2]
    lines = [((points - centre) @ axes, normals @ axes, piece) for points, normals, piece in lines]
    values = np.column_stack([start[:, :2] @ axes, start[:, 2:]])
    if min(len(each[0]) for each in lines) < LIMITS.fewest:
        return Placements(0 * values, np.full((views, 4, views, 4), np.inf), 0.0, 0.0)
    rank = np.argsort(np.argsort(slope))
    sampled = [thinned(each, LIMITS.points) for each in lines]
    pieces, depths = [Pieces(each[2]) for each in sampled], [0.0 * each[2] for each in sampled]
    stiff = np.diag([(LIMITS.depth * shape[1]) ** -2.0, LIMITS.steep**-2.0, LIMITS.steep**-2.0])
    for partners, limit in ROUNDS:
        levels = [_level(*each) for each in zip(lines, values, shorten, strict=True)]
        trees = [cKDTree(points) for points, _ in levels]
        # Normal equations of the placements, with the right-hand side as the last column.
        system, agreeing, solved = np.zeros((4 * views + 1,) * 2), [], []
        for first, (own, depth) in enumerate(zip(pieces, depths, strict=True)):
            points, normals = _level(sampled[first], values[first], shorten[first])
            terms = own.affine_terms(points)
            square, mixed = np.zeros(len(points)), np.zeros((len(points), len(system)))
            for other in np.flatnonzero(np.abs(rank - rank[first]) <= partners):
                if other == first:
                    continue
                lever = slope[first] - slope[other]
                moved = points + np.outer(lever * depth, (1, 0))
                distance, index = trees[other].query(moved)
                target, normal = (each[index] for each in levels[other])
                off = ((moved - target) * normal).sum(axis=1)
                facing = np.abs((normals * normal).sum(axis=1)) > LIMITS.facing
                trust = ((distance < limit) & facing) / (1 + (off / (0.25 * limit)) ** 2)
                agreeing.append(trust.mean())
                weight = trust / (VARIANCE + LIMITS.own**2 * own.size)
                rows = np.zeros((len(points), len(system)))
                rows[:, 4 * other : 4 * other + 4] = _effect(points, normal, shorten[other])
                rows[:, 4 * first : 4 * first + 4] = -_effect(points, normal, shorten[first])
                rows[:, -1] = ((target - points) * normal).sum(axis=1)
                by_depth = lever * normal[:, 0]
                system += (weight * rows.T) @ rows
                square += weight * by_depth**2
                mixed += (weight * by_depth)[:, None] * rows
            # The affine depth of each piece is eliminated (Schur complement).
            square = own.summed(np.einsum("n,na,nb->nab", square, terms, terms)) + stiff
            mixed = own.summed(terms[:, :, None] * mixed[:, None])
            parts = np.linalg.solve(square, mixed)
            system -= np.einsum("kai,kaj->ij", mixed, parts)
            solved.append((terms, parts[own.piece]))
        matrix, right = system[:-1, :-1], system[:-1, -1]
        prior = (USUAL**-2 / (1 + (values / (LIMITS.far * USUAL)) ** 2)).ravel()
        covariance = np.linalg.pinv(matrix + np.diag(prior), rcond=1e-9, hermitian=True)
        step = covariance @ (right - prior * values.ravel())
        depths = [(terms * (parts @ np.append(-step, 1))).sum(axis=1) for terms, parts in solved]
        values = values + step.reshape(-1, 4)
    gain = values.ravel() @ matrix @ values.ravel() / (4 * views - 5)
    covariance = covariance.reshape(views, 4, views, 4)
    return Placements(values, covariance, float(gain), float(np.mean(agreeing)))


def _level(lines: Lines, placed: np.ndarray, shorten: float) -> tuple[np.ndarray, np.ndarray]:
    """Points and normals in the untilted specimen, assuming a depth of 0."""
    x, y, angle, scale = placed
    rotation = rotation_affine(np.degrees(angle))[:, :2]
    points = (lines[0] - (x, y)) @ rotation / (1 + scale) / (shorten, 1)
    normals = lines[1] @ rotation * (shorten, 1)
    return points, normals / np.linalg.norm(normals, axis=1, keepdims=True)


def _effect(points: np.ndarray, normal: np.ndarray, shorten: float) -> np.ndarray:
    """(N, 4): by how much a view's shifts, rotation and scale move its points along `normal`."""
    (x, y), (nx, ny) = (points * (shorten, 1)).T, (normal / (shorten, 1)).T
    return np.column_stack([nx, ny, ny * x - nx * y, nx * x + ny * y])


@dataclass(frozen=True)
class SeriesAlignment:
    """Views of a series on a common grid."""

    views: np.ndarray  # (V, H, W) float32, parallax along the rows, cropped to the common area
    to_aligned: np.ndarray  # (V, 2, 3), from original pixel (x, y, 1) to aligned pixel
    tilt_axis: float  # degrees from the vertical, as in `Alignment`
    tilt_axis_known: bool  # whether the images or the caller gave it
    reference: int  # the middle view, in whose pixels the others are compared
    moved: bool  # whether views were misplaced; if not, they are only rotated by the tilt axis
    # px, rms over the frame, across and along the parallax: the offset that may remain between the
    # outermost views because it looks like depth. 0 if no view was moved.
    residual: float
    residual_along: float


def align_series(
    images: np.ndarray | Sequence[np.ndarray],
    incidence: ArrayLike,
    tilt_axis: float | None = None,
    min_inliers: int = 8,
) -> SeriesAlignment:
    """Align three or more images of a specimen taken at different tilts about one axis."""
    theta = as_incidence(incidence)
    checked = [checked_image(image, f"view {v}") for v, image in enumerate(images)]
    tilt = theta[:, 0] / 1000
    middle = int(np.abs(theta - np.median(theta, axis=0)).sum(axis=1).argmin())
    drawn = burnt_in(checked[0], checked[-1])
    small, scale = on_working_grid([filled(image, drawn) for image in checked])
    lines, azimuth, start = _lines(small), tilt_axis or 0.0, np.zeros((len(small), 4))

    def placed(azimuth: float, start: np.ndarray) -> Placements:
        return _placed(lines, small[0].shape, tilt, azimuth, start)

    found = placed(azimuth, start)
    if found.gain > LIMITS.by_chance or found.agreement < LIMITS.unrelated:
        try:
            near = _by_neighbours(small, lines, np.argsort(tilt), middle, min_inliers)
        except ValueError:  # not needed if the views already fit
            if found.agreement < LIMITS.unrelated:
                raise
        else:
            other = placed(azimuth, near)
            if other.agreement > found.agreement:
                found, start = other, near
        if found.agreement < LIMITS.unrelated:
            raise ValueError(
                f"The views could not be aligned: only {found.agreement:.0%} of the lines of one "
                f"lie on those of the others; {LIMITS.unrelated:.0%} are needed. Check that all "
                "show the same area at the same magnification, and leave out those that do not. "
                "Skip align() if the images are already registered."
            )
    known = tilt_axis is not None
    if not known:
        azimuth, known = _direction(lambda a: placed(a, start).agreement, found.agreement)
        found = placed(azimuth, start) if azimuth else found
    moved = found.gain > LIMITS.by_chance
    values = found.values * (1 / scale, 1 / scale, 1, 1) * moved
    views, matrices = on_one_grid(checked, values, azimuth, tilt)
    across, along = _remaining(found, np.tan(tilt), small[0].shape) if moved else (0.0, 0.0)
    return SeriesAlignment(
        views, matrices, float(azimuth), known, middle, moved, across / scale, along / scale
    )


def misplaced_views(views: ArrayLike, incidence: ArrayLike) -> np.ndarray:
    """(V, 2) offset of each view from where the others would put it, px; NaN if unknown."""
    tilt = as_incidence(incidence)[:, 0] / 1000
    small, scale = on_working_grid(list(np.asarray(views, dtype=np.float32)))
    found = _placed(_lines(small), small[0].shape, tilt, 0.0, np.zeros((len(small), 4)))
    if found.agreement < LIMITS.unrelated:
        return np.full((len(tilt), 2), np.nan)
    x, y = found.values[:, :2].T / scale
    # Shifts that are linear in the slope are a depth: remove the line that leaves the fewest.
    fewest, slope = x - np.median(x), np.tan(tilt)
    for i, j in combinations(range(len(x)), 2):
        if abs(slope[i] - slope[j]) > 1e-12:
            rest = x - x[i] - (x[j] - x[i]) / (slope[j] - slope[i]) * (slope - slope[i])
            fewest = min(fewest, rest, key=lambda each: np.sqrt(np.abs(each)).sum())
    return np.column_stack([fewest, y - np.median(y)])


def _lines(small: Sequence[np.ndarray]) -> list[Lines]:
    """Lines of all views; where they are few, the outlines of particles or other features."""
    lines = in_threads(lines_of, small)
    if min(len(each[0]) for each in lines) >= LIMITS.few:
        return lines
    return in_threads(_outlines, small)


def _outlines(image: np.ndarray) -> Lines:
    smooth = ndi.gaussian_filter(normalise(image), 2.5)
    bright = smooth > smooth.std()
    return line_points(bright & ~ndi.binary_erosion(bright, border_value=1))


def _by_neighbours(small, lines, order, middle: int, min_inliers: int) -> np.ndarray:
    """Placements relative to the middle view, (V, 4), chained from neighbouring tilts."""
    flat = [normalise(image) for image in small]
    centre = (np.array(flat[0].shape[::-1]) - 1) / 2
    from_middle = {middle: np.eye(2, 3)}
    rank = int(np.flatnonzero(order == middle)[0])
    for side in (order[rank:], order[rank::-1]):
        for near, far in pairwise(side.tolist()):
            two = (lines[near], lines[far])
            step, _, _ = first_fit(flat[near], flat[far], two, min_inliers, 0)
            from_middle[far] = compose_affine(step, from_middle[near])
    matrices = np.array([from_middle[v] for v in range(len(flat))])
    shift = matrices[:, :, :2] @ centre + matrices[:, :, 2] - centre
    a, b = matrices[:, 0, 0], matrices[:, 1, 0]
    return np.column_stack([shift, np.arctan2(b, a), np.hypot(a, b) - 1])


def _direction(agreement: Callable[[float], float], upright: float) -> tuple[float, bool]:
    """Angle of the tilt axis from the vertical, degrees, and whether the lines determine it."""
    tried = {azimuth: agreement(azimuth) for azimuth in (-60.0, -30.0, 30.0, 60.0, 90.0)}
    tried[0.0] = upright
    best = max(tried, key=lambda azimuth: tried[azimuth])
    for step in (15.0, 7.5):
        tried |= {azimuth: agreement(azimuth) for azimuth in (best - step, best + step)}
        best = max(tried, key=lambda azimuth: tried[azimuth])
    clear = max(tried.values()) - min(tried.values()) > 2 * LIMITS.better
    if clear and tried[best] > upright + LIMITS.better:
        return 90 - (90 - best) % 180, True
    return 0.0, clear and abs(best) < 10


def on_one_grid(
    images: Sequence[np.ndarray], values: np.ndarray, azimuth: float, tilt: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Undo the placements and resample the common area; also gives the (V, 2, 3) matrices."""
    shapes = [(len(image), len(image[0])) for image in images]
    centre, matrices = (np.array(shapes[0][::-1]) - 1) / 2, np.zeros((len(images), 2, 3))
    for matrix, (x, y, angle, scale) in zip(matrices, values, strict=True):
        back = rotation_affine(-np.degrees(angle))[:, :2] / (1 + scale)
        matrix[:, :2] = back @ rotation_affine(-azimuth)[:, :2]
        matrix[:, 2] = centre - matrix[:, :2] @ centre - back @ (x, y)
    box = _common_box(matrices, shapes)
    # Tilted views are foreshortened about the centre of the frame, which cropping moves.
    matrices[:, 0, 2] += (1 - np.cos(tilt)) * ((box[0] + box[2]) / 2 - centre[0])
    box = _common_box(matrices, shapes)
    matrices[:, :, 2] -= box[:2]
    shape = (box[3] - box[1] + 1, box[2] - box[0] + 1)
    views = [resampled(i, m, shape) for i, m in zip(images, matrices, strict=True)]
    return np.stack(views), matrices


def _common_box(matrices: np.ndarray, shapes: list[tuple[int, int]]) -> tuple[int, int, int, int]:
    """First and last column and row that all views cover."""
    box = common_rectangle(list(matrices), shapes)
    if box is None or min(box[2] - box[0], box[3] - box[1]) + 1 < SMALLEST:
        raise ValueError(
            f"The views have less than {SMALLEST} x {SMALLEST} px in common: leave out those that "
            "show another part of the specimen."
        )
    return box


def _remaining(found: Placements, slope: np.ndarray, shape: tuple[int, ...]) -> tuple[float, float]:
    """Offset that may remain between the outermost views, px, across and along the parallax."""
    lever = slope - slope.mean()
    lever *= LIMITS.shared * np.ptp(slope) / (lever**2).sum()
    y, angle, scale = (lever @ found.covariance[:, q, :, q] @ lever for q in (1, 2, 3))
    height, width = np.square(shape) / 12  # mean squared coordinates in the frame
    across, along = y + angle * width + scale * height, angle * height + scale * width
    return float(np.sqrt(across)), float(np.sqrt(along))
