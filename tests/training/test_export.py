import dataclasses
import json
import shutil

import numpy as np
import pytest

from benchmarks.training import engine, export
from benchmarks.training.config import EngineSettings, config_from, save_config
from benchmarks.training.detector import validation as calibration
from benchmarks.training.detector.config import DetectorConfig
from benchmarks.training.detector.train import build, loss_of
from benchmarks.training.detector.validation import _draw as draw_reliability
from benchmarks.training.engine import load_state, save_state, train
from benchmarks.training.export import chosen_snapshot
from benchmarks.training.matcher.train import MatcherConfig
from hyperspy_stereo.lines.detection.neural_detector import unet_probability
from hyperspy_stereo.lines.matching.appearance import describe, descriptor_network
from hyperspy_stereo.training.recipe.scene import BOUNDARY, LINE, Scene
from hyperspy_stereo.weights import load_weights, save_weights

CONFIG = config_from(
    {
        "engine": {"steps": 4, "validate_every": 2},
        "model": {"widths": [4, 8]},
        "validation": {"side": 64, "doses": [500.0]},
    },
    DetectorConfig,
)


def plain_scene(seed, side):
    """Two dark bars, a line and a boundary, at places by the seed."""
    label = np.zeros((2, side, side), np.uint8)
    place = 8 + seed % 16
    label[:, place : place + 3] = LINE
    label[:, :, place + 24 : place + 30] |= BOUNDARY
    clean = np.where(label > 0, 0.3, 0.5).astype(np.float32)
    disparity = np.where(label & LINE > 0, 0, np.nan).astype(np.float32)
    return Scene(clean, label, disparity, np.where(label & LINE > 0, 0, -1).astype(np.int16))


def plain_batch(step):
    scene = plain_scene(step, 64)
    label = scene.label[:1]
    image = np.stack([scene.clean[0], scene.clean[0]])[None]
    return {
        "image": image,
        "line": (label & LINE > 0).astype(np.uint8),
        "boundary": (label & BOUNDARY > 0).astype(np.uint8),
        "weight": np.ones(label.shape, np.float32),
    }


@pytest.fixture(scope="module", autouse=True)
def plain_scenes():
    """Calibrate on bars instead of rendered scenes, and draw no diagram unless a test asks."""

    def plain_pair(seed, side):
        scene = plain_scene(seed, side)
        return scene.clean, scene

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(calibration, "physical_scene", plain_scene)
        patch.setattr(calibration, "crude_pair", plain_pair)
        patch.setattr(calibration, "_draw", lambda *_: None)
        yield


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    out = tmp_path_factory.mktemp("run")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(engine, "draw_curves", lambda *_: None)
        train(build(CONFIG), plain_batch, loss_of(CONFIG), CONFIG.engine, out)
    save_config(CONFIG, out / "config.json")
    seeds = [[1_000_000, 1_000_031], [1_010_000, 1_010_063]]
    store = {"renderer": "physical", "share": 1.0, "count": 96, "seeds": seeds}
    (out / "data.json").write_text(json.dumps({"physical": store}))
    return out


@pytest.fixture
def folder(run, tmp_path):
    """A copy of the run, for a test to change."""
    return shutil.copytree(run, tmp_path / "run")


@pytest.fixture(scope="module")
def exported(run, tmp_path_factory):
    out = tmp_path_factory.mktemp("weights")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(calibration, "_draw", draw_reliability)
        return export.export_detector(run, "lines-3", out, data=out, scenes=4)


def test_pixels_to_calibrate_with_are_scored_ones():
    label = plain_scene(0, 64).label
    views = [(np.full((64, 64), 0.5), one) for one in label]
    said, truth = calibration.scored_pixels(views, LINE)
    crossing = 3 * 6  # pixels that are both belong to neither
    assert said.shape == truth.shape == (2 * (64 * 64 - crossing),)
    assert truth.sum() == 2 * (3 * 64 - crossing)


