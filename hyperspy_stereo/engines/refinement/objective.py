"""What the refinement minimises: minus the logarithm of the posterior of all lines and the foil.

    objective = misfit / CORRELATED_POSITIONS + sum of the priors of the lines + prior of the foil

The misfit (`misfit.Fit`) is that of a Gaussian residual, whose covariance between the rows of the
disc is fitted, and whose variance grows with the measured contrast. The prior of a line is in
`prior`. That of the foil is Gaussian, about what the U-Net has found and the tables say. A move
proposes a `State`, and is accepted only if its objective is lower.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

import numpy as np

from hyperspy_stereo.engines.light_field.calibration import Calibration
from hyperspy_stereo.engines.refinement.curves import Curve
from hyperspy_stereo.engines.refinement.foil import Foil
from hyperspy_stereo.engines.refinement.misfit import Fit, Measurement, Window
from hyperspy_stereo.engines.refinement.model import Model
from hyperspy_stereo.engines.refinement.prior import LinePrior
from hyperspy_stereo.engines.refinement.tracks import WINDOW_NM, Track
from hyperspy_stereo.engines.refinement.vectors import Vectors
from hyperspy_stereo.runtime.threads import in_threads

CORRELATED_POSITIONS = Measurement.correlated_positions
# Standard deviations. The U-Net's errors are those on the proving ground.
PLANE_SIGMA = 0.07  # of the thickness: its exit face, in the middle and at the borders
UNEVENNESS_NM = 2.0  # of each curved term of the exit face


def imaging_prior(model: Model) -> dict[str, tuple[np.ndarray, np.ndarray]]:
    """Return the departures of bending and settings from their defaults, and their sigmas."""
    foil = model.foil
    prior = {"bending": model.bending_prior}
    for name, (sigma, _, _) in model.settings.items():
        prior[name] = np.array([getattr(foil, name) - getattr(Foil, name)]), np.array([sigma])
    return prior


def imaging_cost(model: Model) -> float:
    """Return minus the logarithm of the `imaging_prior`."""
    departures, sigmas = np.concatenate(list(imaging_prior(model).values()), axis=1)
    return float(np.square(departures / sigmas).sum() / 2)


@dataclass(frozen=True, eq=False)
class Problem:
    """What stays the same during a search; `traced_foil` is that of the U-Net."""

    measurement: Measurement
    vectors: Vectors
    priors: Sequence[LinePrior]
    traced_foil: Foil
    calibration: Calibration

    @cached_property
    def exit_face_sigma(self) -> np.ndarray:
        """Standard deviation of each coefficient of the exit face, nm."""
        foil = self.traced_foil
        return np.where(foil.degrees < 2, PLANE_SIGMA * foil.thickness, UNEVENNESS_NM)

    def exit_face_cost(self, bottom: np.ndarray) -> float:
        """Return the part of the foil's prior for some `Foil.bottom`."""
        return float(np.square((bottom - self.traced_foil.bottom) / self.exit_face_sigma).sum() / 2)


@dataclass(frozen=True, eq=False)
class State:
    """All unknowns; partials are `split_width` nm apart. It is simulated when first asked."""

    problem: Problem
    model: Model
    tracks: Sequence[Track]
    split_width: float = 0.0

    def changed(self, **changes: Any) -> State:
        """Return the state with some other attributes."""
        return replace(self, **changes)

    @cached_property
    def fit(self) -> Fit:
        """The simulation of the whole scan, next to the measurement."""
        return Fit(self.problem.measurement, self.model, self.curves_of(*self.tracks))

    @cached_property
    def objective(self) -> float:
        """See the module's docstring."""
        problem, foil = self.problem, self.model.foil
        of_lines = in_threads(
            lambda pair: pair[0].cost(pair[1], foil),
            zip(problem.priors, self.tracks, strict=True),
        )
        of_foil = imaging_cost(self.model) + problem.exit_face_cost(foil.bottom)
        return float(self.fit.misfit / CORRELATED_POSITIONS + sum(of_lines) + of_foil)

    def curves_of(self, *tracks: Track) -> list[Curve]:
        """Return the visible pieces of some tracks."""
        return self.problem.vectors.curves(tracks, self.split_width)

    def window(self, number: int, radius: float = WINDOW_NM) -> tuple[Window, np.ndarray]:
        """Return the window around a track, and the matrix (positions, nodes) that pools it."""
        track = self.tracks[number]
        rays, nearest = track.rays_around(self.model.views, radius)
        window = Window(self.fit, rays, self.curves_of(track))
        return window, np.eye(len(track.depths), dtype=np.float32)[nearest]
