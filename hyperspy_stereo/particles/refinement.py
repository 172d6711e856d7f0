"""Joint fit of particles in all views, and the search for those that were overlooked."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray
from scipy.spatial import cKDTree
from scipy.stats import beta, chi2

from hyperspy_stereo.image.ground import flattened
from hyperspy_stereo.neural.tiles import binned
from hyperspy_stereo.particles import kernels
from hyperspy_stereo.particles.detection import ground, texture
from hyperspy_stereo.particles.detection.scale import learned_shape
from hyperspy_stereo.particles.detection.search import residual_peaks, split_spots, suspects
from hyperspy_stereo.particles.fit import (
    Cameras,
    Prior,
    covariances,
    fit_particles,
    own_sigma,
    sigma_of,
)
from hyperspy_stereo.particles.matching import GroundViews, assign, hypotheses, scores
from hyperspy_stereo.particles.profile import SETTINGS, ParticleShape, profile_table, template
from hyperspy_stereo.runtime.threads import in_threads

UNSEEN_OVER_FLOOR = 1.4  # for particles that no single view showed
UNSEEN_ERROR_MARGIN = 1.25  # on errors that come from misfit
CHANCE_DISAGREEMENT = 0.02  # probability that noise alone enlarges the errors
USUAL_DISAGREEMENT = 1.2  # variance over that of the noise, where the profile is right


class Fit:
    """All particles of all views, and the residual images."""

    def __init__(
        self,
        images: NDArray[np.float32],
        cameras: Cameras,
        shape: ParticleShape,
        depths: tuple[float, float],
        false_alarms: float,
    ):
        self.images, self.cameras, self.shape, self.depths = images, cameras, shape, depths
        self.table = profile_table(shape)
        slope = float(np.abs(cameras.matrices[:, :, 2]).max())
        # Distinguishable positions: the pixels of a view times the steps of one radius in parallax.
        steps = max((depths[1] - depths[0]) * slope / shape.radius, 1.0)
        self.level = ground.threshold(template(shape)[0], images[0].size * steps, false_alarms)
        self.false_alarms = false_alarms
        self.floor = 0.0  # least height of a particle, on this background
        self.params = np.zeros((0, 5))
        self.residual = np.empty_like(images)

    def run(self, start: NDArray) -> NDArray[np.int64]:
        """Fit, search and fit again; return each particle's index in `start`, or -1 if new."""
        factor = ground.pixels_to_bin(self.shape.radius)
        lengths = np.array([factor, factor, factor, 1.0, factor])
        coarse = self
        if factor > 1:
            images = np.stack([binned(image, factor, crop=True) for image in self.images])
            low, high = (depth / factor for depth in self.depths)
            cameras, shape = self.cameras.binned(factor), self.shape.binned(factor)
            coarse = Fit(images, cameras, shape, (low, high), self.false_alarms)
        coarse.begin(start / lengths)
        coarse.params = coarse.fitted(coarse.params)
        origin = np.flatnonzero(coarse.prune())
        coarse.update_gains()
        if coarse is not self:
            # Binned pixels do not show the edge of a particle well enough.
            self.cameras = self.cameras._replace(gains=coarse.cameras.gains)
            self.begin(coarse.params * lengths)
        radius_before = coarse.shape.radius
        if len(self.params) * len(self.images) >= 40:
            own = learned_shape(self.residual, self.params, self.cameras, self.shape)
            coarse.take_shape(own.binned(factor))
        coarse.begin(coarse.params)
        if abs(coarse.shape.radius / radius_before - 1) > 0.03:
            # Radius and blur trade against the height, and too low a height looks like a pair.
            coarse.params = coarse.fitted(coarse.params)
        floors = [
            texture.height_floor(view, coarse.params, coarse.shape) for view in coarse.residual[:3]
        ]
        coarse.floor = float(np.median(floors))
        worth = True  # searching for overlooked particles
        for k in range(3):
            before = len(origin)
            # An overlooked neighbour makes a particle doubtful, too: it is searched for first.
            doubtful = suspects(coarse.params)
            # Two views may have swapped two particles, which also fits badly.
            if k and len(self.images) > 2:
                doubtful |= coarse.misfitting() & suspects(coarse.params, 1.1)
            radius, spread, depth = coarse.prior
            narrow = Prior(radius, min(spread, SETTINGS.alike * radius), depth)
            coarse.params, known = split_spots(
                coarse.residual,
                coarse.params,
                coarse.cameras,
                coarse.shape,
                narrow,
                coarse.table,
                coarse.level,
                doubtful,
            )
            origin = np.where(known >= 0, origin[known], -1) if len(known) else known
            if worth:
                added = coarse.search()
                origin = np.append(origin, np.full(added, -1))
                worth = added > 0.05 * len(origin)
            if len(origin) == before and k:
                break
            coarse.params = coarse.fitted(coarse.params)
            origin = origin[coarse.prune()]
            # A particle that no single view showed must be reasonably bright.
            height = coarse.params[:, 3]
            least = SETTINGS.hidden * np.median(height) if len(height) else 0.0
            weak = (origin < 0) & (height < max(least, UNSEEN_OVER_FLOOR * coarse.floor))
            coarse.drop(weak)
            origin = origin[~weak]
        if coarse is not self:
            self.take_shape(coarse.shape.binned(1 / factor))
            self.cameras = self.cameras._replace(gains=coarse.cameras.gains)
            self.begin(coarse.params * lengths)
            self.params = self.fitted(self.params)
        return origin

    def begin(self, params: NDArray) -> None:
        """Start from particles (n, 5), and estimate the background again from the residual."""
        self.params = params

        def of_view(v: int) -> None:
            rest = self.images[v : v + 1].copy()
            kernels.add_to(rest, params, self.cameras.view(v), self.table, -1.0)
            tile = int(SETTINGS.tile * self.shape.radius)
            self.residual[v] = flattened(rest[0], tile, factor=2)

        in_threads(of_view, range(len(self.images)))

    @property
    def prior(self) -> Prior:
        """Prior of a particle at any depth."""
        spread = max(1.3 * self.shape.spread, 0.03 * self.shape.radius)
        return Prior(self.shape.radius, spread, 1e3 * (self.depths[1] - self.depths[0] + 1))

    @property
    def fixed_radius(self) -> Prior:
        """Prior that fixes the radius, by which height and position are judged."""
        return self.prior._replace(spread=0.03 * self.shape.radius)

    def fitted(self, params: NDArray, sweeps: int = 10) -> NDArray:
        """Fit some of the particles, with the others fixed."""
        return fit_particles(
            self.residual, params, self.cameras, self.shape, self.prior, self.table, sweeps, True
        )

    def own_sigma(self, params: NDArray, prior: Prior) -> NDArray:
        """(n, 5) 1-sigma of particles (n, 5) as if each stood alone."""

        def information(some: NDArray) -> NDArray:
            return kernels.normal_equations(self.images, some, self.cameras, self.table)[0]

        return own_sigma(np.concatenate(in_threads(information, np.array_split(params, 8))), prior)

    def sigma(self) -> NDArray:
        """(N, 5) 1-sigma of the parameters, including overlap and the excess noise on particles."""
        found = covariances(self.params, self.cameras, self.images, self.fixed_radius, self.table)
        sigma = sigma_of(found)
        # That of the radius comes from the images and from the spread of the population.
        sigma[:, 4] = self.own_sigma(self.params, self.prior)[:, 4]
        squares = self._misfit()
        squares = squares[np.isfinite(squares)]
        if len(squares) == 0:
            return sigma
        factor = max(float(np.sqrt(np.median(squares))), 1.0)
        sigma[:, :3] *= np.maximum(self._disagreement(), factor)[:, None]
        sigma[:, 3:] *= factor
        return sigma

    def _disagreement(self) -> NDArray:
        """(N,) factor by which the views disagree on positions more than noise explains.

        Irregular shapes, a textured background and residual misalignment move a particle in each
        view by far more than its pixels' misfit suggests.
        """

        def of_view(v: int) -> NDArray:
            normal, gradient = kernels.normal_equations(
                self.residual[v : v + 1], self.params, self.cameras.view(v), self.table
            )
            information = normal[:, [0, 1], [0, 1]]
            return (gradient[:, :2] ** 2 / np.maximum(information, 1e-30)).sum(axis=1)

        freedom = 2 * len(self.images) - 3
        misfit = np.sum(in_threads(of_view, range(len(self.images))), axis=0)
        variance = float(np.median(misfit) / chi2.median(freedom))
        error = np.sqrt(4 / (freedom * len(misfit)))  # relative, of that variance
        # The median of n uniform numbers has a beta distribution.
        rank = (len(misfit) + 1) / 2
        by_chance = chi2.ppf(beta.isf(CHANCE_DISAGREEMENT, rank, rank), freedom)
        if np.median(misfit) < USUAL_DISAGREEMENT * by_chance:
            return np.ones(len(misfit))
        # The population's variance counts as four measurements next to a particle's own. Errors
        # that mimic a depth leave no disagreement, hence the margin.
        pooled = (4 * variance * (1 + error) + misfit) / (4 + freedom)
        return UNSEEN_ERROR_MARGIN * np.sqrt(np.maximum(pooled, variance))

    def heights(self) -> tuple[NDArray, NDArray]:
        """Height of each particle in each view alone, and its 1-sigma, (N, V)."""

        def of_view(v: int) -> tuple[NDArray, NDArray]:
            camera = self.cameras.view(v)
            normal, gradient = kernels.normal_equations(
                self.residual[v : v + 1], self.params, camera, self.table
            )
            visible = normal[:, 3, 3] > (camera.gains / camera.noise) ** 2  # a pixel's worth
            variance = 1 / np.where(visible, normal[:, 3, 3], 1.0)
            height = self.params[:, 3] + gradient[:, 3] * variance
            return np.where(visible, height, 0.0), np.where(visible, np.sqrt(variance), np.inf)

        heights, errors = np.stack(in_threads(of_view, range(len(self.images))), axis=2)
        return heights, errors

    def _misfit(self) -> NDArray:
        """(V, N) mean squared residual at each particle; 1 is noise, NaN is outside the view."""
        half, size = max(int(self.shape.radius), 1), np.array(self.residual.shape[:0:-1])
        squares = np.full((len(self.images), len(self.params)), np.nan)
        for v, seen in enumerate(self.cameras.seen(self.params[:, :3])):
            inside = ((seen >= 0) & (seen <= size - 1)).all(axis=1)
            pixels = np.rint(seen[inside]).astype(np.int64)
            found = kernels.mean_squares(self.residual[v], pixels, half)
            squares[v, inside] = found / self.cameras.noise[v] ** 2
        return squares

    def misfitting(self) -> NDArray[np.bool_]:
        """(N,) which particles fit much worse than the others, as a merged pair does."""
        if len(self.params) == 0:
            return np.zeros(0, dtype=bool)
        squares = self._misfit()
        worse = np.nansum(squares, axis=0) / np.maximum(np.isfinite(squares).sum(axis=0), 1)
        middle, spread = ground.typical(worse)
        # Where there is hardly any noise, facets alone are many standard deviations.
        facets = (0.1 * np.median(self.params[:, 3]) / np.median(self.cameras.noise)) ** 2
        return worse > middle + max(SETTINGS.doubtful * spread, middle, facets)

    def prune(self) -> NDArray[np.bool_]:
        """Drop particles that faded, merged, or that most views contradict; returns which stay."""
        if len(self.params) == 0:
            return np.zeros(0, dtype=bool)
        height, z, near = self.params[:, 3], self.params[:, 2], 0.5 * self.shape.radius
        sigma = self.own_sigma(self.params, self.fixed_radius)[:, 3]
        margin = 0.25 * (self.depths[1] - self.depths[0]) + 2 * self.shape.radius
        stays = (height > self.level * sigma) & (height > self.floor)
        stays &= (z > self.depths[0] - margin) & (z < self.depths[1] + margin)
        alone, error = self.heights()
        visible = np.isfinite(error) & (error < 3 * np.nanmedian(error))
        denied = visible & (alone < 0.4 * height[:, None]) & (alone + 3 * error < height[:, None])
        stays &= 2 * denied.sum(axis=1) < np.maximum(visible.sum(axis=1), 1)
        stays &= visible.sum(axis=1) >= 2
        # Of particles that coincide in every view keep the strongest, unless both are nearly as
        # high as usual.
        seen = self.cameras.seen(self.params[:, :3])
        pairs = cKDTree(seen[0]).query_pairs(near, output_type="ndarray")
        distance = np.linalg.norm(seen[:, pairs[:, 0]] - seen[:, pairs[:, 1]], axis=2).max(axis=0)
        same = (distance < near) & (height[pairs].min(axis=1) < 0.6 * np.median(height))
        keep = np.ones(len(height), dtype=bool)
        for a, b in pairs[same]:
            weaker, other = (a, b) if height[a] < height[b] else (b, a)
            keep[weaker] &= not keep[other]
        stays &= keep
        self.drop(~stays)
        return stays

    def take_shape(self, shape: ParticleShape) -> None:
        """Continue with another shape; :meth:`begin` then brings the residual up to date."""
        # Radii that were fitted with another shape are off in the same way.
        self.params[:, 4] *= shape.radius / self.shape.radius
        self.shape, self.table = shape, profile_table(shape)

    def search(self) -> int:
        """Search the residual for overlooked particles; return how many were added."""
        views, (matrices, shifts, gains, noise) = len(self.images), self.cameras
        # In a single view they may be fainter, as several must agree.
        each = max(2.2, self.level / np.sqrt(views))
        found = in_threads(
            lambda v: residual_peaks(self.residual[v], self.shape, noise[v], each), range(views)
        )
        positions, heights, significance, _ = zip(*found, strict=True)
        # Position error of a peak at whole pixels, from its significance.
        errors = [0.4 + 0.8 * self.shape.radius / np.maximum(own, 1) for own in significance]
        spots = GroundViews.of(matrices, shifts, positions, errors, self.images[0].size)
        groups = hypotheses(spots, *self.depths)
        # A view without a peak adds nothing.
        score = groups.sum_of(significance) / np.sqrt(views)
        height = groups.mean_of([own / gain for own, gain in zip(heights, gains, strict=True)])
        least = SETTINGS.hidden * float(np.median(self.params[:, 3])) if len(self.params) else 0.0
        good = (score > self.level) & (height > max(least, self.floor))
        groups, score, height = groups.take(good), score[good], height[good]
        if len(groups) == 0:
            return 0
        # All are significant, so no score is negative. Counting their light keeps the peaks of one
        # particle together, which would otherwise be paired with peaks of noise.
        value = np.maximum(scores(groups, spots, *self.depths) + score**2 / 2, 1.0)
        chosen = assign(groups, value)
        radius = np.full(len(chosen), self.shape.radius)
        new = np.column_stack([groups.points[chosen], height[chosen], radius])
        kernels.add_to(self.residual, new, self.cameras, self.table, -1.0)
        # After two steps most particles of pure noise have faded.
        new = self.fitted(new, 2)
        sigma = self.own_sigma(new, self.fixed_radius)[:, 3]
        stays = new[:, 3] > 0.8 * self.level * sigma
        kernels.add_to(self.residual, new[~stays], self.cameras, self.table, 1.0)
        self.params = np.vstack([self.params, new[stays]])
        return int(stays.sum())

    def drop(self, gone: NDArray[np.bool_]) -> None:
        """Remove particles from the model."""
        kernels.add_to(self.residual, self.params[gone], self.cameras, self.table, 1.0)
        self.params = self.params[~gone]

    def update_gains(self) -> None:
        """Update the gain of each view from the heights of the particles in it."""
        if len(self.params) < 20:
            return
        alone, _ = self.heights()
        share = np.nanmedian(alone / self.params[:, 3:4], axis=0) * self.cameras.gains
        gains = share / share.mean()
        if np.isfinite(gains).all() and (gains > 0.1).all():
            self.cameras = self.cameras._replace(gains=gains)
