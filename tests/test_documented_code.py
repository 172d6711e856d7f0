"""All Python of the README and of the pages in docs/ runs, in order, page by page."""

import ast
import copy
import doctest
import re
import shutil
from functools import partial
from pathlib import Path

import numpy as np
import pytest
from hyperspy.signals import Signal1D, Signal2D
from skimage.measure import label
from tifffile import imwrite

import hyperspy_stereo
from benchmarks.fields.patterns import write_example_patterns
from hyperspy_stereo import Diffraction4DStereo, Micrograph, ParticleCloud, StereoPair, datasets
from hyperspy_stereo.datasets import example_atoms
from hyperspy_stereo.datasets.demo_scan import load_demo_scan, uncalibrated_scan
from hyperspy_stereo.lines import DislocationNetwork
from hyperspy_stereo.runtime.provenance import sources_of
from hyperspy_stereo.scan.detectors import segment_masks
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.simulation import simulate_scan
from hyperspy_stereo.simulation.files import write_dm4, write_mib
from tests.command.whole_jobs import run_demo_once

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
PAGES = [ROOT / "README.md", *sorted(DOCS.rglob("*.md"))]
BEGINNINGS = ("README.md", "quick_start.md")
ON_THE_FILES_OF_THE_FIELD = ("micrographs/reconstruct.md", "micrographs/without_tilts.md")
AFTER_THE_FIELD = (
    "micrographs/artefacts.md",
    "results/burgers_vectors.md",
    "results/density_and_slip.md",
    "results/editing.md",
)
NETWORKS = {}  # by their calls, which several pages share
LINE = np.column_stack([np.linspace(40, 400, 50)] * 2 + [np.linspace(10, 110, 50)])
PART_OF_THE_DEMO = np.s_[20:52, 70:102]  # few lines, so that they are refined quickly
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```", re.DOTALL | re.MULTILINE)


def blocks(page: Path, language: str) -> list[str]:
    return [text for kind, text in BLOCK.findall(page.read_text("utf-8")) if kind == language]


def name_page(page: Path) -> str:
    return page.relative_to(DOCS if page.is_relative_to(DOCS) else ROOT).as_posix()


def find_block(page: Path, text: str) -> str:
    (block,) = [block for block in blocks(page, "python") if text in block]
    return block


@pytest.fixture(scope="module")
def scan():
    return simulate_scan((48, 64), (48, 48), seed=31, n_lines=3, line_width=2.0, scan_rotation=0.0)


@pytest.fixture(scope="module")
def written(scan, tmp_path_factory):
    """The files that the pages open, small ones."""
    folder = tmp_path_factory.mktemp("files")
    write_mib(folder / "scan.mib", scan.stack, scan=(48, 64), counter_depth=12)
    vacuum = scan.vacuum.reshape(-1, *scan.vacuum.shape[-2:])
    write_mib(folder / "vacuum.mib", vacuum[None], scan=(len(vacuum), 1), counter_depth=12)
    nickel, _ = load_demo_scan()
    nickel.inav[PART_OF_THE_DEMO].save(folder / "nickel.hspy")
    for name, image in zip("ab", tilted_images(), strict=True):
        write_dm4(folder / f"{name}.dm4", image, 1.0)
    write_dm4(folder / "image.dm4", segment_images()[0], 1.0)
    for number, image in enumerate(segment_images(), 1):
        segment = Signal2D(image)
        segment.axes_manager.signal_axes.set(scale=0.4, units="nm")
        segment.save(folder / f"segment_{number}.hspy")
    disc = Disc(tuple(scan.disc_centre), scan.disc_radius, 0.5)
    masks = segment_masks(scan.stack.shape[2:], disc, 8, start=45 - scan.scan_rotation)
    for number, mask in enumerate(masks):
        write_dm4(folder / f"segment_{number}.dm4", np.tensordot(scan.stack, mask), scan.pixel_size)
    particle, _ = example_atoms("HRTEM", dose=200)
    write_dm4(folder / "particle.dm4", particle.data, 0.025, voltage=300.0, mode="TEM")
    for number, pattern in enumerate(scan.stack[0, :48]):
        imwrite(folder / f"pattern_{number}.tif", pattern.astype(np.uint16))
    return folder


@pytest.fixture
def series_fitted_once(tmp_path_factory, monkeypatch):
    """A call that another page or the demo makes with the same files is not made again."""
    reconstruct = hyperspy_stereo.reconstruct_series
    demo_files = [[f"nickel_{letter}.hspy"] for letter in "abc"]
    call_of_demo = demo_files, "Ni", {"convergence_angle": 55, "defocus_sign": 1}

    def reconstruct_once(scans, crystal, **options):
        files = [sources_of(scan) for scan in scans] if isinstance(scans, list) else scans
        call = files, crystal, options
        if call == call_of_demo:
            folder, _ = run_demo_once("series", tmp_path_factory)
            return hyperspy_stereo.load(folder / "network.npz")
        if repr(call) not in NETWORKS:
            NETWORKS[repr(call)] = reconstruct(scans, crystal, **options)
        return copy.deepcopy(NETWORKS[repr(call)])

    monkeypatch.setattr(hyperspy_stereo, "reconstruct_series", reconstruct_once)


def tilted_images():
    """Two images with lines and enough texture to be registered."""
    from scipy.ndimage import gaussian_filter

    scene = 8 * gaussian_filter(np.random.default_rng(0).normal(size=(330, 330)), 3)
    y, x = np.mgrid[:330, :330]
    for place in (90, 160, 240):
        scene -= 2.5 * np.exp(-((x - place - 12 * np.sin(y / 40)) ** 2) / 8)
    return scene[10:266, 10:266], scene[6:262, 18:274]


@pytest.fixture
def small(monkeypatch):
    """Few lines, coarse volumes, no training: the pages' own would take minutes."""
    from hyperspy_stereo import simulation, topology
    from hyperspy_stereo.columns import wave_fit
    from hyperspy_stereo.lines.detection.detector_weights import DetectorWeights
    from hyperspy_stereo.training.detector import adapting

    monkeypatch.setattr(adapting, "adapt", lambda *_, **__: DetectorWeights.DEFAULT)

    clean = StereoPair.denoise
    monkeypatch.setattr(StereoPair, "denoise", lambda pair, mask=None: clean(pair, mask, steps=2))

    quick = wave_fit.WaveFitSettings(slabs=(5,), foci=(0.0,), rounds=0, soft_rounds=0)
    monkeypatch.setattr(wave_fit, "count_by_wave", partial(wave_fit.count_by_wave, settings=quick))

    full = simulation.random_specimen
    size = {"size": (112, 112)}
    monkeypatch.setattr(simulation, "random_specimen", lambda *a, **k: full(*a, **{**k, **size}))
    scan = partial(simulation.simulate_4dstem, scan_shape=(32, 32), detector_shape=(16, 16))
    monkeypatch.setattr(simulation, "simulate_4dstem", scan)
    trial = partial(datasets.simulate_trial, scan_shape=(40, 40), converged=False)
    monkeypatch.setattr(datasets, "simulate_trial", trial)
    around = topology.volume_around
    monkeypatch.setattr(
        topology, "volume_around", lambda lines, voxel_size: around(lines, 3 * voxel_size)
    )


@pytest.fixture
def names(page, request, series_fitted_once, tmp_path, monkeypatch):
    """Enter a folder with the files that a page assumes, and return the names that it assumes."""
    monkeypatch.chdir(tmp_path)
    assumed = {}
    name = name_page(page)
    if name in BEGINNINGS:  # the demos draw the reports of the same data
        request.getfixturevalue("reports_without_figures")
    elif name == "micrographs/index_patterns.md":
        write_example_patterns(tmp_path)
    elif name == "scans/several_scans.md":
        datasets.write_example("series")
    elif name in ON_THE_FILES_OF_THE_FIELD:
        datasets.write_example("field")
    elif name in AFTER_THE_FIELD:
        exec(find_block(DOCS / "quick_start.md", "reconstruct_series("), assumed)
    else:
        shutil.copytree(request.getfixturevalue("written"), tmp_path, dirs_exist_ok=True)
        request.getfixturevalue("small")
        if name == "gallery.md":  # the small files stand in for its examples
            datasets.write_example("field")
            monkeypatch.setattr(datasets, "write_example", lambda kind: None)
        elif name == "reference/formats.md":
            assumed = {"series": short_tilt_series()}
        else:
            assumed = copy.deepcopy(request.getfixturevalue("said"))
    return assumed


@pytest.fixture(scope="module")
def said(scan):
    s = Diffraction4DStereo(scan.stack).calibrate_disc(60, vacuum=scan.vacuum)
    s.calibrate_kikuchi(azimuth=scan.kikuchi_azimuth).calibrate_rotation(rotation=0.0)
    pair = StereoPair.from_images(*tilted_images(), 8, geometry="tiltless")
    masks = np.zeros((2, 256, 256), bool)
    masks[0, 20:230, 100:103] = masks[1, 40:230, 104:107] = True
    detected = pair.detect_dislocations(method="ridge")
    left, right = (Signal2D(tilted_images()[0][:, part]) for part in (slice(150), slice(110, 256)))
    dark_field, _ = example_atoms("HAADF")
    return {
        "a": left.isig[:, :150],
        "b": right.isig[:, :160],
        "c": left.isig[:, 110:],
        "d": right.isig[:, 100:],
        "labels": [label(image < 150) for image in segment_images()],
        "si": Signal1D(np.ones((40, 40, 20))),
        "s": s,
        "lines": detected.reconstruct(),
        "movie": Micrograph(segment_images()),
        "dark_field": dark_field,
        "image": dark_field,
        "changing": interleaved_tilts(),
        "pair": pair,
        "quick_pair": pair + np.random.default_rng(0).normal(0, 20, (256, 256)),
        "masks": masks,
        "maps": detected,
        "views": pair,
        "recorded": np.random.default_rng(0).random((256, 256)) < 0.5,
        "movies": list(np.stack([segment_images()] * 2, axis=1)),
        "series": short_tilt_series(),
        "cloud": ParticleCloud([[9, 9, 0], [25, 20, 3]], radius=[2, 3]),
        "images": segment_images(),
        "ground_truth": masks[0],
        "my_masks": [np.eye(48), np.eye(48)[::-1]],
        "network": DislocationNetwork(LINE, np.zeros(len(LINE), int), units="nm"),
        "truth": DislocationNetwork(
            LINE + np.array([0, 12, 0]), np.zeros(len(LINE), int), units="nm"
        ),
    }


def short_tilt_series():
    images = np.random.default_rng(0).random((5, 64, 64))
    return StereoPair(images).set_incidence([-10, -5, 0, 5, 10], "tilt")


def interleaved_tilts():
    """A ball that grows while the stage passes twice over its range."""
    tilts = np.concatenate([np.arange(-60, 60, 12), np.arange(-54, 66, 12)])
    y, x = np.mgrid[-16:16, -16:16]
    radii = np.linspace(5, 9, len(tilts))[:, None, None]
    chords = np.sqrt(np.maximum(radii**2 - x**2 - y**2, 0))
    return StereoPair(chords).set_incidence(tilts, "tilt")


def segment_images():
    """Dark balls at known depths, as four segments see them 3 degrees apart."""
    rng = np.random.default_rng(1)
    y, x = np.mgrid[:160, :160]
    places = rng.uniform((12, 12, -60), (148, 148, 60), (25, 3))
    images = []
    for azimuth in np.deg2rad([45, 135, 225, 315]):
        image = np.full((160, 160), 200.0)
        for px, py, pz in places:
            shift = 0.026 * pz
            away = np.hypot(x - px + shift * np.cos(azimuth), y - py + shift * np.sin(azimuth))
            image -= 90 / (1 + np.exp(2 * (away - 4)))
        images.append(rng.poisson(np.maximum(image, 20)).astype(float))
    return np.stack(images)


def test_every_block_is_of_a_language_that_is_run():
    known = {"python", "bash", "json"}
    for page in PAGES:
        fences = re.findall(r"^```(.*)$", page.read_text("utf-8"), re.MULTILINE)
        languages = {fence for fence in fences[::2] if not fence.startswith("{")}
        assert languages <= known, f"{page.name}: {languages - known}"


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("page", [p for p in PAGES if blocks(p, "python")], ids=name_page)
def test_python_blocks_run(page, names):
    import matplotlib.pyplot as plt

    for number, text in enumerate(blocks(page, "python"), 1):
        if page.name == "README.md":  # each of its examples stands alone
            names.clear()
        if text.startswith(">>>"):
            parser, runner = (
                doctest.DocTestParser(),
                doctest.DocTestRunner(verbose=False, optionflags=doctest.NORMALIZE_WHITESPACE),
            )
            example = parser.get_doctest(text, names, f"{page.name}, block {number}", None, 0)
            runner.run(example, clear_globs=False)
            assert runner.failures == 0
            names.update(example.globs)
        else:
            exec(compile(text, f"{page.name}, block {number}", "exec"), names)
    plt.close("all")


