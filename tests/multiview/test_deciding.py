"""The vector of a line follows from its row of the table, or the row says why it does not."""

import re
import warnings
from dataclasses import replace
from functools import cache

import numpy as np
import pytest

from hyperspy_stereo.engines.joint_fit.result.chosen_vectors import apply_conservation, with_vector
from hyperspy_stereo.engines.multiview.visibility.deciding import decide_vectors, pool_basal_vectors
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import MIN_PROBABILITY, match_up_to_sign
from hyperspy_stereo.lines.series.verdicts import DOUBTED, Verdict
from hyperspy_stereo.series.by_hand.overruling import overrule
from tests.multiview.drawn_result import drawn_result

pytestmark = pytest.mark.slow

G = ((2, 0, 0), (1, 1, -1), (1, -1, 1), (0, 2, -2))
LETTERS = {"V": Verdict.VISIBLE, "I": Verdict.INVISIBLE, "o": Verdict.OVERLAPPED}
# Three lines that meet in a junction, and a short one.
ENDS = [
    [(60, 60, 0), (110, 70, 20)],
    [(60, 60, 0), (30, 110, -20)],
    [(60, 60, 0), (20, 15, 20)],
    [(95, 105, -5), (105, 95, 5)],
]
SHORT = 3
# Vectors, with their rows under these reflections.
A = 0, 0.5, -0.5  # IVVV
B = 0.5, 0.5, 0  # VVIV
C = 0.5, 0, -0.5  # VVIV
D = 0, -0.5, -0.5  # which B and C balance at a junction


@cache
def drawn_network():
    return drawn_result(G, ENDS).network


def decided(verdicts, ranking, is_depthless=False, is_hexagonal=False, **record):
    """Return the drawn lines with other verdicts (L, S) and another ranking (L, K)."""
    network = drawn_network().replaced()
    network.crystal_frame = replace(network.crystal_frame, hexagonal=is_hexagonal)
    index = network.line_index
    network.series = replace(
        network.series,
        probability=np.float32(ranking)[index],
        _original_probability=None,
        _verdicts=np.uint8(verdicts)[index],
        _is_foreign=None,
        _lacks_depth=np.ones(len(index), np.uint8) if is_depthless else None,
    )
    SeriesMetadata(network).note(min_probability=MIN_PROBABILITY, foreign_fraction=0.0, **record)
    decide_vectors(network)
    return network


def alike(row, ranking, **options):
    """Return the lines with one `row` of letters, and one `ranking` from ±b to its probability."""
    candidates = drawn_network().series.candidates
    matches = match_up_to_sign(np.reshape(list(ranking), (-1, 3)), candidates)
    probability = np.array(list(ranking.values())) @ matches / 2
    return decided([[LETTERS[each] for each in row]] * 4, [probability] * 4, **options)


def test_an_extinction_that_leaves_one_vector_gives_it_to_a_long_line_only():
    table = alike("IVVV", {A: 0.3, B: 0.1}).contrast_table()
    assert table.burgers.tolist() == 3 * ["±1/2[01-1]"] + [""]
    assert table.probability[0] < 0.7 and table.reason[0] == ""
    assert table.favourite[SHORT] == "±1/2[01-1]" and "too short" in table.reason[SHORT]


def test_in_a_hexagonal_crystal_one_extinction_does_not_outweigh_the_contrast():
    row = alike("IVVV", {A: 0.3, B: 0.1}, is_hexagonal=True).contrast_table().iloc[0]
    assert row.burgers == "" and row.probability <= 0.3


def test_basal_vectors_that_only_the_strength_of_contrast_parts_are_equally_probable():
    uvw = np.array([[1, 1, 0], [1, 0, 0], [0, 1, 0], [-1, -1, 0], [1, 1, 1], [1, 0, 1]])
    classes = np.array(4 * ["<a>"] + 2 * ["<c+a>"])
    reflections = np.array([[1, 1, 0], [0, 0, 2], [1, 0, 0]])
    pooled = pool_basal_vectors(np.eye(6), classes, uvw @ reflections.T)
    expected = np.eye(6)  # an extinction, the sign, or another glide plane parts the others
    expected[:2, :2] = 0.5
    np.testing.assert_allclose(pooled, expected)

    reflections[1] = 0, 1, 0
    np.testing.assert_allclose(
        pool_basal_vectors(np.eye(6), classes, uvw @ reflections.T), np.eye(6)
    )


def test_a_verdict_that_the_contrast_overturns_is_shown_as_doubted():
    network = alike("IVIV", {B: 0.97})
    assert network.contrast_table()["(200)"][0] == "invisible?"
    assert network.evidence_table([0])["(200)"][0] == "invisible? (±1)"


def test_a_set_has_no_vector_that_its_row_excludes():
    row = alike("VVIV", {B: 0.45, C: 0.4, A: 0.05}).contrast_table().iloc[0]
    assert row.vectors == "±1/2[110], ±1/2[10-1]" and "01-1" not in row.candidates
    assert row.favourite == "±1/2[110]" and 0.3 < row.probability <= 0.45
    assert row.reason == "two vectors remain" and row.remedy.startswith("record g = (")