def test_exported_weights_are_those_of_the_snapshot_and_find_lines(run, exported):
    state, info = load_weights(exported, "detector")
    best, _ = load_state(run / "best.safetensors")
    assert all(np.array_equal(state[key], best[key]) for key in build(CONFIG).state_dict())
    assert info["version"] == "3" and info["training"]["steps"] == 4
    assert info["config"] == json.loads((run / "config.json").read_text())
    assert (run / "reliability.png").stat().st_size > 1000
    line, _ = unet_probability(plain_scene(0, 64).clean[0], exported)
    assert line.shape == (64, 64) and 0 <= line.min() <= line.max() <= 1


def test_calibration_brings_probabilities_closer_to_the_truth(exported):
    _, info = load_weights(exported, "detector")
    for before, after in info["calibration_error"].values():
        assert after < 0.5 * before  # four steps leave everything near one half


def test_recalibrating_leaves_the_network_as_it_is(exported, tmp_path):
    again = export.calibrate_detector(exported, tmp_path, data=tmp_path, scenes=2)
    (state, before), (same, after) = (load_weights(path, "detector") for path in (exported, again))
    assert all(np.array_equal(state[key], same[key]) for key in state)
    assert (before["calibration_scenes"], after["calibration_scenes"]) == ([2, 2], [1, 1])
    assert before["training"] == after["training"]
    assert after["sha256"] in again.with_suffix(".md").read_text()


def test_scenes_without_boundaries_calibrate_the_lines_alone(run, tmp_path, monkeypatch):
    def scene_of_lines(seed, side):
        scene = plain_scene(seed, side)
        return dataclasses.replace(scene, label=scene.label & LINE)

    monkeypatch.setattr(calibration, "physical_scene", scene_of_lines)
    path = export.export_detector(run, "lines-3", tmp_path, data=tmp_path, scenes=2)
    _, info = load_weights(path, "detector")
    assert list(info["calibration"]) == list(info["calibration_error"]) == ["line"]
    _, boundary = unet_probability(plain_scene(0, 64).clean[0], path)
    assert np.isfinite(boundary).all()


def test_weights_without_a_record_of_their_training_are_not_calibrated(tmp_path):
    network = build(CONFIG)
    info = {"name": "mine", "version": "1", "kind": "detector"}
    info["architecture"] = network.architecture
    path = save_weights(tmp_path / "mine.safetensors", network.state_dict(), info)
    with pytest.raises(ValueError, match="does not say how the network was trained"):
        export.calibrate_detector(path)


def test_the_card_repeats_the_json_and_the_commands(exported):
    _, info = load_weights(exported, "detector")
    card = exported.with_suffix(".md").read_text()
    assert info["sha256"] in card and "$" not in card
    assert "--first 1000000 --count 32" in card and "--first 1010000 --count 64" in card
    assert "96 scenes of the physical renderer" in card and "It began with" not in card


def test_a_third_of_a_blend_is_of_the_other_weights(run, exported, tmp_path):
    given = {"data": tmp_path, "scenes": 2}
    own, info = load_weights(exported, "detector")
    about = {key: info[key] for key in ("name", "version", "kind", "architecture")}
    other = {key: 0 * value for key, value in own.items()}
    nothing = save_weights(tmp_path / "nothing.safetensors", other, about)
    path = export.export_detector(run, "lines-4", tmp_path, blend=nothing, **given)
    blended, _ = load_weights(path, "detector")
    weight = next(key for key, value in own.items() if value.ndim == 4)
    np.testing.assert_allclose(blended[weight], own[weight] * 2 / 3, rtol=1e-5)
    assert "--blend" in path.with_suffix(".md").read_text()


