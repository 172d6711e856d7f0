import numpy as np
import pytest

from benchmarks.training.evaluation import frozen
from benchmarks.training.evaluation.frozen import (
    FROZEN_PAIRS,
    PairRecipe,
    make_pairs,
    merged_pixels,
    merged_turns,
)
from benchmarks.training.recipe import kept
from benchmarks.training.seeds import FROZEN, training_seed
from hyperspy_stereo.training.recipe.scene import LINE


def small(**changes):
    usual = {"seed": FROZEN.start + 501, "angle": 6.0, "noise": 1, "pixel_size": 2.0, "side": 80}
    return PairRecipe(**(usual | changes), kind="line", n_lines=3)


def test_training_can_never_draw_its_seeds():
    for recipe in FROZEN_PAIRS:
        with pytest.raises(ValueError, match="not one to train on"):
            training_seed(recipe.seed)


def test_it_covers_what_it_says():
    assert len(FROZEN_PAIRS) == len({recipe.seed for recipe in FROZEN_PAIRS}) == 24
    assert {recipe.angle for recipe in FROZEN_PAIRS} == set(range(2, 13))
    assert np.bincount([recipe.noise for recipe in FROZEN_PAIRS]).tolist() == [6, 6, 6, 6]
    assert {recipe.boundaries > 0 for recipe in FROZEN_PAIRS} == {True, False}
    assert len({recipe.kind for recipe in FROZEN_PAIRS}) == 12
    assert {recipe.tilt for recipe in FROZEN_PAIRS} == {True, False}
    sizes = [recipe.pixel_size for recipe in FROZEN_PAIRS]
    assert min(sizes) == pytest.approx(1.2)
    assert max(sizes) == pytest.approx(4.0)
    still, tilted = ([r.detector for r in FROZEN_PAIRS if r.tilt == t] for t in (False, True))
    assert (min(still), max(still)) == (5, 18)
    assert 2 <= min(tilted) <= max(tilted) <= 7.2
    # neither noise nor boundaries follow the angle
    angle, noise = np.array([(recipe.angle, recipe.noise) for recipe in FROZEN_PAIRS]).T
    assert abs(np.corrcoef(angle, noise)[0, 1]) < 0.4


def test_wrong_recipes():
    with pytest.raises(ValueError, match="frozen"):
        small(seed=1_000_000)
    with pytest.raises(ValueError, match="level"):
        small(noise=4)


@pytest.fixture(scope="module")
def cached(tmp_path_factory):
    """A pair with the least noise, and its file."""
    folder = tmp_path_factory.mktemp("frozen")
    (pair,) = make_pairs([small(noise=0)], folder, workers=1)
    (path,) = folder.glob("*.npz")
    return pair, path


def test_pairs_are_made_once_and_read_back(cached):
    recipe, (made, path) = small(noise=0), cached
    before = path.stat().st_mtime_ns
    (again,) = make_pairs([recipe], path.parent, workers=1)
    assert path.stat().st_mtime_ns == before
    np.testing.assert_array_equal(made.images, again.images)
    assert again.images.shape == again.scene.label.shape == (2, 80, 80)
    assert again.images.dtype == np.float32
    assert (again.angle, again.noise, again.scene.info["seed"]) == (6.0, 0, recipe.seed)
    assert ((again.scene.label & LINE) > 0).any()
    assert again.scene.info["renderer"] == "physical"


def test_noise_level_is_that_of_the_microscope(cached):
    quiet, noisy = cached[0], frozen.make_pair(small(noise=3))

    def noise(pair):
        return float(np.std(pair.images - pair.scene.clean))

    assert noise(noisy) > 3 * noise(quiet)


def test_tilted_pairs(tmp_path):
    (pair,) = make_pairs([small(tilt=True)], tmp_path, workers=1)
    assert pair.scene.info["geometry"] == "tilt"


def test_pairs_of_an_older_edition_are_not_read(cached, tmp_path, monkeypatch):
    monkeypatch.setattr(frozen, "make_pair", lambda recipe: cached[0])
    recipe = small(side=64)
    make_pairs([recipe], tmp_path, workers=1)
    monkeypatch.setattr(kept, "EDITION", kept.EDITION + 1)
    make_pairs([recipe], tmp_path, workers=1)
    assert len(list(tmp_path.glob("*.npz"))) == 2


def helix(pitch, turns=6, radius=6.0, per_turn=60):
    angle = np.linspace(0, 2 * np.pi * turns, turns * per_turn)
    return np.column_stack([radius * np.sin(angle), pitch * angle / (2 * np.pi)]) + 30


def ring(radius):
    angle = np.linspace(0, 2 * np.pi, 200)
    return 30 + radius * np.column_stack([np.cos(angle), np.sin(angle)])


def all_seen(points):
    return np.ones(len(points), bool)


def test_turns_of_a_tight_helix_merge_and_those_of_a_wide_one_do_not():
    tight, wide = helix(3.0), helix(30.0, radius=4.0)
    assert merged_turns(tight, all_seen(tight), 4.0).mean() > 0.9
    assert not merged_turns(wide, all_seen(wide), 4.0).any()


@pytest.mark.parametrize("radius", [4.0, 10.0, 40.0])
def test_a_ring_meets_itself_only_if_it_is_as_small_as_a_point(radius):
    points = ring(radius)
    assert not merged_turns(points, all_seen(points), 4.0).any()
    assert not merged_turns(points[50:], all_seen(points[50:]), 4.0).any()
    assert merged_turns(points, all_seen(points), 2.5 * radius).all()


def test_a_part_that_is_not_seen_hides_nothing():
    points = np.array([[x, 0.0] for x in range(30)] + [[x, 2.0] for x in range(29, -1, -1)])
    seen = np.arange(60) < 30
    assert merged_turns(points, all_seen(points), 3.0)[:20].all()
    assert not merged_turns(points, seen, 3.0)[:20].any()
    assert not merged_turns(points, ~all_seen(points), 3.0).any()


def test_pixels_near_another_line_merge_on_both_lines_alike():
    index = np.full((40, 40), -1)
    index[:, 10:13], index[:, 16:19], index[5, 20:] = 0, 1, 2
    merged = merged_pixels(index, 4.0)
    assert merged[:, 12].all() and merged[:, 16].all()
    assert not merged[:, 10:12].any() and not merged[:, 17][10:].any()
    np.testing.assert_array_equal(merged_pixels(index[:, ::-1], 4.0), merged[:, ::-1])
    assert not merged_pixels(np.where(index == 0, 0, -1), 4.0).any()
