"""By how much each simulation moves if one of its steps is halved, or a cut-off is raised.

    python -m benchmarks columns convergence

For cross-sections, the change is the largest relative one over 1 to 10 atoms. For an image, it is
the rms of the difference over the standard deviation of the finer image, or of each of its views.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import cache, partial
from types import ModuleType
from typing import NamedTuple
from unittest import mock

import numpy as np
from skimage.transform import downscale_local_mean

from hyperspy_stereo.columns import (
    Optics,
    ScanSettings,
    exit_wave,
    image_model,
    image_of,
    projected,
    scattering,
)
from hyperspy_stereo.columns.multislice import GRID
from hyperspy_stereo.columns.transmission import choose_grid
from hyperspy_stereo.crystal import FoilOrientation, crystal
from hyperspy_stereo.simulation import Microscope, reflections
from hyperspy_stereo.simulation.annular_scan import WINDOW_ANGSTROM, annular_scan
from hyperspy_stereo.simulation.contrast import strain_volume, tile_strain
from hyperspy_stereo.simulation.crystallite import Crystallite, random_crystallite
from hyperspy_stereo.simulation.imaging import (
    bright_field,
    incidences,
    many_beams,
    micrograph,
    recording,
)
from hyperspy_stereo.simulation.sampling import CONVERGED, Sampling
from hyperspy_stereo.simulation.specimens.deformed import deformed_foil
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.remounting import remount_foil

DETECTORS = {
    "Au": ScanSettings(200, 25, (70, 160)),
    "Pt": ScanSettings(80, 30, (40, 80)),
    "Al": ScanSettings(80, 30, (60, 200)),
    "CeO2": ScanSettings(),
}
NICKEL = FoilOrientation("Ni", (0, 4, 7), (2, 0, 0))  # 15° from [011], as a user tilts it
SCAN_SHAPE = 16, 16
FIELD, PIXEL = 24.0, 0.25  # Angstrom


class Study(NamedTuple):
    """A result as it is by default, and with one finer setting."""

    usual: Callable[[], np.ndarray]
    finer: Callable[[], np.ndarray]

    def measure_change(self) -> float:
        """Return how far the usual result is from the finer one."""
        usual, finer = self.usual(), self.finer()
        if usual.ndim == 1:
            return float(np.abs(usual / finer - 1).max())
        contrast = finer - finer.mean(axis=(-2, -1), keepdims=True)
        difference = usual - usual.mean(axis=(-2, -1), keepdims=True) - contrast
        return float(np.linalg.norm(difference) / np.linalg.norm(contrast))


def vary(simulate: Callable[[], np.ndarray], module: ModuleType, name: str, factor: float) -> Study:
    """Return the study of a constant of a module."""

    def finer() -> np.ndarray:
        value = getattr(module, name)
        with mock.patch.object(module, name, type(value)(factor * value)):
            return simulate()

    return Study(simulate, finer)


def refine(simulate: Callable[..., np.ndarray], name: str, factor: float) -> Study:
    """Return the study of a step or a cut-off of the converged sampling."""
    value = getattr(CONVERGED, name)
    finer = replace(CONVERGED, **{name: type(value)(factor * value)})
    return Study(simulate, partial(simulate, sampling=finer))


def simulate_curve(name: str, grid_factor: float = 1, **options: float) -> np.ndarray:
    """Return the cross-sections of 1 to 10 atoms."""
    with mock.patch.object(scattering, "choose_grid", lambda f: grid_factor * choose_grid(f)):
        projection = projected(crystal(name))
        simulate = scattering.cross_sections.__wrapped__  # which remembers no result
        return simulate(projection, DETECTORS[name], 10, **options)[1:]


@cache
def draw_particle(name: str, field: float = FIELD) -> Crystallite:
    """Return a small particle without a support."""
    options = {"most": 8, "vacancies": 0.0, "carbon": 0.0, "whole": True}
    return random_crystallite(projected(crystal(name)), field, 479, **options)


def simulate_hrtem(grid: float = GRID) -> np.ndarray:
    """Return the image of a particle of ceria, in pixels of `PIXEL`."""
    particle, side = draw_particle("CeO2"), round(FIELD / grid)
    wave = exit_wave(
        particle.atoms,
        particle.elements,
        (side, side),
        debye_waller=particle.debye_waller,
        spacing=particle.spacing,
        grid=grid,
    )
    return downscale_local_mean(image_of(wave, Optics(), grid), round(PIXEL / grid))


def model_hrtem() -> np.ndarray:
    """Return the image that counting fits, of three columns of ceria."""
    sites, columns = np.array([(6.0, 6), (9.3, 7.9), (6, 9.8)]), np.zeros((4, 3))
    columns[0], optics = (2, 5, 10), Optics()
    model = image_model.ImageModel(
        projected(crystal("CeO2")), sites, [("Ce",)] * 3, (64, 64), PIXEL, optics, 12
    )
    imaging = image_model.Imaging(optics.defocus, optics.focal_spread, optics.cs, 0, 0, 1, 1, 0, 1)
    return model.image(columns, imaging).reshape(64, 64)


def scan_atoms(grid: float = 1 / 30, window: float = WINDOW_ANGSTROM) -> np.ndarray:
    """Return a coarse dark-field scan of platinum."""
    size = 2 * round(window / grid / 2)
    particle = draw_particle("Pt", 16.0)
    return annular_scan(particle, 16.0, 3.2, grid=grid, window=size, configurations=1)


@cache
def draw_foil() -> PreparedFoil:
    """Return a small foil of nickel with a few lines."""
    return deformed_foil(np.random.default_rng(1), NICKEL, (150, 150), 150, 200, 0, 2e-4, 0)


def scan_foil(slice_factor: float = 1, sampling: Sampling = CONVERGED) -> np.ndarray:
    """Return the views of a 4D scan, each of 4 x 4 pixels of its detector."""
    microscope = Microscope(convergence_angle=45, pixel_size=3.5, focus_depth=-100)
    camera = many_beams.Camera((32, 32), np.full(2, 15.5), 13.0, 0.6, np.eye(2), 0.045)
    grid = SCAN_SHAPE, slice_factor * recording.SLICE_THICKNESS_NM, 2
    planes = many_beams.many_beam_planes(
        draw_foil(), microscope, camera, *grid, {}, sampling=sampling
    )
    return planes.reshape(8, 4, 8, 4, *SCAN_SHAPE).sum(axis=(1, 3))


def image_foil(mode: str, sampling: Sampling = CONVERGED) -> np.ndarray:
    """Return a micrograph, or with "rays" a bright field by inclined rays."""
    foil = draw_foil()
    mounted = remount_foil(foil, NICKEL, 0.02, np.zeros(2))
    microscope = Microscope(convergence_angle=8, pixel_size=3.0, focus_depth=75)
    if mode == "rays":
        return bright_field.simulate_bright_field(mounted, microscope, 8, (48, 48), sampling)
    sources = tile_strain.StrainSources.of_foil(foil)
    return micrograph.simulate_micrograph(
        mounted, sources, microscope, mode, (48, 48), sampling=sampling
    )


def list_studies() -> dict[str, Study]:
    """Return the studies by their titles."""
    studies = {}
    for name in DETECTORS:
        few = partial(simulate_curve, name, waves=2, side=5.0)  # the same atoms on either grid
        studies[f"cross-sections, grid, {name}"] = Study(few, partial(few, 0.5))
    gold = partial(simulate_curve, "Au")
    stem, tem, rays = (partial(image_foil, mode) for mode in ("BF-STEM", "BF-TEM", "rays"))
    scan = cache(scan_foil)

    def of_scan(module: ModuleType, name: str, factor: float) -> Study:
        return vary(scan_foil, module, name, factor)._replace(usual=scan)

    return studies | {
        "cross-sections, waves": Study(gold, partial(gold, waves=64, seed=1)),
        "cross-sections, slab": Study(gold, partial(gold, side=22.0)),
        "annular scan, grid": Study(scan_atoms, partial(scan_atoms, grid=1 / 60)),
        "annular scan, window": Study(scan_atoms, partial(scan_atoms, window=24.0)),
        "HRTEM image, grid": Study(simulate_hrtem, partial(simulate_hrtem, GRID / 2)),
        "HRTEM fit, grid": vary(model_hrtem, image_model, "GRID_ANGSTROM", 0.5),
        "HRTEM fit, box": vary(model_hrtem, image_model, "HALF_BOX_WAVELENGTHS", 2),
        "4D scan, slices": Study(scan, partial(scan_foil, 0.5)),
        "4D scan, incidences across the band": refine(scan, "factor_across_band", 2),
        "4D scan, incidences along the band": refine(scan, "step_along_band_px", 0.5),
        "4D scan, rim of the probe": of_scan(incidences, "MIN_BRIGHTNESS", 0.5),
        "4D scan, columns": of_scan(strain_volume, "MAX_COLUMN_SPACING_NM", 0.5),
        "4D scan, weakest beam": of_scan(reflections, "MIN_AMPLITUDE", 0.5),
        "4D scan, excitation error": refine(scan, "max_excitation_error", 2),
        "4D scan, longest g": refine(scan, "max_g_length", 1.5),
        "STEM image, slices": vary(stem, micrograph, "STEM_SLICE_NM", 0.5),
        "STEM image, incidences": refine(stem, "incidences_per_fringe", 2),
        "STEM image, beams": refine(stem, "stem_beams", 1.34),
        "STEM image, longest g": refine(stem, "max_g_length", 1.5),
        "TEM image, slices": vary(tem, micrograph, "TEM_SLICE_NM", 0.5),
        "TEM image, beams": refine(tem, "tem_beams", 1.25),
        "TEM image, excitation error": refine(tem, "max_excitation_error", 2),
        "TEM image, straight segments": vary(tem, tile_strain, "SHAPE_TOLERANCE_NM", 0.5),
        "TEM image, near field": vary(tem, tile_strain, "NEAR_MARGIN_NM", 2),
        "bright field by rays, slices": vary(rays, bright_field, "SLICE_THICKNESS_NM", 0.5),
        "bright field by rays, incidences": vary(rays, bright_field, "INCIDENCES_PER_FRINGE", 2),
    }


def main() -> None:
    for title, study in list_studies().items():
        print(f"{title}: {study.measure_change():.3f}", flush=True)


if __name__ == "__main__":
    main()
