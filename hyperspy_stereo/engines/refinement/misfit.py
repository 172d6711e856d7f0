"""How far a model is from the views: over the whole scan, and for trials in a window."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property
from itertools import pairwise

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.refinement.curves import Curve
from hyperspy_stereo.engines.refinement.model import TILES_PER_CALL, Model, Slices
from hyperspy_stereo.engines.refinement.rays import Rays
from hyperspy_stereo.engines.refinement.views import BandViews
from hyperspy_stereo.runtime.solvers import invert_symmetric, solve_symmetric, whitening_matrix
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.simulation.contrast.row_propagation import TILE

RAYS_PER_PART = TILES_PER_CALL * TILE // 2
BACKGROUND_NM = 40.0  # slower changes of brightness are left to bending, thickness and dirt
# Where the residual is stronger than usual, the model errs, and alike in all rows and some px. Such
# an excess is measured within a blur of so many px.
EXCESS_SIGMA_PX = 2.0
MIXING_RIDGE = 150.0  # power of a whitened contrast at which its mixing follows the data by half
MIN_SIGNAL = 0.02  # fraction of the power of the noise, which is not known better
# Less contrast cannot be told from an error of the noise: a fraction of the power of the noise, and
# for small scans a number of standard errors of that power.
MIN_JUDGED_SIGNAL, MIN_JUDGED_SIGMAS = 0.05, 5.0
NOISE_SAMPLES = 0.25  # fraction of the values of the views from which their noise is measured


class Background:
    """Removes from images what is linear between the knots of a coarse grid."""

    def __init__(self, views: BandViews) -> None:
        self.shape = views.shape
        self.hats = []
        for side in views.shape:
            n_knots = max(round(side * views.step / BACKGROUND_NM), 1) + 1
            position = np.linspace(0, n_knots - 1, side)[:, None]
            self.hats.append(
                np.maximum(1 - abs(position - np.arange(n_knots)), 0, dtype=np.float32)
            )
        self.inverse_grams = [invert_symmetric(hats.T @ hats) for hats in self.hats]

    def removed(self, images: np.ndarray) -> np.ndarray:
        """Return images (N, R) of the whole scan without their background."""
        (y_hats, x_hats), (y_inverse, x_inverse) = self.hats, self.inverse_grams
        knots = (y_inverse @ y_hats.T) @ images.reshape(self.shape[0], -1)
        knots = (x_inverse @ x_hats.T) @ knots.reshape(len(knots), self.shape[1], -1)
        smooth = y_hats @ (x_hats @ knots).reshape(len(knots), -1)
        return images - smooth.reshape(images.shape)

    def within(self, rays: Rays) -> Callable[[np.ndarray], np.ndarray]:
        """Return what gives the background of images (B, n, R) that are 0 beside some rays."""
        y_hats, x_hats = (hats[i] for hats, i in zip(self.hats, rays.row_column.T, strict=True))
        y, x = np.nonzero(y_hats.T @ x_hats)
        hats = y_hats[:, y] * x_hats[:, x]
        inverse = self.inverse_grams[0][np.ix_(y, y)] * self.inverse_grams[1][np.ix_(x, x)]
        to_knots = inverse @ hats.T
        return lambda images: hats @ (to_knots @ images)


class Measurement:
    """The views (N, R) without their background, and the rays through all their positions."""

    correlated_positions = 6.0  # that share one error of the model, and count as one measurement
    excess_factor = 0.7  # how many times a local excess of the residual counts in its variance

    def __init__(self, views: BandViews, background: Background | None = None) -> None:
        self.views = views
        self.background = background or Background(views)
        self.data = self.background.removed(views.contrast)
        self.rays = Rays.through(np.argwhere(np.ones(views.shape, bool)), views)
        row_column = self.rays.row_column
        self.parts = [
            Rays.through(row_column[first : first + RAYS_PER_PART], views)
            for first in range(0, len(row_column), RAYS_PER_PART)
        ]

    def phases(self, model: Model, curves: Sequence[Curve]) -> list[tuple[Slices, np.ndarray]]:
        """Return the slices and the phase of each of the `parts` of the scan."""
        sources = model.sources(curves)

        def phase_of(rays: Rays) -> tuple[Slices, np.ndarray]:
            slices = model.slices(rays)
            return slices, model.phase_from(rays, sources, slices)

        return in_threads(phase_of, self.parts)

    def image(self, model: Model, phases: list[tuple[Slices, np.ndarray]]) -> np.ndarray:
        """Return the intensities (N, R) of the whole scan."""
        return self.add_up(model, self.propagate(model, phases))

    def propagate(self, model: Model, phases: list[tuple[Slices, np.ndarray]]) -> np.ndarray:
        """Return `Model.propagate` for all `rays`."""

        def propagate(number: int) -> np.ndarray:
            slices, phase = phases[number]
            return model.propagate(phase[None], model.columns(self.parts[number], slices))

        return np.concatenate(in_threads(propagate, range(len(phases))), axis=1)

    def add_up(self, model: Model, intensities: np.ndarray) -> np.ndarray:
        """Return the `image` for what `propagate` has returned."""
        image = np.empty_like(self.data)

        def add_part(part: Rays) -> None:
            image[part.pixels] = model.images(self.rays, intensities, part)[0]

        in_threads(add_part, self.parts)
        return image

    def comparable(self, image: np.ndarray) -> np.ndarray:
        """Return intensities (N, R) as `data` are, for a gain of 1."""
        return self.background.removed((image / image.mean(axis=0) - 1) * self.views.coverage)

    @property
    def has_contrast(self) -> bool:
        """Whether the views show enough above their noise for a fit to be judged."""
        signal, min_signal = self._signal_and_minimum
        return signal >= min_signal

    def explained(self, residual: np.ndarray) -> float:
        """Return the fraction of the contrast above the noise that is not in a residual (N, R).

        Unless the measurement `has_contrast`, this is only a lower limit.
        """
        reduction = _power(self.data / self.views.noise) - _power(residual / self.views.noise)
        return reduction / max(self._signal_and_minimum)

    @cached_property
    def _signal_and_minimum(self) -> tuple[float, float]:
        """The power above that of the noise, and the least that can be measured."""
        n_knots = np.prod([hats.shape[1] for hats in self.background.hats])
        noise_power = (len(self.data) - n_knots) * self.data.shape[1] * self.views.is_fitted.mean()
        standard_error = np.sqrt(2 * noise_power / NOISE_SAMPLES)
        min_signal = max(MIN_JUDGED_SIGNAL * noise_power, MIN_JUDGED_SIGMAS * standard_error)
        return float(_power(self.data / self.views.noise) - noise_power), float(min_signal)


class Fit:
    """A model and its curves, next to the measurement.

    The contrast of the model is scaled by a gain, as diffuse electrons dilute that of the views.
    What it leaves is noise, dirt and contrast that it lacks. These are alike in neighbouring rows,
    and stronger in some, as where another band crosses: so they are given a covariance.

    A fit that `mixes_rows` also fits how much of each simulated row shows in each measured one, as
    other bands weaken the fine detail of the rocking curve. That needs lines which several scans
    hold in place.
    """

    def __init__(
        self,
        measurement: Measurement,
        model: Model,
        curves: Sequence[Curve],
        mixes_rows: bool = False,
    ) -> None:
        self.measurement, self.model = measurement, model
        self.phases = measurement.phases(model, curves)
        self._intensities = measurement.propagate(model, self.phases)
        image = measurement.add_up(model, self._intensities)
        simulated, data, views = measurement.comparable(image), measurement.data, model.views

        self.whitening = np.diag(1 / views.noise).astype(np.float32)
        #: (N, 1): the inverse of the relative standard deviation at each position.
        self.weights = np.ones((len(data), 1), np.float32)
        #: (R, R): from the simulated rows to the measured ones, after the gain.
        self.mixing = np.eye(data.shape[1], dtype=np.float32)
        n_fitted = views.is_fitted.sum()  # vacuum and wedges have no residual
        for _ in range(4):  # gain, covariance and weights each need the others
            whitened = self.whitened(simulated)
            overlap = np.sum(whitened * self.whitened(data), dtype=float)
            self.gain = float(np.clip(overlap / (_power(whitened) + 1e-9), *model.gain_limits))
            if mixes_rows and data.shape[1] > 1:
                self.mixing = self._fit_mixing(self.gain * simulated)
            residual = data - self.gain * simulated @ self.mixing
            weighted = (self.weights * residual).astype(float)
            covariance = weighted.T @ weighted / n_fitted + MIN_SIGNAL * np.diag(views.noise**2)
            self.whitening = whitening_matrix(covariance).astype(np.float32)
            power = np.square(residual @ self.whitening).mean(axis=1).reshape(views.shape)
            power = ndimage.gaussian_filter(power, EXCESS_SIGMA_PX, output=float).reshape(-1, 1)
            variance = 1 + measurement.excess_factor * np.maximum(power - 1, 0)
            self.weights = (variance**-0.5).astype(np.float32)
        by_position = np.minimum(power, 1) + np.log(variance) / measurement.excess_factor
        log_determinant = np.linalg.slogdet(covariance)[1]
        #: Minus the logarithm of the likelihood, if positions were independent.
        self.misfit = float(n_fitted * log_determinant + data.shape[1] * by_position.sum()) / 2
        self.simulated = self.gain * simulated @ self.mixing
        #: (N, R), `whitened` like all that is compared with it.
        self.residual = self.whitened(residual)
        self.scale = self.gain / image.mean(axis=0)

    def _fit_mixing(self, simulated: np.ndarray) -> np.ndarray:
        whitened, identity = self.whitened(simulated), np.eye(simulated.shape[1], dtype=np.float32)
        residual = self.weights * (self.measurement.data - simulated)
        normal = whitened.T @ whitened + MIXING_RIDGE * identity
        return identity + self.whitening @ solve_symmetric(normal, whitened.T @ residual)

    @cached_property
    def explained(self) -> float:
        """Fraction of the contrast above the noise that the model accounts for."""
        return self.measurement.explained(self.measurement.data - self.simulated)

    def change_by(self, model: Model, changes_waves: bool = True) -> np.ndarray:
        """Return how a foil within the same slices would change the whitened simulation (N, R)."""
        intensities = self._intensities
        if changes_waves:
            intensities = self.measurement.propagate(model, self.phases)
        simulated = self.measurement.comparable(self.measurement.add_up(model, intensities))
        return self.whitened(self.gain * simulated @ self.mixing - self.simulated)

    def look_up(self, rays: Rays, slices: Slices) -> tuple[np.ndarray, np.ndarray]:
        """Return the phase and the `Model.images` of all curves at some rays."""
        numbers = self.measurement.rays.index[tuple(rays.row_column.T)]
        parts, in_part = np.divmod(numbers, RAYS_PER_PART)
        tiles, lanes = np.divmod(in_part, TILE)
        phase = np.zeros((rays.xy[0].size, slices.number), np.float32)
        # All rays are ordered alike, so that those of a part follow each other.
        starts = np.flatnonzero(np.diff(parts, prepend=-1, append=-1)).tolist()
        for start, stop in pairwise(starts):
            own_slices, own_phase = self.phases[parts[start]]
            offset = own_slices.first - slices.first
            first, last = max(offset, 0), min(offset + own_slices.number, slices.number)
            common = own_phase[:, first - offset : last - offset]
            phase[start:stop, first:last] = common[tiles[start:stop], :, lanes[start:stop]]
        by_tile = phase.reshape(-1, TILE, slices.number).swapaxes(1, 2).copy()
        return by_tile, self.model.images(rays, self._intensities[:, numbers])

    def whitened(self, images: np.ndarray) -> np.ndarray:
        """Return images (N, R) in the units of `residual`."""
        return self.weights * images @ self.whitening


class Window:
    """A part of the scan in which other curves can be tried in place of some of those of a fit."""

    def __init__(self, fit: Fit, rays: Rays, opened: Sequence[Curve]) -> None:
        self.fit, self.rays = fit, rays
        model = fit.model
        self.slices = model.slices(rays)
        self._columns = model.columns(rays, self.slices)
        self._phase, self._fitted_image = fit.look_up(rays, self.slices)
        self._is_opened = len(opened) > 0
        if self._is_opened:
            self._phase -= model.phase(rays, opened, self.slices)
        self._scale = fit.scale * model.views.coverage[rays.pixels]
        self._weights = fit.weights[rays.pixels]
        self._background_of = fit.measurement.background.within(rays)

    @cached_property
    def present(self) -> np.ndarray:
        """What the opened curves add to the views (n, R), in the units of `Fit.residual`."""
        if not self._is_opened:
            return 0 * self._scale
        return -self.changes(np.zeros_like(self._phase[None]))[0]

    @property
    def residual(self) -> np.ndarray:
        """What those curves, or others in their place, have to explain (n, R)."""
        return self.fit.residual[self.rays.pixels] + self.present

    def contrast_of(self, curves: Sequence[Curve]) -> np.ndarray:
        """Return what some curves add to the views (n, R)."""
        return self.contrasts(self.fit.model.phase(self.rays, curves, self.slices)[None])[0]

    def contrasts(self, phases: np.ndarray) -> np.ndarray:
        """Return what B alternatives add (B, n, R), given their phases (B, tiles, slices, TILE)."""
        return self.changes(phases) + self.present

    def changes(self, phases: np.ndarray) -> np.ndarray:
        """Return how their `contrasts` differ from the `present` one."""
        model = self.fit.model
        images = model.images(self.rays, model.propagate(phases + self._phase, self._columns))
        change = (images - self._fitted_image) * self._scale
        change = change @ (self.fit.mixing @ self.fit.whitening)
        return (change - self._background_of(change)) * self._weights

    def misfits(self, contrasts: np.ndarray) -> np.ndarray:
        """Return by how much contrasts (..., n, R) change `Fit.misfit` at each position."""
        return np.einsum("...r,...r->...", contrasts, contrasts / 2 - self.residual)


def _power(images: np.ndarray) -> float:
    return float(np.einsum("nr,nr->n", images, images).sum(dtype=float))
