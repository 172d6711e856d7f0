"""How far a model is from the views: over the whole scan, and for trials in a window."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.refinement.curves import Curve
from hyperspy_stereo.refinement.model import Model, Rays
from hyperspy_stereo.refinement.views import BandViews
from hyperspy_stereo.threads import in_threads

BACKGROUND_NM = 40.0  # slower changes of brightness are left to bending, thickness and dirt
GAIN_COUPLING = 0.15  # the common gain counts as this fraction of a mean row in that of each row
MIN_GAIN = 0.1
GOOD_FIT = 0.55  # fraction explained, above which the best gain is the true one
CLUTTER_FACTOR = 4.0  # unlike noise, unexplained contrast is alike in many views and positions
MIN_SIGNAL = 0.02  # fraction of the power of the noise, which is not known better
WINDOW_NM, MIN_WINDOW_PX = 15.0, 3.5  # around a line, within which its contrast is compared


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
        self.inverse_grams = [np.linalg.inv(hats.T @ hats) for hats in self.hats]

    def removed(self, images: np.ndarray) -> np.ndarray:
        """Return images (N, V) of the whole scan without their background."""
        (y_hats, x_hats), (y_inverse, x_inverse) = self.hats, self.inverse_grams
        knots = (y_inverse @ y_hats.T) @ images.reshape(self.shape[0], -1)
        knots = (x_inverse @ x_hats.T) @ knots.reshape(len(knots), self.shape[1], -1)
        smooth = y_hats @ (x_hats @ knots).reshape(len(knots), -1)
        return images - smooth.reshape(images.shape)

    def within(self, rays: Rays) -> tuple[np.ndarray, np.ndarray]:
        """Return two matrices whose product gives the background of images that are 0 elsewhere."""
        y_hats, x_hats = (hats[i] for hats, i in zip(self.hats, rays.row_column.T, strict=True))
        y, x = np.nonzero(y_hats.T @ x_hats)
        hats = y_hats[:, y] * x_hats[:, x]
        inverse = self.inverse_grams[0][np.ix_(y, y)] * self.inverse_grams[1][np.ix_(x, x)]
        return hats, inverse @ hats.T


class Measurement:
    """The views in units of their noise, without background."""

    def __init__(self, views: BandViews) -> None:
        self.views = views
        self.background = Background(views)
        self.rays = Rays.through(np.argwhere(np.ones(views.shape, bool)), views)
        self.weights = (views.valid / views.noise).astype(np.float32)
        self.data = self.background.removed(views.contrast) * self.weights
        n_knots = np.prod([hats.shape[1] for hats in self.background.hats])
        self.noise_power = float(views.valid.sum() * (1 - n_knots / len(self.data)))
        self.power = _power(self.data)
        #: Chi squared of the contrast above the noise.
        self.signal = max(self.power - self.noise_power, MIN_SIGNAL * self.noise_power)

    def image(self, model: Model, phase: np.ndarray, first_depth: float) -> np.ndarray:
        """Return the intensities (N, V) of the whole scan, from the phase of its slices."""
        image = np.empty_like(self.data)
        columns = model.columns(self.rays, first_depth)
        image[self.rays.pixels] = model.render(self.rays, phase, columns)
        return image

    def comparable(self, image: np.ndarray) -> np.ndarray:
        """Return intensities (N, V) as `data` are, for a gain of 1."""
        return self.background.removed(image / image.mean(axis=0) - 1) * self.weights


class Fit:
    """A model and its curves, next to the measurement.

    The contrast of the model is scaled by a gain, as diffuse electrons dilute that of the views.
    Windows keep `curves` and `residual` up to date; all else holds for the curves at the start.
    """

    def __init__(self, measurement: Measurement, model: Model, curves: Sequence[Curve]) -> None:
        self.measurement, self.model, self.curves = measurement, model, list(curves)
        self.phase = model.phase(measurement.rays, curves)
        image = measurement.image(model, self.phase, model.slices[0])
        simulated = measurement.comparable(image)

        by_row = model.views.across.shape
        overlap = np.einsum("nv,nv->v", measurement.data, simulated).reshape(by_row).sum(axis=0)
        power = np.einsum("nv,nv->v", simulated, simulated).reshape(by_row).sum(axis=0) + 1e-6
        self.gain = max(float(overlap.sum() / power.sum()), MIN_GAIN)
        coupling = GAIN_COUPLING * power.mean()
        gains = np.maximum((overlap + coupling * self.gain) / (power + coupling), 0)
        gains = np.tile(gains, by_row[0])
        #: By how much the model lowers chi squared.
        self.gained = measurement.power - _power(measurement.data - gains * simulated)

        # A model that is mostly wrong fits best with too little contrast, and would then gain by
        # doubling lines. More than this, and lines would flee upwards, where they are faint.
        self.boost = float(np.clip(self.explained / GOOD_FIT, 0.3, 1.0) ** -0.25)
        self.gains = (self.boost * gains).astype(np.float32)
        self.simulated = self.gains * simulated
        self.residual = measurement.data - self.simulated
        self.scale = self.gains / image.mean(axis=0)

    @property
    def explained(self) -> float:
        """Fraction of the contrast above the noise that the model accounts for."""
        return self.gained / self.measurement.signal

    @property
    def temperature(self) -> float:
        """Factor by which unexplained contrast makes chi squared vary more than noise does."""
        unexplained = max(self.measurement.signal - self.gained, 0) / self.measurement.noise_power
        return 1 + CLUTTER_FACTOR * unexplained

    def of(self, curves: Sequence[Curve] | None = None, model: Model | None = None) -> Fit:
        """Simulate the whole scan anew, with tidy curves; by default this fit's."""
        model = model or self.model
        curves = self.curves if curves is None else list(curves)
        return Fit(self.measurement, model, model.foil.tidy(curves))

    def simulate(self, model: Model, curves: Sequence[Curve] | None = None) -> np.ndarray:
        """Return `simulated` for a model that fits into the same slices, or for other curves."""
        measurement = self.measurement
        phase = self.phase if curves is None else self.model.phase(measurement.rays, curves)
        image = measurement.image(model, phase, self.model.slices[0])
        return self.gains * measurement.comparable(image)

    def gained_by(self, model: Model) -> float:
        """Return the fall of chi squared by a model as in `simulate`, at its best gain."""
        simulated = self.simulate(model)
        overlap = np.einsum("nv,nv->n", simulated, self.measurement.data).sum(dtype=float)
        return float(overlap * abs(overlap) / (_power(simulated) + 1e-6))

    def window(
        self, points: np.ndarray, replacing: Sequence[Curve] = (), radius: float = WINDOW_NM
    ) -> Window | None:
        """Return the window within `radius` nm of some points; None if it misses the scan."""
        views = self.model.views
        radius_px = max(radius / views.step, MIN_WINDOW_PX)
        side = int(radius_px)
        disc = np.argwhere(np.ones((2 * side + 1, 2 * side + 1), bool)) - side
        disc = disc[np.hypot(*disc.T) <= radius_px]
        centres = np.rint(points[:, 1::-1] / views.step).astype(int)
        rows, columns = (centres[:, None] + disc).reshape(-1, 2).T
        in_scan = (
            (rows >= 0) & (rows < views.shape[0]) & (columns >= 0) & (columns < views.shape[1])
        )
        if not in_scan.any():
            return None
        pixels = np.unique(rows[in_scan] * views.shape[1] + columns[in_scan])
        row_column = np.column_stack(np.divmod(pixels, views.shape[1]))
        return Window(self, Rays.through(row_column, views), replacing)

    def window_of(self, curve: Curve, radius: float = WINDOW_NM) -> Window | None:
        """Return the window in which one of the curves can be replaced."""
        return self.window(curve.sampled(self.model.views.step), [curve], radius)


