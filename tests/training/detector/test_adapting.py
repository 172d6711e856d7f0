"""A few labelled pictures improve a detector, and a held-out one says by how much."""

import json

import numpy as np
import pytest
from safetensors.numpy import load_file
from scipy import ndimage as ndi
from skimage.io import imsave

from benchmarks.training.evaluation.scores import line_scores
from benchmarks.training.recipe.strained import strained_scene
from hyperspy_stereo import Micrograph, StereoPair
from hyperspy_stereo.lines.detection.adaptation import Adaptation
from hyperspy_stereo.lines.detection.detector_weights import calibrated
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.training.detector import adapting, examples, refitting
from hyperspy_stereo.training.recipe.labels import labelled_pair
from hyperspy_stereo.training.recipe.scene import LINE
from hyperspy_stereo.weights import load_weights, save_weights

SHIPPED = "detector-lines-4"


def picture(seed):
    """Noise with dark straight lines, and where they are."""
    rng = np.random.default_rng(seed)
    mask = np.zeros((128, 128), bool)
    for column in rng.choice(np.arange(10, 118, 12), 3, replace=False):
        mask[:, column : column + 3] = True
    return rng.normal(100, 5, mask.shape) - 30 * mask, mask


@pytest.fixture
def quick(monkeypatch):
    monkeypatch.setattr(examples, "N_WINDOWS", 2)
    monkeypatch.setattr(examples, "N_CROPS", 2)
    monkeypatch.setattr(examples, "CROP_PX", 64)


def detect(image, weights):
    settings = {"straight_boundaries": False, "show_progressbar": False}
    return Micrograph(image).detect_dislocations(weights=weights, **settings)


def adapt_to_pile_up(folder, noise_level):
    """Return the default weights, adapted to three frames of a faint pile-up; and a fourth."""
    scene = strained_scene(2_550_110, 160, subject="pile-up")
    image, lines = scene.clean[0], scene.label[0] & LINE > 0
    noise = np.random.default_rng(0).normal(0, noise_level * image.std(), (4, *image.shape))
    *frames, further = (labelled_pair(frame, frame, lines) for frame in image + noise)
    to = folder / "mine.safetensors"
    return adapting.adapt(frames, to, steps=30, show_progressbar=False), further


