"""From a two-beam CBED pattern to the thickness of its foil."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.extinction import electron_wavelength, extinction_parameters
from hyperspy_stereo.files.cells import ENERGY_LIMITS_KEV
from hyperspy_stereo.lines.detection.area.valid_area import fill_missing
from hyperspy_stereo.lines.projected.foil import read_reflection
from hyperspy_stereo.plotting.style import OKABE_ITO, chart_axes, new_figure, png_of
from hyperspy_stereo.runtime.markup import html_card
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.runtime.summaries import printable
from hyperspy_stereo.series.reading.patterns import open_patterns, read_pixel_size
from hyperspy_stereo.series.reading.pixels import image_of
from hyperspy_stereo.series.thickness.discs import measure_profiles
from hyperspy_stereo.series.thickness.fringes import fit_fringes

if TYPE_CHECKING:
    from matplotlib.axes import Axes

MAX_LENGTH_DIFFERENCE = 0.1  # relative, between the typed g and that of a calibrated pattern
MAX_ERROR = 0.03  # relative, of a thickness that is given
SIZE_INCH = 5.2, 3.2


@dataclass(frozen=True, eq=False, repr=False)
class FittedThickness:
    """What `fit_thickness` returns; ``measure(thickness=...)`` takes it as it is.

    Attributes
    ----------
    thickness, error : float
        Thickness of the crystal along the beam and its 1-sigma, in nm. Amorphous layers on its
        surfaces are no part of it.
    extinction_distance : float
        The fitted one, in nm.
    s, measured, fitted : (2, n) ndarray
        Excitation error in 1/nm, and the profiles of the direct and of the diffracted disc.
    """

    thickness: float
    error: float
    extinction_distance: float
    s: np.ndarray
    measured: np.ndarray
    fitted: np.ndarray

    def plot(self, ax: Axes | None = None) -> Axes:
        """Draw the profiles of both discs with their fit; the dark fringes must agree."""
        ax = chart_axes(ax, *SIZE_INCH)
        for disc, (name, colour) in enumerate(
            {"direct": "blue", "diffracted": "vermilion"}.items()
        ):
            ax.plot(self.s[disc], self.measured[disc], ".", ms=3, color="0.45")
            ax.plot(self.s[disc], self.fitted[disc], color=OKABE_ITO[colour], label=f"{name} disc")
        ax.set(xlabel="excitation error s (1/nm)", ylabel="intensity", title=self._describe())
        ax.spines[["top", "right"]].set_visible(False)
        ax.legend(frameon=False)
        return ax

    def _describe(self) -> str:
        return f"t = {self.thickness:.0f} ± {max(self.error, 1):.0f} nm"

    def _repr_html_(self) -> str:
        figure = new_figure(*SIZE_INCH, layout="constrained")
        self.plot(figure.add_subplot())
        xi = f"{self.extinction_distance:.0f} nm"
        figures = [("thickness", self._describe()), ("extinction distance", xi)]
        return html_card("FittedThickness", figures, png_of(figure), [])

    def __repr__(self) -> str:
        return printable(f"<FittedThickness: {self._describe()}>")


def fit_thickness(
    pattern: Any, crystal: Any, g: Any, beam_energy: float | None = None
) -> FittedThickness:
    """Measure a foil by the Kossel–Möllenstedt fringes of a two-beam CBED pattern.

    Parameters
    ----------
    pattern : Signal2D, ndarray or path
        It shows the direct disc and that of `g`, whose Bragg condition is near its middle. It needs
        no calibration, and may be a negative.
    crystal : str, path or Crystal
        Name of a built-in crystal, or a ``.cif`` file.
    g : sequence of int, or str
        The excited reflection, such as (2, 2, 0).
    beam_energy : float, optional
        Energy of the electrons in keV; by default that of the file.

    Returns
    -------
    FittedThickness
        With `thickness` and `error` in nm, and a ``plot()`` of the fit.

    Raises
    ------
    ValueError
        If the pattern shows no two discs, or does not decide the order of its fringes.

    Examples
    --------
    >>> fit = fit_thickness("cbed.dm4", "Al", (2, 2, 0))  # doctest: +SKIP
    >>> image.detect_dislocations().measure(thickness=fit)  # doctest: +SKIP
    """
    (signal,) = open_patterns([pattern])
    assert signal is not None
    energy = beam_energy or signal.metadata.get_item(BEAM_ENERGY, 0)
    if not ENERGY_LIMITS_KEV[0] <= energy <= ENERGY_LIMITS_KEV[1]:
        raise ValueError("Give the energy of the electrons in keV, such as beam_energy=200.")
    reflection = extinction_parameters(crystal, read_reflection(g), energy)
    profiles = measure_profiles(fill_missing(image_of(signal)).astype(float))

    if pixel_size := read_pixel_size(signal, energy):
        length = profiles.separation * profiles.binning * pixel_size
        if abs(length / reflection.g_length - 1) > MAX_LENGTH_DIFFERENCE:
            raise ValueError(
                f"The discs are {length:.2f}/nm apart, but g has {reflection.g_length:.2f}/nm. "
                "Check g. If the calibration of the pattern is wrong, give its .data."
            )
    s_between_discs = electron_wavelength(energy) * reflection.g_length**2
    fit = fit_fringes(profiles, reflection.xi_g, s_between_discs)
    if fit.error > MAX_ERROR * fit.thickness:
        raise ValueError(
            f"The fringes leave the thickness uncertain by {fit.error / fit.thickness:.0%}, and "
            "with it their order. Record more fringes, by a wider probe or a longer g."
        )
    return FittedThickness(*fit[:4], profiles.intensities, fit.model)
