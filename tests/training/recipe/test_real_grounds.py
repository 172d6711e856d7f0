"""Lines painted on real pictures: the old ones are gone, the new ones are labelled."""

import numpy as np
import pytest
from skimage.io import imsave

from benchmarks.training.recipe.augment import buried
from benchmarks.training.recipe.painted import painted_scene
from benchmarks.training.recipe.real_grounds import Ground, emptied, without_lines
from benchmarks.training.recipe.shards import write_shards
from hyperspy_stereo.training.recipe.scene import BOUNDARY, LINE


@pytest.fixture(scope="module")
def mottle():
    rng = np.random.default_rng(0)
    return (0.6 + 0.03 * rng.standard_normal((200, 240))).astype(np.float32)


def test_a_line_is_filled_with_what_is_around(mottle):
    line = np.zeros(mottle.shape, bool)
    line[:, 100:103] = True
    slope = mottle * np.linspace(0.5, 1.5, 240)
    empty = without_lines(np.where(line, 0.1, slope), line)
    np.testing.assert_array_equal(empty[:, :90], slope.astype(np.float32)[:, :90])
    filled = empty[:, 95:108]
    assert filled.mean() == pytest.approx(slope[:, 95:108].mean(), rel=0.03)
    assert filled.std() == pytest.approx(slope[:, 70:83].std(), rel=0.5)


def test_lines_are_painted_on_the_picture_and_keep_its_boundaries(mottle):
    boundary = np.zeros(mottle.shape, bool)
    boundary[:, :60] = True
    scenes = [painted_scene(n, 96, [Ground(mottle, boundary)]) for n in range(12)]
    assert any((s.label & BOUNDARY).any() for s in scenes)
    contrast = [
        abs(np.median(s.clean[drawn]) - np.median(s.clean[s.label == 0]))
        for s in scenes
        if (drawn := s.label == LINE).sum() > 50
    ]
    assert np.median(contrast) > 0.05


@pytest.mark.slow
def test_shards_on_the_pictures_of_a_folder(tmp_path, mottle):
    (tmp_path / "pictures").mkdir()
    imsave(tmp_path / "pictures" / "one.png", (255 * mottle).clip(0, 255).astype(np.uint8))
    given = {"first": 5_000_000, "count": 16, "side": 64, "workers": 1, "show_progressbar": False}
    folder = str(tmp_path / "pictures")
    store = write_shards(tmp_path / "real", "painted", grounds=folder, **given)
    assert len(store) == 16
    assert (tmp_path / "real" / "grounds" / "one.npz").exists()
    with pytest.raises(ValueError, match="takes no images"):
        write_shards(tmp_path / "other", "physical", grounds=folder, **given)
    with pytest.raises(ValueError, match="contains no images"):
        emptied(tmp_path, tmp_path / "kept")


@pytest.mark.parametrize(("contrast", "lost"), [(0.0, True), (8.0, False)])
def test_a_line_in_mottle_is_visible_or_buried(contrast, lost):
    line = np.zeros((96, 96), np.uint8)
    line[:, 47:50] = 1
    mottle = np.random.default_rng(1).standard_normal(line.shape)
    assert buried(mottle - contrast * line, line)[line > 0].mean() == pytest.approx(
        float(lost), abs=0.1
    )
