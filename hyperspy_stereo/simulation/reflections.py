"""The reflections that a convergent probe excites, and which of them matter at each incidence."""

from __future__ import annotations

import warnings
from dataclasses import dataclass, replace

import numpy as np
from scipy.linalg import expm

from hyperspy_stereo.crystal.extinction import is_allowed
from hyperspy_stereo.crystal.potential import structure_factor_tables
from hyperspy_stereo.crystal.structure import PRESETS, Crystal
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.sampling import COARSE, Sampling
from hyperspy_stereo.simulation.specimen import Specimen

MIN_RELATIVE_POTENTIAL = 0.01  # of that of g; below it a reflection counts as forbidden
# Without a crystal, 1 / xi and 1 / xi' of n g fall as n to these powers, as they do in metals.
ELASTIC_DECAY, ABSORPTIVE_DECAY = 1.4, 0.4
MAX_ORDER = 4  # of g, without a crystal
MIN_AMPLITUDE = 0.07  # of a beam that is followed through the foil, by first-order perturbation
BEAM_COUNTS = (2, 4, 6, 8)  # the kernel is compiled for each
# The strain acts once per slice, like a grating: s times its period must stay well below 1.
MAX_TURNS_PER_SLICE = 0.65
BETHE_DAMPING = 0.04  # 1/nm; keeps the correction by a beam near its Bragg angle finite


@dataclass(frozen=True, eq=False)
class Reflections:
    """The reflections near the Ewald sphere of any incidence of a probe. The first is 000.

    Attributes
    ----------
    vectors : (n, 3) ndarray
        In the frame of the specimen, 1/nm.
    excitation : (n,) ndarray
        Excitation errors at zero incidence, 1/nm.
    elastic, absorptive : (n, n) complex ndarray
        1 / xi and 1 / xi' of the scattering from the second index to the first, 1/nm.
    g : (3,) ndarray
        The reflection that the specimen is set up for, 1/nm.
    wavelength : float
        Of the electrons, nm.
    """

    vectors: np.ndarray
    excitation: np.ndarray
    elastic: np.ndarray
    absorptive: np.ndarray
    g: np.ndarray
    wavelength: float

    @property
    def basis(self) -> np.ndarray:
        """g, and the unit vector along its Kikuchi line (2, 3)."""
        along_line = np.array([self.g[1], -self.g[0], 0.0])
        return np.array([self.g, along_line / np.linalg.norm(along_line)])

    @property
    def components(self) -> np.ndarray:
        """Components (n, 2) of the reflections in `basis`, as they lie in the image."""
        return self.vectors[:, :2] @ np.linalg.inv(self.basis[:, :2])

    @property
    def band_width(self) -> float:
        """Angle between the edges of the Kikuchi band of g, twice the Bragg angle, rad."""
        return self.wavelength * float(np.hypot(*self.g[:2]))

    @property
    def band_centre(self) -> float:
        """Incidence along g at the middle of its Kikuchi band, rad."""
        s = self.excitation[self._number_of_g()]
        return float(s / np.hypot(*self.g[:2]) + self.band_width / 2)

    def two_beams(self) -> Reflections:
        """Return the direct beam and g alone."""
        return self.subset([0, self._number_of_g()])

    def subset(self, kept: list[int]) -> Reflections:
        """Return the reflections with these numbers, which begin with 0."""
        pairs = np.ix_(kept, kept)
        return replace(
            self,
            vectors=self.vectors[kept],
            excitation=self.excitation[kept],
            elastic=self.elastic[pairs],
            absorptive=self.absorptive[pairs],
        )

    def excitation_errors(self, incidence: np.ndarray) -> np.ndarray:
        """Return s (m, n) in 1/nm for m incidences (m, 2) in rad."""
        return self.excitation - incidence @ self.vectors[:, :2].T

    def strong_beams(
        self,
        incidence: np.ndarray,
        deviations: np.ndarray,
        slice_height: float,
        min_amplitude: float | None = None,
    ) -> tuple[np.ndarray, np.ndarray]:
        """Rank the reflections at each incidence, and say how many of them to follow.

        Parameters
        ----------
        incidence : (m, 2) ndarray
            Directions, rad.
        deviations : (k, 2) ndarray
            What the specimen adds to the excitation errors of `basis` here and there, 1/nm.
        slice_height : float
            Height of a slice, nm.
        min_amplitude : float, optional
            Amplitude of the weakest beam to follow; by default `MIN_AMPLITUDE`.

        Returns
        -------
        ranking : (m, n) int ndarray
            Numbers of the reflections, beginning with the direct beam.
        counts : (m,) int ndarray
            One of `BEAM_COUNTS`.
        """
        if min_amplitude is None:
            min_amplitude = MIN_AMPLITUDE
        errors = self.excitation_errors(incidence)
        distance = np.full(errors.shape, np.inf)
        for deviation in deviations @ self.components.T:
            np.minimum(distance, np.abs(errors + deviation), out=distance)
        potential = np.abs(self.elastic)
        amplitude = potential[0] / (2 * distance + potential[0] + 1e-12)
        # A weak reflection may be fed by the strongest diffracted beam.
        strongest = amplitude.argmax(axis=1)
        feeding = np.maximum(potential[0], potential[strongest] * amplitude.max(axis=1)[:, None])
        amplitude = feeding / (2 * distance + feeding + 1e-12)
        amplitude[distance * slice_height > MAX_TURNS_PER_SLICE] *= min_amplitude / 2
        amplitude[:, 0] = 2
        # Equivalent reflections tie, and keep the order of their indices on every processor.
        ranking = np.argsort(-amplitude.round(9), axis=1, kind="stable")
        choices = np.array([count for count in BEAM_COUNTS if count <= len(self.vectors)])
        needed = np.minimum((amplitude > min_amplitude).sum(axis=1), choices[-1])
        return ranking, choices[np.searchsorted(choices, needed)]

    def slice_matrices(
        self, incidence: np.ndarray, ranking: np.ndarray, n_beams: int, height: float
    ) -> np.ndarray:
        """Return the matrices (m, n_beams, n_beams) of a perfect slice of `height` nm.

        The first `n_beams` of the `ranking` are followed; the others correct their potential
        (H. Bethe, Ann. Phys. 87 (1928) 55).
        """
        coupling = self.elastic + 1j * self.absorptive
        twice_s = 2 * np.take_along_axis(self.excitation_errors(incidence), ranking, axis=1)
        strong, weak = ranking[:, :n_beams], ranking[:, n_beams:]
        structure = coupling[strong[:, :, None], strong[:, None]]
        structure += twice_s[:, :n_beams, None] * np.eye(n_beams)

        response = twice_s[:, n_beams:] / (twice_s[:, n_beams:] ** 2 + BETHE_DAMPING**2)
        into_weak = coupling[weak[:, :, None], strong[:, None]]
        out_of_weak = coupling[strong[:, :, None], weak[:, None]]
        structure -= (out_of_weak * response[:, None]) @ into_weak
        return expm(1j * np.pi * height * structure)

    def vacuum_matrices(
        self, incidence: np.ndarray, beams: np.ndarray, height: float
    ) -> np.ndarray:
        """Return the matrices (m, n, n) of an empty slice of `height` nm, for beams (m, n)."""
        errors = np.take_along_axis(self.excitation_errors(incidence), beams, axis=1)
        return np.exp(2j * np.pi * height * errors)[..., None] * np.eye(beams.shape[1])

    def _number_of_g(self) -> int:
        return int(np.linalg.norm(self.vectors - self.g, axis=1).argmin())


