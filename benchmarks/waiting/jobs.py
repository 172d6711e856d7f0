"""The jobs of users as cells of a notebook, and the files that these read."""

from __future__ import annotations

import pickle
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import numpy as np
from hyperspy.signals import Signal2D

from benchmarks.fields.ground import load_field, timed_field_path
from benchmarks.scans.speed import record
from hyperspy_stereo import datasets
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.engines.light_field.segments.apertures import even_sectors
from hyperspy_stereo.signals.steps.segments import stated_kikuchi_azimuth
from hyperspy_stereo.simulation import particles

SEED = 2701
PARTICLES_PER_MEGAPIXEL = 1000
STUDY_IMAGE_PX = 512


class Job(NamedTuple):
    """Named `cells` of code, and how to `write` their files into a folder, for each of `sizes`."""

    cells: dict[str, str]
    write: Callable[[Path, int], object] = lambda folder, size: None
    sizes: tuple[int, ...] = (0,)
    unit: str = "px"


def save_images(folder: Path, images: np.ndarray, side: int, pixel_nm: float) -> None:
    """Save images (N, H, W), each repeated or cut to `side` pixels."""
    padding = [(0, max(side - size, 0)) for size in images.shape[1:]]
    for number, image in enumerate(images):
        signal = Signal2D(np.pad(image, padding, "wrap")[:side, :side])
        signal.axes_manager.signal_axes.set(scale=pixel_nm, units="nm")
        signal.save(folder / f"{number:02}.hspy")


def write_scan(folder: Path, side: int) -> None:
    record(folder / "scan.mib", side, detector=128)


def write_segments(folder: Path, side: int) -> None:
    scan = load_demo_scan(SEED)[0].calibrate_disc().calibrate_kikuchi()
    views = scan.calibrate_rotation(defocus_sign=1).virtual_stereo(segments=16)
    save_images(folder, np.asarray(views.data), side, pixel_nm=3)
    rotation = views.metadata.Stereo.scan_rotation
    band = stated_kikuchi_azimuth(views)
    azimuths = even_sectors(16)[:, 0] + rotation
    arguments = {"rings": 4, "azimuths": azimuths, "kikuchi": band, "defocus_sign": 1}
    (folder / "arguments.pickle").write_bytes(pickle.dumps(arguments))


