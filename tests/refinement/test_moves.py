"""Each move of the search undoes the error that it is for, and none makes the objective worse."""

from dataclasses import replace
from itertools import pairwise, product

import numpy as np
import pytest

from hyperspy_stereo.engines.refinement.chain import Steps, log_evidence_of, posterior_of
from hyperspy_stereo.engines.refinement.curves import Curve
from hyperspy_stereo.engines.refinement.moves.depth_table import depth_table
from hyperspy_stereo.engines.refinement.moves.foil_fit import with_centred_band, with_fitted_foil
from hyperspy_stereo.engines.refinement.moves.sideways import moved_sideways
from hyperspy_stereo.engines.refinement.objective import CORRELATED_POSITIONS


def depth_errors(scene, track):
    return track.depths - np.interp(track.nodes[:, 0], *scene.curve.path.T[::2])


def true_state(scene, points=None):
    state = scene.search(scene.points if points is None else points).state
    (track,) = state.tracks
    ones = np.ones_like(track.orders)
    return state.changed(tracks=[replace(track, orders=ones, vectors=0 * ones)])


def finished(search):
    for stage in search.stages:
        stage()
    return search.state


def test_the_chain_agrees_with_a_sum_over_all_its_paths():
    rng = np.random.default_rng(0)
    n_nodes, shape = 3, (2, 2, 5)  # orders, courses, levels
    log_likelihood = rng.normal(size=(n_nodes, 2, 5))
    rise, std = rng.uniform(-0.5, 0.5, (2, 2)), np.full((2, 2), 1.4)
    steps = Steps(rise, std, np.array([0.3, 0.7]), np.array([0.2, 0.4]), np.array([0.05, 0.1]))

    def transition(k, before, after):
        course = steps.turn[k] * steps.courses[after[1]]
        course += (1 - steps.turn[k]) * (before[1] == after[1])
        deviation = (after[2] - before[2] - rise[k, after[1]]) / 1.4
        level = np.exp(-(deviation**2) / 2) / (np.sqrt(2 * np.pi) * 1.4)
        kept = (before[0] == after[0]) * course * level
        return (1 - steps.jump[k]) * kept + steps.jump[k] * steps.courses[after[1]] / 10

    weights = np.zeros_like(log_likelihood)
    for path in product(np.ndindex(shape), repeat=n_nodes):
        visited = range(n_nodes), *np.transpose(path)[::2]
        weight = steps.courses[path[0][1]] / 10 * np.exp(log_likelihood[visited].sum())
        weights[visited] += weight * np.prod([transition(k, *path[k : k + 2]) for k in (0, 1)])
    total = weights[0].sum()
    assert log_evidence_of(log_likelihood, steps) == pytest.approx(np.log(total))
    np.testing.assert_allclose(posterior_of(log_likelihood, steps).states, weights / total)


@pytest.mark.slow
@pytest.mark.parametrize("sense", [1, -1])
def test_a_line_at_a_wrong_depth_gets_its_height_and_its_sign(scene, sense):
    state = finished(scene.search(scene.points[::sense] - (0, 0, 22)))
    (track,) = state.tracks
    face_errors = state.model.foil.faces(track.nodes)[1] - scene.model.foil.bottom[0]
    assert np.median(np.abs(depth_errors(scene, track) - face_errors)) < 2.2  # nm, one level
    assert (track.orders == sense).all()


def table_of_true_line(scene):
    state = true_state(scene)
    (prior,) = state.problem.priors
    return state, prior, depth_table(state, 0, np.ones_like(prior.log_density))


def test_no_depth_explains_more_than_there_is(scene):
    state, _, table = table_of_true_line(scene)
    window, pooling = state.window(0)
    everything = np.square(window.residual).sum(axis=1) @ pooling / (2 * CORRELATED_POSITIONS)
    assert (table.log_likelihood.max(axis=(1, 2)) <= everything).all()


def test_the_evidence_for_a_face_does_not_depend_on_where_the_levels_lie(scene):
    state, prior, table = table_of_true_line(scene)
    foil, evidence = state.model.foil, []
    for move in np.linspace(0, prior.spacing, 5):
        bottom = foil.bottom + move * (foil.degrees == 0)
        evidence.append(log_evidence_of(table.at(prior, bottom), prior.steps))
    assert np.ptp(evidence) < 0.5


def test_a_wrong_exit_face_is_found(scene):
    # Contrast gives only the height of a line above that face, so its depth must be known.
    search = scene.search(scene.points, exit_face=82.0, sigma=8.0)
    state = finished(search)
    faces = state.model.foil.faces(state.tracks[0].nodes)[1]
    assert np.abs(faces - scene.model.foil.bottom[0]).mean() < 3


def test_a_line_moves_sideways_onto_its_image(scene):
    state = true_state(scene, scene.points + np.array([0, 1.5, 0]))
    for _ in range(2):
        state = state.changed(tracks=[moved_sideways(state, 0)])
    x, y, _ = state.tracks[0].nodes.T
    assert np.median(np.abs(y - np.interp(x, *scene.curve.path.T[:2]))) < 0.4


def test_a_misplaced_band_is_centred(scene):
    state = true_state(scene)
    foil = state.model.foil
    state = state.changed(model=state.model.with_foil(bending=2.4 * (foil.degrees == 0)))
    state = with_centred_band(state)
    assert abs(state.model.foil.bending[0]) < 1
    assert abs(with_fitted_foil(with_fitted_foil(state)).model.foil.bending[0]) < 0.3


@pytest.mark.parametrize("side", [-1, 1])
def test_an_edge_of_the_band_is_not_left_as_its_middle(scene, side):
    state = true_state(scene)
    at_edge = side * 1e3 * state.model.row.band_width / 2 * (state.model.foil.degrees == 0)
    state = with_centred_band(state.changed(model=state.model.with_foil(bending=at_edge)))
    assert abs(state.model.foil.bending[0]) < 1


def test_the_true_vector_is_chosen_and_no_step_is_worse(scene):
    search, objectives = scene.search(scene.points), []
    accept = search.accept

    def recorded(proposal):
        is_accepted = accept(proposal)
        objectives.append(search.state.objective)
        return is_accepted

    search.accept = recorded
    state = finished(search)
    assert (state.tracks[0].vectors == 0).all() and state.split_width == 0
    assert all(later <= earlier for earlier, later in pairwise(objectives))
    assert not search.accept(state.changed(tracks=[state.tracks[0].moved(down=15.0)]))


@pytest.mark.slow
@pytest.mark.parametrize("is_joined_by_hand", [False, True])
def test_two_lines_that_were_traced_as_one_are_cut_unless_a_user_joined_them(
    scene, is_joined_by_hand
):
    path, middle = scene.curve.path, len(scene.curve.path) // 2
    first = Curve(path[: middle + 1], scene.curve.burgers)
    second = Curve(path[middle:], -scene.curve.burgers)
    joins = [path[middle, :2]] if is_joined_by_hand else []
    search = scene.search(scene.points, seen=scene.views_of(first, second), joins=joins)
    (track,) = finished(search).tracks
    assert track.is_cut.sum() == (not is_joined_by_hand)
    assert search.posteriors[0].jumps.sum() > 0.5
    if not is_joined_by_hand:
        assert track.orders[[0, -1]].tolist() == [1, -1]
