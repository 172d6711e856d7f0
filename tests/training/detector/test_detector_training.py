"""The recipe of the detector: its contrast, its labels, its losses, and two steps."""

import shutil

import numpy as np
import pytest
import torch
from scipy.linalg import expm

from benchmarks.detection.scenes.bases import Base, measure_distance
from benchmarks.detection.scenes.foil import IGNORE, LINE
from benchmarks.training.commands import main
from benchmarks.training.detector import scenes
from benchmarks.training.detector.crops import make_batch, mirror, normalise_images
from benchmarks.training.detector.defects import SUBJECTS, add_network, add_small_defects
from benchmarks.training.detector.losses import measure_losses, score_pictures
from benchmarks.training.detector.networks import Pair
from benchmarks.training.detector.pictures import load_pictures
from benchmarks.training.detector.specimens import BURGERS, END, START, Optics, Specimen
from benchmarks.training.detector.train import SHIPPED, WEIGHTS, Batches, DetectorConfig
from benchmarks.training.kernels import device, on_device
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.network import normalised
from hyperspy_stereo.neural.line_finder import LineFinder
from hyperspy_stereo.weights.weight_files import load_weights, read_info, restore

SMALL = load_config("detector_small", DetectorConfig)
SIDE = SMALL.side + 2 * scenes.MARGIN_PX
THICKNESS_PX, DEPTH_PX = 43.0, 19.0
needs_compiler = pytest.mark.skipif(not shutil.which("g++"), reason="the kernels need g++")


def tabulate_screw(g):
    """Return the tables of a screw dislocation along x across a foil, with b = 1."""
    foil = Specimen([0], SIDE)
    foil.thickness = THICKNESS_PX
    x = np.arange(-20.0, SIDE + 21, 5)
    foil.add_line(np.column_stack([x, 0 * x + SIDE / 2, 0 * x + DEPTH_PX]), np.array([1.0, 0, 0]))
    optics, *tables = foil.tabulate()
    conditions = {"extinction": 12, "period": 12, "deviation": 0.04, "convergence": 0}
    conditions |= {
        "n_rays": 2,
        "anomalous": 0.05,
        "absorption": 0.05,
        "bright": 1,
        "dark": 0,
        "mode": 0,
        "is_plain": 1,
    }
    optics = Optics(*optics)._replace(gx=g[0], gy=g[1], **conditions)
    return [np.array(table, np.float32)[None] for table in (optics, *tables)]


def draw_bar():
    """Return the planes of a scene of 32 px with a dark line at 45 degrees."""
    is_line = (torch.arange(32)[:, None] - torch.arange(32)).abs() <= 1
    planes = [200 - 150 * is_line, LINE * is_line, 255 * is_line, 255 * is_line, 64 * is_line]
    return torch.stack(planes)[None].byte().to(device())


def make_bar_batch():
    bar = draw_bar()
    no_letters = bar.new_tensor([0, 255]).view(1, 2, 1, 1).expand(1, 2, 32, 32)
    return make_batch(bar, no_letters, bar[:, :3], bar[:, :1] / 255)


@pytest.mark.parametrize("add", [add for add in SUBJECTS if add])
def test_each_subject_fills_the_tables(add):
    foil = Specimen([1], SIDE)
    add(foil)
    add_small_defects(foil)
    optics, segments, *others = foil.tabulate()
    assert Optics(*optics).n_segments == segments[:, BURGERS].any(axis=1).sum() > 0
    assert all(np.isfinite(table).all() for table in (optics, segments, *others))


def test_a_network_conserves_its_burgers_vectors():
    foil = Specimen([2], 200)
    foil.cover(0.3)
    foil.is_near_foil = lambda points: np.ones(len(points), bool)
    add_network(foil)
    segments = np.vstack(foil.lines)
    ends = np.vstack([segments[:, START], segments[:, END]]).round(4)
    nodes, index, counts = np.unique(ends, axis=0, return_inverse=True, return_counts=True)
    sums = np.zeros_like(nodes)
    np.add.at(sums, index, np.vstack([segments[:, BURGERS], -segments[:, BURGERS]]))
    is_in_view = (np.abs(nodes[:, :2] - 100) < 100).all(axis=1)
    assert (counts[is_in_view] == 3).any()
    np.testing.assert_allclose(sums[is_in_view], 0, atol=1e-6)