def write_field(folder: Path, side: int) -> None:
    images, arguments, _ = load_field(timed_field_path(side // 512))
    for number, image in enumerate(images):
        image.save(folder / f"{number:02}.hspy")
    (folder / "arguments.pickle").write_bytes(pickle.dumps(arguments))


def write_two_reflections(folder: Path, side: int) -> None:
    images, _, _ = load_field(timed_field_path(side // 512), chosen=[0])
    image = images[0].data
    other = np.random.default_rng(SEED).normal(np.roll(image, (7, -4), (0, 1)), image.std() / 4)
    save_images(folder, np.stack([image, other]), side, pixel_nm=2)


def write_pair(folder: Path, side: int) -> None:
    save_images(folder, datasets.stereo_pair().data, side, pixel_nm=2)


def write_image(folder: Path, side: int) -> None:
    images, _, _ = load_field(timed_field_path(2), chosen=[1])
    save_images(folder, images[0].data[None], side, pixel_nm=2)


def write_study(folder: Path, n_images: int) -> None:
    images, _, _ = load_field(timed_field_path(2))
    quarters = np.array([image.data for image in images])
    quarters = quarters.reshape(8, 2, STUDY_IMAGE_PX, 2, STUDY_IMAGE_PX).swapaxes(2, 3)
    quarters = quarters.reshape(-1, STUDY_IMAGE_PX, STUDY_IMAGE_PX)
    save_images(folder, quarters[:n_images], STUDY_IMAGE_PX, pixel_nm=2)
    rows = [f"{number:02}.hspy,{'ab'[number % 2]},150 nm" for number in range(n_images)]
    (folder / "notes.csv").write_text("\n".join(["file,specimen,thickness", *rows]))


def write_particles(folder: Path, side: int) -> None:
    radius_nm, pixel_nm, thickness_nm = 2.4, 0.4, 200.0
    n_particles = PARTICLES_PER_MEGAPIXEL * side**2 // 10**6
    corner = side * pixel_nm, side * pixel_nm, thickness_nm / 2
    rng = np.random.default_rng(SEED)
    centres = rng.uniform((0, 0, -thickness_nm / 2), corner, (n_particles, 3))
    incidence = particles.segment_incidence(3.0)
    views = particles.particle_views(
        centres, radius_nm, incidence, (side, side), pixel_nm, noise=0.15, seed=SEED
    )
    save_images(folder, views.images, side, pixel_nm)


def write_atoms(folder: Path, side: int) -> None:
    image = datasets.example_atoms()[0]
    padding = [(0, max(side - size, 0)) for size in image.data.shape]
    image.data = np.pad(image.data, padding, "wrap")
    image.get_dimensions_from_data()
    image.save(folder / "00.hspy")


README_SCAN = """
import hyperspy.api as hs
from hyperspy_stereo import datasets
datasets.write_example("demo_scan")
s = hs.load("nickel.hspy", signal_type="Diffraction4D-Stereo")
s.set_microscope_parameters(beam_energy=200, convergence_angle=60, step=3, defocus_sign=1)
pair = s.virtual_stereo()
lines = pair.detect_dislocations().reconstruct()
print(pair.topology_score())
lines.plot()
"""
README_FIELD = """
from hyperspy_stereo import datasets, reconstruct_series
datasets.write_example("field")
network = reconstruct_series("nickel_field", "Ni", holder_axis=123, pattern_rotation=25)
network.plot_evidence()
network.report("report.html")
network.plot("burgers")
"""
OPEN_SCAN = """
import hyperspy_stereo as stereo
s = stereo.load("scan.mib")
s.set_microscope_parameters(beam_energy=200, convergence_angle=60, step=3, defocus_sign=1)
"""
OPEN_IMAGES = """
import glob, pathlib, pickle
import hyperspy.api as hs
import hyperspy_stereo as stereo
images = [hs.load(name) for name in sorted(glob.glob("*.hspy"))]
"""
READ_ARGUMENTS = 'arguments = pickle.loads(pathlib.Path("arguments.pickle").read_bytes())\n'
STUDY = """
import hyperspy_stereo as stereo
stereo.measure_study(".", cache="cache").specimens()
"""
COMMAND = """
from hyperspy_stereo.command.__main__ import main
options = "--convergence-angle 60 --defocus-sign 1 --pixel 3 --out results"
assert main(["scan", "scan.mib", *options.split()]) == 0
"""

JOBS = {
    "imports": Job({"importing HyperSpy, pyxem and PyTorch": "import hyperspy.api, pyxem, torch"}),
    "readme-scan": Job({"the README's scan": README_SCAN}),
    "readme-field": Job({"the README's micrographs": README_FIELD}),
    "scan": Job(
        {
            "one scan": OPEN_SCAN
            + "pair = s.virtual_stereo()\nlines = pair.detect_dislocations().reconstruct()",
            "its topology_score()": "pair.topology_score()",
            "its inspector": "s.inspect(lines)",
            "its report": 'lines.report("report.html")',
        },
        write_scan,
        (96, 256),
        "positions",
    ),
    "score": Job({"topology_score() alone": OPEN_SCAN + "s.topology_score()"}, write_scan, (128,)),
    "command": Job({"the command": COMMAND}, write_scan, (96, 256), "positions"),
    "denoise": Job(
        {"denoise() of a scan": OPEN_SCAN + "s.denoise().compute()"}, write_scan, (32, 64)
    ),
    "segments": Job(
        {
            "sixteen segments": OPEN_IMAGES
            + READ_ARGUMENTS
            + "views = stereo.StereoPair.from_segments(images, convergence_angle=60, **arguments)\n"
            "views.detect_dislocations().reconstruct()"
        },
        write_segments,
        (256, 1024),
    ),
    "tilts": Job(
        {
            "eight micrographs": OPEN_IMAGES
            + READ_ARGUMENTS
            + "network = stereo.reconstruct_series(images, **arguments)",
            "their inspector": "network.inspect(images)",
            "their report": 'network.report("report.html")',
        },
        write_field,
        (512, 1024),
    ),
    "no-tilts": Job(
        {
            "two reflections": OPEN_IMAGES
            + 'stereo.reconstruct_series(images, "Ni", g=[(0, 0, 2), (1, -1, 1)], mode="BF-TEM")'
        },
        write_two_reflections,
        (512, 1024),
    ),
    "pair": Job(
        {
            "two tilts": OPEN_IMAGES
            + "pair = stereo.StereoPair.from_images(*images, stereo_angle=6).align()\n"
            "maps = pair.detect_dislocations()\nlines = maps.reconstruct()",
            "their editor": "lines.edit(pair)",
        },
        write_pair,
        (384, 1024),
    ),
    "image": Job(
        {
            "one image": OPEN_IMAGES + "maps = stereo.Micrograph(images[0]).detect_dislocations()\n"
            "lines = maps.measure(thickness=150)",
            "its editor": "maps.edit()",
            "its page": 'lines.report("report.html")',
        },
        write_image,
        (512, 2048),
    ),
    "study": Job(
        {"a folder": STUDY},
        write_study,
        (4, 16),
        "images",
    ),
    "particles": Job(
        {
            "nanoparticles": OPEN_IMAGES
            + "views = stereo.StereoPair.from_segments(images, 3, [45, 135, 225, 315])\n"
            "views.detect_particles().reconstruct().set_thickness(200).radial_distribution()"
        },
        write_particles,
        (512, 2048),
    ),
    "atoms": Job(
        {"atoms": OPEN_IMAGES + 'images[0].detect_columns().count_atoms("Pt")'},
        write_atoms,
        (256, 1024),
    ),
}
