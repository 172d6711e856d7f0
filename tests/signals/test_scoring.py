"""From maps to scores: one map, a pair, a stack of conditions."""

import hyperspy.api as hs
import numpy as np
import pytest
from PIL import Image
from scipy import ndimage
from skimage.draw import circle_perimeter

from hyperspy_stereo import DislocationMap
from hyperspy_stereo.topology import ScoreSettings

ONE = ScoreSettings(parts=1, n_jobs=1)


@pytest.fixture
def truth():
    mask = np.zeros((64, 64), bool)
    mask[12:15, 4:60] = mask[40:43, 4:60] = True
    return mask


def test_one_map_gives_one_number(truth):
    assert DislocationMap(truth.astype(float)).topology_score(truth, settings=ONE).final == 0.0


def test_a_stack_of_conditions_is_ranked(truth):
    worse = truth.copy()
    worse[12:15, 30:34] = False
    maps = DislocationMap(np.float32([worse, truth]))
    axis = maps.axes_manager.navigation_axes[0]
    axis.offset, axis.scale, axis.units = -0.5, 0.5, "deg"
    score = maps.topology_score(truth, settings=ONE)
    assert score.labels == ["-0.5 deg", "0 deg"]
    assert score.best == "0 deg"
    assert score.final[1] == 0


def test_a_pair_has_a_truth_for_each_view(truth):
    both = np.stack([truth, np.roll(truth, 5, axis=1)])
    maps = DislocationMap(both.astype(float))
    assert maps.topology_score(both, settings=ONE).final.tolist() == [0, 0]
    for form in (maps, hs.signals.Signal2D(both.astype(np.uint8))):
        assert maps.topology_score(form, settings=ONE).final.tolist() == [0, 0]


def test_the_threshold_of_the_metadata_decides(truth):
    maps = DislocationMap(0.4 * truth)
    maps.metadata.set_item("Stereo.Detection.threshold", 0.3)
    assert maps.topology_score(truth, settings=ONE).final == 0
    maps.metadata.set_item("Stereo.Detection.threshold", 0.5)
    assert maps.topology_score(truth, settings=ONE).final > 0


def test_the_state_survives_slicing(truth):
    maps = DislocationMap(np.float32([truth, truth]))
    assert maps.inav[1].isig[:32, :].topology_score(truth[:, :32], settings=ONE).final == 0


@pytest.mark.parametrize("form", ["empty", "full", "one pixel"])
def test_masks_without_lines_have_a_defined_score(truth, form):
    mask = np.full(truth.shape, float(form == "full"))
    mask[5, 5] = form != "empty"
    assert DislocationMap(mask).topology_score(truth, settings=ONE).final > 0.1
    assert DislocationMap(mask).topology_score(mask, settings=ONE).final == 0


def test_a_map_that_holds_no_probabilities_is_refused(truth):
    for bad, message in ((np.where(truth, np.inf, 0), "to inf"), (255.0 * truth, "from 0 to 1")):
        with pytest.raises(ValueError, match=message):
            DislocationMap(bad).topology_score(truth, settings=ONE)


def test_lazy_maps_are_scored_alike(truth):
    maps = DislocationMap(np.float32([truth, np.roll(truth, 4, axis=0)]))
    eager, lazy = (m.topology_score(truth, settings=ONE).final for m in (maps, maps.as_lazy()))
    np.testing.assert_array_equal(eager, lazy)


@pytest.mark.parametrize(
    ("ground_truth", "message"),
    [
        (np.zeros((64, 63)), "on the map's own pixels"),
        (np.zeros((3, 64, 64)), "2 of them"),
        (np.full((64, 64), 0.5), "only 0 and 1"),
        (np.full((64, 64), np.nan), "NaN"),
    ],
)
def test_a_truth_that_does_not_fit_is_refused(truth, ground_truth, message):
    maps = DislocationMap(np.float32([truth, truth]))
    with pytest.raises(ValueError, match=message):
        maps.topology_score(ground_truth, settings=ONE)


@pytest.mark.parametrize("ground_truth", [None, {"mask": 1}])
def test_what_is_no_mask_is_refused(truth, ground_truth):
    with pytest.raises(TypeError, match="must be a mask"):
        DislocationMap(truth.astype(float)).topology_score(ground_truth)


def test_a_ragged_truth_is_refused(truth):
    with pytest.raises(ValueError, match="no mask"):
        DislocationMap(truth.astype(float)).topology_score([[1, 0], [1]])


def test_settings_and_weights_of_another_kind_are_refused(truth):
    from hyperspy_stereo.topology import score_masks

    with pytest.raises(TypeError, match="ScoreSettings"):
        score_masks([truth], [truth], settings={"parts": 2})
    with pytest.raises(TypeError, match="ScoreWeights"):
        score_masks([truth], [truth], weights=[1, 2])
    with pytest.raises(TypeError, match="whole number"):
        ScoreSettings(parts=2.5)


