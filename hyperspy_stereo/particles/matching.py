"""Which detections in several views are one particle, and small errors in the geometry of views."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any, ClassVar

import numpy as np
from numpy.typing import ArrayLike, NDArray
from scipy import optimize, sparse
from scipy.spatial import cKDTree
from scipy.special import xlogy

from hyperspy_stereo.geometry.views import as_incidence, projection_matrices
from hyperspy_stereo.particles.profile import ParticleShape
from hyperspy_stereo.runtime.threads import in_threads

GATE = 4.5  # standard deviations between a detection and where it is expected, at most
MAX_NODES = 200  # of the branching; a limit of time would make results depend on the load
FEW_PARTICLES = 20  # in a view; so few do not show the range of their depths


@dataclass(frozen=True, eq=False)
class GroundViews:
    """Detections of all views, in the plane z = 0."""

    points: list[np.ndarray]  # (n_v, 2) of each view, px
    sigma: list[np.ndarray]  # (n_v,) 1-sigma, mean of both directions, px
    slopes: np.ndarray  # (V, 2) by which positions move with depth: (x, y) - slope z
    area: float  # of a view, px^2

    @classmethod
    def of(
        cls, matrices: NDArray, shifts: NDArray, positions: Sequence, sigma: Sequence, area: float
    ) -> GroundViews:
        """From positions (n_v, 2) in views that show r = matrices @ (x, y, z) + shifts."""
        inverse = np.linalg.inv(matrices[:, :, :2])
        points = [(p - t) @ i.T for i, t, p in zip(inverse, shifts, positions, strict=True)]
        slopes = -np.einsum("vij,vj->vi", inverse, matrices[:, :, 2])
        return cls(points, list(sigma), slopes, float(area))

    @property
    def views(self) -> int:
        """Number of views."""
        return len(self.points)

    def padded(self) -> tuple[NDArray, NDArray]:
        """Points (V, n, 2) and sigma (V, n), with 0 and infinity where there is no detection."""
        most = max(map(len, self.points), default=0) + 1
        points, sigma = np.zeros((self.views, most, 2)), np.full((self.views, most), np.inf)
        for v, (own, error) in enumerate(zip(self.points, self.sigma, strict=True)):
            points[v, : len(own)], sigma[v, : len(own)] = own, error
        return points, sigma


def view_geometry(
    incidence: ArrayLike, geometry: str, image_shape: tuple[int, int]
) -> tuple[NDArray, NDArray]:
    """Matrices (V, 2, 3) and shifts (V, 2) of views whose tilt axis runs through their middle."""
    theta = as_incidence(incidence)
    if len(theta) < 2:
        raise ValueError(
            "Depth needs at least two views; one was given. Make a stack of views by "
            "StereoPair.from_images(left, right, stereo_angle=...) or StereoPair.from_segments."
        )
    if np.linalg.norm(theta - theta.mean(axis=0), axis=1).max() < 1e-4:
        raise ValueError(
            "All views look from the same direction (stereo angle 0): they contain no depth."
        )
    centre = ((image_shape[1] - 1) / 2, (image_shape[0] - 1) / 2)
    return projection_matrices(theta, geometry, centre)


def lift_members(
    members: NDArray[np.int64], points: NDArray, sigma: NDArray, slopes: NDArray
) -> tuple[NDArray, NDArray, NDArray, NDArray]:
    """Fit x, y, z to groups: points, 1-sigma, chi-square, and chi-square without each member."""
    view = np.arange(members.shape[1])
    weight = 1 / sigma[view, members] ** 2
    total = weight.sum(axis=1)[:, None] + 1e-30
    # Centre both, because the slopes are much alike.
    seen = points[view, members]
    slope, middle = weight @ slopes / total, (weight[..., None] * seen).sum(axis=1) / total
    lever, off = slopes - slope[:, None], seen - middle[:, None]
    squares = np.stack([(a * b).sum(axis=2) for a, b in ((lever, lever), (lever, off), (off, off))])
    power, product, rest = (weight * squares).sum(axis=2)
    power += 1e-30
    z = -product / power
    errors = np.sqrt(np.column_stack([1 / total + slope**2 / power[:, None], 1 / power]))
    # Leaving out a member also moves the means.
    share = weight * total / np.maximum(total - weight, 1e-30)
    less = np.stack([power, product, rest])[..., None] - share * squares
    without = np.where(members < 0, np.inf, less[2] - less[1] ** 2 / np.maximum(less[0], 1e-30))
    xyz = np.column_stack([middle + slope * z[:, None], z])
    return xyz, errors, rest - product**2 / power, without


@dataclass(frozen=True, eq=False)
class ViewErrors:
    """Errors in the geometry of the views, as far as particles reveal them.

    Attributes
    ----------
    shifts : (V, 2) ndarray
        Of each view, px, except what looks like a shift of all particles in x, y or z (a defocus).
    slopes : (V, 2) ndarray
        Of the directions, rad, except what looks like a shear or a stretch of the specimen in
        depth. A common factor on *all* angles is therefore not included.
    shifts_error, slopes_error : float
        1-sigma of one number.
    """

    shifts: np.ndarray
    slopes: np.ndarray
    shifts_error: float
    slopes_error: float

    @classmethod
    def none(cls, views: int) -> ViewErrors:
        """Zero errors of infinite uncertainty."""
        return cls(np.zeros((views, 2)), np.zeros((views, 2)), np.inf, np.inf)


def view_errors(
    members: NDArray[np.int64], found: GroundViews, seen: NDArray[np.bool_] | None = None
) -> ViewErrors:
    """Estimate errors of the views from the residuals of matched particles.

    A particle at (x, y, z) should lie at (x, y) - c z in a view; the residuals of each view are
    regressed on 1 and z.

    Parameters
    ----------
    members : (N, V) int ndarray
        Detections of each particle.
    found : GroundViews
        Their positions.
    seen : (N,) bool ndarray, optional
        Particles to use; by default those that all views show.

    Returns
    -------
    ViewErrors
        Zeros for too few particles, and for two views, which leave no residual. Also if the errors
        are as large as the directions themselves: the matches are then mere chance.
    """
    views = found.views
    use = (members >= 0).all(axis=1)
    if seen is not None:
        use &= seen
    rows = members[use]
    # Fewer particles would move the views by their own noise.
    if len(rows) < 30 or views < 3:
        return ViewErrors.none(views)
    points, sigma = found.padded()
    # Equal weights: the residuals are then free of any x, y, z of the particle.
    xyz, *_ = lift_members(rows, points, np.ones_like(sigma), found.slopes)
    view = np.arange(views)
    off = points[view, rows] - xyz[:, None, :2] + found.slopes[None] * xyz[:, 2, None, None]
    size = np.sqrt((off**2).sum(axis=(1, 2)))
    keep = size < 3 * max(float(np.median(size)), 1e-9)  # the others are wrong matches
    off, z = off[keep], xyz[keep, 2]
    middle = z.mean()
    design = np.column_stack([np.ones_like(z), z - middle])
    solved, *_ = np.linalg.lstsq(design, off.reshape(len(z), -1), rcond=None)
    rest = off.reshape(len(z), -1) - design @ solved
    spread = float(np.sqrt((rest**2).sum() / max(rest.size - rest.shape[1] * 2, 1)))
    depth = max(float(z.std()), 1e-9)
    slopes = -solved[1].reshape(views, 2)
    shifts = solved[0].reshape(views, 2) + slopes * middle
    off = _gauge_free(slopes, found.slopes)
    if (off**2).sum() > ((found.slopes - found.slopes.mean(axis=0)) ** 2).sum():
        return ViewErrors.none(views)
    error = spread / np.sqrt(len(z))
    return ViewErrors(_gauge_free(shifts, found.slopes), off, error, error / depth)


def _gauge_free(values: NDArray, slopes: NDArray) -> NDArray:
    """Remove the part that is common to all views, and the part along the slopes."""
    centred = values - values.mean(axis=0)
    along = slopes - slopes.mean(axis=0)
    return centred - along * (centred * along).sum() / (along**2).sum()


@dataclass(frozen=True, eq=False)
class Hypotheses:
    """Groups of detections that may be one particle."""

    members: np.ndarray  # (H, V) int64: detection of each view, -1 for none
    points: np.ndarray  # (H, 3) x, y, z, px
    errors: np.ndarray  # (H, 3) their 1-sigma, px
    chi2: np.ndarray  # (H,) with 2 n - 3 degrees of freedom for n members

    def __len__(self) -> int:
        return len(self.members)

    @property
    def count(self) -> np.ndarray:
        """(H,) number of members."""
        return (self.members >= 0).sum(axis=1)

    def take(self, which: NDArray) -> Hypotheses:
        """A subset."""
        parts = (self.members, self.points, self.errors, self.chi2)
        return Hypotheses(*(part[which] for part in parts))

    def sum_of(self, values: Sequence[NDArray]) -> NDArray:
        """(H,) sum over the members of a value that each view gives for its detections."""
        # Index -1, a missing member, picks the appended zero.
        each = [np.append(own, 0)[self.members[:, v]] for v, own in enumerate(values)]
        return np.sum(each, axis=0)

    def mean_of(self, values: Sequence[NDArray]) -> NDArray:
        """(H,) mean of the same."""
        return self.sum_of(values) / np.maximum(self.count, 1)


def least_views(views: int) -> int:
    """Views that must show a particle: more than half, at least two."""
    return max(2, views // 2 + 1)


def hypotheses(found: GroundViews, low: float, high: float) -> Hypotheses:
    """All groups of detections that fit one particle; an ambiguous detection is in several.

    Parameters
    ----------
    found : GroundViews
        Detections.
    low, high : float
        Range of depth, px.
    """
    points, sigma = found.padded()
    slopes = found.slopes
    seeds = in_threads(lambda pair: _seeds(found, *pair, low, high), _seed_pairs(slopes))
    members = np.vstack([np.zeros((0, found.views), np.int64), *seeds])
    trees = [cKDTree(own) for own in found.points]
    for _ in range(2):
        xyz, errors, *_ = lift_members(members, points, sigma, slopes)
        first = (members >= 0).argmax(axis=1)
        depth = np.clip(xyz[:, 2], low, high)[:, None]
        deep = np.minimum(errors[:, 2], (high - low) / 2 + 1e-9)

        def of_view(v: int, xyz=xyz, errors=errors, first=first, depth=depth, deep=deep) -> NDArray:
            """The detection that is nearest to where each group expects it; -1 for none."""
            if len(found.points[v]) == 0:
                return np.full(len(xyz), -1)
            distance, nearest = trees[v].query(xyz[:, :2] - slopes[v] * depth)
            lever = np.linalg.norm(slopes[v] - slopes[first], axis=1)
            error = np.hypot(errors[:, 0], np.minimum(lever, 1.0) * deep)
            usual, own = np.median(found.sigma[v]), found.sigma[v][nearest]
            reach = GATE * np.maximum(np.hypot(error, usual), np.hypot(0.7 * error, own))
            return np.where(distance < reach, nearest, -1)

        more = np.column_stack(in_threads(of_view, range(found.views)))
        # A seed stays in its group if no other detection was found.
        members = _unique(np.where(more < 0, members, more))
    # Groups that fit badly are also tried without their worst member.
    least, every, work = least_views(found.views), [members], members
    for _ in range(max(1, found.views - least)):
        count = (work >= 0).sum(axis=1)
        *_, chi2, without = lift_members(work, points, sigma, slopes)
        bad = (chi2 > 2 * np.maximum(2 * count - 3, 1)) & (count > least)
        if not bad.any():
            break
        work = work[bad]
        work[np.arange(len(work)), without[bad].argmin(axis=1)] = -1
        every.append(work)
    members = _unique(np.vstack(every))
    groups = Hypotheses(members, *lift_members(members, points, sigma, slopes)[:3])
    z, margin = groups.points[:, 2], 2 * groups.errors[:, 2]
    good = (groups.count >= least) & (z > low - margin) & (z < high + margin)
    # Twice the degrees of freedom and 20: one in 10^4 for correct sigmas.
    return groups.take(good & (groups.chi2 < 2 * np.maximum(2 * groups.count - 3, 1) + 20))


def _seed_pairs(slopes: NDArray) -> list[tuple[int, int]]:
    """Pairs of views that seed groups: all of them if they are few, else the widest."""
    most = 24
    pairs = [(v, w) for v in range(len(slopes)) for w in range(v + 1, len(slopes))]
    angle = {p: np.linalg.norm(slopes[p[0]] - slopes[p[1]]) for p in pairs}
    pairs = [p for p in sorted(pairs, key=lambda p: -angle[p]) if angle[p] > 1e-6]
    if len(pairs) <= most:
        return pairs
    # Pairs without a common view: a particle missing in less than half of the views has both.
    used: set[int] = set()
    disjoint = []
    for pair in pairs:
        if used.isdisjoint(pair):
            disjoint.append(pair)
            used.update(pair)
    rest = [p for p in pairs if p not in disjoint]
    return (disjoint + rest)[: max(most, len(disjoint))]


def _seeds(found: GroundViews, v: int, w: int, low: float, high: float) -> NDArray[np.int64]:
    """Pairs of detections of two views that one depth explains, as (n, V) members."""
    if min(len(found.points[v]), len(found.points[w])) == 0:
        return np.zeros((0, found.views), np.int64)
    along = found.slopes[v] - found.slopes[w]
    length = np.linalg.norm(along)
    across = np.array([along[1], -along[0]]) / length
    # Sort the second view across the epipolar lines; each point of the first gets a strip of it.
    order = np.argsort(found.points[w] @ across)
    first, second = found.points[v] @ across, (found.points[w] @ across)[order]
    widest = GATE * np.hypot(*(np.quantile(found.sigma[k], 0.98) for k in (v, w)))
    begin = np.searchsorted(second, first - widest)
    count = np.searchsorted(second, first + widest) - begin
    i = np.repeat(np.arange(len(first)), count)
    j = order[np.arange(len(i)) + np.repeat(begin - np.cumsum(count) + count, count)]
    off = found.points[w][j] - found.points[v][i]
    slack = GATE * np.hypot(found.sigma[v][i], found.sigma[w][j])
    depth = off @ along / length**2
    good = (np.abs(off @ across) < slack) & (depth > low - slack / length)
    good &= depth < high + slack / length
    members = np.full((int(good.sum()), found.views), -1, np.int64)
    members[:, v], members[:, w] = i[good], j[good]
    return members


def _unique(members: NDArray[np.int64]) -> NDArray[np.int64]:
    """Unique rows, by a random hash: different rows hardly ever collide."""
    weights = np.random.default_rng(0).integers(1, 2**62, members.shape[1])
    # Overflow wraps around, which does no harm.
    return members[np.unique((members + 2) @ weights, return_index=True)[1]]


def scores(groups: Hypotheses, found: GroundViews, low: float, high: float) -> NDArray:
    """(H,) log-likelihood ratio of each group being a particle rather than a coincidence.

    Bar-Shalom & Li, Multitarget-Multisensor Tracking (1995), chapter 6, with the position of the
    particle integrated over the depth range.

    Parameters
    ----------
    groups, found, low, high
        The result and the arguments of :func:`hypotheses`.
    """
    _, sigma = found.padded()
    there = groups.members >= 0
    own = np.where(there, sigma[np.arange(found.views), groups.members], 1.0)
    density = max(float(np.mean([len(p) for p in found.points])), 1.0) / found.area
    # A particle is detected in nine of ten views, overlap included; a fifth of the detections
    # belong to no particle.
    gain = np.log(0.9) - np.log(2 * np.pi * own**2 * 0.2 * density)
    value = np.where(there, gain, np.log(1 - 0.9)).sum(axis=1) - groups.chi2 / 2
    volume = (2 * np.pi) ** 1.5 * groups.errors.prod(axis=1)
    return value + np.log(density / max(high - low, 1.0) * volume)


def prefer_compact(
    scores: NDArray, groups: Hypotheses, found: GroundViews, radius: float
) -> NDArray:
    """Return scores that favour a small cluster about as deep as it is wide.

    Two particles on one epipolar line fit as well with their partners swapped, far above and below.
    """
    counts = [len(points) for points in found.points]
    if min(counts) < 2 or max(counts) > FEW_PARTICLES:
        return scores
    centres = np.array([points.mean(axis=0) for points in found.points])
    lever = found.slopes - found.slopes.mean(axis=0)
    middle = -(lever * centres).sum() / (lever**2).sum()
    width = max(float(np.sqrt(found.points[0].var(axis=0).sum())), 3 * radius)
    penalty = 3 * np.log1p(((groups.points[:, 2] - middle) / width) ** 2 / 3)
    return np.where(scores > 0, np.maximum(scores - penalty, 0.01 * scores), scores)


def assign(groups: Hypotheses, scores: NDArray) -> NDArray[np.int64]:
    """Indices of the groups with the largest sum of scores that use no detection twice.

    For two views this is the linear assignment problem; for more it is an integer linear programme
    (A. B. Poore, Comput. Optim. Appl. 3 (1994) 27), which HiGHS solves exactly. Groups that share
    no detection with others are accepted beforehand.

    Parameters
    ----------
    groups : Hypotheses
        Candidates.
    scores : (H,) ndarray
        Log-likelihood ratios; groups below 0 are never chosen.

    Examples
    --------
    >>> members = np.array([[0, 0], [0, 1], [1, 1]])
    >>> groups = Hypotheses(members, np.zeros((3, 3)), np.ones((3, 3)), np.zeros(3))
    >>> assign(groups, np.array([2.0, 3.0, 2.0])).tolist()
    [0, 2]
    """
    useful = np.flatnonzero(scores > 0)
    if len(useful) == 0:
        return useful
    uses = _uses(groups.members[useful])
    shared = uses[uses.sum(axis=1) > 1]
    doubtful = shared.sum(axis=0) > 0
    if not doubtful.any():
        return useful
    value, shared = scores[useful[doubtful]], shared[:, doubtful].tocsc()
    found = optimize.milp(
        -value,
        constraints=optimize.LinearConstraint(shared, -np.inf, 1.0),
        bounds=optimize.Bounds(0, 1),
        integrality=np.ones(len(value)),
        options={"node_limit": MAX_NODES, "mip_rel_gap": 1e-4},
    )
    picked = np.zeros(len(value), bool) if found.x is None else found.x > 0.5
    if found.x is None:  # at the limit without a solution: choose greedily
        taken = np.zeros(shared.shape[0], dtype=bool)
        for k in np.argsort(-value):
            rows = shared.indices[shared.indptr[k] : shared.indptr[k + 1]]
            picked[k] = not taken[rows].any()
            taken[rows] |= picked[k]
    return np.union1d(useful[~doubtful], useful[doubtful][picked])


def _uses(members: NDArray[np.int64]) -> sparse.csr_array:
    """(detections, groups): which group uses which detection."""
    group, view = np.nonzero(members >= 0)
    most = int(members.max()) + 1
    detection = view * most + members[group, view]
    shape = (members.shape[1] * most, len(members))
    return sparse.csr_array((np.ones(len(group)), (detection, group)), shape=shape)


def rivals(groups: Hypotheses, scores: NDArray, chosen: NDArray[np.int64]) -> NDArray[np.bool_]:
    """Which chosen groups have a rival that is nearly as likely, at another depth."""
    ambiguous = np.zeros(len(chosen), dtype=bool)
    if len(chosen) == 0:
        return ambiguous
    uses = _uses(groups.members)
    # A rival counts only if it could stand in, so it may share nothing with other chosen groups.
    some = (uses[:, chosen].T @ uses).tocoo()
    busy = some.sum(axis=0)
    k, other = some.coords
    h = chosen[k]
    near = (scores[other] > scores[h] - np.log(50)) & (other != h)  # less than 50 times less likely
    near &= busy[other] - some.data < 0.5
    distance = np.abs(groups.points[other, 2] - groups.points[h, 2])
    error = np.hypot(groups.errors[other, 2], groups.errors[h, 2])
    ambiguous[k[near & (distance > 3 * error)]] = True
    return ambiguous


def depth_range(found: GroundViews, search: float) -> tuple[float, float]:
    """Lowest and highest depth of the particles, px, from where groups of detections pile up.

    Parameters
    ----------
    found : GroundViews
        Detections.
    search : float
        Largest distance from depth 0, px. The whole range is returned if nothing piles up.
    """
    groups = hypotheses(found, -search, search)
    if len(groups) < 5:
        return -search, search
    error = float(np.median(groups.errors[:, 2]))
    width = max(2 * error, 2 * search / 200)
    edges = np.arange(-search, search + width, width)
    count = np.histogram(groups.points[:, 2], edges)[0]

    @cache
    def explained(first: int, last: int) -> float:
        """Log-likelihood of the best one-to-one set of groups between two depths."""
        low, high = float(edges[first]), float(edges[last])
        some = groups.take((groups.points[:, 2] >= low) & (groups.points[:, 2] <= high))
        value = scores(some, found, low, high)
        return float(value[assign(some, value)].sum())

    # Narrow the range for as long as that explains the detections better.
    best, within = (0, len(count)), (0, 0)
    while best != within:
        within = best
        first, last = _pile(count, *within)
        # Further piles below and above may be the other side of a film. A regular array also
        # matches one period off, but that explains nothing more.
        below, above = _pile(count, within[0], first), _pile(count, last, within[1])
        lowest = first if below == (within[0], first) else below[0]
        highest = last if above == (last, within[1]) else above[1]
        spans = sorted({within, (first, last), (lowest, highest)})
        if len(spans) > 1:
            best = max(spans, key=lambda span: explained(*span))
    low, high = (float(edges[k]) for k in best)
    inside = max(int(count[slice(*best)].sum()), 1)
    margin = width + 2 * error + (0.1 + 2 / inside) * (high - low)
    return max(low - margin, -search), min(high + margin, search)


def _pile(count: NDArray, first: int, last: int) -> tuple[int, int]:
    """The run of bins with significantly more counts than the rest; else all of them."""
    total, edge = np.append(0, np.cumsum(count[first:last])), np.arange(last - first + 1)
    inside, size = total - total[:, None], edge - edge[:, None]
    outside, rest = total[-1] - inside, edge[-1] - size
    even = total[-1] / max(last - first, 1)
    # Poisson statistics; an empty part adds nothing.
    gain = xlogy(inside, inside / np.maximum(size * even, 1e-9))
    gain += xlogy(outside, outside / np.maximum(rest * even, 1e-9))
    gain[(size <= 0) | (inside <= size * even)] = 0
    if gain.max() < 10.0:  # some depths have more than others by chance
        return first, last
    start, end = np.unravel_index(np.argmax(gain), gain.shape)
    return first + int(start), first + int(end)


@dataclass(frozen=True, eq=False)
class ParticleMatch:
    """Particles in space.

    Attributes
    ----------
    points, sigma : (N, 3) ndarray
        x, y, z and their 1-sigma, px; only differences of z are meaningful.
    radius, sigma_radius : (N,) ndarray
        px, and its 1-sigma.
    height, significance : (N,) ndarray
        In the unit of the images; height over its 1-sigma.
    views_detected, views_seen : (N,) int ndarray
        Views that detected the particle on their own (0 if it was found only by all together), and
        views that show it at its fitted position.
    ambiguous : (N,) bool ndarray
        Another depth is nearly as likely, the depth is unusually uncertain, or the particle may be
        two: it is twice as bright, or fits much worse than others.
    depths : (float, float)
        Range that was searched, px.
    errors : ViewErrors
        Of the views, as found and corrected.
    shape : ParticleShape
        Of the population.
    rejected : dict
        ``{reason: detections}``.
    outline : (N, 5) ndarray or None
        As in :class:`Detections`.
    position_error : float
        Error beyond the noise that the positions needed to match, in radii.
    """

    points: np.ndarray
    sigma: np.ndarray
    radius: np.ndarray
    sigma_radius: np.ndarray
    height: np.ndarray
    significance: np.ndarray
    views_detected: np.ndarray
    views_seen: np.ndarray
    ambiguous: np.ndarray
    depths: tuple[float, float]
    errors: ViewErrors
    shape: ParticleShape | None
    rejected: dict[str, int] = field(default_factory=dict)
    outline: np.ndarray | None = None
    position_error: float = 0.0

    #: Fields with one entry for each particle.
    EACH: ClassVar = (
        *("points", "sigma", "radius", "sigma_radius", "height", "significance"),
        *("views_detected", "views_seen", "ambiguous"),
    )

    def __len__(self) -> int:
        return len(self.points)

    def take(self, which: NDArray) -> ParticleMatch:
        """A subset."""
        outline = None if self.outline is None else self.outline[which]
        kept = {name: getattr(self, name)[which] for name in self.EACH}
        return replace(self, **kept, outline=outline)

    def joined(self, other: ParticleMatch) -> ParticleMatch:
        """These particles together with those of another size; the view errors are kept."""
        changed: dict[str, Any] = {
            name: np.concatenate([getattr(self, name), getattr(other, name)]) for name in self.EACH
        }
        changed["rejected"] = {why: n + other.rejected[why] for why, n in self.rejected.items()}
        return replace(self, **changed)

    @classmethod
    def none(
        cls, views: int, unmatched: int, depths: tuple[float, float] | None = None
    ) -> ParticleMatch:
        """An empty match, with the number of views and of unmatched detections."""
        positions, each, whole = np.zeros((0, 3)), np.zeros(0), np.zeros(0, dtype=int)
        return cls(
            positions,
            positions,
            each,
            each,
            each,
            each,
            whole,
            whole,
            whole.astype(bool),
            depths or (0.0, 0.0),
            ViewErrors.none(views),
            None,
            {"used": 0, "unmatched": unmatched, "not in the picture": 0},
        )
