"""The joint fit on a junction under three reflections, whose views the model itself has made."""

from contextlib import suppress
from dataclasses import replace

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.engines.joint_fit.joint import workers
from hyperspy_stereo.engines.joint_fit.joint.arms import LEAVING, LOOSE, Arm, ends_by_node, resample
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.joint_search import EXIT, JointSearch
from hyperspy_stereo.engines.joint_fit.moves.ends import choose_relaxation
from hyperspy_stereo.engines.joint_fit.moves.face_search import search_face
from hyperspy_stereo.engines.joint_fit.moves.geometry import fit_geometry
from hyperspy_stereo.engines.joint_fit.moves.shift_search import search_shifts
from hyperspy_stereo.engines.joint_fit.moves.splitting import choose_split_width
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.joint_fit.result.segments import _join_contacts
from hyperspy_stereo.engines.joint_fit.seeking import seeker
from hyperspy_stereo.engines.joint_fit.topology.meetings import MAX_GROUPS, Ends
from hyperspy_stereo.engines.joint_fit.topology.pieces import Piece
from hyperspy_stereo.engines.joint_fit.topology.zipping import zip_arms
from hyperspy_stereo.engines.light_field.calibration import calibration_from_text
from hyperspy_stereo.runtime import threads
from tests.series.modelled_series import (
    ARMS,
    NODE,
    REFLECTIONS,
    STEP,
    VECTORS,
    junction,
    network_of,
    number_of,
    record,
    segments_of,
)


def distance_from_truth(state, truth):
    """Return the median distance of the worst true arm from the fitted ones, nm."""
    tree = cKDTree(np.vstack([resample(arm.points, 0.5) for arm in state.arms]))
    return max(np.median(tree.query(arm.points)[0]) for arm in truth.arms)


def lowered(arms, nm):
    return [replace(arm, points=arm.points + np.array([0, 0, nm])) for arm in arms]


def shifted(state, x, y):
    *others, last = state.scans
    pose = last.pose.after(Pose(np.eye(3), np.array([x, y, 0])))
    return replace(state, scans=[*others, replace(last, pose=pose)]).with_faces(state.faces)


def assert_is_the_junction(state):
    (ends,) = ends_by_node(state.arms).values()
    outwards = [VECTORS.outwards(state.arms[number].vector, side) for number, side in ends]
    assert sorted(outwards) == sorted(map(number_of, ARMS))
    assert len(state.arms) == 3 and all(LEAVING in arm.ends for arm in state.arms)
    assert distance_from_truth(state, junction()) < 2


@pytest.mark.parametrize(("name", "n_perfect", "n_locks"), [("Ni", 12, 6), ("Fe", 14, 0)])
def test_only_face_centred_crystals_gain_the_vectors_of_hirth_locks(name, n_perfect, n_locks):
    vectors = VectorSet(FoilOrientation(name, (0, 0, 1), (2, 0, 0)))
    assert (len(vectors.gliding), len(vectors)) == (n_perfect, n_perfect + n_locks)


def test_lines_and_pose_return_together_and_the_node_stays_shared():
    truth = junction()
    state = shifted(truth.with_arms(lowered(truth.arms, 4)), 1.0, -1.0)
    for _ in range(5):
        state = fit_geometry(state)
    # Only depths below the faces are measured, and not the depth of the whole foil.
    heights = [each.faces.clearance(each.arms[0].points[0]) for each in (state, truth)]
    assert heights[0] == pytest.approx(heights[1], abs=2)
    in_last_scan = state.scans[2].pose.backward(state.arms[0].points[0])
    np.testing.assert_allclose(in_last_scan[:2], truth.scans[2].pose.backward(NODE)[:2], atol=1)
    assert len({tuple(arm.points[0]) for arm in state.arms}) == 1


def test_one_scan_is_a_series_too():
    state = replace(junction(), scans=junction().scans[:1], arms=lowered(junction().arms, 3))
    assert fit_geometry(state, with_imaging=True).objective < state.objective - 10


def test_an_exit_face_on_another_fringe_is_found():
    truth = junction()
    wrong = truth.faces.moved(np.outer([0, 1], [-21, 12, 0, 0, 0, 0]))
    found = search_face(truth.with_faces(replace(wrong, expected=wrong.terms)), EXIT)
    np.testing.assert_allclose(found.faces.terms, truth.faces.terms, atol=3)


