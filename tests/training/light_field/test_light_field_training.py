"""The recipe of the light field's network: its optimizer, its batches, and a few steps."""

import copy
import json
import shutil

import numpy as np
import pytest
import torch
from skimage import io

from benchmarks.training.commands import main
from benchmarks.training.config import EngineSettings
from benchmarks.training.engine import learning_rate
from benchmarks.training.light_field.crops import Crops
from benchmarks.training.light_field.losses import _kind_loss, loss
from benchmarks.training.light_field.store import SceneStore
from benchmarks.training.light_field.textures import textured
from benchmarks.training.light_field.train import LightFieldConfig, legs_of
from benchmarks.training.muon import orthogonalised
from benchmarks.training.stored_configs import load_config
from benchmarks.training.winograd import use_winograd
from hyperspy_stereo.engines.light_field.core_networks import DEFAULT_WEIGHTS, load_network


def test_updates_are_orthogonal():
    update = orthogonalised(torch.randn(6, 4, 3, 3, generator=torch.Generator().manual_seed(0)))
    torch.testing.assert_close(
        update.flatten(1) @ update.flatten(1).T, torch.eye(6), atol=1e-3, rtol=0
    )


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    return SceneStore(tmp_path_factory.mktemp("data") / "light_field")


@pytest.mark.long
def test_legs_are_resumed_and_exported_and_do_worse_than_the_shipped_weights(
    store, tmp_path, monkeypatch
):
    monkeypatch.setattr("benchmarks.training.light_field.train.VALIDATION_SEED", 0)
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

    # All that the next leg needs of the training so far are the weights of the last one.
    for path in (tmp_path / "run").iterdir():
        if path.name not in ("config.json", "run_2"):
            shutil.rmtree(path) if path.is_dir() else path.unlink()
    (tmp_path / "run" / "run_2" / "checkpoint.json").unlink()
    config |= {"further_steps": [2, 1], "further_specimens": [2, 2]}
    (tmp_path / "small.json").write_text(json.dumps(config))
    assert main(["light_field", *options, "--out", run, "--resume"]) == 0
    assert not (tmp_path / "run" / "best.safetensors").exists()
    assert main(["export-light-field", "--run", run, "--name", "small-1", "--to", folder]) == 0

    crops = Crops(store, 6, range(2), 2, 0.0)
    reviewing = Crops(store, 6, range(1, 2), 1, 0.0, earlier_seeds=range(1))
    drawn = [reviewing._reviewed_instead_of(1, np.random.default_rng(n)) for n in range(200)]
    assert np.mean(drawn) == pytest.approx(0.3, abs=0.1)
    batch = crops(7)
    torch.testing.assert_close(crops(7)["features"], batch["features"])
    untrained, info = load_network(tmp_path / "small-1.safetensors", "cpu")
    shipped, _ = load_network(DEFAULT_WEIGHTS, "cpu")
    assert info["training"]["steps"] == 4
    assert loss(shipped, batch)["loss"] < 0.8 * loss(untrained, batch)["loss"]
    further = LightFieldConfig(EngineSettings(steps=1), start=str(tmp_path / "small-1.safetensors"))
    assert legs_of(further, tmp_path)[0].seeds.start == 2


def test_each_leg_has_fresh_specimens_and_only_the_last_lowers_the_rate():
    legs = legs_of(load_config("light_field_further", LightFieldConfig), "run")
    assert [len(leg.earlier_seeds) for leg in legs] == [0, 0, 0, 3450, 4600]
    seeds = [seed for leg in legs for seed in leg.seeds]
    assert len(set(seeds)) == len(seeds) >= 6000
    assert sum(leg.engine.steps for leg in legs) >= 25_000
    last_rates = [learning_rate(leg.engine.steps - 1, leg.engine) for leg in legs]
    assert set(last_rates[:-1]) == {legs[0].engine.learning_rate}
    assert last_rates[-1] < last_rates[0] / 10


def test_a_spot_of_the_wrong_kind_costs_only_where_it_is_seen():
    loop = torch.tensor([1.0, 0.0]).view(1, 2, 1, 1)
    right, wrong, unseen = torch.tensor([[1.0, -4], [-4, 1], [-9, -6]]).view(3, 1, 2, 1, 1)
    assert _kind_loss(wrong, loop) > 2
    assert max(_kind_loss(right, loop), _kind_loss(unseen, loop)) < 0.05


def test_winograd_gives_the_values_and_gradients_of_a_plain_convolution():
    torch.manual_seed(0)
    plain = torch.nn.Conv2d(5, 7, 3, padding=1)
    fast = copy.deepcopy(plain)
    use_winograd(fast)
    assert type(fast) is not type(plain)
    images, weights = torch.randn(2, 5, 9, 14, requires_grad=True), torch.randn(2, 7, 9, 14)
    results = []
    for layer in (plain, fast):
        output = layer(images)
        results.append(
            [output, *torch.autograd.grad(output, [images, *layer.parameters()], weights)]
        )
    torch.testing.assert_close(*results, atol=2e-4, rtol=0)


def test_pictures_of_a_folder_become_textures(tmp_path):
    stripes = np.tile(255 * (np.arange(480) // 40 % 2), (480, 1)).astype(np.uint8)
    io.imsave(tmp_path / "stripes.png", stripes)
    views, incidence = torch.ones(2, 2, 40, 40), torch.zeros(2, 2, 2)
    images = [
        textured(np.random.default_rng(seed), views, incidence, 0.0, 0.2, tmp_path)[0, 0]
        for seed in range(6)
    ]
    assert any(min(image.std(0).max(), image.std(1).max()) < 0.02 * image.std() for image in images)