def excited_reflections(
    specimen: Specimen, microscope: Microscope, sampling: Sampling = COARSE
) -> Reflections:
    """Return the reflections of a specimen; its own g keeps the lengths of its beam."""
    beam, wavelength = specimen.beam, microscope.wavelength
    known = _crystal_and_reflection(specimen)
    if known is None or specimen.orientation is None:
        warnings.warn(
            f"The crystal {specimen.crystal!r} is no preset, or its orientation is not known: the "
            "multiples of g get the strengths of a usual metal, and no other band crosses the "
            "disc. Give Specimen(crystal=..., orientation=FoilOrientation(...).matrix).",
            stacklevel=4,
        )
        elastic, absorptive = _usual_row()
        own_hkl, reciprocal = (1, 0, 0), np.outer([1, 0, 0], beam.g)
    else:
        material, own_hkl = known
        elastic, absorptive = structure_factor_tables(material, 2 * sampling.max_g_length)
        reciprocal = material.reciprocal @ specimen.orientation.T

    sides = np.array(elastic.shape)
    indices = np.argwhere(np.abs(elastic) > MIN_RELATIVE_POTENTIAL * abs(elastic[own_hkl]))
    indices = (indices + sides // 2) % sides - sides // 2
    indices = indices[(2 * np.abs(indices) <= sides // 2).all(axis=1)]
    vectors = indices @ reciprocal
    # The crystal is tilted out of its orientation by what gives g its excitation error.
    g_squared = beam.g @ beam.g
    tilt = (beam.s + beam.g[2] + wavelength * g_squared / 2) * beam.g[:2] / (beam.g[:2] ** 2).sum()
    length = np.linalg.norm(vectors, axis=1)
    excitation = vectors[:, :2] @ tilt - vectors[:, 2] - wavelength * length**2 / 2
    nearest = np.abs(excitation) - 1e-3 * microscope.convergence_angle * length
    kept = (length <= sampling.max_g_length) & (nearest < sampling.max_excitation_error)
    kept |= (indices == own_hkl).all(axis=1)

    differences = tuple(np.moveaxis(indices[kept, None] - indices[kept], -1, 0))
    elastic = elastic[differences] / abs(elastic[own_hkl]) / beam.xi_g
    absorptive = absorptive[differences] / abs(absorptive[own_hkl]) / beam.xi_g_abs
    np.fill_diagonal(elastic, 0)
    np.fill_diagonal(absorptive, 1 / beam.xi_0_abs)
    return Reflections(vectors[kept], excitation[kept], elastic, absorptive, beam.g, wavelength)


def _usual_row() -> tuple[np.ndarray, np.ndarray]:
    """Return tables like `structure_factor_tables` that have only the multiples of 100."""
    orders = np.abs(np.r_[: 2 * MAX_ORDER + 1, -2 * MAX_ORDER : 0]).clip(1.0)[:, None, None]
    return orders**-ELASTIC_DECAY + 0j, orders**-ABSORPTIVE_DECAY + 0j


def _crystal_and_reflection(specimen: Specimen) -> tuple[Crystal, tuple[int, int, int]] | None:
    """Return the preset crystal of a specimen and the indices of its g, if both are known."""
    material = PRESETS.get(specimen.crystal.casefold())
    if material is None or specimen.orientation is None:
        return None
    indices = material.direct @ (specimen.orientation.T @ specimen.beam.g)
    hkl = tuple(np.rint(indices).astype(int).tolist())
    if np.abs(indices - hkl).max() > 0.05 or not is_allowed(material, hkl):
        return None
    return material, hkl
