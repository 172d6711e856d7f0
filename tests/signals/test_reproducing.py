"""The score without a reference: the half of a scan, of segments, of a pair and of an image."""

import gc
import weakref
from copy import copy
from statistics import harmonic_mean

import dask.array as da
import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import DislocationMap, DislocationNetwork, Micrograph, StereoPair
from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.lines.topology_score import pair_halves
from hyperspy_stereo.topology.results import ConditionRanking
from hyperspy_stereo.topology.samples import Tolerance
from hyperspy_stereo.topology.verdict import SelfCheck

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]


@pytest.fixture(scope="module")
def scan():
    scan = load_demo_scan()[0].calibrate_disc(60)
    return scan.calibrate_kikuchi().calibrate_rotation(defocus_sign=1)


@pytest.fixture(scope="module")
def of_scan(scan):
    return scan.topology_score()


@pytest.fixture(scope="module")
def pairs():
    clean = stereo_pair().isig[:160, :160]
    noisy = clean.deepcopy()
    noisy.data = clean.data + np.random.default_rng(0).normal(
        0, 3 * clean.data.std(), (2, 160, 160)
    )
    return clean, noisy


def test_a_scan_its_pair_and_its_map_have_one_score(scan, of_scan):
    pair = scan.virtual_stereo()
    assert of_scan.similarity > of_scan.chance + 0.4 and "measures reproducibility" in repr(of_scan)
    for step in (pair, pair.detect_dislocations()):
        assert step.topology_score().similarity == pytest.approx(of_scan.similarity, abs=0.01)


@pytest.mark.long
def test_fewer_electrons_and_four_quadrants_score_lower(scan, of_scan):
    faint = scan.deepcopy()
    faint.data = np.random.default_rng(0).binomial(scan.data, 0.02).astype(scan.data.dtype)
    assert faint.topology_score().similarity < of_scan.similarity - 0.1
    assert scan.virtual_stereo(segments=4).topology_score().similarity < of_scan.similarity - 0.1