def test_an_exit_face_that_its_texture_shows_stays_on_its_fringe():
    measured = junction().faces.moved(np.outer([0, 1], [-21, 0, 0, 0, 0, 0]))
    state = junction().with_faces(replace(measured, expected=measured.terms))
    assert search_face(state, EXIT).faces.departures[EXIT, 0] > 15
    assert abs(search_face(state, EXIT, is_measured=True).faces.departures[EXIT, 0]) < 15


def test_a_scan_that_has_slid_is_put_back():
    found = search_shifts(shifted(junction(), 3 * STEP, -STEP))
    np.testing.assert_allclose(found.scans[2].pose.shift, junction().scans[2].pose.shift, atol=1e-6)


@pytest.mark.parametrize("width", [0.0, 4.5])
def test_the_distance_of_the_partials_is_measured(width):
    whole = junction(width).with_arms(junction().arms)
    assert choose_split_width(whole).split_width == width


@pytest.mark.parametrize("is_relaxed", [False, True])
def test_relaxed_faces_are_recognised(is_relaxed):
    assert choose_relaxation(junction(0.0, is_relaxed)).is_relaxed == is_relaxed


def test_a_line_through_a_junction_is_cut_and_a_false_one_is_dropped():
    first, second, third = junction().arms
    through = Arm(np.vstack([first.points[:0:-1], second.points]), second.vector)
    false = Arm(resample(np.array([(15.0, 85, 20), (35, 110, 25)])), first.vector)
    search = JointSearch(junction().with_arms([through, Arm(third.points[1:], 0), false]))
    for _ in range(2):
        search.choose_topology()
    assert_is_the_junction(search.state)


def after_seeking_the_third_arm():
    search = JointSearch(junction().with_arms(junction().arms[:2]))
    search.seek_lines()
    search.choose_topology()
    return search.state


@pytest.mark.long
def test_two_rounds_mostly_find_a_missing_arm(monkeypatch):
    """The trials are random, and close the junction for about three seeds in four."""
    n_closed = 0
    for seed in range(12):
        monkeypatch.setattr(seeker, "RANDOM_SEED", seed)
        search = JointSearch(junction().with_arms(junction().arms[:2]))
        for _ in range(2):
            search.seek_lines()
            search.choose_topology()
            with suppress(AssertionError):
                assert_is_the_junction(search.state)
                n_closed += 1
                break
    assert n_closed >= 8


@pytest.mark.slow
def test_the_same_arm_is_found_with_any_number_of_threads(monkeypatch):
    results = []
    for count in (1, 3):
        monkeypatch.setattr(threads, "thread_count", lambda count=count: count)
        arms = after_seeking_the_third_arm().arms
        results.append(np.vstack([arm.points for arm in arms]))
    assert len(arms) > 2
    np.testing.assert_array_equal(*results)


def test_a_line_on_a_wrong_fringe_is_redrawn():
    first, *others = junction().arms
    wrong = lowered([replace(first, ends=(LOOSE, LEAVING))], -32)
    search = JointSearch(junction().with_arms([*wrong, *others]))
    search.redraw_lines()
    search.choose_topology()
    assert_is_the_junction(search.state)


@pytest.mark.slow
def test_a_place_that_no_contrast_closes_stays_open():
    search = JointSearch(record(junction().arms[:1]))
    for stage in (search.choose_topology, search.seek_lines, search.choose_topology):
        stage()
    (end,) = network_of(search.state).open_places()[["x", "y", "z"]].to_numpy()
    assert np.linalg.norm(end - NODE) < 10


@pytest.mark.slow
def test_a_search_that_is_left_without_lines_ends_without_any():
    search = JointSearch(record([]))
    for stage in search.stages:
        stage()
    assert segments_of(search.state) == []


def test_each_scan_measures_its_g_dot_b_also_where_that_is_zero():
    segments = segments_of(junction())
    measured = np.array([segment.g_dot_b for segment in segments])
    np.testing.assert_array_equal(measured, [REFLECTIONS @ each.burgers for each in segments])
    assert (measured == 0).any() and network_of(junction()).open_places().empty
    assert all(np.isnan(each.burgers).all() for each in segments_of(junction(), 1.0))