def reconstruct_pair(left, right):
    pair = StereoPair.from_images(left, right, stereo_angle=8)
    return pair.align().detect_dislocations().reconstruct()


def reconstruct_scan(scan):
    return scan.reconstruct(convergence_angle=60, defocus_sign=1)


def reconstruct_particles(*segments):
    views = StereoPair.from_segments(list(segments), stereo_angle=3, azimuths=[45, 135, 225, 315])
    return views.detect_particles().reconstruct()


def reconstruct_atoms(image):
    columns = image.detect_columns()
    return columns.count_atoms("Pt", convergence_angle=21, detector_angles=(60, 160)).lift()


@pytest.mark.slow
@pytest.mark.usefixtures("reports_without_figures")
@pytest.mark.parametrize(
    ("kind", "reconstruct"),
    [
        ("pair", reconstruct_pair),
        ("scan", reconstruct_scan),
        ("particles", reconstruct_particles),
        ("atoms", reconstruct_atoms),
    ],
)
def test_the_examples_without_a_demo_lead_to_a_result(kind, reconstruct, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    result = reconstruct(*map(hyperspy_stereo.load, datasets.write_example(kind)))
    assert len(result.points) > 30
    assert result.units == "nm"
    result.plot()
    result.report("report.html")
    assert len(hyperspy_stereo.load(result.save("result.csv")).points) == len(result.points)


def test_the_page_on_files_calibrates_only_what_a_file_lacks(tmp_path):
    counts = np.ones((2, 2, 8, 8), np.uint16)
    write_mib(tmp_path / "bare.mib", counts, (2, 2))
    scans = [
        hyperspy_stereo.load(tmp_path / "bare.mib"),
        uncalibrated_scan(counts, "", 2.5, 300, 50),
    ]
    exec(find_block(DOCS / "reference" / "formats.md", "for scan in scans"), {"scans": scans})
    assert [scan.axes_manager[0].scale for scan in scans] == [4.0, 2.5]
    assert [scan.metadata.Acquisition_instrument.TEM.beam_energy for scan in scans] == [200, 300]


def test_an_unknown_example_names_the_known_ones(tmp_path):
    with pytest.raises(ValueError, match=r"'field', 'images', .*'pair'"):
        datasets.write_example("tomogram", tmp_path)


@pytest.mark.parametrize("page", [p for p in PAGES if blocks(p, "python")], ids=name_page)
def test_pictures_in_3d_end_their_block(page):
    """A notebook shows a view only if it is the last value of a cell."""
    for text in blocks(page, "python"):
        if not text.startswith(">>>"):
            before = [ast.unparse(step) for step in ast.parse(text).body[:-1]]
            lost = [
                step for step in before if re.match(r"(lines|network|cloud|crystal)\.plot\(", step)
            ]
            assert lost == []