@pytest.mark.long
def test_a_map_outlives_its_scan_and_follows_a_crop_but_no_file(scan, of_scan, tmp_path):
    copy = scan.deepcopy()
    maps, is_alive = copy.virtual_stereo().detect_dislocations(), weakref.ref(copy)
    del copy
    gc.collect()
    assert is_alive() is None
    height = maps.data.shape[1]
    part = maps.isig[:, : height // 2].topology_score()
    assert part.similarity > 0.4 and len(part.diagram) < len(of_scan.diagram)
    maps.save(tmp_path / "maps.hspy")
    with pytest.raises(ValueError, match="on its scan"):
        hs.load(tmp_path / "maps.hspy").topology_score()


@pytest.mark.long
@pytest.mark.parametrize("step", ["scan", "pair", "map"])
def test_a_lazy_scan_is_read_once(scan, of_scan, step):
    reads = []
    lazy = scan.as_lazy()
    blocks = da.from_array(scan.data, chunks=(16, -1, -1, -1))
    lazy.data = blocks.map_blocks(
        lambda block: reads.append(len(block)) or block, meta=blocks._meta
    )
    lazy.calibrate_disc(60).calibrate_kikuchi().calibrate_rotation(defocus_sign=1)
    scored = lazy if step == "scan" else lazy.virtual_stereo()
    scored = scored.detect_dislocations() if step == "map" else scored
    reads.clear()
    assert scored.topology_score().similarity == pytest.approx(of_scan.similarity, abs=0.1)
    assert sum(reads) <= len(scan.data)


@pytest.mark.long
def test_a_lazy_map_can_be_scored_once_it_is_computed(scan, of_scan):
    maps = scan.as_lazy().virtual_stereo().detect_dislocations()
    maps.compute()
    assert maps.topology_score().similarity == pytest.approx(of_scan.similarity, abs=0.01)


def test_a_ranking_of_scans_shows_their_estimates_and_their_doubts(scan, of_scan):
    record = scan.reconstruct().metadata.Stereo.Reconstruction
    assert of_scan.estimate == pytest.approx(
        harmonic_mean([record.estimated_recall, record.estimated_precision]), abs=0.01
    )
    assert "estimated F1" in repr(of_scan)

    flat = copy(of_scan)
    flat._self_check = SelfCheck(0.3, ("The depths are flat.",), is_void=True)
    flat.similarity, flat.estimate = 1.0, 0.3
    ranking = ConditionRanking([flat, of_scan], [10, 20])
    assert ranking.best == 20 and ranking.to_dataframe().in_doubt.tolist() == [True, False]
    assert "10: The depths are flat." in ranking._repr_html_()
    only_flat = ConditionRanking([flat], ["a"])
    assert "best: none" in repr(only_flat)
    with pytest.warns(UserWarning, match="none is best"):
        assert only_flat.best == "a"


@pytest.mark.long
def test_a_stack_of_pairs_is_ranked_with_intervals(pairs):
    stack = hs.stack(pairs[::-1], show_progressbar=False)
    ranking = stack.topology_score()
    assert ranking.ranking.tolist() == [1, 0] and ranking.best == "1"
    assert ranking[1].similarity == pairs[0].topology_score().similarity
    low, high = ranking.interval.T
    assert (low <= ranking.final).all() and (ranking.final <= high).all() and (low < high).any()
    assert ranking.to_dataframe()["rank"].tolist() == [2, 1] and len(ranking.plot().patches) == 2
    assert "measures reproducibility" in ranking._repr_html_()
    np.testing.assert_array_equal(stack.detect_dislocations().topology_score().final, ranking.final)


@pytest.mark.long
def test_a_score_reuses_the_lines_of_its_pair_unless_anything_was_changed(pairs, monkeypatch):
    pair = pairs[0].deepcopy()
    maps = pair.detect_dislocations()
    from_scratch = pair.topology_score().similarity
    maps.reconstruct().rescale(pixel_size=7, units="nm")
    traced, trace = [], DislocationMap._trace_lines
    monkeypatch.setattr(
        DislocationMap, "_trace_lines", lambda *given: traced.append(1) or trace(*given)
    )
    assert pair.topology_score().similarity == maps.topology_score().similarity == from_scratch
    assert len(traced) == 2

    pair.data[:, :40] = pair.data.mean()
    assert pair.topology_score().similarity != from_scratch and len(traced) == 4


def test_depths_that_are_unsure_lower_the_score_of_equal_lines():
    points = np.linspace((0, 0, 0), (200, 100, 100), 50)
    scores = []
    for sigma in (1.0, 40.0):
        lines = DislocationNetwork(points, np.zeros(50, int), np.full(50, sigma), units="nm")
        lines.provenance = {"Stereo": {"Detection": {"method": "light field"}}}
        scores.append(pair_halves(lines, lines).score(Tolerance(3, 40)))
    assert [score.similarity for score in scores] == pytest.approx([1, 0.68], abs=0.01)
    assert "too unsure of its depth: 32 %" in repr(scores[1])


@pytest.mark.long
def test_a_map_of_a_pair_is_scored_with_its_own_options_also_from_a_file(pairs, tmp_path):
    pair = pairs[0]
    default = pair.topology_score()
    assert pair.detect_dislocations().topology_score().similarity == default.similarity
    ridges = pair.detect_dislocations("ridge")
    ridges.save(tmp_path / "maps.hspy")
    reopened = hs.load(tmp_path / "maps.hspy").topology_score()
    assert reopened.similarity == ridges.topology_score().similarity != default.similarity


def test_images_without_incidences_are_scored_in_their_plane(pairs):
    images = np.stack([pair.data[0] for pair in pairs])
    assert StereoPair(images).detect_dislocations().topology_score().ranking.tolist() == [0, 1]
    single = Micrograph(images[0]).detect_dislocations().topology_score()
    assert single.similarity > 0.6 and "in its plane" in repr(single)


def test_a_recording_without_lines_scores_zero_and_says_why():
    noise = np.random.default_rng(0).normal(100, 1, (2, 64, 64))
    score = StereoPair.from_images(*noise, stereo_angle=5).topology_score()
    assert score.similarity == 0 and "Neither the recording nor its half" in repr(score)


def test_drawn_masks_need_a_truth(pairs):
    with pytest.raises(TypeError, match="not made by detect_dislocations"):
        DislocationMap.from_masks(np.zeros((2, 160, 160)), pairs[0]).topology_score()


def test_lines_that_get_no_depth_lower_the_score(pairs):
    half_hidden = pairs[0].deepcopy()
    right = half_hidden.data[1]
    right[80:] = np.random.default_rng(0).normal(np.median(right), 0.1 * right.std(), (80, 160))
    score = half_hidden.topology_score()
    assert score.similarity < pairs[0].topology_score().similarity - 0.1
    assert "without a depth" in repr(score)