@pytest.mark.slow
@needs_compiler
@pytest.mark.parametrize("g", [(1, 0), (0, 1)], ids=["g·b = 1", "g·b = 0"])
def test_a_screw_has_the_contrast_of_howie_and_whelan(g):
    tables = tabulate_screw(g)
    optics = Optics(*tables[0][0].tolist())
    column = on_device(np.array([0, THICKNESS_PX, 1, *2 * [optics.deviation, 1, 1]]))
    columns = column.view(1, 9, 1, 1).expand(1, 9, SIDE, SIDE)
    rendered = scenes.render([on_device(table) for table in tables], columns)
    y = np.arange(-6, 7)
    profile = rendered.with_lines[0, 0, y + SIDE // 2, SIDE // 2].cpu().numpy()

    height = THICKNESS_PX / 100
    coupling = (1j - optics.anomalous) * np.pi / optics.extinction
    matrices = np.tile([[-optics.absorption * np.pi / optics.extinction, coupling]], (len(y), 2, 1))
    matrices[:, 1] = matrices[:, 0, ::-1]
    waves = np.tile([[1.0], [0.0]], (len(y), 1, 1))
    for z in np.arange(height / 2, THICKNESS_PX, height) - DEPTH_PX:
        strain = g[0] * y / (2 * np.pi * (y**2 + z**2 + optics.core**2))
        deviation = 2j * np.pi * (optics.deviation + strain)[:, None, None] * np.diag([0, 1])
        waves = expm(height * (matrices + deviation)) @ waves
    np.testing.assert_allclose(profile, np.abs(waves[:, 0, 0]) ** 2, atol=0.05)
    assert (np.ptp(profile) > 0.1) if g[0] else (np.ptp(profile) < 1e-3)


@pytest.mark.slow
@needs_compiler
def test_labels_lie_on_the_lines_that_show():
    def simulate(g):
        torch.manual_seed(0)
        tables = [table.repeat(6, axis=0) for table in tabulate_screw(g)]
        planes = scenes.simulate(tables, torch.zeros(6, 1, SIDE, SIDE, device=device()))
        return planes.float().mean(dim=(0, 3))

    image, _, ridge, core, angle = simulate((1, 0))
    assert core.argmax() == SMALL.side // 2 and core.max() > 60  # texture hides it in some
    assert abs(ridge.argmax() - image.argmin()) <= 1
    assert angle[core.argmax()] == 0
    assert not simulate((0, 1))[scenes.RIDGE].any()


def test_batched_channels_are_those_of_the_package():
    image = np.random.default_rng(0).random((48, 64)).cumsum(axis=1).astype(np.float32)
    channels = normalise_images(on_device(image)[None, None])[0]
    np.testing.assert_allclose(channels.cpu(), normalised(image), atol=2e-3)


def test_angles_are_mirrored_with_their_lines():
    planes = torch.zeros(16, scenes.N_PLANES, 33, 33, device=device())
    planes[:, scenes.CORE, [15, 17], [14, 18]] = 1
    planes[:, scenes.ANGLE] = 255 / np.pi * np.arctan2(1, 2)
    for scene in mirror(planes).cpu():
        dy, dx = scene[scenes.CORE].nonzero().diff(dim=0)[0]
        angle = scene[scenes.ANGLE, 0, 0] * np.pi / 255
        assert float(angle.tan()) == pytest.approx(float(dy / dx), abs=1e-3)


def test_only_what_is_known_has_a_weight():
    batch = make_bar_batch()
    simulated, painted, unlabelled = batch["line_weight"][:, 1]
    assert (simulated == 1).all() and 0 < painted.min() < painted.max() < 1
    assert not unlabelled.any() and not batch["clutter_weight"][-1].any()


@pytest.mark.slow
def test_the_losses_fall_until_both_networks_find_a_line():
    torch.manual_seed(0)
    pair = Pair(SMALL.widths, 1, 1).to(device())
    optimizer = pair.make_optimizer(None, lr=0.02, weight_decay=0.0)
    batch = make_bar_batch() | {"trust": 0.0}
    history = []
    for _ in range(20):
        for group in optimizer.param_groups:
            group["lr"] = 0.02
        optimizer.zero_grad()
        history.append(measure_losses(pair, batch))
        history[-1]["loss"].backward()
        optimizer.step()
    assert all(history[-1][name] < 0.5 * history[0][name] for name in ("entropy", "teacher"))

    image = draw_bar()[0, 0].cpu().numpy().astype(np.float32)
    label = np.zeros(image.shape, np.uint8)
    label[:4] = IGNORE
    with torch.no_grad():
        scores = score_pictures(pair, [Base(image, measure_distance(image < 100), label, (1, 1))])
    assert min(scores["student_f1"], scores["teacher_f1"]) > 0.5


@pytest.mark.long
@needs_compiler
def test_a_resumed_run_gets_the_same_batch():
    pictures = load_pictures([])
    batches = Batches(SMALL, pictures)
    batch = [batches(step) for step in range(2)][-1]
    torch.testing.assert_close(Batches(SMALL, pictures)(1), batch)


@pytest.mark.slow
@needs_compiler
def test_two_steps_give_weights_that_load(tmp_path, capsys):
    command = ["detector", "--config", "detector_small", "--out", str(tmp_path / "run")]
    assert main(command) == 0
    state, info = load_weights(tmp_path / "run" / WEIGHTS, "detector")
    restore(LineFinder(**info["architecture"]), state, WEIGHTS)
    assert info["thresholds"] == read_info(SHIPPED, "detector")["thresholds"]
    assert load_detector(tmp_path / "run" / WEIGHTS).info == info
    assert main(command) == 2
    assert "--resume" in capsys.readouterr().err


def test_the_full_configuration_has_the_network_of_the_shipped_weights():
    config = load_config("detector", DetectorConfig)
    architecture = {"widths": list(config.widths), "n_layers": config.n_layers}
    assert architecture == read_info(SHIPPED, "detector")["architecture"]
