"""The score of lines in space."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork


def network_of(lines):
    line_index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    return DislocationNetwork(np.vstack(lines), line_index, units="nm")


def random_lines(seed):
    return [
        np.linspace(*ends, 50) for ends in np.random.default_rng(seed).uniform(0, 300, (12, 2, 3))
    ]


DAMAGE = {
    "cut": lambda lines, n: [*lines[n:], *(part for x in lines[:n] for part in (x[:24], x[26:]))],
    "joined": lambda lines, n: [
        *lines,
        *(np.linspace(lines[k][-1], lines[k + 6][0]) for k in range(n)),
    ],
    "deleted": lambda lines, n: lines[n:],
}


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("name", DAMAGE)
def test_the_truth_is_best_and_each_damage_lowers_the_score(name, seed):
    truth = random_lines(seed)
    scores = [network_of(DAMAGE[name](truth, n)).topology_score(truth).similarity for n in range(6)]
    assert scores[0] == 1 and (np.diff(scores) < 0).all()


def test_units_order_sense_and_the_origin_of_depth_do_not_count():
    truth = network_of(random_lines(0))
    found = DAMAGE["joined"](truth.lines, 3)[1:]
    other = network_of([line[::-1] + np.array([0, 0, 70]) for line in found[::-1]]).rescale(
        units="µm"
    )
    expected = network_of(found).topology_score(truth).similarity
    assert other.topology_score(truth).similarity == pytest.approx(expected)


def test_a_network_describes_itself():
    corners = np.array([(0, 0, 10), (90, 0, 30), (0, 90, 50)])
    triangle = [np.linspace(corners[k - 1], corners[k]) for k in range(3)]
    score = network_of([*triangle, triangle[0] + 100]).topology_score()
    assert (score.n_pieces, score.n_loops) == (2, 1) and np.isnan(score.final)
    np.testing.assert_allclose(score.diagram.query("kind == 'loop'")[["top", "bottom"]], [[10, 50]])


def test_an_empty_reference_scores_zero_and_a_mask_or_pixels_are_refused():
    network = network_of(random_lines(0))
    with pytest.warns(UserWarning, match="no lines"):
        assert network.topology_score([]).similarity == pytest.approx(0, abs=1e-9)
    with pytest.raises(TypeError, match="mask"):
        network.topology_score(np.eye(8))
    with pytest.raises(ValueError, match="unit of length"):
        network.topology_score(network.replaced(units="px"))


@pytest.mark.parametrize("n_points", [2, 7, 20, 21, 900])
def test_the_score_does_not_depend_on_the_sampling(n_points):
    bar = (0, 0, 0), (200, 0, 60)
    struts = [((x, 0, 0.3 * x), (90, 80, 50)) for x in (37, 100)]
    crossing = (150, -40, 45), (150, 40, 45)
    fine, other = (
        network_of([np.linspace(*ends, n) for ends in (bar, *struts, crossing)])
        for n in (101, n_points)
    )
    score = other.topology_score(fine)
    assert (score.n_pieces, score.n_loops) == (2, 1)
    assert score.similarity == pytest.approx(1, abs=0.002)


def test_a_line_ends_on_a_curve_that_is_drawn_with_few_points():
    angles = np.linspace(-1.2, 1.2, 6)
    bow = 200 * np.column_stack([np.cos(angles), np.sin(angles), 0 * angles])
    for gap, n_pieces in ((0, 1), (4, 2)):
        stem = np.linspace((200 + gap, 0, 0), (300, 0, 20), 3)
        assert network_of([bow, stem]).topology_score().n_pieces == n_pieces


def ring(gap=0.0):
    angles = np.linspace(gap / 2, 2 * np.pi - gap / 2, 120)
    return np.column_stack([60 * np.cos(angles), 60 * np.sin(angles), 20 * np.sin(2 * angles)])


def places(score, kind):
    return score.differences.query("kind == @kind")[["x", "y", "z"]].to_numpy()


def test_each_difference_is_named_where_it_lies():
    kept, cut, lost, left, right, added = (
        np.linspace((x, y, 0), (x + 100, y, 60), 101)
        for x, y in ((0, 0), (0, 30), (0, 60), (0, 90), (103, 90), (0, 120))
    )
    right = right + np.array([0, 0, 60])
    network = network_of([kept, cut[:50], cut[52:], np.vstack([left, right]), added])
    score = network.topology_score([kept, cut, lost, left, right])
    expected = {"cut": cut[50], "lost": lost[50], "joined": left[-1], "added": added[50]}
    for kind, position in expected.items():
        np.testing.assert_allclose(places(score, kind), [position], atol=3)
    assert score.differences.length.sum() == pytest.approx(2 * np.hypot(100, 60))
    assert "lost: 117 nm (20 %), with 1 whole piece" in repr(score)
    assert "falsely joined" in score._repr_html_()
    assert len(score.plot().lines) == 2


def test_an_open_loop_is_cut_though_it_is_one_piece():
    score = network_of([ring(gap=0.04)]).topology_score([ring()])
    assert score.f1 == 1 and score.similarity < 0.9
    np.testing.assert_allclose(places(score, "cut"), [(60, 0, 0)], atol=3)
    assert "1 in loops" in repr(score)


def test_a_gap_at_a_junction_is_one_place():
    arms = [np.linspace((0, 0, 0), end, 101) for end in ((100, 0, 0), (-60, 80, 0), (-60, -80, 0))]
    score = network_of([arm[8:] for arm in arms]).topology_score(arms)
    assert "cut: at 1 place, 2 times" in repr(score)


def test_lines_that_pass_each_other_closely_are_neither_cut_nor_joined():
    lines = [np.linspace((0, -y, 0), (200, y, 40), 201) for y in (-20, 0, 20)]
    noisy = [line + np.random.default_rng(k).normal(0, 0.3, 3) for k, line in enumerate(lines)]
    assert network_of(noisy).topology_score(lines).similarity == 1


@pytest.mark.filterwarnings("ignore::hyperspy_stereo.runtime.warning_classes.RecordedWarning")
def test_lines_at_wrong_places_score_below_cut_ones():
    truth = random_lines(1)
    cut = network_of(DAMAGE["cut"](truth, 12)).topology_score(truth)
    assert cut.f1 > 0.98 and 0.7 < cut.similarity < 0.9 and cut.chance < 0.2
    assert cut.interval[0] < cut.similarity < cut.interval[1]
    for signs in ((1, 1, 0), (1, 1, -1), (-1, -1, 1)):
        moved = [150 + (line - 150) * signs for line in truth]
        assert network_of(moved).topology_score(truth).similarity < 0.5


def test_a_rotated_network_scores_one_against_its_lines_in_either_frame():
    network = network_of(random_lines(0)).replaced(to_scan=[[0.8, -0.6, 50], [0.6, 0.8, -20]])
    in_scan = network.split_by_line(network.points_in_scan)
    for reference in (network, network.lines, in_scan):
        assert network.topology_score(reference).similarity == 1


@pytest.mark.parametrize(
    ("reference", "doubt"),
    [
        (random_lines(5), "same field"),
        (
            [1e4 * line for line in random_lines(0)],
            "in nm: the lines span 2.. nm, and the ref.* µm",
        ),
    ],
    ids=["another field", "other units"],
)
def test_a_reference_that_does_not_fit_is_doubted(reference, doubt):
    with pytest.warns(UserWarning, match=doubt):
        assert network_of(random_lines(0)).topology_score(reference).similarity < 0.1


def test_mirrored_depths_are_named():
    truth = [np.linspace((0, y, 0), (200, y, 100), 50) for y in (0, 80)]
    truth += [line * (1, 1, -1) + (0, 40, 100) for line in truth]
    with pytest.warns(UserWarning, match="mirrored"):
        network_of([line * (1, 1, -1) for line in truth]).topology_score(truth)


def test_a_network_alone_counts_its_lines_and_names_both_ways_to_a_score():
    network = network_of([ring(), np.linspace((60, 0, 0), (150, 0, 0)), ring() + 200])
    text = repr(network.topology_score())
    assert f"{len(network.line_table())} lines in 2 connected pieces" in text
    assert "topology_score(reference)" in text and "scan, pair or map" in text
    empty = network.keep(np.zeros(len(network.points), bool))
    assert "no lines" in repr(empty.topology_score())
    with pytest.warns(UserWarning, match="The network has no lines"):
        assert empty.topology_score(network).similarity == 0


def test_the_tolerance_can_be_given():
    truth = random_lines(0)
    shifted = network_of([line + np.array([8, 0, 0]) for line in truth])
    assert shifted.topology_score(truth, tolerance=(12, 40)).similarity == 1
    with pytest.raises(ValueError, match="two distances"):
        shifted.topology_score(truth, tolerance=3)
