"""A thickness that the user has measured: checked before a series, and set in its result."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.geometry.lengths import Length, as_lengths
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.runtime.arguments import number_array
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.signals.results.network import DislocationNetwork

LIMITS_NM = (10.0, 5000.0)
MAX_DISAGREEMENT = 0.2  # relative, between the given thickness and that at the end of the fit


class GivenThickness(NamedTuple):
    """The mean thickness along the first beam and its sigma, nm."""

    value: float
    error: float = 0.0

    @classmethod
    def checked(cls, given: Length | Sequence[Length]) -> GivenThickness:
        """Read the argument ``foil_thickness``."""
        in_nm = as_lengths(given, "foil_thickness", "nm")
        numbers = np.ravel(number_array(in_nm, "foil_thickness"))
        lowest, highest = LIMITS_NM
        if len(numbers) > 2 or not (
            numbers.size and lowest <= numbers[0] <= highest and 0 <= numbers[-1] <= numbers[0]
        ):
            raise ValueError(
                f"foil_thickness is in nm, from {lowest:g} to {highest:g}, such as 150, or "
                f"(150, 8) with its error; {given!r} was given."
            )
        return cls(*numbers.tolist())

    def set_in(self, network: DislocationNetwork) -> None:
        """Let the density of a network use it, and warn if the fit has ended far from it."""
        fitted = SeriesMetadata(network).thickness_nm or self.value
        if abs(fitted / self.value - 1) > MAX_DISAGREEMENT:
            report_doubt(
                f"foil_thickness is {self.value:g} nm, which the density uses, but the fit has "
                f"ended at {fitted:.0f} nm. Check the value and the pixel size.",
                CalibrationWarning,
            )
        if network.series is not None:
            SeriesMetadata(network).note(given_thickness_nm=list(self))
        units_per_nm = METRES["nm"] / METRES[network.units]
        network.set_foil_thickness(units_per_nm * self.value, units_per_nm * self.error)
