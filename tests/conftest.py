"""Fixtures shared by all tests."""

import gc
import os
from dataclasses import dataclass
from pathlib import Path

import numpy as np
import pytest

from hyperspy_stereo import geometry as g
from hyperspy_stereo.lines import DislocationNetwork

os.environ.setdefault("MPLBACKEND", "agg")

SHARED_DATA = Path(__file__).resolve().parents[2] / "shared" / "data"
# First what has most to compile, then what is long, so that no process waits at the end.
ORDER = (
    *("tests/simulation", "tests/lines", "tests/light_field", "tests/scan", "tests/particles"),
    *("tests/signals", "tests/series", "tests/command", "tests/widgets", "tests/training"),
    *("tests/browser", "tests/test_documented_co", "notebooks", "tests/multiview"),
    *("hyperspy_stereo/datasets", "hyperspy_stereo/signals", "tests/test_", "tests", ""),
)
OVERRIDDEN_IN_XDIST = ("_split_scope", "_reschedule", "_pending_of")


def pytest_addoption(parser):
    parser.addoption("--quick", action="store_true", help="run the first test of each file only")


def pytest_configure():
    # Imports and numba's compiler make millions of objects that stay, and Python would search them
    # for garbage after every 700 new ones.
    gc.set_threshold(20_000)


def pytest_collection_finish():
    gc.collect()
    gc.freeze()  # the libraries and the tests themselves never become garbage


def pytest_collection_modifyitems(config, items):
    if config.getoption("--quick"):
        first = {item.path: item for item in reversed(items)}
        items[:] = [item for item in items if first[item.path] is item]
    items.sort(key=lambda item: [item.nodeid.startswith(name) for name in ORDER].index(True))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config, log):
    """Keep each folder in one process: they compile different kernels, and share numba's cache."""
    from xdist.scheduler import LoadScopeScheduling

    # These are private. Where xdist has renamed them, its own scheduler is slower, but right.
    if not all(hasattr(LoadScopeScheduling, name) for name in OVERRIDDEN_IN_XDIST):
        return None

    class ByFolder(LoadScopeScheduling):
        def _split_scope(self, nodeid):
            return "/".join(nodeid.partition("::")[0].split("/")[:2])

        def _reschedule(self, node):
            # A process must know its next test. By default it reserves two, and with them whole
            # folders or notebooks, which an idle process then cannot take.
            if not self.workqueue or self._pending_of(self.assigned_work[node]) < 2:
                super()._reschedule(node)

    return ByFolder(config, log)


@pytest.fixture(scope="session")
def copy_calibrated_scan():
    """A function that returns a copy of the demo's scan, which is calibrated only once."""
    from hyperspy_stereo.datasets.demo_scan import load_demo_scan

    return load_demo_scan()[0].calibrate_disc().calibrate_rotation(defocus_sign=1).deepcopy


@pytest.fixture
def control():
    """Find the control with a given label among the rows of a widget."""

    def find(widget, label):
        controls = [child for row in widget.children for child in getattr(row, "children", ())]
        return next(c for c in controls if getattr(c, "description", "").startswith(label))

    return find


@pytest.fixture
def use_threads(monkeypatch):
    """Set how many threads the package uses, also more than this process was given."""
    return lambda number: monkeypatch.setattr("numba.get_num_threads", lambda: number)


@pytest.fixture
def reports_without_figures(monkeypatch):
    """For tests that read only the text of reports: the figures take seconds."""
    for name in ("micrograph", "scene", "figures", "overview", "indexed_pattern"):
        monkeypatch.setattr(f"hyperspy_stereo.plotting.report.page.{name}_html", lambda _: "")


@pytest.fixture
def jobs_without_figures(reports_without_figures, monkeypatch):
    """For tests of the command that open none of its PNG files."""
    monkeypatch.setattr("hyperspy_stereo.command.outputs.save_figure", lambda figure, path: None)


@pytest.fixture(scope="session")
def shared_data() -> Path:
    """Folder of real files beside the checkout; tests that need it skip where it is absent."""
    if not SHARED_DATA.is_dir():
        pytest.skip("no folder of real files beside this checkout")
    return SHARED_DATA


@pytest.fixture(scope="session")
def tiny_detector() -> Path:
    """Weights of a very small network that knows dark straight lines on noise and nothing else."""
    return Path(__file__).parent / "lines" / "data" / "tiny.safetensors"


@dataclass(frozen=True)
class Match:
    """What the matcher returns for one view, as results need it."""

    view: int
    points: np.ndarray
    disparity: np.ndarray
    sigma: np.ndarray
    confidence: np.ndarray
    line: np.ndarray
    status: np.ndarray


def wavy_lines(count=6, points=120, seed=0):
    """(N, 3) points of curved lines inside 400 x 300 px, 100 px deep, and their labels."""
    rng = np.random.default_rng(seed)
    t = np.linspace(0, 1, points)
    xyz = []
    for i in range(count):
        x = 60 + 280 * t
        y = 30 + 40 * i + 8 * np.sin(6 * t + rng.uniform(0, 6))
        z = 50 * np.sin(3 * t + rng.uniform(0, 6))
        xyz.append(np.column_stack([x, y, z]))
    return np.vstack(xyz), np.repeat(np.arange(count), points)


def matches_of(xyz, line, incidence, geometry="tiltless", centre=(199.5, 149.5)):
    """One perfect match per view."""
    seen = g.project(xyz, incidence, geometry, centre)
    scale = g.disparity_per_depth(g.stereo_angle(incidence), geometry)
    ones = np.ones(len(xyz))
    return [
        Match(
            v,
            xy,
            xyz[:, 2] * scale,
            0.2 * ones,
            0.9 * ones,
            line.copy(),
            np.zeros(len(xyz), np.uint8),
        )
        for v, xy in enumerate(seen)
    ]


@pytest.fixture
def lines():
    return wavy_lines()


@pytest.fixture
def make_matches():
    return matches_of


@pytest.fixture
def network():
    """Three lines in a foil of 200 x 100 x 60 nm: shallow, middle and deep."""
    t = np.linspace(0, 1, 40)
    lines = [
        np.column_stack([20 + 160 * t, 20 + 30 * i + 5 * np.sin(6 * t), np.full(40, z)])
        for i, z in enumerate((-25.0, 0.0, 25.0))
    ]
    return DislocationNetwork(
        np.vstack(lines),
        np.repeat(np.arange(3), 40),
        sigma=np.linspace(0.5, 3, 120),
        confidence=np.linspace(0.5, 1, 120),
        units="nm",
        pixel_size=2.0,
        image_shape=(50, 100),
    ).set_foil_thickness(60)


@pytest.fixture
def empty():
    return DislocationNetwork([], [], units="nm", image_shape=(50, 100))