def test_the_card_names_labelled_pictures_and_initial_weights(folder, tmp_path):
    save_config(dataclasses.replace(CONFIG, start="first.safetensors"), folder / "config.json")
    stores = json.loads((folder / "data.json").read_text())
    stores["mine"] = {"renderer": "user", "share": 0.1, "count": 8, "seeds": [[0, 7]]}
    (folder / "data.json").write_text(json.dumps(stores))
    path = export.export_detector(folder, "lines-3", tmp_path, data=tmp_path, scenes=2)
    card = path.with_suffix(".md").read_text()
    assert "`mine`: 8 squares of pictures labelled by hand" in card
    assert "simulated views and on views labelled by hand" in card
    assert "--renderer user" not in card and "--renderer physical" in card
    assert "began with the weights `first.safetensors`" in card


def test_a_snapshot_can_be_chosen_and_its_undetermined_scores_are_left_out(folder, tmp_path):
    state, _ = load_state(folder / "best.safetensors")
    scores = {"crude_f1": 0.5, "crude_boundary_as_line": float("nan")}  # no scene has a boundary
    save_state(tmp_path / "chosen.safetensors", state, step=2, scores=scores)
    chosen = tmp_path / "chosen.safetensors"
    path = export.export_detector(folder, "lines-3", tmp_path, chosen, tmp_path, scenes=2)
    _, info = load_weights(path, "detector")
    assert info["metrics"] == {"crude_f1": 0.5} and info["training"]["snapshot"] == 2


@pytest.mark.parametrize(
    ("crude", "physical", "step"),
    [
        ((0.70, 0.815, 0.81), (0.7, 0.8, 0.9), 3),  # alike there: the own renderer decides
        ((0.70, 0.815, 0.81), (0.7, 0.9, 0.8), 2),
        ((0.70, 0.83, 0.81), (0.7, 0.8, 0.9), 2),  # not alike: it must not
        ((0.9, 0.8, 0.7), (0.7, 0.8, 0.9), 1),
    ],
)
def test_the_other_renderer_chooses_and_the_own_one_decides_ties(tmp_path, crude, physical, step):
    (tmp_path / "snapshots").mkdir()
    rows = [f"{n},{a},{b}" for n, (a, b) in enumerate(zip(crude, physical, strict=True), 1)]
    (tmp_path / "log.csv").write_text("\n".join(["step,crude_f1,physical_f1", *rows]) + "\n")
    for n in (1, 2, 3):
        (tmp_path / "snapshots" / f"step_{n:06d}.safetensors").touch()
    settings = EngineSettings(steps=3, select="crude_f1", decide="physical_f1")
    assert chosen_snapshot(tmp_path, settings).stem == f"step_{step:06d}"
    assert chosen_snapshot(tmp_path, EngineSettings(steps=3)).stem == "best"


def test_a_run_without_its_record_is_refused(folder, tmp_path):
    (folder / "data.json").unlink()
    with pytest.raises(ValueError, match=r"has no data\.json"):
        export.export_detector(folder, "lines-3", tmp_path, data=tmp_path, scenes=2)


def test_a_descriptor_comes_with_its_card(tmp_path):
    run = tmp_path / "run"
    config = MatcherConfig(EngineSettings(steps=5), ("a",), (1.0,), widths=(4, 4, 4), channels=6)
    save_config(config, run / "config.json")
    model = descriptor_network(config.widths, config.channels)
    save_state(run / "best.safetensors", model.state_dict(), step=5, scores={"valid_right": 0.5})
    (run / "checkpoint.json").write_text(json.dumps({"step": 5, "seconds": 61.0}))
    path = export.export_descriptor(run, "mine", tmp_path / "weights")
    assert describe(np.eye(32), path).shape == (6, 32, 32)
    card = path.with_suffix(".md").read_text()
    assert "| valid_right | 0.500 |" in card and "$" not in card
    save_config(dataclasses.replace(config, channels=8), run / "config.json")
    with pytest.raises(ValueError, match="do not fit the network"):
        export.export_descriptor(run, "mine", tmp_path / "weights")