@dataclass(frozen=True, eq=False)
class Trial:
    """What some curves would add to a window from which the replaced ones are absent."""

    curves: Sequence[Curve]
    contrast: np.ndarray  # (n, V), without background, in units of the noise
    costs: np.ndarray  # (n,), change of chi squared at each position; negative where they help
    energies: np.ndarray  # (n,), their own chi squared; for a right line it is minus the cost

    @property
    def cost(self) -> float:
        """Change of chi squared."""
        return float(self.costs.sum())

    @property
    def energy(self) -> float:
        """Chi squared of the contrast that the curves add."""
        return float(self.energies.sum())


class Window:
    """A part of the scan in which other curves can be tried in place of some of a fit's."""

    def __init__(self, fit: Fit, rays: Rays, replacing: Sequence[Curve]) -> None:
        self.fit, self.rays, self.replacing = fit, rays, list(replacing)
        model = fit.model
        self._columns = model.columns(rays)
        self._phase = model.phase(rays, [c for c in fit.curves if c not in self.replacing])
        self._image = model.render(rays, self._phase, self._columns)
        self._weights = fit.measurement.weights[rays.pixels]
        self._background = fit.measurement.background.within(rays)
        self._present = self._contrast(self.replacing)
        #: (n, V): what the replaced curves, or others in their place, have to explain.
        self.residual = fit.residual[rays.pixels] + self._present[1]

    @cached_property
    def current(self) -> Trial:
        """The trial of the replaced curves themselves."""
        return self._judged(self.replacing, *self._present)

    def trial(self, curves: Sequence[Curve]) -> Trial:
        """Simulate and judge some curves."""
        return self._judged(curves, *self._contrast(curves))

    def trials(self, alternatives: Iterable[Sequence[Curve]]) -> list[Trial]:
        """Simulate and judge some alternatives side by side."""
        return in_threads(self.trial, alternatives)

    def accept(self, trial: Trial) -> None:
        """Put the curves of a trial into the fit, in place of the replaced ones."""
        fit = self.fit
        fit.curves = [c for c in fit.curves if c not in self.replacing] + list(trial.curves)
        fit.residual[self.rays.pixels] = self.residual - trial.contrast
        self.replacing = list(trial.curves)

    def part(self, chosen: np.ndarray) -> Window:
        """Return the window of some of the positions."""
        rays = Rays.through(self.rays.row_column[chosen], self.fit.model.views)
        return Window(self.fit, rays, self.replacing)

    def nearest(self, nodes: np.ndarray) -> np.ndarray:
        """Return for each position the number of the node that is nearest in the image."""
        return cKDTree(nodes[:, :2]).query(self.rays.positions)[1]

    def _contrast(self, curves: Sequence[Curve]) -> tuple[np.ndarray, np.ndarray]:
        """Return what the curves add to the views, with and without its background."""
        if not curves:
            return np.zeros_like(self._image), np.zeros_like(self._image)
        model = self.fit.model
        phase = model.phase(self.rays, curves, self._phase)
        change = (model.render(self.rays, phase, self._columns) - self._image) * self.fit.scale
        hats, to_knots = self._background
        return change * self._weights, (change - hats @ (to_knots @ change)) * self._weights

    def _judged(self, curves: Sequence[Curve], whole: np.ndarray, contrast: np.ndarray) -> Trial:
        # Removing the background is a projection: once is enough in a scalar product, and leaves
        # no part outside the window.
        energies = np.einsum("nv,nv->n", whole, contrast)
        costs = energies - 2 * np.einsum("nv,nv->n", contrast, self.residual)
        return Trial(curves, contrast, costs, energies)


def _power(images: np.ndarray) -> float:
    return float(np.einsum("nv,nv->n", images, images).sum(dtype=float))
