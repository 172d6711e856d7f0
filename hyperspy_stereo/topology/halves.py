"""The lines in two halves of one recording, and their score against each other."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.topology.agreement import Agreement, choose_tolerance, estimate_thickness
from hyperspy_stereo.topology.networks import LineGraph
from hyperspy_stereo.topology.results import NetworkTopology
from hyperspy_stereo.topology.samples import Tolerance
from hyperspy_stereo.topology.verdict import SelfCheck, Source


class Halves(NamedTuple):
    """The lines of two halves, and the size of the pixels in which they were found."""

    first: LineGraph
    second: LineGraph
    pixel_size: float
    units: str
    source: Source
    placed_fraction: float = 1.0  # of the detected length, which has got a depth
    self_check: SelfCheck | None = None

    def score(self, tolerance: Tolerance | None) -> NetworkTopology:
        """Compare the halves, by default within their own tolerance."""
        if tolerance is None:
            # Not the thickness of the foil: depths that have shrunk towards its middle would agree.
            extent = np.mean([estimate_thickness(self.first), estimate_thickness(self.second)])
            tolerance = choose_tolerance(self.pixel_size, float(extent))
        agreement = Agreement.of_graphs(self.first, self.second, tolerance)
        agreement = replace(agreement, placed_fraction=self.placed_fraction)
        return NetworkTopology(
            self.first,
            self.second,
            self.units,
            agreement=agreement,
            source=self.source,
            self_check=self.self_check,
        )
