"""Simulated scenes of ``benchmarks/lines/joint_fit.py``: pairs, convergent probes, 4D stacks."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import numpy as np

from hyperspy_stereo import StereoPair

TEST, DEVELOPMENT = 700, 500
"""First seeds of pairs, counted from that of the frozen set; constants were chosen on the
second."""
STACKS, DEVELOPMENT_STACKS = 8_600, 8_000
PROBES, DEVELOPMENT_PROBES = 9_300, 9_000
"""First seeds of 4D stacks, and of views of a convergent probe; constants were chosen on the
second."""
DOSES = (60_000, 20_000, 6_000, 2_000)
"""Electrons per position, in the whole disc."""
SLICE = 4.0
"""nm; twice the simulator's default, for half the time."""
CONE, STEP, FIELD, FOIL, N_LINES = 60.0, 1.5, 192.0, (120.0, 220.0), 9
"""How one would record for stereo. Parallax is the depth times the angle between the views, of
which a cone of 60 mrad gives 96: for depths to a tenth of the foil it should be thick, though
still transparent (two to four extinction distances: 120 to 220 nm), and the scan's step about a
tenth of the whole parallax (1.5 nm). 128 x 128 positions are a field of 192 nm, in which nine lines
are some 2e14 per m^2: a deformed metal."""
STACK_FIELD = 144.0
"""nm: whole stacks take longer to simulate, so they have 96 x 96 positions."""
N_VIEWS, OUTERMOST, SLIT = 9, 48.0, 5.0
"""Slits along the Kikuchi line, mrad: so narrow (3.5 mrad to each side) that the line's excitation
error is hardly left, and side by side from rim to rim."""
AZIMUTH_ERROR = 0.2
"""Degrees, standard deviation: what the blind calibration of the Kikuchi line leaves of a two-beam
scan. Over the disc that is a tenth of the rocking curve's width, by which images of lines shift
from view to view."""


def kept(path: Path | None, make):
    """(name, signals, lines, pixel size, dose, thickness) of `make`, from disk if it is there."""
    import hyperspy.api as hs

    if path is not None and path.with_suffix(".npz").exists():
        with np.load(path.with_suffix(".npz")) as file:
            lines = np.split(file["points"], file["ends"][:-1])
            numbers = [float(x) for x in file["numbers"]]
            signals = [hs.load(f"{path}_{k}.hspy") for k in range(int(file["signals"]))]
            return (str(file["name"]), signals, lines, *numbers)
    name, signals, lines, *numbers = made = make()
    if path is not None:
        path.parent.mkdir(parents=True, exist_ok=True)
        for k, signal in enumerate(signals):
            signal.save(f"{path}_{k}.hspy", overwrite=True)
        ends, points = np.cumsum([len(line) for line in lines]), np.concatenate(lines)
        np.savez(
            path.with_suffix(".npz"),
            points=points, ends=ends, numbers=numbers, name=name, signals=len(signals),
        )  # fmt: skip
    return made


def recorded(number: int, first: int, tilt: bool, side: int, samples: int, n_views: int = 2):
    """A pair as the frozen set draws it, from another seed, and all of its views."""
    from benchmarks.training.evaluation.frozen import FROZEN_PAIRS, NOISE_LEVELS
    from benchmarks.training.seeds import FROZEN
    from hyperspy_stereo.simulation.imaging.microscope import Microscope, ScanNoise
    from hyperspy_stereo.simulation.imaging.stereo_views import stereo_views, tilt_views
    from hyperspy_stereo.simulation.specimens import random_specimen

    recipe = replace(FROZEN_PAIRS[number % 24], seed=FROZEN.start + first + number)
    dose, gain, jitter = NOISE_LEVELS[recipe.noise]
    field = (side * recipe.pixel_size,) * 2
    kinds = None if recipe.kind is None else tuple(dict.fromkeys((recipe.kind, "line")))
    specimen = random_specimen(
        recipe.seed, recipe.crystal, size=field, kinds=kinds, n_boundaries=recipe.boundaries
    )
    microscope = Microscope(
        pixel_size=recipe.pixel_size,
        convergence_angle=125.0,
        source_size=recipe.pixel_size,
        dose=dose,
        scan=ScanNoise(row_gain=gain, row_jitter=jitter),
    )
    radius = recipe.detector if recipe.tilt == tilt else recipe.detector * (0.4 if tilt else 2.5)
    common = {
        "seed": recipe.seed,
        "poisson_ratio": specimen.poisson_ratio,
        "detector_radius": radius,
        "max_samples": samples,
        "slice_thickness": SLICE,
    }
    if tilt:
        tilts = np.linspace(recipe.angle / 2, -recipe.angle / 2, n_views)
        views = tilt_views(specimen, tuple(tilts), microscope, **common)
    else:
        angle = recipe.angle
        views = stereo_views(specimen, microscope, stereo_angle=angle, n_views=n_views, **common)
    pair = StereoPair.from_images(*views.images[[0, -1]], recipe.angle, views.truth.geometry)
    pair.set_incidence(views.incidence[[0, -1]], views.truth.geometry)
    every = StereoPair(views.images)
    every.set_incidence(views.incidence, views.truth.geometry)
    name = f"{number:3d} {recipe.kind or 'mixed':12s}{recipe.angle:3.0f} deg, {dose:g} e"
    return name, [pair, every], views.truth.lines, recipe.pixel_size, dose, specimen.thickness