@pytest.fixture(scope="module")
def adapted(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(examples, "N_WINDOWS", 4)
        return adapt_to_pile_up(tmp_path_factory.mktemp("adapted"), noise_level=1.5)


@pytest.mark.slow
def test_an_unlike_image_keeps_its_lines_and_warns(adapted):
    mine, _ = adapted
    image, _ = picture(0)
    image = ndi.gaussian_filter(image, 2)
    with pytest.warns(ImageQualityWarning) as caught:
        own = detect(image, mine)
    assert any("unlike those that 'mine' was adapted to" in str(w.message) for w in caught)
    shipped = detect(image, None)
    assert np.array_equal(own.data, shipped.data)
    assert np.array_equal(own.mask(), shipped.mask())
    assert list(own.metadata.Stereo.Detection.likeness) == [0.0]


@pytest.mark.slow
def test_the_default_detector_itself_learns_and_gains_on_a_further_frame(adapted):
    mine, frame = adapted
    tensors = load_file(mine.path)
    name = "lines.weight"
    assert not np.array_equal(tensors[f"adapted.{name}"], tensors[name])
    shipped, tuned = (detect(frame.clean[0], weights) for weights in (None, mine))
    before, after = (line_scores(maps.mask()[0], frame.label[0])["f1"] for maps in (shipped, tuned))
    assert after > before + 0.05
    assert mine.after > mine.before
    assert list(tuned.metadata.Stereo.Detection.likeness) == [1.0]
    assert "likeness" not in shipped.metadata.Stereo.Detection


@pytest.mark.slow
def test_weights_have_the_lowest_format_that_describes_them(adapted, tiny_detector, tmp_path):
    mine, _ = adapted
    plain = save_weights(tmp_path / "plain.safetensors", *load_weights(tiny_detector, "detector"))
    assert [load_weights(each, "detector")[1]["format"] for each in (plain, mine)] == [1, 5]


@pytest.mark.slow
def test_adapted_weights_without_their_entry_are_refused(adapted, tmp_path):
    mine, frame = adapted
    state, info = load_weights(mine, "detector")
    del info["adapted"]["fraction"]
    with pytest.raises(ValueError, match="lacks a valid entry 'adapted'"):
        detect(frame.clean[0], save_weights(tmp_path / "cut.safetensors", state, info))


@pytest.mark.long
def test_the_starting_weights_are_kept_if_nothing_is_gained(adapted, quick, tmp_path, monkeypatch):
    monkeypatch.setattr(adapting, "pooled_f1", lambda *_: 0.8)
    mine, frame = adapted
    with pytest.warns(ImageQualityWarning, match="starting weights are kept"):
        again = adapting.adapt([frame, frame], tmp_path / "again.safetensors", mine, 1, False)
    assert again.before == again.after
    assert np.array_equal(detect(frame.clean[0], again).data, detect(frame.clean[0], mine).data)


@pytest.mark.slow
def test_wide_lines_are_learned_at_the_size_at_which_they_are_detected():
    image, mask = picture(0)
    (narrow,) = examples.examples_of(labelled_pair(image, image, mask), SHIPPED)
    assert narrow.scale == 1
    image, mask = (np.kron(each, np.ones((4, 4))) for each in (image, mask))
    (wide,) = examples.examples_of(labelled_pair(image, image, mask), SHIPPED)
    decisions = Micrograph(image).detect_dislocations().metadata.Stereo.Detection.Decisions
    assert wide.scale == pytest.approx(decisions.scale[0], rel=0.05)
    assert 1 / 4 < wide.scale < 1 / 2  # lines of 12 px become 3 to 6 px wide
    local, _, line, *_ = wide.layers
    assert local[line == 1].mean() < -1


def test_ignored_areas_are_held_to_the_earlier_lines():
    image, mask = picture(0)
    ignore = np.zeros_like(mask)
    ignore[64:] = True
    scene = labelled_pair(image, image, mask & ~ignore, ignore=ignore)
    (example,) = examples.examples_of(scene, SHIPPED)
    *_, line, _, weight = example.layers
    assert line[74:120].mean() == pytest.approx(line[8:54].mean(), rel=0.3)
    assert weight[74:] == pytest.approx(examples.IGNORED_WEIGHT, abs=1e-3)


def test_labels_without_a_scored_line_are_refused(tmp_path):
    image, mask = picture(0)
    scene = labelled_pair(image, image, mask, ignore=np.ones_like(mask))
    with pytest.raises(ValueError, match="no dislocation outside"):
        adapting.adapt([scene], tmp_path / "none.safetensors")


@pytest.mark.slow
def test_maps_files_and_scenes_teach_a_detector(quick, tmp_path):
    (first, mask), (second, line), (third, truth) = (picture(seed) for seed in range(3))
    shapes = [
        {"label": "dislocation", "shape_type": "linestrip", "points": [[x + 1, 1], [x + 1, 127]]}
        for x in (np.flatnonzero(np.diff(line[0].astype(int)) == 1) + 1).tolist()
    ]
    imsave(tmp_path / "b.png", second.clip(0, 255).astype(np.uint8))
    record = {"imagePath": "b.png", "shapes": shapes}
    (tmp_path / "b.json").write_text(json.dumps(record))
    pair = StereoPair.from_images(first, first, stereo_angle=4)
    maps = pair.detect_dislocations(show_progressbar=False)
    labels = [maps, tmp_path / "b.json", labelled_pair(third, third, truth, truth)]
    given = {"steps": 2, "show_progressbar": False}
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


@pytest.mark.parametrize(("line_level", "scratch_level"), [(0.28, 0.1), (0.9, 0.52)])
def test_refitting_puts_the_threshold_between_lines_and_scratches(line_level, scratch_level):
    image, mask = picture(0)
    scratches = picture(1)[1].T
    answer = np.maximum(line_level * mask, scratch_level * scratches)
    maps = answer, np.zeros_like(answer)
    example = examples.Example(image, LINE * mask.astype(np.uint8), maps, 0.3, 1.0, None)
    assert refitting.pooled_f1({example: answer}, 0.3) < 0.8
    fraction, table = refitting.fit_mixture({example: maps}, 0.3, refitting.FRACTIONS)
    assert fraction == refitting.FRACTIONS[0]
    assert np.array_equal(calibrated(answer, table) > 0.3, mask)


def test_varied_images_reach_further_than_a_film_but_count_half():
    film, varied = (Adaptation(0.5, {}, step * np.eye(16)[:4]) for step in (0.1, 1.6))
    new = 1.6 * np.eye(16)[5]
    assert film.likeness(film.appearances[0]) == varied.likeness(varied.appearances[0]) == 1
    assert film.likeness(new) == 0
    assert varied.likeness(new) == 0.5
    assert varied.likeness(3 * new) == 0
    assert Adaptation(0.5, {}, 20 * np.eye(16)[:4]).likeness(10 * new) == 0