def test_the_advised_reflection_parts_the_vectors_that_one_zone_confuses():
    text = repr(alike("VVIV", {B: 0.45, C: 0.4}))
    hkl = np.array(re.findall(r"-?\d", re.search(r"g = (\S+), for 4 of them", text)[1]), int)
    assert (hkl @ B == 0) != (hkl @ C == 0)


def test_the_reason_names_the_image_that_would_tell():
    assert alike("VVoo", {B: 0.5}).contrast_table().reason[0].startswith("overlapped in image 3")


def test_a_line_that_never_vanishes_may_be_two():
    row = alike("oVVV", {A: 0.5}).contrast_table().iloc[0]
    assert (row.burgers, row.favourite) == ("", "±1/2[01-1]")
    assert row.reason == "overlapped in image 1; no extinction, so it may be two lines"


def test_an_answer_takes_effect_at_once_and_on_its_line_only():
    network = alike("oVoV", {A: 0.35, B: 0.3, C: 0.02})
    before = network.contrast_table()
    assert before.remedy[0] == "say whether image 3 shows it"
    after = overrule(network, 0, 2, Verdict.VISIBLE).contrast_table()
    assert after.burgers[0] == "±1/2[01-1]" and after[1:].probability.equals(before[1:].probability)


def test_an_open_twin_pools_the_vectors_that_the_reflections_cannot_part():
    assert alike("VVIV", {B: 0.95}).contrast_table().burgers[0] == "±1/2[110]"
    row = alike("VVIV", {B: 0.95}, is_twin_open=True).contrast_table().iloc[0]
    assert row.burgers == "" and row.vectors.count("±") == 2


def test_doubted_indices_leave_the_answer_as_typed_and_name_what_settles_them():
    assert alike("IVVV", {}, is_depthless=True).contrast_table().burgers[0] == "±1/2[01-1]"
    rival = np.ravel([(0, 2, 0), *G[1:]]).tolist()
    row = alike("IVVV", {}, is_depthless=True, rival_g=rival).contrast_table().iloc[0]
    assert (row.burgers, row.favourite) == ("", "±1/2[01-1]")
    assert row.reason == "the indices of image 1 are in doubt" and "image 1" in row.remedy


def test_conservation_gives_no_line_a_vector_that_its_row_excludes():
    network = alike("IVVV", {A: 0.95})
    network = with_vector(with_vector(network, 0, np.array(B)), 1, np.array(D))
    with pytest.warns(UserWarning, match="not conserved"):
        apply_conservation(network)
    assert network.contrast_table().burgers[2] == "±1/2[01-1]"


def read_vector(label):
    indices = np.array(re.findall(r"-?\d", label.partition("[")[2]), int)
    return indices / (2 if "1/2" in label else 1)


def assert_consistent(network):
    table = network.contrast_table()
    evidence = network.evidence_table("all", answers=True)
    assert table.probability.round(2).equals(evidence.probability)
    for (_, row), vectors in zip(table.iterrows(), evidence.vectors, strict=True):
        assert row.vectors == vectors
        listed = f"{row.burgers} {row.favourite} {row.vectors} {row.candidates}"
        for label in re.findall(r"\S*\[\S+\]", listed):
            for g, verdict in zip(G, row.iloc[2:6], strict=True):
                excluding = ("invisible", "residual") if read_vector(label) @ g else ("visible",)
                assert verdict.replace("strong", "visible") not in excluding, row
        assert bool(row.burgers) != bool(row.reason) and bool(row.reason) == bool(row.remedy), row
        assert row.burgers or row.vectors.startswith(row.favourite)


@pytest.mark.parametrize("seed", range(12))
def test_no_row_contradicts_its_vectors_or_lacks_a_reason_after_random_edits(seed):
    rng = np.random.default_rng(seed)
    candidates = drawn_network().series.candidates
    measurable = [each for each in Verdict if each not in DOUBTED]
    verdicts = rng.choice([*measurable, *4 * [Verdict.VISIBLE]], (4, 4))
    ranking = rng.dirichlet(np.full(len(candidates), rng.choice([0.02, 0.3])), 4)
    network = decided(verdicts, rng.uniform(0.3, 0.98, (4, 1)) * ranking, seed % 3 == 0)
    for _ in range(8):
        assert_consistent(network)
        line, image = rng.integers(4, size=2)
        with warnings.catch_warnings(action="ignore"):
            match rng.integers(5):
                case 0:
                    network = with_vector(network, line, rng.choice(candidates))
                    apply_conservation(network)
                case 1:
                    network = network.with_min_probability(rng.uniform(0.1, 0.95))
                case _:
                    network = overrule(network, line, image, rng.choice([*measurable[:5], None]))
