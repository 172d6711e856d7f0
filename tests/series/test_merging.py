"""Copies of lines from several directions become one network, on exact lines."""

from dataclasses import replace

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from hyperspy_stereo.geometry.polyline import arc_length, evenly
from hyperspy_stereo.series.adjustment import adjust_poses
from hyperspy_stereo.series.arms import cut_into_arms
from hyperspy_stereo.series.linking import link_arms
from hyperspy_stereo.series.matching import Copies, match_lines, triangulated
from hyperspy_stereo.series.merging import merge_lines
from hyperspy_stereo.series.node_balance import balance_nodes
from hyperspy_stereo.series.registration import Pose

UP, TILTED = np.array([0, 0, 1.0]), np.array([np.sin(0.4), 0, np.cos(0.4)])
HALF = np.array([[1, 1, 0], [1, -1, 0], [1, 0, 1], [1, 0, -1], [0, 1, 1], [0, 1, -1]]) / 2
UVW = np.vstack([HALF, -HALF])


def path(*corners):
    return evenly(np.array(corners, float), 3.0)


def copies(lines, beam=UP, sigma=8.0):
    points = np.vstack(lines)
    index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    ones = np.ones(len(points))
    return Copies(points, np.outer(ones, beam), sigma * ones, ones, index, 5.0)


def lengths(lines):
    return [arc_length(lines.points[line])[-1] for line in lines.indices]


def test_a_tilt_corrects_the_depths_of_both_copies():
    true = path((0, 0, 0), (10, 150, 40))
    first, second = copies([true + 12 * UP]), copies([true - 9 * TILTED], TILTED)
    moved, n_views = triangulated(first, [second])
    assert n_views.mean() > 0.9
    assert np.abs(moved.points - true).max() < 5 and np.median(moved.sigma) < 5


def test_lines_that_cross_are_no_copies():
    one, other = path((0, 0, 0), (150, 0, 0)), path((40, -50, 0), (110, 50, 0))
    assert not match_lines(copies([one]), copies([other], TILTED)).is_matched.any()


def test_a_line_is_kept_once_and_continued_by_its_copy():
    first = copies([path((0, 0, 0), (0, 120, 30))])
    second = copies([path((0, 180, 45), (0, 60, 15))], TILTED)
    assert lengths(merge_lines([first, second], False)) == pytest.approx([np.hypot(180, 45)], abs=4)


def test_two_near_lines_of_one_scan_stay_two():
    dipole = [path((x, 0, 0), (x, 120, 0)) for x in (0, 6)]
    merged = merge_lines([copies(dipole), copies([path((3, -20, 0), (3, 140, 0))], TILTED)], False)
    assert len(merged.indices) == 2


def fork():
    """Each of two reflections shows two of the three arms of a node, as one line."""
    stem, node = (0, -90, 0), (0, 0, 0)
    views = (
        copies([path(stem, node, (70, 60, 20))]),
        copies([path(stem, node, (-70, 60, -9))], TILTED),
    )
    return cut_into_arms(merge_lines(views, False))


def test_copies_that_part_make_a_node():
    arms = fork()
    ((node, ends),) = arms.ends_by_node().items()
    assert len(ends) == len(arms.nodes) == 3
    closed = link_arms(arms, [], [node])
    meeting = np.array([closed.from_end(end).points[0] for end in closed.ends_by_node()[node]])
    assert (meeting == meeting[0]).all() and np.linalg.norm(meeting[0]) < 10


def odds_of(arms, outward_vectors):
    """Return log odds that are sure of a vector for the first ends of the one node."""
    log_odds = np.zeros((len(arms.nodes), len(UVW)))
    (ends,) = arms.ends_by_node().values()
    for end, number in zip(ends, outward_vectors, strict=False):
        log_odds[end // 2, (number + 6 * (end % 2)) % 12] = 12
    return ends, log_odds


def test_a_junction_gives_its_third_arm_the_vector_that_is_left():
    arms = fork()
    ends, log_odds = odds_of(arms, [0, 8])  # 1/2[110] and 1/2[-10-1]
    balance = balance_nodes(arms, log_odds, UVW)
    likeliest = UVW[balance.probability[ends[2] // 2].argmax()]
    np.testing.assert_array_equal(likeliest * (-1) ** ends[2], [0, -0.5, 0.5])


def test_lines_that_cross_with_their_own_vectors_are_linked_again():
    arms = cut_into_arms(copies([path((-80, 0, 0), (80, 0, 0)), path((0, -60, 1), (0, 60, 1))]))
    assert len(arms.nodes) == 4
    log_odds = 8.0 * (np.arange(12) == 3 * arms.origins[:, None])
    (groups,) = balance_nodes(arms, log_odds, UVW).groups.values()
    pairs = [group for group, probability in groups.items() if probability > 0.9]
    assert lengths(link_arms(arms, pairs, []).lines) == pytest.approx([160, 120], abs=0.5)


def test_a_loop_stays_closed():
    angles = np.linspace(0, 2 * np.pi, 40)
    loop = 25 * np.column_stack([np.cos(angles), np.sin(angles), 0 * angles])
    loop[-1] = loop[0]
    arms = cut_into_arms(merge_lines([copies([loop]), copies([loop[::-1]], TILTED)], False))
    (line,) = (linked := link_arms(arms, [], []).lines).indices
    np.testing.assert_array_equal(*linked.points[line[[0, -1]]])


def test_three_sets_of_parallel_lines_fix_each_other():
    rng = np.random.default_rng(0)
    directions = np.array([[1, 0, 0.4], [-0.5, 0.87, 0.4], [-0.5, -0.87, 0.4]])
    families = [
        [path(p - 150 * u, p + 150 * u) for p in rng.uniform(-90, 90, (3, 3))] for u in directions
    ]
    rotations = Rotation.from_rotvec([[0, 0, 0], [15, 0, 0], [0, 15, 0]], degrees=True).as_matrix()
    views = [copies(families[k] + families[k - 1], sigma=4.0) for k in range(3)]
    views = [
        replace(view, points=view.points @ each)
        for view, each in zip(views, rotations, strict=True)
    ]
    slid = [0 * UP, 6 * directions[0], 6 * directions[2]]  # along the lines shared with the first
    poses = [Pose(*each) for each in zip(rotations, slid, strict=True)]
    adjusted, sigmas = adjust_poses(views, poses, rotations, 0.7)
    assert max(np.linalg.norm(pose.shift) for pose in adjusted) < 1.5
    assert sigmas.max() < 3 < 5 < adjust_poses(views[:2], poses[:2], rotations[:2], 0.7)[1][1]
