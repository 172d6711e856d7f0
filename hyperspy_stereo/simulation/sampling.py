"""How finely the many-beam simulations sample the probe and the reciprocal lattice.

``python -m benchmarks columns convergence`` halves each step of `CONVERGED`.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Sampling:
    """Steps and cut-offs of a many-beam simulation.

    Attributes
    ----------
    max_g_length, max_excitation_error : float
        Limits of the reflections that are followed or correct the potential, 1/nm.
    step_along_band_px : float
        Distance of the incidences of a scan along the Kikuchi band, in detector pixels.
    factor_across_band : int
        Factor on the number of those incidences across the band.
    incidences_per_fringe : float
        Incidences of a micrograph for each fringe of the rocking curve of g.
    slice_factor : float
        Factor on the height of its slices; more beams need thinner ones.
    stem_beams, tem_beams : int
        Beams of a micrograph that are followed at each incidence.
    """

    max_g_length: float
    max_excitation_error: float
    step_along_band_px: float
    factor_across_band: int
    incidences_per_fringe: float
    slice_factor: float
    stem_beams: int
    tem_beams: int


#: For training, examples and benchmarks. Halving a step changes the contrast by up to a half.
COARSE = Sampling(
    max_g_length=20.0,
    max_excitation_error=0.5,
    step_along_band_px=0.8,
    factor_across_band=1,
    incidences_per_fringe=1.3,
    slice_factor=1.0,
    stem_beams=4,
    tem_beams=6,
)
CONVERGED = Sampling(
    max_g_length=40.0,
    max_excitation_error=1.0,
    step_along_band_px=0.125,
    factor_across_band=3,
    incidences_per_fringe=10.4,
    slice_factor=0.5,
    stem_beams=12,
    tem_beams=16,
)
