"""Scenes of the whole disc, the detectors that are laid on them, and what is learned from those."""

from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import numpy as np
import pytest
import torch

from benchmarks.training.light_field.crops import stacked
from benchmarks.training.light_field.labels import DEPTH
from benchmarks.training.light_field.losses import loss
from benchmarks.training.light_field.scenes import render_disc_scene
from benchmarks.training.light_field.segment_crops import random_segment_crop
from benchmarks.training.light_field.segment_detectors import Detector
from benchmarks.training.light_field.train import VALIDATION_SEED, LightFieldConfig, build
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
def test_the_shipped_weights_read_new_crops_better_than_their_start():
    scene, rng = render_disc_scene(VALIDATION_SEED + 8), np.random.default_rng(0)
    batch = stacked([random_segment_crop(rng, scene) for _ in range(8)])
    config = load_config("light_field_segments", LightFieldConfig)
    start, trained = build(config), build(replace(config, start="segments-1"))
    with torch.no_grad():
        assert loss(trained, batch)["loss"] < loss(start, batch)["loss"]
        batch["samples"][..., DEPTH] += 2
        without_offset = batch | {"free_offset": torch.zeros(8)}
        assert loss(trained, batch)["depth"] < 0.6 * loss(trained, without_offset)["depth"]
