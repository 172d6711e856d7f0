"""The recipe of the light field's network: its optimizer, its batches, and a few steps."""

import json

import numpy as np
import pytest
import torch
from skimage import io

from hyperspy_stereo.signals.steps.core_networks import DEFAULT_WEIGHTS, load_network
from hyperspy_stereo.training.__main__ import main
from hyperspy_stereo.training.light_field.crops import ECHO_STEPS, Crops
from hyperspy_stereo.training.light_field.losses import loss
from hyperspy_stereo.training.light_field.store import SceneStore
from hyperspy_stereo.training.light_field.textures import textured
from hyperspy_stereo.training.muon import orthogonalised


def test_updates_are_orthogonal():
    update = orthogonalised(torch.randn(6, 4, 3, 3, generator=torch.Generator().manual_seed(0)))
    torch.testing.assert_close(
        update.flatten(1) @ update.flatten(1).T, torch.eye(6), atol=1e-3, rtol=0
    )


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    return SceneStore(tmp_path_factory.mktemp("data") / "light_field")


def test_two_runs_are_exported_and_do_worse_than_the_shipped_weights(store, tmp_path, monkeypatch):
    monkeypatch.setattr("hyperspy_stereo.training.light_field.train.VALIDATION_SEED", 0)
    config = {
        "engine": {"steps": 1, "bf16": False},
        "widths": [8, 8, 8],
        "batch": 2,
        "first_specimens": 1,
        "specimens": 1,
        "further_steps": [2],
        "further_specimens": [2],
        "validation_specimens": 1,
    }
    (tmp_path / "small.json").write_text(json.dumps(config))
    run, folder = str(tmp_path / "run"), str(tmp_path)
    options = ["--config", str(tmp_path / "small.json"), "--data", str(store.folder.parent)]
    assert main(["light_field", *options, "--out", run]) == 0
    assert main(["export-light-field", "--run", run, "--name", "small-1", "--to", folder]) == 0

    crops = Crops(store, 6, 2, 0.0, 2)
    batch = crops(7)
    torch.testing.assert_close(crops(7 + ECHO_STEPS)["features"][:3], batch["features"][3:])
    untrained, info = load_network(tmp_path / "small-1.safetensors", "cpu")
    shipped, _ = load_network(DEFAULT_WEIGHTS, "cpu")
    assert info["training"]["steps"] == 3
    assert loss(shipped, batch)["loss"] < 0.8 * loss(untrained, batch)["loss"]


def test_pictures_of_a_folder_become_textures(tmp_path):
    stripes = np.tile(255 * (np.arange(480) // 40 % 2), (480, 1)).astype(np.uint8)
    io.imsave(tmp_path / "stripes.png", stripes)
    views, incidence = torch.ones(2, 2, 40, 40), torch.zeros(2, 2, 2)
    images = [
        textured(np.random.default_rng(seed), views, incidence, 0.0, 0.2, tmp_path)[0, 0]
        for seed in range(6)
    ]
    assert any(min(image.std(0).max(), image.std(1).max()) < 0.02 * image.std() for image in images)
