"""The recipe of the light field's network: its optimizer, its kernels, and a few steps."""

import shutil
from dataclasses import replace

import numpy as np
import pytest
import torch

from benchmarks.training.commands import main
from benchmarks.training.kernels import on_device
from benchmarks.training.light_field import crops, features
from benchmarks.training.light_field.conditions import random_conditions
from benchmarks.training.light_field.grains import beam_images, tabulate_grain
from benchmarks.training.light_field.kernels import MARGIN
from benchmarks.training.light_field.losses import _kind_loss
from benchmarks.training.light_field.rendering import render
from benchmarks.training.light_field.scenes import N_VIEWS, random_scene
from benchmarks.training.light_field.train import WEIGHTS, Batches, LightFieldConfig, build
from benchmarks.training.muon import orthogonalised
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.engines.light_field.core_networks import load_network
from hyperspy_stereo.engines.light_field.features import Optics, network_input
from hyperspy_stereo.engines.light_field.field import LightField
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS
from hyperspy_stereo.simulation.contrast.ray_propagation import beam_intensities
from hyperspy_stereo.simulation.contrast.strain_volume import strain_volume

SMALL = load_config("light_field_small", LightFieldConfig)
SIDE = SMALL.side
needs_compiler = pytest.mark.skipif(not shutil.which("g++"), reason="the kernels need g++")


def test_updates_are_orthogonal():
    update = orthogonalised(torch.randn(6, 4, 3, 3, generator=torch.Generator().manual_seed(0)))
    torch.testing.assert_close(
        update.flatten(1) @ update.flatten(1).T, torch.eye(6), atol=1e-3, rtol=0
    )


def test_a_spot_of_the_wrong_kind_costs_only_where_it_is_seen():
    loop = torch.tensor([1.0, 0.0]).view(1, 2, 1, 1)
    right, wrong, unseen = torch.tensor([[1.0, -4], [-4, 1], [-9, -6]]).view(3, 1, 2, 1, 1)
    assert _kind_loss(wrong, loop) > 2
    assert max(_kind_loss(right, loop), _kind_loss(unseen, loop)) < 0.05


@pytest.mark.parametrize("change", [{"side": 100}, {"side": 136}, {"pool": 0}])
def test_sizes_that_the_kernels_cannot_take_are_refused(change):
    with pytest.raises(ValueError, match=f"{next(iter(change))} is"):
        replace(SMALL, **change)


@pytest.mark.slow
def test_the_full_configuration_has_the_network_of_the_shipped_weights():
    network = build(replace(load_config("light_field", LightFieldConfig), start="light-field-5"))
    assert network.pixel_head.weight.any()


@pytest.mark.slow
@needs_compiler
def test_a_few_steps_give_weights_that_load(tmp_path):
    run = tmp_path / "run"
    assert main(["light_field", "--config", "light_field_small", "--out", str(run)]) == 0
    network, _ = load_network(run / WEIGHTS, "cpu")
    assert not torch.equal(network.stem.weight, build(SMALL).stem.weight)

    options = ["--run", str(run), "--name", "small-1", "--to", str(tmp_path)]
    assert main(["export-light-field", *options]) == 0
    _, info = load_network(tmp_path / "small-1.safetensors", "cpu")
    assert info["training"]["steps"] == SMALL.engine.steps
    assert "--config light_field_small" in (tmp_path / "small-1.md").read_text()


@pytest.mark.long
@needs_compiler
def test_a_resumed_run_gets_the_same_batch():
    overlays = crops.Overlays.draw(SMALL.textures)
    batches = Batches(SMALL, overlays)
    batch = [batches(step) for step in range(3)][-1]
    torch.testing.assert_close(Batches(SMALL, overlays)(2), batch)


@pytest.mark.slow
@needs_compiler
def test_batched_features_and_settings_are_those_of_the_engine():
    scene = random_scene([0, 0], SIDE)
    views = render(scene)[None]
    counts = on_device(2e4 * scene.labels["area"]).view(1, N_ROWS, N_COLUMNS)
    incidence = on_device(scene.labels["incidence"]).view(1, N_ROWS, N_COLUMNS, 2)
    edges = views.new_tensor([[[0.6, 0.8, 12], [-1, 0, 14]]])
    spans = crops.scanned_spans(edges, views.new_zeros(1, N_VIEWS, 2), SIDE)
    x = on_device(np.arange(SIDE))
    inside = ((x >= spans[:, :, 0, :1]) & (x < spans[:, :, 0, 1:])).float()
    scanned = (views * inside[:, :, None]).half()
    fields = features.light_fields(scanned, inside, spans, counts, incidence)
    optics = views.new_tensor([[3.5, 40, 2, -1, 0, 12]])
    batched, settings = features.network_input(fields, views.new_tensor([0.7]), optics)

    by_row = views[0].transpose(0, 1).unflatten(0, (N_ROWS, N_COLUMNS)).cpu().contiguous()
    weight = counts[0].cpu() * by_row.mean(dim=(2, 3))
    field = LightField.from_views(by_row, inside[0].cpu(), weight, incidence[0].cpu())
    expected, expected_settings = network_input(
        field, 0.7, Optics(3.5, 40, 2, -1, None, 12), MARGIN
    )
    error = (batched[0].cpu() - expected).norm(dim=(1, 2))
    assert (error <= 0.03 * expected.norm(dim=(1, 2)) + 1e-6).all()
    torch.testing.assert_close(settings[0].cpu(), expected_settings, atol=0.03, rtol=0)


@pytest.mark.slow
@needs_compiler
@pytest.mark.parametrize("seed", [0, 1, 2])
def test_the_kernels_diffract_like_the_simulator(seed):
    rng = np.random.default_rng(seed)
    conditions = random_conditions(rng, (SIDE, SIDE))
    foil, step, height = conditions.foil, conditions.step, conditions.slice_height
    incidence = rng.uniform(-0.5, 0.5, (8, 2)) * conditions.cone
    rays = conditions.rays(incidence)
    # Both follow all of the four strongest beams, so that their ranking does not matter.
    reflections = conditions.reflections()[0]
    ranking, _ = reflections.strong_beams(np.zeros((1, 2)), np.zeros((1, 2)), height)
    reflections = reflections.subset(ranking[0, :4].tolist())
    n_beams = len(reflections.vectors)
    grain = tabulate_grain(foil, reflections, rays, (SIDE, step, height), min_amplitude=1e-12)
    direct = beam_images(grain).view(len(incidence), n_beams, SIDE, SIDE)[:, 0].cpu().numpy()

    volume = strain_volume(foil, reflections.basis, rays, (SIDE, SIDE), step, height)
    beams = np.tile(np.arange(n_beams), (len(incidence), 1))
    half = reflections.slice_matrices(incidence, beams, n_beams, volume.slice_height / 2)
    empty = reflections.vacuum_matrices(incidence, beams, volume.slice_height / 2)
    expected = beam_intensities(volume, rays, reflections.components[beams], half, empty)[:, 0]
    contrast = (expected - expected.mean(axis=(1, 2), keepdims=True)).std()
    assert (direct - expected).std() < 0.05 * contrast