@pytest.mark.parametrize(("gap_nm", "n_segments"), [(1.0, 4), (25.0, 2)])
def test_lines_that_touch_share_a_node_and_keep_their_vectors(gap_nm, n_segments):
    one, other = (
        Arm(np.array([NODE - chord, NODE + chord]), number_of(uvw))
        for uvw, chord in list(ARMS.items())[:2]
    )
    segments = segments_of(record([one, *lowered([other], -gap_nm)]))
    nodes = [tuple(end) for each in segments for end in each.points[[0, -1]][each.junctions > 0]]
    assert len(segments) == n_segments and len(set(nodes)) == (n_segments == 4)
    assert len({tuple(each.burgers) for each in segments}) == 2


def test_a_stretch_that_two_lines_share_is_kept_once():
    long = Arm(resample(np.array([(-90.0, 0, 0), (90, 0, 0)])), 0)
    bent = Arm(resample(np.array([(-30.0, 40, 0), (-20, 1, 0), (20, 1, 0), (30, 40, 0)])), 1)
    lengths = [arm.length for arm in zip_arms([bent, long])]
    assert lengths == pytest.approx([40, 40, 180], abs=4)


def test_the_meetings_in_a_knot_grow_no_faster_than_its_ends():
    chords = np.random.default_rng(0).normal(0, 6, (20, 2, 3))
    even = np.zeros(len(VECTORS))
    ends = Ends([Piece(chord, even, even) for chord in chords], VECTORS)
    groups = {meeting.ends for meeting in ends.list_meetings(np.ones(40))}
    assert 40 < len(groups) <= 40 * (1 + 3 * MAX_GROUPS)


def test_the_calibration_of_weights_from_version_0_4_is_read():
    calibration = calibration_from_text('{"trust_fit": [1, 2], "sigma_scale": 0.5}')
    uncorrected = {"edge_thickness_error": 0.0, "length_factor": 1.0, "scale_error": 0.0}
    assert calibration == replace(calibration_from_text(""), sigma_scale=0.5, **uncorrected)


@pytest.mark.parametrize(
    ("gap", "certainty", "n_junctions"), [(3, 0.9, 1), (12, 0.9, 0), (3, 0.05, 0)]
)
def test_lines_meet_if_they_are_near_and_both_are_certain(gap, certainty, n_junctions):
    through = Arm(resample(np.array([[-60.0, 0, 0], [60, 0, 0]])), 0)
    below = Arm(resample(np.array([[0.0, -60, gap], [0, 60, gap]])), 1)
    calibration = calibration_from_text("")
    *_, junctions = _join_contacts([through, below], np.array([0.9, certainty]), calibration)
    assert len(junctions) == n_junctions


def test_a_line_through_a_junction_keeps_its_vector_only_where_that_is_right():
    first, second, third = junction().arms
    points = np.vstack([first.points[::-1], second.points[1:]])
    through = Arm(points, second.vector, (LEAVING, LEAVING))
    touching = replace(third, points=third.points + 0.3, ends=(LOOSE, LEAVING))
    segments = segments_of(junction().with_arms([through, touching]), min_probability=0.5)
    left, _, right = sorted(segments, key=lambda segment: segment.points[:, 0].mean())
    assert left.probability.max() < 0.5 < right.probability.max()
    assert np.isnan(left.burgers).all()
    assert right.burgers == pytest.approx(VECTORS.uvw[second.vector])


@pytest.mark.slow
def test_processes_of_a_cluster_weigh_as_threads_do(monkeypatch):
    from distributed import Client

    expected = JointSearch(junction()).weigh_arms()
    monkeypatch.setattr(workers, "MIN_WORKERS", 1)
    monkeypatch.setattr(workers, "MIN_ITEMS", 1)
    monkeypatch.delattr(type(junction()), "side_by_side")
    with Client(n_workers=1, threads_per_worker=2, dashboard_address=None):
        found = JointSearch(junction()).weigh_arms()
    for one, other in zip(found, expected, strict=True):
        np.testing.assert_allclose(one.overlap, other.overlap, atol=1e-3)
        np.testing.assert_allclose(one.traced, other.traced)
