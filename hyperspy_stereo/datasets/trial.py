"""A trial before the microscope: the scan that a foil would give under some settings."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.strong_reflections import warn_if_faint
from hyperspy_stereo.crystal.structure import Crystal, crystal
from hyperspy_stereo.datasets.demo_scan import uncalibrated_scan
from hyperspy_stereo.geometry.lengths import Length
from hyperspy_stereo.runtime.progress import shows_progress
from hyperspy_stereo.simulation.checks import bounded, is_whole, require
from hyperspy_stereo.simulation.imaging.microscope import Microscope, ScanNoise
from hyperspy_stereo.simulation.imaging.recording import record_foil
from hyperspy_stereo.simulation.sampling import COARSE, CONVERGED
from hyperspy_stereo.simulation.scoring import TrueFoil
from hyperspy_stereo.simulation.specimens.deformed import deformed_foil, usual_orientation
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

# A usual foil and a usual scan.
OFF_ZONE_DEG, FOIL_TILT_DEG = 10.0, 3.0
DIRT, ROUGHNESS_NM, ROW_JITTER_PX = 0.015, 0.7, 0.1
MIN_SIDE_PX = 32


def simulate_trial(
    material: str | Path | Crystal | FoilOrientation,
    thickness: Length = 150.0,
    convergence_angle: float = 45.0,
    step: Length = 3.0,
    dose: float = 20_000.0,
    defocus: float = 180.0,
    spherical_aberration: float = 0.0,
    *,
    beam_energy: float = 200.0,
    density: float = 2e14,
    scan_shape: tuple[int, int] = (72, 72),
    seed: int = 0,
    converged: bool = True,
    show_progressbar: bool | None = None,
) -> tuple[Diffraction4DStereo, TrueFoil]:
    """Simulate a scan of a deformed foil, to try your settings before you book the microscope.

    The foil has a random network, and is somewhat bent, rough and contaminated. Results differ from
    foil to foil, so compare settings on the same few seeds.

    Parameters
    ----------
    material : str, path, Crystal or FoilOrientation
        Name of a built-in crystal or a ``.cif`` file, which is imaged under a usual reflection, 10
        degrees off a zone axis. A ``FoilOrientation`` sets the reflection and the beam.
    thickness : length
        Thickness of the foil along the beam, nm.
    convergence_angle : float
        Semi-angle of the probe, mrad.
    step : length
        Distance of the probe positions, nm.
    dose : float
        Electrons per position; 1 pA for 1 ms are 6,200.
    defocus : float
        How far the middle of the foil lies beyond the focus, nm. Its sign is the `defocus_sign`.
    spherical_aberration : float
        Cs in mm; about 1 without a corrector.
    beam_energy : float
        Energy of the electrons, keV.
    density : float
        Dislocation density, 1/m².
    scan_shape : (int, int)
        Rows and columns of the scan. The time grows with their product.
    seed : int
        Seed of the foil, of its reflection and of the noise.
    converged : bool, default True
        False is much faster, and has wrong fine contrast.
    show_progressbar : bool, optional

    Returns
    -------
    scan : Diffraction4DStereo
        Counts, with the step, the beam energy and the convergence angle.
    truth : TrueFoil
        Its ``score(lines)`` gives the 3D recall: the fraction of the visible line length that is
        found at the correct depth.

    Examples
    --------
    >>> s, truth = simulate_trial("Ni", thickness=120, convergence_angle=30)  # doctest: +SKIP
    >>> truth.score(s.reconstruct(defocus_sign=1))  # doctest: +SKIP
    """
    thickness = bounded(thickness, "thickness", "nm", 20, 1000)
    step = bounded(step, "step", "nm", 0.5, 20)
    per_nm2 = 1e-18 * bounded(density, "density", "1/m²", 1e12, 5e15)
    rows, columns = checked_shape(scan_shape)
    focus = thickness / 2 - bounded(defocus, "defocus", "nm", -5000, 5000)
    microscope = Microscope(
        voltage=bounded(beam_energy, "beam_energy", "keV", 60, 1000),
        convergence_angle=bounded(convergence_angle, "convergence_angle", "mrad", 5, 150),
        pixel_size=step,
        focus_depth=focus,
        spherical_aberration=bounded(spherical_aberration, "spherical_aberration", "mm", -5, 5),
        dose=bounded(dose, "dose", "electrons per position", 10, 1e7),
        scan=ScanNoise(row_jitter=ROW_JITTER_PX, drift=0.0),
    )

    rng = np.random.default_rng(seed)
    if not isinstance(material, FoilOrientation):
        material = usual_orientation(rng, crystal(material), OFF_ZONE_DEG, rng.uniform(-180, 180))
    warn_if_faint(material.crystal, material.g)
    size = columns * step, rows * step
    foil = deformed_foil(rng, material, size, thickness, beam_energy, 0.0, per_nm2, FOIL_TILT_DEG)
    foil = replace(foil, dirt=DIRT, roughness=ROUGHNESS_NM, is_relaxed=True, seed=seed)
    recording = record_foil(
        rng,
        foil,
        microscope,
        (rows, columns),
        np.eye(2),
        show_progressbar=shows_progress(show_progressbar),
        sampling=CONVERGED if converged else COARSE,
    )

    title = f"simulated {material.crystal.name} foil, g = {material.g}"
    scan = uncalibrated_scan(recording.counts, title, step, beam_energy, convergence_angle)
    return scan, describe_truth(foil, focus, step, (rows, columns))


def checked_shape(scan_shape: tuple[int, int]) -> tuple[int, int]:
    """Return the rows and columns of a trial, or refuse too few."""
    is_shape = np.shape(scan_shape) == (2,) and all(is_whole(n, MIN_SIDE_PX) for n in scan_shape)
    require(is_shape, "scan_shape", f"(rows, columns), each {MIN_SIDE_PX} or more", scan_shape)
    return scan_shape


def describe_truth(
    foil: PreparedFoil, focus: float, step: float, shape: tuple[int, int]
) -> TrueFoil:
    """Return the lines of a foil, with their depths from a `focus` in nm below its upper face."""
    specimen = foil.specimen
    lines = []
    vectors = []
    for line in specimen.dislocations:
        for points in foil.inner_parts(line, step / 2):
            lines.append(points - np.array([0, 0, focus]))
            vectors.append(line.burgers)
    burgers = np.reshape(vectors, (-1, 3))
    is_visible = (burgers @ specimen.beam.g).round(2) != 0
    return TrueFoil(lines, specimen.thickness, step, shape, 0.0, is_visible, burgers)
