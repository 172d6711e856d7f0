"""Strained foils: pile-ups are lines, look-alikes are not, and answers are rehearsed."""

import numpy as np
import pytest
import torch

from hyperspy_stereo.training.config import EngineSettings
from hyperspy_stereo.training.detector.config import DataSettings, DetectorConfig, ModelSettings
from hyperspy_stereo.training.detector.train import batches_of, inventory, loss_of, started
from hyperspy_stereo.training.recipe.canvas import Canvas
from hyperspy_stereo.training.recipe.scene import LINE
from hyperspy_stereo.training.recipe.shards import write_shard
from hyperspy_stereo.training.recipe.strained import LOOK_ALIKES, strained_scene
from hyperspy_stereo.weights import read_info


@pytest.mark.parametrize("paint", LOOK_ALIKES.values(), ids=LOOK_ALIKES)
def test_a_look_alike_shows_and_is_no_line(paint):
    canvas = Canvas(128, np.random.default_rng(0), half_range=0.0)
    paint(canvas, 0.3)
    assert np.ptp(canvas.image) > 0.1
    assert canvas.image.min() > 0
    assert not (canvas.label & LINE).any()


def test_a_pile_up_has_many_lines():
    scenes = [strained_scene(5_500_000 + n, 128, subject="pile-up") for n in range(5)]
    assert np.median([len(np.unique(scene.line_index)) for scene in scenes]) > 6


def test_a_rehearsal_costs_nothing_until_the_answers_change(tiny_detector, tmp_path):
    write_shard(tmp_path / "old" / "shard_0", [strained_scene(5_500_001, 96)])
    write_shard(tmp_path / "new" / "shard_0", [strained_scene(5_500_000, 96)])
    data = DataSettings({"new": 3, "old": 1}, batch=4, size=64, rehearsed=("old",), dimmed=0.5)
    model = ModelSettings(tuple(read_info(tiny_detector, "detector")["architecture"]["widths"]))
    config = DetectorConfig(
        EngineSettings(steps=1), model, data, start=str(tiny_detector), keep_norms=True
    )
    arrays = batches_of(tmp_path, data, 0, inventory(tmp_path, data))(0)
    batch = {name: torch.from_numpy(array) for name, array in arrays.items()}
    assert (len(batch["image"]), len(batch["rehearsed"])) == (3, 1)

    network, loss = started(config), loss_of(config)
    with torch.no_grad():
        assert float(loss(network, batch)["rehearsal"]) == pytest.approx(0, abs=1e-5)
        network.head[0].bias += 3
        assert float(loss(network, batch)["rehearsal"]) > 1e-3


def test_a_rehearsal_needs_labelled_stores_and_starting_weights():
    with pytest.raises(ValueError, match="but not all"):
        DataSettings({"real": 1}, rehearsed=("real",))
    data = DataSettings({"new": 1, "real": 1}, rehearsed=("real",))
    with pytest.raises(ValueError, match="name them as start"):
        DetectorConfig(EngineSettings(steps=1), data=data)
