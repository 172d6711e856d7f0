"""Verdicts on drawn strokes, the vectors that they refute, and verdicts by hand."""

from dataclasses import replace
from functools import cache

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.engines.joint_fit.result.new_lines import judge_new_lines
from hyperspy_stereo.engines.multiview.polylines import Polylines, resample
from hyperspy_stereo.engines.multiview.visibility import foreign
from hyperspy_stereo.engines.multiview.visibility.appearance import Appearance, measure_appearance
from hyperspy_stereo.engines.multiview.visibility.judging import judge_lines
from hyperspy_stereo.lines.series import verdicts
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.record import NO_VERDICT
from hyperspy_stereo.lines.series.verdicts import EXTINCT, SHOWN, Verdict
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.by_hand.overruling import overrule
from tests.multiview.drawn_result import drawn_result

UNDECIDED = 2  # a line of the drawn result


@cache
def drawn_network():
    return drawn_result().network


def test_strokes_are_judged_against_their_neighbours():
    rows = np.array([20, 50, 80, 110, 140, 170, 260])
    lines = Polylines([resample(np.array([(20.0, y, 0), (100, y, 30)])) for y in rows])
    strokes = np.exp(-((np.arange(200)[:, None] - rows) ** 2) / 8)
    rng = np.random.default_rng(0)
    of_images = []
    for heights in np.array([[1, 1.6, 1, 0.15, 1, 0, 1], np.ones(7)]):
        image = rng.normal(strokes @ heights[:, None], 0.1, (200, 120))
        detection = np.where(rows < 200, np.sqrt(heights).clip(max=0.95), np.nan)[lines.line]
        of_images.append(measure_appearance(image, lines, lines.points[:, :2], detection))
    judgement = judge_lines(Appearance.stack(of_images), lines, 2 * ["BF-STEM"], np.eye(2, 3))
    labels = [Verdict(each).label for each in judgement.verdicts[:, 0]]
    assert labels[:4] == ["visible", "strong", "visible", "residual"]
    assert labels[4:] == ["visible", "invisible", "not in view"]


def test_a_line_under_lettering_is_not_called_invisible():
    rows = np.array([20, 50, 80, 110])
    lines = Polylines([resample(np.array([(20.0, y, 0), (100, y, 30)])) for y in rows])
    strokes = np.exp(-((np.arange(130)[:, None] - rows) ** 2) / 8)
    is_lettered = (lines.line == 2) & (lines.points[:, 0] < 70)
    rng = np.random.default_rng(0)
    of_images = []
    for heights in np.array([[1, 1, 0, 1], np.ones(4)]):
        image = rng.normal(strokes @ heights[:, None], 0.1, (130, 120))
        detection = np.where(is_lettered, np.nan, 0.95 * heights[lines.line])
        of_images.append(measure_appearance(image, lines, lines.points[:, :2], detection))
    known = Appearance.stack(of_images), lines, 2 * ["BF-STEM"], np.eye(2, 3)
    assert judge_lines(*known).verdicts[2, 0] in EXTINCT  # if it had only left the image
    covered = judge_lines(*known, is_covered=is_lettered).verdicts[2]
    assert covered[0] == Verdict.OUTSIDE and covered[1] in SHOWN


def test_one_foreign_line_spares_the_others_but_many_do_not():
    lone = foreign.find_foreign_lines(np.array([5, 2, 0, 0, 0, np.nan]), np.ones(6))
    assert lone.fraction == 0 and np.flatnonzero(lone.is_foreign).tolist() == [0]
    assert foreign.measure_credit(lone.fraction) == 1
    many = foreign.find_foreign_lines(np.array([5, 2, 2, 0, 0, np.nan]), np.ones(6))
    assert many.fraction == pytest.approx(0.6) and foreign.measure_credit(many.fraction) < 0.5


@pytest.mark.slow
def test_lines_that_never_vanish_get_no_vectors_and_blame_the_crystal():
    network = drawn_result(((2, 0, 0), (1, 1, -1), (1, -1, 1), (0, 2, -2))).network
    assert np.isnan(vectors_up_to_sign(network)).all()
    assert (network.contrast_table().candidates == "none fits").sum() >= 3
    with pytest.warns(CalibrationWarning, match="none of the candidate Burgers vectors of Ni"):
        foreign.warn_of_foreign_lines(network)


@pytest.mark.slow
def test_a_vector_follows_a_verdict_by_hand_which_is_saved_and_can_be_withdrawn(tmp_path):
    network = drawn_network()
    changed = overrule(network, UNDECIDED, 0, Verdict.INVISIBLE)
    changed.save(tmp_path / "lines.vtp")
    loaded = DislocationNetwork.load(tmp_path / "lines.vtp")
    row = loaded.contrast_table().iloc[UNDECIDED]
    assert (row["(200)"], row.overruled, row.burgers) == ("invisible", "(200)", "±1/2[01-1]")
    restored = overrule(loaded, UNDECIDED, 0, None)
    assert np.array_equal(restored.series.probability, network.series.probability)
    assert not verdicts.overruled(restored).any()


@pytest.mark.slow
def test_verdicts_by_hand_can_refute_every_candidate():
    network = overrule(overrule(drawn_network(), 0, 1, EXTINCT[0]), 0, 2, EXTINCT[1])
    assert verdicts.fits_no_candidate(network).tolist() == [True, False, False, False]
    assert np.isnan(vectors_up_to_sign(network)[0]).all()


@pytest.mark.slow
def test_a_new_line_is_judged_and_an_open_mirror_image_withholds_signs():
    network = drawn_network().replaced()
    is_new = network.line_index[:, None] == 1
    network.series = replace(
        network.series,
        visibility=np.where(is_new, np.nan, network.series.visibility),
        _verdicts=np.where(is_new, NO_VERDICT, network.series._verdicts),
    )
    judge_new_lines(network)
    assert np.isin(verdicts.measured_verdicts(network), SHOWN).all()

    SeriesMetadata(network).note(open=["The mirror image is open."])
    labels = network.with_min_probability(0.5).contrast_table().burgers
    assert [label[:1] for label in labels] == ["±", "±", "", "±"]
