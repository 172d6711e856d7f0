"""Scenes of the whole disc, the detectors that are laid on them, and what is learned from those."""

import json
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import numpy as np
import pytest
import torch

from benchmarks.training.commands import main
from benchmarks.training.light_field.labels import DEPTH
from benchmarks.training.light_field.losses import loss
from benchmarks.training.segments.crops import random_crop, stacked
from benchmarks.training.segments.detectors import Detector
from benchmarks.training.segments.scenes import render_disc_scene
from benchmarks.training.segments.train import (
    VALIDATION_SEED,
    SegmentsConfig,
    build,
    training_seeds,
)
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.engines.light_field.segments.apertures import (
    aperture_centroids,
    even_sectors,
    is_in_sectors,
)


def test_a_segment_sums_the_directions_that_its_aperture_states():
    x, y = np.meshgrid(np.arange(-0.875, 1, 0.25), np.arange(-1.225, 1.25, 0.05))
    is_lit = np.hypot(x, y) < 1
    # The three pixels of each view are its brightness, and its x and y times that.
    views = np.dstack([is_lit, is_lit * x, is_lit * y])[:, :, None]
    scene = SimpleNamespace(views=views, area=1.0 * is_lit, incidence=np.dstack([x, y]))
    detector = Detector(partial(is_in_sectors, sectors=even_sectors((2, 8))), False)
    images, apertures = detector.sum_images(scene, np.ones(len(x)))
    np.testing.assert_allclose(images[:, 0, 0], apertures.sum(axis=(1, 2)), rtol=0.05)
    centroids = images[:, 0, 1:] / images[:, 0, :1]
    np.testing.assert_allclose(centroids, aperture_centroids(apertures), atol=0.03)


@pytest.mark.long
def test_the_shipped_weights_read_new_crops_better_than_untrained_ones():
    scene, rng = render_disc_scene(VALIDATION_SEED + 8), np.random.default_rng(0)
    batch = stacked([random_crop(rng, scene) for _ in range(8)])
    config = load_config("segments", SegmentsConfig)
    untrained, trained = build(replace(config, start="")), build(config)
    with torch.no_grad():
        assert loss(trained, batch)["loss"] < loss(untrained, batch)["loss"]
        batch["samples"][..., DEPTH] += 2
        without_offset = batch | {"free_offset": torch.zeros(8)}
        assert loss(trained, batch)["depth"] < 0.6 * loss(trained, without_offset)["depth"]


@pytest.mark.long
def test_a_run_is_exported_and_the_next_one_takes_other_specimens(tmp_path, monkeypatch):
    monkeypatch.setattr("benchmarks.training.segments.train.VALIDATION_SEED", 0)
    counts = {"batch": 2, "first_specimens": 1, "specimens": 1, "validation_specimens": 1}
    settings = {"engine": {"steps": 2, "bf16": False}, "widths": [8, 8, 8], **counts}
    path, run, folder = tmp_path / "small.json", str(tmp_path / "run"), str(tmp_path)
    path.write_text(json.dumps(settings))
    assert main(["segments", "--config", str(path), "--data", folder, "--out", run]) == 0
    assert main(["export-segments", "--run", run, "--name", "small-1", "--to", folder]) == 0
    assert "training segments --config" in (tmp_path / "small-1.md").read_text()
    further = replace(load_config(path, SegmentsConfig), start=f"{folder}/small-1.safetensors")
    assert build(further).reads_segments
    assert training_seeds(further) == range(1, 2)
