"""A few labelled pictures improve a detector, and a held-out one says by how much."""

import json
from functools import partial

import numpy as np
import pytest
from safetensors.numpy import load_file
from skimage.io import imsave

from hyperspy_stereo import StereoPair
from hyperspy_stereo.training.config import CRUDE
from hyperspy_stereo.training.detector import adapting, masking, refitting
from hyperspy_stereo.training.recipe.labels import labelled_pair
from hyperspy_stereo.training.recipe.painted import painted_scene
from hyperspy_stereo.weights import load_weights, save_weights


def picture(seed):
    """Noise with dark straight lines, and where they are."""
    rng = np.random.default_rng(seed)
    mask = np.zeros((128, 128), bool)
    for column in rng.choice(np.arange(10, 118, 12), 3, replace=False):
        mask[:, column : column + 3] = True
    return rng.normal(100, 5, mask.shape) - 30 * mask, mask


@pytest.fixture
def quick(monkeypatch):
    monkeypatch.setattr(adapting, "PAINTED", 2)
    monkeypatch.setattr(adapting.os, "cpu_count", lambda: 1)  # threads slow a tiny network down
    monkeypatch.setattr(adapting, "painted_scene", lambda seed: painted_scene(seed, side=96))
    monkeypatch.setattr(adapting, "DataSettings", partial(adapting.DataSettings, batch=2))
    monkeypatch.setattr(adapting, "CROP_PX", 64)
    monkeypatch.setattr(refitting, "N_OTHER_IMAGES", 2)


def test_wide_lines_are_learned_at_the_size_at_which_they_are_detected():
    image, mask = picture(0)
    narrow = labelled_pair(image, image, mask)
    assert adapting._at_detection_scale(narrow) is narrow
    image, mask = (np.kron(each, np.ones((4, 4))) for each in (image, mask))
    reduced = adapting._at_detection_scale(labelled_pair(image, image, mask))
    assert reduced.clean.shape[1] == pytest.approx(512 * 5 / 12, rel=0.2)
    assert reduced.clean[0][reduced.label[0] == 1].mean() < 0.85 * reduced.clean[0].mean()


def test_maps_files_and_scenes_teach_a_detector(quick, tiny_detector, tmp_path):
    (first, mask), (second, line), (third, truth) = (picture(seed) for seed in range(3))
    shapes = [
        {"label": "dislocation", "shape_type": "linestrip", "points": [[x + 1, 1], [x + 1, 127]]}
        for x in (np.flatnonzero(np.diff(line[0].astype(int)) == 1) + 1).tolist()
    ]
    imsave(tmp_path / "b.png", second.clip(0, 255).astype(np.uint8))
    record = {"imagePath": "b.png", "shapes": shapes}
    (tmp_path / "b.json").write_text(json.dumps(record))
    pair = StereoPair.from_images(first, first, stereo_angle=4)
    maps = pair.detect_dislocations(weights=tiny_detector, show_progressbar=False)
    labels = [maps, tmp_path / "b.json", labelled_pair(third, third, truth, truth)]
    given = {"weights": tiny_detector, "steps": 2, "show_progressbar": False}
    mine = adapting.adapt(labels, tmp_path / "mine.safetensors", **given)
    assert 0 < mine.before <= 1
    assert 0 < mine.after <= 1
    assert f"{mine.before:.2f} -> {mine.after:.2f}" in repr(mine)
    found = pair.detect_dislocations(weights=mine, show_progressbar=False)
    assert found.mask()[0][mask].mean() > 0.3
    alone = adapting.adapt(labels[1:2], tmp_path / "one.safetensors", **given)
    assert "second picture" in repr(alone)
    with pytest.raises(ValueError, match="no labels"):
        adapting.adapt([], tmp_path / "none.safetensors")


def test_unlabelled_images_are_learned_first_behind_a_mask(
    quick, tiny_detector, tmp_path, monkeypatch
):
    hidden = []

    def watched(images, seed):
        masked = masking.hide_patches(images, seed)
        hidden.append(np.mean(masked != images))
        return masked

    monkeypatch.setattr(adapting, "hide_patches", watched)
    (image, mask), (other, _) = picture(0), picture(1)
    imsave(tmp_path / "other.png", other.clip(0, 255).astype(np.uint8))
    labels = [labelled_pair(image, image, mask)]
    given = {"weights": tiny_detector, "steps": 2, "show_progressbar": False}
    plain = adapting.adapt(labels, tmp_path / "plain.safetensors", **given)
    assert not hidden
    unlabelled = [other, tmp_path / "other.png"]
    mine = adapting.adapt(labels, tmp_path / "mine.safetensors", unlabelled=unlabelled, **given)
    assert hidden == pytest.approx([masking.HIDDEN_FRACTION] * 2, abs=0.12)
    first, second = (load_file(each.path) for each in (plain, mine))
    assert any((first[name] != second[name]).any() for name in first)


def test_unlabelled_images_are_checked_before_any_training():
    image, _ = picture(0)
    pair = StereoPair.from_images(image, image, stereo_angle=4)
    assert len(masking.unlabelled_images(pair)) == 2
    assert len(masking.unlabelled_images([image, pair, np.stack([image] * 3)])) == 6
    for bad, message in (
        ([], "is empty"),
        (5, "give grey images"),
        (np.ones((64, 64, 3)), "give grey images"),
        ([image, image * np.nan], "image 1 contains .* NaN"),
        (np.ones((64, 64)), "shows nothing"),
    ):
        with pytest.raises(ValueError, match=message):
            masking.unlabelled_images(bad)


@pytest.mark.parametrize("bias", [-2, 2])
def test_refitting_brings_a_biased_network_nearer_to_its_earlier_lines(bias, tmp_path, monkeypatch):
    monkeypatch.setattr(refitting, "N_OTHER_IMAGES", 3)
    state, info = load_weights("detector-lines-2", "detector")
    about = {key: info[key] for key in ("name", "version", "kind", "architecture")}
    levels = {key: info[key] for key in ("calibration", "thresholds")}
    biased = state | {"head.0.bias": state["head.0.bias"] + bias}
    scene = painted_scene(5_400_100, side=192)
    refitted = refitting.refit_levels(biased, about | levels, [scene], "detector-lines-2")
    views = np.stack([refitting._simulate_other_image(seed)[0] for seed in CRUDE[350:356]])

    def length(weights):
        # The bias moves the boundaries too, which are not refitted.
        settings = {"straight_boundaries": False, "show_progressbar": False}
        maps = StereoPair(views).detect_dislocations(weights=weights, **settings)
        return sum(maps.measure(view=view).total_length for view in range(len(views)))

    stale = save_weights(tmp_path / "stale.safetensors", biased, about | levels)
    fresh = save_weights(tmp_path / "fresh.safetensors", biased, about | refitted)
    shipped = length(None)
    assert abs(length(fresh) - shipped) < abs(length(stale) - shipped)
