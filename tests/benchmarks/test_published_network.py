"""Tables of the published stereo network."""

from dataclasses import replace

import pytest
import torch

from benchmarks.evaluation import published_network
from benchmarks.evaluation.published_network import (
    ANGLES,
    angle_scene,
    errors_at,
    published_network_tables,
)
from benchmarks.evaluation.systems import Weights
from hyperspy_stereo.lines import SCMNet
from hyperspy_stereo.training.config import load_config, save_config
from hyperspy_stereo.training.engine import save_state
from hyperspy_stereo.training.scm.train import NetworkSettings, SCMConfig, build


def test_only_frozen_seeds():
    with pytest.raises(ValueError, match="3000000"):
        angle_scene(1_000_000, 8.0)


def test_errors_of_a_network(tmp_path):
    torch.manual_seed(0)
    network = SCMNet(channels=2, max_disparity=16, scale=4, hourglasses=1)
    rows = [errors_at(network, angle, (3_000_901,), 64, tmp_path) for angle in (4.0, 8.0)]
    assert rows[0]["epe_raw"] > 0 and rows[0]["depth_error_refined"] > 0
    assert rows[1]["beyond"] >= rows[0]["beyond"]


def test_the_network_of_a_run_is_read_back(tmp_path):
    config = replace(load_config("scm", SCMConfig), network=NetworkSettings(2, 16, 4, 1))
    state = {name: torch.ones_like(value) for name, value in build(config).state_dict().items()}
    save_config(config, tmp_path / "config.json")
    save_state(tmp_path / "best.safetensors", state)
    network = published_network.snapshot_network(tmp_path)
    assert not network.training and all((p == 1).all() for p in network.parameters())


def test_both_tables(tmp_path, monkeypatch):
    names = ("over1", "over3", "over5", "epe", "median", "depth_error")
    scores = {f"{name}_{kind}": 1.0 for name in names for kind in ("raw", "refined")}
    monkeypatch.setattr(published_network, "_row", lambda job: scores | {"beyond": job.angle})
    for name in ("scm_disp", "scm_warp", "other"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "best.safetensors").touch()
    text = published_network_tables(Weights(scm="mine"), tmp_path, workers=1)
    lines = text.splitlines()
    assert sum(" deg " in line and "specimens" not in line for line in lines) == len(ANGLES)
    assert any(line.startswith("  Disp ") for line in lines)
    assert any(line.startswith("  Warp ") for line in lines)
    assert "13.2 px at 8 degrees" in text


def test_nothing_to_evaluate(tmp_path, monkeypatch):
    monkeypatch.setattr("hyperspy_stereo.neural.weights.shipped", lambda kind: [])
    assert published_network_tables(Weights(), tmp_path, workers=1) == ""
