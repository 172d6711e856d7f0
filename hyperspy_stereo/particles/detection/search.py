"""The search for particles of one size in one view, and the splitting of merged pairs."""

from __future__ import annotations

from dataclasses import replace
from functools import cache

import numpy as np
from numpy.typing import NDArray
from scipy.spatial import cKDTree

from hyperspy_stereo.image.ground import flattened
from hyperspy_stereo.neural.tiles import binned
from hyperspy_stereo.particles import kernels
from hyperspy_stereo.particles.detection import ground, texture
from hyperspy_stereo.particles.detection.spots import peaks
from hyperspy_stereo.particles.fit import (
    Cameras,
    Prior,
    covariances,
    fit_particles,
    one_view,
    own_sigma,
    sigma_of,
    step_limits,
)
from hyperspy_stereo.particles.profile import (
    SETTINGS,
    Detections,
    ParticleShape,
    ProfileTable,
    matched_filter,
    profile_table,
    template,
)

CONTROLS = 8  # ordinary particles that are also tried as two, to measure what misfit alone gains
NOISE_GAIN = 4.0  # fall of chi-square that white noise gives to such a trial
MISFIT_MARGIN = 6.0  # factor between the controls' gain beyond that, and the gain of a true pair
TWIN_MARGIN = 2.5  # the same if both of the pair are as high as ordinary particles


def suspects(params: NDArray, share: float = 1.3) -> NDArray[np.bool_]:
    """Which particles (N, 5) are brighter in total than `share` times the median: maybe two."""
    light = params[:, 3] * params[:, 4] ** 2
    return light > share * np.median(light) if len(params) > 2 else np.zeros(len(params), bool)