def draw_tangle(seed, side=160):
    """Return a mask of a dozen curved lines."""
    rng, mask = np.random.default_rng(seed), np.zeros((side, side), bool)
    for _ in range(12):
        angles = rng.uniform(0, 2 * np.pi) + rng.normal(0, 0.01) * np.arange(120)
        steps = 0.5 * np.column_stack([np.cos(angles), np.sin(angles)])
        points = np.rint(rng.uniform(20, side - 20, 2) + steps.cumsum(axis=0)).astype(int)
        mask[*points[((points >= 0) & (points < side)).all(axis=1)].T] = True
    return ndimage.binary_dilation(mask)


def test_the_similarity_tells_a_detection_from_its_shifted_and_mirrored_copies():
    truth = draw_tangle(0)
    detected = ndimage.binary_dilation(np.roll(truth, 1, axis=0))
    maps = DislocationMap(np.float32([np.roll(detected, 12, (0, 1)), detected, detected[:, ::-1]]))
    score = maps.topology_score(truth, settings=ONE)
    shifted, right, mirrored = score.similarity
    assert right > 0.8
    assert max(shifted, mirrored, *score.chance[:2]) < 0.3
    assert score.best == "1"
    assert score.to_dataframe()["similarity"].tolist() == score.similarity.tolist()
    assert f"1: {right:.2f}" in repr(score)


def test_differences_name_what_is_cut_lost_and_added_in_the_unit_of_the_map(truth):
    found = truth.copy()
    found[12:15, 27:37] = found[40:43] = False
    found[52:55, 10:30] = True
    maps = DislocationMap(found.astype(float))
    for axis in maps.axes_manager.signal_axes:
        axis.scale, axis.units = 2.0, "nm"
    score = maps.topology_score(truth, settings=ONE)
    longest = score.differences.sort_values("length").groupby("kind").last()
    assert set(longest.index) == {"lost", "cut", "added"}
    np.testing.assert_allclose(longest.loc["cut", ["x", "y"]].astype(float), (63, 26), atol=4)
    np.testing.assert_allclose(longest.loc[["lost", "added"], "y"], (82, 106), atol=2)
    assert f"similarity: {score.similarity:.2f}" in repr(score)
    assert "6 nm in the image" in score._repr_html_()


def test_a_stack_lists_the_differences_of_each_condition(truth):
    maps = DislocationMap(np.float32([truth, truth & (np.arange(64) < 30)[:, None]]))
    differences = maps.topology_score(truth, settings=ONE).differences
    assert differences[["condition", "kind"]].to_numpy().tolist() == [["1", "lost"]]


def test_a_ring_is_closed_wherever_its_tracing_begins():
    ring = np.zeros((64, 64), bool)
    ring[circle_perimeter(32, 32, 20)] = True
    ring = ndimage.binary_dilation(ring)
    opened = ring.copy()
    opened[5:20, 27:37] = False
    score = DislocationMap(np.float32([ring, opened])).topology_score(ring, settings=ONE)
    assert (score[0].n_loops, score[1].n_loops) == (1, 0)
    assert "cut" in set(score.differences.kind)


def test_the_tolerance_follows_the_width_of_the_lines_unless_it_is_given(truth):
    wide = np.kron(truth, np.ones((6, 6), bool))
    maps = DislocationMap(np.roll(wide, 6, axis=0).astype(float))
    assert maps.topology_score(wide, settings=ONE).similarity > 0.95
    assert maps.topology_score(wide, settings=ONE, tolerance=2).similarity == 0


@pytest.mark.parametrize(
    ("background", "line"),
    [(0, 255), (255, 0), (1, 2), ((0, 0, 0), (255, 0, 0)), ((0, 0, 0, 0), (0, 0, 0, 255))],
)
def test_any_two_valued_image_or_file_is_a_truth(truth, tmp_path, background, line):
    image = np.uint8([background, line])[truth.astype(int)]
    Image.fromarray(image).save(tmp_path / "mask.png")
    np.save(tmp_path / "mask.npy", image)
    maps = DislocationMap(truth.astype(float))
    files = str(tmp_path / "mask.png"), tmp_path / "mask.npy", [tmp_path / "mask.png"]
    for form in (image, image / 300, *files):
        score = maps.topology_score(form, settings=ONE)
        assert (score.similarity, score.final) == (1, 0)


def test_a_coloured_mask_is_a_truth_as_a_signal_and_as_a_tiff(truth, tmp_path):
    Image.fromarray(np.uint8(truth[..., None] * (255, 0, 0))).save(tmp_path / "mask.tif")
    maps = DislocationMap(truth.astype(float))
    for form in (tmp_path / "mask.tif", hs.load(tmp_path / "mask.tif")):
        assert maps.topology_score(form, settings=ONE).similarity == 1


def test_a_missing_file_is_named(truth):
    with pytest.raises(FileNotFoundError, match=r"mask\.png"):
        DislocationMap(truth.astype(float)).topology_score("mask.png")


def test_the_figure_shows_the_similarities_and_marks_the_best(truth):
    import matplotlib.pyplot as plt

    maps = DislocationMap(np.float32([truth[::-1], truth]))
    figure = maps.topology_score(truth, settings=ONE).plot()
    worse, best = figure.axes
    assert "similarity 1.00" in best.get_title()
    assert (worse.title.get_fontweight(), best.title.get_fontweight()) == ("normal", "bold")
    plt.close(figure)
