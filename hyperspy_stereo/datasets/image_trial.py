"""A trial before the microscope: the images of a foil, with their notes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
from hyperspy.signals import Signal2D

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.strong_reflections import is_faint, strongest_zone, warn_if_faint
from hyperspy_stereo.crystal.structure import Crystal, crystal
from hyperspy_stereo.datasets.trial import (
    DIRT,
    FOIL_TILT_DEG,
    ROW_JITTER_PX,
    checked_shape,
    describe_truth,
)
from hyperspy_stereo.geometry.lengths import Length
from hyperspy_stereo.image.inputs.modes import MODES, is_scanned
from hyperspy_stereo.runtime.progress import shows_progress, stages
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY, CONVERGENCE_ANGLE
from hyperspy_stereo.simulation.checks import bounded, require
from hyperspy_stereo.simulation.contrast.tile_strain import StrainSources
from hyperspy_stereo.simulation.imaging.bright_field import (
    FaceTexture,
    record_bright_field,
    simulate_bright_field,
)
from hyperspy_stereo.simulation.imaging.micrograph import TEM_CONVERGENCE_MRAD, simulate_micrograph
from hyperspy_stereo.simulation.imaging.microscope import Microscope, ScanNoise
from hyperspy_stereo.simulation.sampling import COARSE, CONVERGED
from hyperspy_stereo.simulation.scoring import TrueFoil
from hyperspy_stereo.simulation.specimens.deformed import BODY_CENTRED_GROUP, deformed_foil
from hyperspy_stereo.simulation.specimens.double_tilt import Condition, Setting, mount_crystal
from hyperspy_stereo.simulation.specimens.remounting import remount_foil

Reflections = Sequence[tuple[Sequence[int], Sequence[int]]]  # each a zone axis and a g

FACE_CENTRED = ((0, 1, 1), (2, 0, 0)), ((0, 1, 1), (1, 1, -1)), ((1, 1, 2), (2, -2, 0))
BODY_CENTRED = [((1, 1, 1), g) for g in [(1, -1, 0), (0, 1, -1), (1, 0, -1)]]
HEXAGONAL = [((1, 1, -2, 3), g) for g in [(1, 0, -1, -1), (0, 1, -1, -1), (1, -1, 0, 0)]]
DEVIATION = 0.6  # excitation error times extinction distance
DARK_FIELD_DEVIATION = 1.8  # the same in DF-TEM, whose lines are dark nearer to the Bragg condition
WEAK_BEAM_EXCITATION_ERROR = 0.1  # 1/nm
MAX_RAY_TRACED_PIXELS = 256 * 256  # larger BF-STEM images are computed along vertical columns
MAX_COLUMN_SPACING_NM = 3.6  # beyond it a pixel has four columns
FOIL_PER_FIELD = 1.7  # width of the foil with lines, so that tilted images show some
MAX_SHIFT_FRACTION = 0.08  # of the field, by which an operator misses the middle


def simulate_image_trial(
    material: str | Path | Crystal,
    thickness: Length = 150.0,
    convergence_angle: float = 10.0,
    step: Length = 3.5,
    dose: float = 20_000.0,
    tilt: float = 15.0,
    *,
    mode: str = "BF-STEM",
    reflections: Reflections | None = None,
    beam_energy: float = 200.0,
    density: float = 2e14,
    scan_shape: tuple[int, int] = (72, 72),
    seed: int = 0,
    converged: bool = True,
    show_progressbar: bool | None = None,
) -> tuple[list[Signal2D], dict[str, Any], TrueFoil]:
    """Simulate the images of a deformed foil, to try a tilt series before you record it.

    Each reflection is imaged at two tilts along its Kikuchi band, a little beyond its Bragg
    condition. The foil has a random network, and the surfaces of a usual preparation.

    Parameters
    ----------
    material : str, path or Crystal
        Name of a built-in crystal, or a ``.cif`` file.
    thickness : length
        Thickness of the foil, nm.
    convergence_angle : float
        Semi-angle of the probe and of the bright-field detector, mrad. It has no effect in TEM.
    step : length
        Size of a pixel, nm.
    dose : float
        Electrons per pixel; 1 pA for 1 ms are 6,200.
    tilt : float
        Angle between the two images of a reflection, degrees.
    mode : {"BF-STEM", "ADF-STEM", "BF-TEM", "DF-TEM", "WB-TEM"}
        Imaging mode. A weak beam has an excitation error of 0.1/nm.
    reflections : sequence of (zone axis, g), optional
        By default three usual ones of a hexagonal, b.c.c. or f.c.c. crystal.
    beam_energy : float
        Energy of the electrons, keV.
    density : float
        Dislocation density, 1/m².
    scan_shape : (int, int)
        Rows and columns of each image. The time grows with their product.
    seed : int
        Seed of the foil, of its mounting and of the noise.
    converged : bool, default True
        False follows fewer beams and incidences: it is faster, and has wrong fine contrast.
    show_progressbar : bool, optional

    Returns
    -------
    images : list of Signal2D
        All reflections at their first tilt, and then at their second.
    notes : dict
        The acquisition parameters, as the keyword arguments of ``reconstruct_series``.
    truth : TrueFoil
        Its ``score(network)`` gives the 3D recall: the fraction of all line length in the first
        image that is found at the correct depth. That length includes lines which the tilts move
        out of the other images.

    Examples
    --------
    >>> images, notes, truth = simulate_image_trial("Ni", thickness=120)  # doctest: +SKIP
    >>> truth.score(reconstruct_series(images, "Ni", **notes))  # doctest: +SKIP
    """
    require(mode in MODES, "mode", f"one of {', '.join(MODES)}", mode)
    thickness = bounded(thickness, "thickness", "nm", 20, 1000)
    step = bounded(step, "step", "nm", 0.5, 20)
    per_nm2 = 1e-18 * bounded(density, "density", "1/m²", 1e12, 5e15)
    rows, columns = shape = checked_shape(scan_shape)
    probe_mrad = bounded(convergence_angle, "convergence_angle", "mrad", 3, 40)
    microscope = Microscope(
        voltage=bounded(beam_energy, "beam_energy", "keV", 60, 1000),
        convergence_angle=probe_mrad if is_scanned(mode) else TEM_CONVERGENCE_MRAD,
        pixel_size=step,
        focus_depth=thickness / 2,
        dose=bounded(dose, "dose", "electrons per pixel", 10, 1e7),
        scan=ScanNoise(row_jitter=ROW_JITTER_PX * is_scanned(mode), drift=0.0),
    )
    lattice = crystal(material)
    tilt = bounded(tilt, "tilt", "degrees", 2, 40)
    conditions = _list_conditions(lattice, reflections, tilt, beam_energy, mode)

    rng = np.random.default_rng(seed)
    holder_axis, azimuth = rng.integers(-180, 180, 2).tolist()
    level, settings = mount_crystal(lattice, conditions, beam_energy, holder_axis, azimuth)
    field = columns * step, rows * step
    size = FOIL_PER_FIELD * field[0], FOIL_PER_FIELD * field[1]
    foil = deformed_foil(rng, level, size, thickness, beam_energy, 0.0, per_nm2, FOIL_TILT_DEG)
    foil = replace(foil, dirt=DIRT, is_relaxed=True, seed=seed)
    texture = FaceTexture.of_foil(foil)
    is_ray_traced = mode == "BF-STEM" and rows * columns <= MAX_RAY_TRACED_PIXELS
    sources = None if is_ray_traced else StrainSources.of_foil(foil)
    subdivision = 1 if step <= MAX_COLUMN_SPACING_NM else 2

    sampling = CONVERGED if converged else COARSE

    images, mounted = [], []
    names = [f"Image {number + 1}" for number in range(len(settings))]
    with stages(names, "Simulated", shows_progress(show_progressbar)) as job:
        for name, (orientation, excitation_error, _) in zip(names, settings, strict=True):
            job.begin(name)
            shift = MAX_SHIFT_FRACTION * rng.uniform(-1, 1, 2) * field
            mounted.append(remount_foil(foil, orientation, excitation_error, shift, field))
            if sources is None:
                bare = simulate_bright_field(
                    mounted[-1], microscope, convergence_angle, shape, sampling
                )
            else:
                bare = simulate_micrograph(
                    mounted[-1], sources, microscope, mode, shape, subdivision, sampling=sampling
                )
            counts, _ = record_bright_field(rng, bare, mounted[-1], texture, microscope)
            title = f"simulated {lattice.name} foil, g = {orientation.g}"
            images.append(_as_signal(counts, title, microscope))
    notes = _take_notes(conditions, settings)
    notes["holder_axis"] = holder_axis
    notes |= {"convergence_angle": convergence_angle} if mode == "BF-STEM" else {"mode": mode}
    return images, notes, describe_truth(mounted[0], thickness / 2, step, shape)


def _list_conditions(
    lattice: Crystal, reflections: Reflections | None, tilt: float, beam_energy: float, mode: str
) -> list[Condition]:
    if reflections is None:
        cubic = BODY_CENTRED if lattice.space_group == BODY_CENTRED_GROUP else FACE_CENTRED
        reflections = HEXAGONAL if lattice.hexagonal else cubic
        if any(is_faint(lattice, g) for _, g in reflections):
            reflections = strongest_zone(lattice)
    are_pairs = len(reflections) > 0 and all(len(each) == 2 for each in reflections)
    example = "pairs of a zone axis and a g, such as [((0, 1, 1), (2, 0, 0))]"
    require(are_pairs, "reflections", example, reflections)
    for _, g in reflections:
        warn_if_faint(lattice, g)
    conditions = []
    for off_zone in (-tilt / 2, tilt / 2):
        for zone_axis, g in reflections:
            beam = FoilOrientation(lattice, zone_axis, g).two_beam(0.0, beam_energy)
            deviation = DARK_FIELD_DEVIATION if mode == "DF-TEM" else DEVIATION
            if mode == "WB-TEM":
                deviation = WEAK_BEAM_EXCITATION_ERROR * beam.xi_g
            deviation_mrad = 1e3 * deviation / (beam.xi_g * float(np.linalg.norm(beam.g)))
            conditions.append(Condition(zone_axis, g, off_zone, deviation_mrad))
    return conditions


def _as_signal(data: np.ndarray, title: str, microscope: Microscope) -> Signal2D:
    image = Signal2D(data.astype(np.float32), metadata={"General": {"title": title}})
    image.metadata.set_item(BEAM_ENERGY, microscope.voltage)
    image.metadata.set_item(CONVERGENCE_ANGLE, microscope.convergence_angle)
    for axis, name in zip(image.axes_manager.signal_axes, "xy", strict=True):
        axis.name, axis.scale, axis.units = name, microscope.pixel_size, "nm"
    return image


def _take_notes(conditions: list[Condition], settings: list[Setting]) -> dict[str, Any]:
    arrows = [setting.orientation.g_vector() for setting in settings]
    return {
        "g": [tuple(condition.g) for condition in conditions],
        "zone_axis": [tuple(condition.zone_axis) for condition in conditions],
        "g_azimuth": [round(float(np.degrees(np.arctan2(y, x)))) for x, y, _ in arrows],
        "holder_angles": [tuple(setting.holder_angles.round(1).tolist()) for setting in settings],
    }
