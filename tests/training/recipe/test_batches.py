import numpy as np
import pytest

from benchmarks.training.recipe.shards import ScenePool
from hyperspy_stereo.training.recipe.scene import LINE, Scene


class Few:
    """Scenes of one vertical line each, whose number is their brightness."""

    def __init__(self, count, level):
        self.count, self.level = count, level

    def __len__(self):
        return self.count

    def scene(self, index):
        clean = np.full((2, 80, 80), self.level + 0.01 * index, np.float32)
        label = np.zeros((2, 80, 80), np.uint8)
        clean[:, :, 39:42] *= 0.4
        label[:, :, 39:42] = LINE
        disparity = np.where(label, 1.5, np.nan).astype(np.float32)
        return Scene(clean, label, disparity, label.astype(np.int16) - 1, {"level": self.level})


POOL = ScenePool([Few(3, 0.2), Few(5, 0.8)], (1.0, 3.0))


def test_shares_are_kept():
    rng = np.random.default_rng(0)
    bright = [POOL.draw(rng).info["level"] == 0.8 for _ in range(400)]
    assert 0.68 < np.mean(bright) < 0.82


def test_the_last_scenes_are_for_validation_only():
    pool = ScenePool([Few(8, 0.2)], (1.0,), held=3)
    for valid, first, last in ((False, 0.2, 0.24), (True, 0.25, 0.27)):
        rng = np.random.default_rng(1)
        levels = [pool.draw(rng, valid).clean[0, 0, 0] for _ in range(60)]
        assert (min(levels), max(levels)) == pytest.approx((first, last))


@pytest.mark.parametrize(
    ("stores", "shares", "says"),
    [
        ([Few(1, 1)], (1.0, 2.0), "one share for each store"),
        ([], (), "at least one store"),
        ([Few(1, 1)], (0.0,), "one of them above 0"),
        ([Few(1, 1)], (float("nan"),), "one of them above 0"),
        ([Few(0, 1)], (1.0,), "contains no scenes"),
    ],
)
def test_pools_that_cannot_be_drawn_from_are_refused(stores, shares, says):
    with pytest.raises(ValueError, match=says):
        ScenePool(stores, shares)
