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


@pytest.mark.slow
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