def split_spots(
    residual: NDArray[np.float32],
    params: NDArray,
    cameras: Cameras,
    shape: ParticleShape,
    prior: Prior,
    table: ProfileTable,
    level: float,
    doubtful: NDArray[np.bool_],
    with_controls: bool = True,
) -> tuple[NDArray, NDArray[np.int64]]:
    """Replace single particles by two where two explain the images much better.

    Each suspect is fitted again as one and as two particles from a few starts, with its neighbours
    fixed. Two are accepted if the evidence exceeds level^2, which noise reaches as rarely as it
    makes a particle. Evidence is the fall of chi-square; up to 60 % of it may come from the
    heights, since among similar particles one of twice the typical height is unlikely. Real
    particles are not round, so the threshold rises with what ordinary ones gain by a split.

    Parameters
    ----------
    residual : (V, H, W) float32 ndarray
        Images minus all particles; changed in place.
    params : (N, 5) ndarray
        Fitted particles.
    cameras, shape, prior, table
        As in :func:`~hyperspy_stereo.particles.fit.fit_particles`. The prior of the radius should
        be narrow, or one large particle stands for two.
    level : float
        Threshold on significance.
    doubtful : (N,) bool ndarray
        Which to test; see :func:`suspects`.
    with_controls : bool
        Whether to measure what ordinary particles gain; False trusts the model and the noise.

    Returns
    -------
    params, origin : numpy.ndarray
        (M, 5), and (M,) the index of each among those given; -1 for the second one of a pair.
    """
    origin = np.arange(len(params))
    if len(params) < 3 or not doubtful.any():
        return params, origin
    # Steps from one particle to candidate pairs, (K, 2, 5): next to and behind each other.
    angle = np.pi / 4 * np.arange(4)
    aside = 0.5 * shape.radius * np.column_stack([np.cos(angle), np.sin(angle)])
    slopes = cameras.matrices[:, :, 2]
    parallax = np.linalg.norm(slopes - slopes.mean(axis=0), axis=1).max()
    depth = 0.3 * shape.radius / parallax if parallax > 0 else 0.0
    offsets = [(*a, z, 0, 0) for a in aside for z in {0.0, depth, -depth}]
    if depth:
        offsets += [(*(0.3 * a), z, 0, 0) for a in aside for z in (depth, -depth)]
    steps = np.array(offsets)[:, None] * np.array([[-1.0], [1.0]])
    result, second = np.array(params, dtype=np.float64), []
    height, spread = ground.typical(params[:, 3])
    half = int(np.ceil(2 * shape.radius + shape.reach))
    model = (table, prior.arrays(), step_limits(shape, cameras, height))
    # A window around each particle in each view.
    size = np.array(residual.shape[:0:-1])
    wide, high = side = np.minimum(2 * half + 1, size)
    corners = np.clip(np.rint(cameras.seen(params[:, :3])).astype(int) - half, 0, size - side)

    def try_as_two(i: int) -> tuple[float, NDArray, NDArray]:
        """Return the fall of chi-square, the single particle fitted again, and the pair."""
        one, local = result[i : i + 1], cameras._replace(shifts=cameras.shifts - corners[:, i])
        boxes = enumerate(corners[:, i].tolist())
        window = np.array([residual[v, y : y + high, x : x + wide] for v, (x, y) in boxes])
        kernels.add_to(window, one, local, table, 1.0)
        alone, starts = one.copy(), steps + one
        single = kernels.fit_alone(window, alone, local, *model)
        starts[:, :, 4] = shape.radius
        order = np.argsort(-kernels.fit_heights(window, starts, local, table))
        starts[:, :, 3] = np.maximum(starts[:, :, 3], 0.3 * height)
        # One view has few ways to hold two; in space a second start is worth its time.
        tried = order[: 2 if len(residual) > 1 else 1]
        double, best = min((kernels.fit_alone(window, starts[k], local, *model), k) for k in tried)
        return single - double, alone, starts[best]

    @cache
    def gain_by_misfit() -> float:
        """Return what ordinary particles gain by a split, beyond the noise."""
        ordinary = np.flatnonzero(~doubtful & (params[:, 3] > 0.7 * height) & with_controls)
        controls = ordinary[:: len(ordinary) // CONTROLS + 1]
        gains = [try_as_two(i)[0] for i in controls] or [0.0]
        return max(float(np.quantile(gains, 0.3, method="lower")) - NOISE_GAIN, 0.0)

    for i in np.flatnonzero(doubtful).tolist():
        gain, alone, pair = try_as_two(i)
        unusual = ((alone[0, 3] - height) ** 2 - ((pair[:, 3] - height) ** 2).sum()) / spread**2
        surplus = gain + min(unusual, 0.6 * level**2) - level**2
        if surplus <= 0:
            continue
        are_twins = (np.abs(pair[:, 3] / height - 1) < 0.35).all()
        if surplus <= (TWIN_MARGIN if are_twins else MISFIT_MARGIN) * gain_by_misfit():
            continue
        fainter, (first, other) = pair[:, 3].min(), cameras.seen(pair[:, :3]).transpose(1, 0, 2)
        resolved = np.linalg.norm(first - other, axis=1).max() > 0.35 * shape.radius
        # An unresolved pair would merge again in a fit of a single view. Several views can support
        # one, if both particles are nearly as high as usual.
        twins = len(residual) > 1 and fainter > 0.6 * height
        if fainter > SETTINGS.hidden * height and (resolved or twins):
            kernels.add_to(residual, result[i : i + 1], cameras, table, 1.0)
            kernels.add_to(residual, pair, cameras, table, -1.0)
            result[i] = pair[0]
            second.append(pair[1])
    return np.vstack([result, *second]), np.append(origin, np.full(len(second), -1))


def residual_peaks(
    residual: NDArray, shape: ParticleShape, noise: float, level: float, most_excess: float = np.inf
) -> tuple[NDArray, NDArray, NDArray, float]:
    """Positions, heights and significance of maxima of the matched filter, and its excess noise."""
    factor = max(1, int(shape.radius // 2.5))
    coarse = binned(residual, factor, crop=True)
    response = ground.correlate(coarse, matched_filter(shape.binned(factor), noise / factor))
    excess = min(texture.excess_noise(response), most_excess)
    # In the binned image a particle may fall between pixels.
    where, _ = peaks(response, 0.85 * level * excess)
    # The separable filter leaves ripples around bright particles, so the full kernel decides.
    start = np.rint(factor * where + (factor - 1) / 2).astype(np.int64)
    kernel, gain = template(shape)
    steps = factor if factor > 1 else 0
    where, value = kernels.climbed(residual, kernel.astype(np.float32), start, steps)
    significance = value / (noise * np.sqrt((kernel**2).sum()))
    order = np.argsort(-value, kind="stable")
    order = order[significance[order] > level * excess]
    positions, heights = where[order].astype(np.float64), value[order] / gain
    return positions, heights, significance[order] / excess, excess


class Search:
    """Particles of one size in one view: those found so far, and the residual image."""

    def __init__(
        self,
        image: NDArray[np.float32],
        shape: ParticleShape,
        false_alarms: float,
        most_excess: float = np.inf,
    ):
        self.residual = flattened(image, int(SETTINGS.tile * shape.radius), factor=2)[None]
        self.shape, self.false_alarms = shape, false_alarms
        some = np.sort(self.residual.ravel()[:: max(1, image.size // 30_000)])
        spread = float(some[int(0.999 * len(some))] - some[len(some) // 2])
        self.noise = max(ground.noise_level(self.residual[0]), 2e-3 * spread, 1e-30)
        self.params = np.zeros((0, 5))
        self.spread = 0.25 * shape.radius  # 1-sigma of the radius, before the population is known
        # One false alarm per view, until it is known how many particles there are.
        self.level = ground.threshold(template(shape)[0], image.size, 1.0)
        self.excess, self.most_excess = 1.0, most_excess
        self.is_textured = most_excess > 1  # else a crowd is being tried, in white noise
        self.floor = 0.0  # least height of a particle, on this background
        self.table: ProfileTable = profile_table(shape)

    @property
    def camera(self) -> Cameras:
        """The view, with the noise that its pixels seem to have."""
        return one_view(self.noise * self.excess)

    def begin(self, params: NDArray) -> None:
        """Start from known particles (n, 5)."""
        self.params = params
        kernels.add_to(self.residual, params, self.camera, self.table, -1.0)
        self.settle(len(params))

    def run(self) -> Search:
        """Search and fit alternately until hardly any particle is new."""
        for k in range(12):  # crowded ones appear only once others are subtracted
            before, new = len(self.params), self.add_peaks()
            if new <= 0.002 * len(self.params) and k:
                break
            self.settle(new)
            if k >= 2 and len(self.params) - before <= 0.02 * before:
                break
            if self.is_textured and (k == 0 or (k == 1 and self.floor > 0)):
                self.drop_texture()
            if k == 0:
                self.learn()
            spread = min(self.spread, SETTINGS.alike * self.shape.radius)
            self.params, _ = split_spots(
                self.residual,
                self.params,
                self.camera,
                self.shape,
                Prior(self.shape.radius, spread),
                self.table,
                self.level,
                suspects(self.params),
                with_controls=self.is_textured,
            )
        return self

    def add_peaks(self) -> int:
        """Add the significant peaks of the residual; return their number."""
        known, radius = len(self.params) > 0, self.shape.radius
        # A fit knows the background and is more sensitive than the filter. Particles that are still
        # in the image widen the spread of the filter's response.
        level, share = 0.9 * self.level, 1.0 if known else 0.7
        where, height, value, excess = residual_peaks(
            self.residual[0],
            self.shape,
            self.noise,
            level if known else share * self.level,
            self.most_excess,
        )
        self.excess = max(share * excess, 1.0)
        high = (value * excess > level * self.excess) & (height > 0.6 * self.floor)  # unfitted yet
        where, height = where[high], height[high]
        keep = _distant(where, 0.35 * radius if known else radius)
        if known and len(where):
            distance, nearest = cKDTree(self.params[:, :2]).query(where)
            middle = float(np.median(self.params[:, 3]))
            # Near a known particle, the residual may be its own misfit.
            hidden = height > SETTINGS.hidden * np.minimum(self.params[nearest, 3], middle)
            keep &= (distance > 1.5 * radius) | (hidden & (distance > 0.35 * radius))
        new = np.zeros((int(keep.sum()), 5))
        new[:, :2], new[:, 3], new[:, 4] = where[keep], height[keep], radius
        kernels.add_to(self.residual, new, self.camera, self.table, -1.0)
        self.params = np.vstack([self.params, new])
        return len(new)

    def settle(self, new: int, tolerance: float = 1.0) -> None:
        """Fit the last `new` particles, and drop those that faded or merged with another."""
        first = np.arange(len(self.params)) >= len(self.params) - new
        self.params = fit_particles(
            self.residual,
            self.params,
            self.camera,
            self.shape,
            Prior(self.shape.radius, self.spread),
            self.table,
            first=first,
            tolerance=tolerance,
        )
        own, _ = kernels.normal_equations(self.residual, self.params, self.camera, self.table)
        significance = self.params[:, 3] / own_sigma(own, self.fixed_radius)[:, 3]
        size = np.array(self.residual.shape[:0:-1])
        good = ((self.params[:, :2] > -0.5) & (self.params[:, :2] < size - 0.5)).all(axis=1)
        good &= (significance > self.level) & (self.params[:, 3] > self.floor)
        order = np.argsort(-self.params[:, 3])
        good[order] &= _distant(self.params[order, :2], 0.35 * self.shape.radius)
        kernels.add_to(self.residual, self.params[~good], self.camera, self.table, 1.0)
        self.params, self.own, self.significance = self.params[good], own[good], significance[good]

    def drop_texture(self) -> None:
        """Measure the bumps of the background, and drop particles that are no higher."""
        self.floor = texture.height_floor(self.residual[0], self.params, self.shape)
        if (self.params[:, 3] <= self.floor).any():
            self.settle(0)

    def learn(self) -> None:
        """Update the background, the threshold, and the spread of the radius."""
        radius = self.shape.radius
        self.residual[0] = flattened(self.residual[0], int(SETTINGS.tile * radius), factor=2)
        count = len(self.params)
        if count:
            middle = float(np.median(self.significance))
            kernel, _ = template(self.shape)
            self.level = ground.decision_level(
                kernel, self.residual.size, self.false_alarms, count, middle
            )
        if count < 20:
            # Too few to measure it. Assume one batch, so that a pair is not taken for a large
            # particle.
            self.spread = SETTINGS.alike * radius
            return
        sigma = own_sigma(self.own, Prior(radius, self.spread))[:, 4]
        # The prior shrinks fitted radii: only the share `free` of their spread shows.
        free = 1 - (sigma / self.spread) ** 2
        use = free > 0.3
        if use.sum() < 20:
            self.spread = min(self.spread, max(0.1 * radius, self.shape.spread))
            return
        total = ground.spread_of((self.params[use, 4] - radius) / free[use])
        noise = float(np.median(sigma[use] / np.sqrt(free[use])))
        own = float(np.sqrt(max(total**2 - noise**2, 0.0)))
        self.spread = float(np.clip(1.3 * own, 0.03 * radius, self.spread))
        self.shape = replace(self.shape, spread=own)

    def explained(self) -> bool:
        """Whether similar particles explain the image, as opposed to bumps of any height."""
        if len(self.params) < 20:
            return False
        left = residual_peaks(self.residual[0], self.shape, self.noise, self.level)[3]
        height = self.params[:, 3]
        # The bumps of a texture vary more than this.
        alike = np.percentile(height, 25) > 0.78 * np.median(height)
        return bool(alike and left < 0.3 * np.median(self.significance))

    @property
    def fixed_radius(self) -> Prior:
        """Prior that fixes the radius, so that significance depends on the height alone."""
        return Prior(self.shape.radius, 0.03 * self.shape.radius)

    def result(self) -> Detections:
        """Particles that are significant with the overlap taken into account."""
        self.settle(len(self.params), 0.2)
        found = covariances(self.params, self.camera, self.residual, self.fixed_radius, self.table)
        sigma = sigma_of(found)
        # Overlapping pairs were tested before; these errors only reflect how they share their
        # light.
        good = self.params[:, 3] > 0.5 * self.level * sigma[:, 3]
        return Detections(
            positions=self.params[good, :2],
            sigma=sigma[good, :2],
            radius=self.params[good, 4],
            height=self.params[good, 3],
            significance=self.significance[good],
            threshold=self.level,
            noise=self.noise * self.excess,
            shape=self.shape,
        )


def _distant(where: NDArray, distance: float) -> NDArray[np.bool_]:
    """Mask of the points, in order of importance, that are far enough from all earlier ones."""
    keep = np.ones(len(where), dtype=bool)
    if len(where) > 1:
        pairs = cKDTree(where).query_pairs(distance, output_type="ndarray")
        for a, b in pairs[np.lexsort(pairs.T[::-1])].tolist():
            keep[b] &= not keep[a]
    return keep