def slit_views(specimen, dose: float, azimuth: float, seed: int):
    """What slits side by side along an azimuth see of a specimen; `dose`: electrons in each."""
    from hyperspy_stereo.simulation.imaging.microscope import Microscope
    from hyperspy_stereo.simulation.imaging.stereo_views import stereo_views

    return stereo_views(
        specimen,
        Microscope(dose=dose, pixel_size=STEP, convergence_angle=CONE),
        stereo_angle=np.rad2deg(2e-3 * OUTERMOST),
        n_views=N_VIEWS,
        azimuth=azimuth,
        detector_radius=SLIT,
        detector_shape="slit",
        max_samples=8,
        slice_thickness=SLICE,
        poisson_ratio=specimen.poisson_ratio,
        seed=seed,
    )


def probe(number: int, first: int = PROBES):
    """Views of a convergent probe along its Kikuchi line, as a pixelated detector gives them.

    Only the part of the disc that is used is simulated, so that the scan can be as large as a real
    one. Two detectors to match: the three views at either end together.
    """
    from hyperspy_stereo.simulation import random_specimen
    from hyperspy_stereo.simulation.imaging.view_geometry import kikuchi_azimuth

    dose, seed = DOSES[number % 4], first + number
    rng = np.random.default_rng(seed)
    specimen = random_specimen(
        seed,
        size=(FIELD, FIELD),
        thickness=float(rng.uniform(*FOIL)),
        n_lines=N_LINES,
        kinds=("line", "threading", "loop"),
    )
    azimuth = kikuchi_azimuth(specimen) + rng.normal(0.0, AZIMUTH_ERROR)
    views = slit_views(specimen, dose * (SLIT / CONE) ** 2, azimuth, seed)
    band = StereoPair(views.images)
    band.set_incidence(views.incidence, "tiltless")
    ends = [slice(0, 3), slice(-3, None)]
    pair = StereoPair(np.stack([views.images[end].mean(axis=0) for end in ends]))
    pair.set_incidence(np.stack([views.incidence[end].mean(axis=0) for end in ends]), "tiltless")
    name = f"{number:3d} {dose:g} e"
    return name, [pair, band], views.truth.lines, STEP, dose, specimen.thickness


def stack(number: int, first: int = STACKS):
    """A calibrated 4D stack and its truth."""
    from hyperspy_stereo.datasets import simulate_4dstem
    from hyperspy_stereo.simulation import random_specimen
    from hyperspy_stereo.simulation.imaging.microscope import Microscope

    dose, seed = DOSES[number % 4], first + number
    specimen = random_specimen(
        seed,
        voltage=200.0,
        size=(STACK_FIELD, STACK_FIELD),
        thickness=float(np.random.default_rng(seed).uniform(*FOIL)),
        n_lines=6,
        kinds=("line", "threading", "loop"),
    )
    signal, truth = simulate_4dstem(
        specimen,
        Microscope(dose=dose, pixel_size=STEP),
        detector_shape=(32, 32),
        seed=seed,
        slice_thickness=SLICE,
    )
    signal.calibrate_disc(vacuum=truth.vacuum, show_progressbar=False)
    signal.calibrate_kikuchi(show_progressbar=False)
    signal.calibrate_rotation(
        rotation=truth.scan_rotation, scan_flip=truth.scan_flip, show_progressbar=False
    )
    name = f"{number:3d} {dose:g} e"
    return name, [signal], truth.lines, truth.pixel_size, dose, truth.thickness


def drawn_stack(number: int, first: int = STACKS, **settings):
    """A calibrated 4D stack whose lines are drawn, not diffracted, and its truth.

    Dark lines of Gaussian profile through a foil of 240 nm: nothing but geometry and counts.
    `settings` go to ``simulate_scan``.
    """
    from hyperspy_stereo import Diffraction4DStereo
    from hyperspy_stereo.simulation.geometric.scan import simulate_scan

    dose = DOSES[number % 4]
    scan = simulate_scan((96, 128), (48, 48), seed=first + number, dose=dose, **settings)
    signal = Diffraction4DStereo(scan.stack)
    for axis in signal.axes_manager.navigation_axes:
        axis.scale, axis.units = scan.pixel_size, "nm"
    signal.metadata.set_item("Acquisition_instrument.TEM.convergence_angle", scan.convergence_angle)
    signal.calibrate_disc(vacuum=Diffraction4DStereo(scan.vacuum), show_progressbar=False)
    signal.calibrate_kikuchi(show_progressbar=False)
    signal.calibrate_rotation(
        rotation=scan.scan_rotation, scan_flip=scan.scan_flip, show_progressbar=False
    )
    return f"{number:3d} {dose:g} e", [signal], scan.lines, scan.pixel_size, dose, scan.thickness


def stack_views(signal) -> list[StereoPair]:
    """Two detectors, the band along the Kikuchi line, and the whole disc."""
    return [
        signal.virtual_stereo(show_progressbar=False),
        signal.virtual_stereo("band", show_progressbar=False),
        signal.virtual_stereo("disc", show_progressbar=False),
    ]
