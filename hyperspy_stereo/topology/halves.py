"""The lines of a recording and of its half, and their score against each other."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

import numpy as np
from scipy.special import erf

from hyperspy_stereo.topology.agreement import Agreement, choose_tolerance, estimate_thickness
from hyperspy_stereo.topology.networks import LineGraph
from hyperspy_stereo.topology.results import NetworkTopology
from hyperspy_stereo.topology.samples import Tolerance
from hyperspy_stereo.topology.verdict import SelfCheck, Source


class Halves(NamedTuple):
    """The lines of a recording and of its half, which were found in pixels of one size."""

    whole: LineGraph
    half: LineGraph
    pixel_size: float
    units: str
    source: Source
    placed_fraction: float = 1.0  # of the detected length, which has got a depth
    sigma: np.ndarray | None = None  # of the whole's depths, if they may be guesses
    self_check: SelfCheck | None = None

    def score(self, tolerance: Tolerance | None) -> NetworkTopology:
        """Compare the two, by default within their own tolerance."""
        if tolerance is None:
            # Not the thickness of the foil: depths that have shrunk towards its middle would agree.
            extent = np.mean([estimate_thickness(self.whole), estimate_thickness(self.half)])
            tolerance = choose_tolerance(self.pixel_size, float(extent))
        agreement = Agreement.of_graphs(self.whole, self.half, tolerance)
        agreement = replace(
            agreement,
            placed_fraction=self.placed_fraction,
            sure_fraction=self._estimate_sure_fraction(agreement.tolerance.depth),
        )
        return NetworkTopology(
            self.whole,
            self.half,
            self.units,
            agreement=agreement,
            source=self.source,
            self_check=self.self_check,
        )

    def _estimate_sure_fraction(self, tolerance: float) -> float:
        """Return how much of the whole lies within a tolerance of its true depth."""
        if self.sigma is None or len(self.sigma) == 0:
            return 1.0
        with np.errstate(divide="ignore"):
            return float(np.mean(erf(tolerance / (np.sqrt(2) * self.sigma))))
