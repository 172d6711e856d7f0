"""Copies of lines from several directions become one network, on exact lines."""

from dataclasses import replace

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.joint_fit.adjustment import adjust_poses
from hyperspy_stereo.engines.joint_fit.matching import Copies, match_lines, triangulated
from hyperspy_stereo.engines.joint_fit.merging import merge_lines
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.joint_fit.small_loops import set_loops_aside
from hyperspy_stereo.geometry.polyline import arc_length, evenly

UP, TILTED = np.array([0, 0, 1.0]), np.array([np.sin(0.4), 0, np.cos(0.4)])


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


def test_a_loop_stays_closed():
    angles = np.linspace(0, 2 * np.pi, 40)
    loop = 25 * np.column_stack([np.cos(angles), np.sin(angles), 0 * angles])
    loop[-1] = loop[0]
    merged = merge_lines([copies([loop]), copies([loop[::-1]], TILTED)], False)
    (line,) = merged.indices
    np.testing.assert_allclose(*merged.points[line[[0, -1]]], atol=1e-6)


def test_a_small_loop_is_kept_once_where_two_scans_agree():
    angles = np.linspace(0, 2 * np.pi, 13)
    ring = 6 * np.column_stack([np.cos(angles), np.sin(angles), 0 * angles])
    line = path((-80, 40, 0), (80, 40, 0))
    first = copies([line, ring + 12 * UP])
    second = copies([ring - 9 * TILTED, ring + np.array([60, 0, 0])], TILTED)
    (others,), loops = set_loops_aside([first, second], 3.0)
    np.testing.assert_array_equal(others.points, line)
    centres = [loop.points[1:].mean(axis=0) for loop in loops]
    np.testing.assert_allclose(centres, [(0, 0, 0), (60, 0, 0)], atol=3)


@pytest.mark.slow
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
