"""The recipe of the light field's network: its optimizer, its batches, and a few steps."""

import json

import torch

from hyperspy_stereo.lines.light_field.volume import load_network
from hyperspy_stereo.training.__main__ import main
from hyperspy_stereo.training.light_field.crops import Crops
from hyperspy_stereo.training.light_field.store import SceneStore
from hyperspy_stereo.training.light_field.train import loss
from hyperspy_stereo.training.muon import orthogonalised


def test_updates_are_orthogonal():
    update = orthogonalised(torch.randn(6, 4, 3, 3, generator=torch.Generator().manual_seed(0)))
    torch.testing.assert_close(
        update.flatten(1) @ update.flatten(1).T, torch.eye(6), atol=1e-3, rtol=0
    )


def test_a_run_is_exported_and_does_worse_than_the_shipped_weights(tmp_path, monkeypatch):
    # This specimen has synthetic lines, which are quick; that for training has many beams.
    monkeypatch.setattr("hyperspy_stereo.training.light_field.train.VALIDATION_SEED", 90_005)
    config = {
        "engine": {"steps": 2, "bf16": False},
        "widths": [8, 8, 8],
        "first_specimens": 1,
        "specimens": 1,
        "validation_specimens": 1,
    }
    (tmp_path / "small.json").write_text(json.dumps(config))
    run, folder = str(tmp_path / "run"), str(tmp_path)
    options = ["--config", str(tmp_path / "small.json"), "--out", run, "--data", folder]
    assert main(["light_field", *options]) == 0
    assert main(["export-light-field", "--run", run, "--name", "small-1", "--to", folder]) == 0

    crops = Crops(SceneStore(tmp_path / "light_field"), 2, 1, 0.0, 1)
    batch = crops(7)
    torch.testing.assert_close(crops(7)["features"], batch["features"])
    untrained, _ = load_network(tmp_path / "small-1.safetensors", "cpu")
    shipped, _ = load_network("light-field-2", "cpu")
    assert loss(shipped, batch)["loss"] < 0.8 * loss(untrained, batch)["loss"]
