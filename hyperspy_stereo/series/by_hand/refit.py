"""Fits corrected lines to all scans or images of their series again.

The user has decided which lines there are and where they meet, so that only courses and vectors are
fitted. The foil, the poses and the imaging stay as the series has found them.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import LOOSE, Arm, resample
from hyperspy_stereo.engines.joint_fit.joint.evidence import Evidence
from hyperspy_stereo.engines.joint_fit.joint.start import suggest_vector
from hyperspy_stereo.engines.joint_fit.joint.state import JointState, Simulation
from hyperspy_stereo.engines.joint_fit.joint_search import JointSearch
from hyperspy_stereo.engines.joint_fit.moves.ends import settle_arm
from hyperspy_stereo.engines.joint_fit.moves.geometry import fit_courses
from hyperspy_stereo.engines.joint_fit.result.assembly import assemble_network
from hyperspy_stereo.engines.joint_fit.result.image_calibration import image_calibration
from hyperspy_stereo.engines.joint_fit.result.probabilities import temper, vector_probabilities
from hyperspy_stereo.engines.joint_fit.result.segments import Segment, find_given
from hyperspy_stereo.engines.joint_fit.result.stored_fit import StoredFit, posed_images_of
from hyperspy_stereo.engines.joint_fit.topology.fixed_nodes import choose_vectors
from hyperspy_stereo.engines.light_field.by_hand.junctions import with_end_at
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.engines.multiview.reconstruction import refit_lines
from hyperspy_stereo.engines.multiview.result.of_geometry import (
    assemble_on_images,
    list_named_segments,
)
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImage
from hyperspy_stereo.engines.multiview.visibility.judging import CLEAR_LOG_ODDS
from hyperspy_stereo.engines.multiview.visibility.naming import name_vectors
from hyperspy_stereo.engines.refinement.result import match_of_fit
from hyperspy_stereo.geometry.polyline import loop_diameter
from hyperspy_stereo.lines.contrast_match import Match
from hyperspy_stereo.lines.loops import MAX_DIAMETER_PX
from hyperspy_stereo.lines.record.labels import labels_of, set_labels, with_new_labels
from hyperspy_stereo.lines.record.signs import withhold_doubted_signs
from hyperspy_stereo.lines.record.void_depths import has_void_depths
from hyperspy_stereo.lines.series.depthless import lacks_depth, require_depths
from hyperspy_stereo.lines.series.findings import LOOPS, Role, line_roles
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.nodes import find_nodes, likeliest_vectors
from hyperspy_stereo.lines.series.poses import measure_offsets, scan_poses
from hyperspy_stereo.lines.series.record import Choice, choices_of, series_of
from hyperspy_stereo.lines.series.verdicts import (
    EXTINCT,
    SHOWN,
    Verdict,
    measured_verdicts,
    verdicts_by_hand,
)
from hyperspy_stereo.runtime.progress import counted
from hyperspy_stereo.runtime.solvers import skip_if_solver_fails
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.series.by_hand.overruling import with_verdicts
from hyperspy_stereo.signals.results.network import DislocationNetwork

STEPS_PER_ROUND = (2, 2, 0)  # of the courses, after each choice of the vectors
MAX_EXTENSION_NM = 6.0  # of an end towards a face; more would restore what the user has cut off
NO_LINES = "There are no lines to refine: draw one, or call undo()."
NOT_BY_CONTRAST = (
    "These lines are those of matched pairs, as the contrast of their images cannot improve them "
    "or name their vectors. Your corrections hold without refine()."
)


class _Stretch(NamedTuple):
    """The indices of the `points` of a line between two nodes, and the numbers of those."""

    points: np.ndarray
    ends: tuple[int, int]


def is_by_parallax(network: DislocationNetwork) -> bool:
    """Return whether lines are the matched pairs on which version 0.6 could fall back."""
    return SeriesMetadata(network).courses == "parallax"


def stored_fit_of(network: DislocationNetwork) -> StoredFit:
    """Return what the network of a series keeps of its fit, or say why it cannot be refined."""
    arrays = series_of(network, "refine")._fit_arrays
    if not arrays:
        raise ValueError(
            "These lines do not keep the fit of their series: they were read from .csv or .vtp, or "
            'saved by version 0.4. Call reconstruct_series() again, and save its result as ".npz".'
        )
    if scan_poses(network) is None:
        raise ValueError(
            "The depths of these lines were rescaled, so that they no longer fit their scans. "
            "Call reconstruct_series() with the right angle."
        )
    if is_by_parallax(network):
        raise ValueError(NOT_BY_CONTRAST)
    return StoredFit(arrays)


@one_blas_thread()
def refit_network(
    network: DislocationNetwork, cores: Sequence[ScanCores] = ()
) -> DislocationNetwork:
    """Return the lines after a fit, with their numbers, their junctions and the vectors by hand.

    A line on which another ends is split there. `cores` are the volumes of all scans, in nm;
    images have none.
    """
    series, stored = series_of(network, "refine"), stored_fit_of(network)
    if network.n_lines == 0:
        raise ValueError(NO_LINES)
    points, stretches = stored.points_of(network), _split_at_nodes(network)
    max_diameter = MAX_DIAMETER_PX * stored.views[0].step
    is_loop = [loop_diameter(points[each.points]) < max_diameter for each in stretches]
    fitted = [each for each, is_small in zip(stretches, is_loop, strict=True) if not is_small]

    search = JointSearch(_with_arms(stored.restore_state(cores), network, points, fitted))
    search.spares_settled_arms = False
    is_by_hand = choices_of(series) == Choice.HAND
    is_fixed = is_by_hand[[each.points[0] for each in fitted]]
    for n_steps in counted(STEPS_PER_ROUND, "Fitting", show=False):
        with skip_if_solver_fails("choose the vectors"):
            search.state = choose_vectors(search.state, search.weigh_arms(), is_fixed)
        for _ in range(n_steps):
            search.state = fit_courses(search.state)

    segments = _describe_arms(search.state, search.weigh_arms(), network, fitted, is_fixed)
    for number in np.flatnonzero(is_loop).tolist():
        own = stretches[number].points
        sigma = network.sigma[own] / stored.units_per_nm(network)
        loop = Segment.without_vector(search.state, points[own], sigma, network.confidence[own])
        segments.insert(number, replace(loop, burgers=np.asarray(network.burgers)[own[0]]))

    result = assemble_network(
        network, search.state, stored, segments, series.images, series.agreement, series.prediction
    )
    before = SeriesMetadata(network).explained
    SeriesMetadata(result).note(explained_before=before)
    return _hand_on_decisions(network, result, stretches)


def refit_geometry(network: DislocationNetwork) -> DislocationNetwork:
    """Like `refit_network`, by the parallax and the visibility of the lines in their images."""
    series = series_of(network, "refine")
    require_depths(network, "refine()")
    record = SeriesMetadata(network)
    posed = posed_images_of(series)
    if network.n_lines == 0:
        raise ValueError(NO_LINES)
    points = posed.points_of(network)
    stretches = _split_at_nodes(network)
    geometry = refit_lines(
        list(map(PosedImage.as_recorded, posed.images, record.names, strict=True)),
        np.array([image.camera for image in posed.images]),
        posed.groups,
        posed.faces,
        [points[stretch.points] for stretch in stretches],
        posed.working_pixel,
    )
    geometry = replace(geometry, lines=_close_nodes(geometry.lines, stretches))
    foils = [image.foil for image in posed.images]
    modes = [image.mode for image in posed.images]
    named = name_vectors(geometry, foils, modes, posed.crystal_to_foil, may_cut=False)
    segments = list_named_segments(geometry, named, posed.images[0].step, record.min_probability)

    junctions = _junction_probabilities(network)
    is_depthless = lacks_depth(network)
    offsets = measure_offsets(network)
    measured = measured_verdicts(network)
    roles = line_roles(network)
    original = series._original_probability
    for number, stretch in enumerate(stretches):
        own, line = stretch.points, network.line_index[stretch.points[0]]
        segment = replace(segments[number], junctions=junctions[own[[0, -1]]])
        unfitted = replace(
            segment,
            points=points[own],
            sigma=network.sigma[own] * posed.pixel_size / network.pixel_size,
            confidence=float(network.confidence[own].mean()),
        )
        is_shown, is_extinct = np.isin(measured[line], SHOWN), np.isin(measured[line], EXTINCT)
        if is_depthless[own[0]]:  # a fit would make a depth up
            segment = replace(unfitted, offsets=offsets[own], trust=1.0 * (is_shown | is_extinct))
        elif roles[line] in LOOPS:  # its ring knows it better than its ridges do
            margins = CLEAR_LOG_ODDS * (1.0 * is_shown - is_extinct)
            segment = replace(
                unfitted,
                probability=(series.probability if original is None else original)[own[0]],
                burgers=np.full(3, np.nan),
                role=Role(roles[line]),
                margins=np.where(measured[line] == Verdict.OUTSIDE, np.nan, margins),
            )
        segments[number] = segment
    result = assemble_on_images(
        network, segments, named.candidates, posed, series.prediction, series._findings
    )
    return _hand_on_decisions(network, result, stretches)


def _close_nodes(lines: Sequence[np.ndarray], stretches: Sequence[_Stretch]) -> list[np.ndarray]:
    """Return fitted lines, in px, with all ends of each node at their mean position."""
    nodes = np.array([stretch.ends for stretch in stretches])
    tips = np.array([line[[0, -1]] for line in lines])
    closed = list(lines)
    for number, side in np.argwhere(nodes != LOOSE):
        position = tips[nodes == nodes[number, side]].mean(axis=0)
        sense = 1 if side else -1
        closed[number] = with_end_at(closed[number][::sense], position, 1.0)[::sense]
    return closed


def _hand_on_decisions(
    before: DislocationNetwork, after: DislocationNetwork, stretches: Sequence[_Stretch]
) -> DislocationNetwork:
    """Return the fitted stretches with their numbers and what was set by hand; record the fit."""
    series = series_of(before, "refine")
    is_by_hand = choices_of(series) == Choice.HAND
    firsts = [stretch.points[0] for stretch in stretches]
    choices = Choice.HAND * is_by_hand[firsts]
    withhold_doubted_signs(after)
    assert before.burgers is not None and after.burgers is not None
    sources = np.take(firsts, after.line_index)
    after.burgers = np.where(is_by_hand[sources, None], before.burgers[sources], after.burgers)
    after.series = replace(
        series_of(after, "refine"),
        steps=series.steps,
        chosen_by=choices[after.line_index].astype(np.uint8),
    )
    set_labels(after, with_new_labels(labels_of(before), after.n_lines), before)
    record, n_edits = SeriesMetadata(after), len(after.provenance["Stereo"].get("edits", []))
    record.note(refits=[*record.refits, n_edits])
    return with_verdicts(after, verdicts_by_hand(before)[before.line_index[firsts]])


@one_blas_thread()
def simulate_matches(network: DislocationNetwork, indices: Iterable[int]) -> tuple[Match, ...]:
    """Return the matches with some scans without a fit; lines that have no vector are left out."""
    stored, vectors = stored_fit_of(network), likeliest_vectors(network)
    stretches = [
        each for each in _split_at_nodes(network) if np.isfinite(vectors[each.points[0], 0])
    ]
    state = _with_arms(stored.restore_state(), network, stored.points_of(network), stretches)
    fits = [Simulation(state.scans[index], state.arms).fit for index in indices]
    return tuple(match_of_fit(fit, state.vectors.uvw) for fit in fits)


def _split_at_nodes(network: DislocationNetwork) -> list[_Stretch]:
    """Return the longest stretch of each line in their order, and then all others."""
    node_at = np.full(len(network.points), LOOSE)
    for number, node in enumerate(find_nodes(network)):
        if node.n_branches > 1:
            node_at[node.points] = number
    longest, others = [], []
    for line in network.split_by_line(np.arange(len(network.points))):
        stops = np.union1d(line[[0, -1]], line[node_at[line] != LOOSE])
        stretches = [
            _Stretch(np.arange(first, last + 1), (int(node_at[first]), int(node_at[last])))
            for first, last in pairwise(stops)
        ]
        stretches.sort(key=lambda stretch: -len(stretch.points))
        longest += stretches[:1]
        others += stretches[1:]
    return [*longest, *others]


def _junction_probabilities(network: DislocationNetwork) -> np.ndarray:
    """Return the probability (N,) of a junction at each point; one made by hand is certain."""
    series = series_of(network, "refine")
    junctions = np.zeros(len(network.points))
    for node in find_nodes(network):
        if node.n_branches > 1:  # two lines stay connected where a third was deleted
            junctions[node.points] = series.junctions[node.points].max() or node.n_branches > 2
    return junctions


def _with_arms(
    state: JointState,
    network: DislocationNetwork,
    points: np.ndarray,
    stretches: Sequence[_Stretch],
) -> JointState:
    """Return a state with an arm for each stretch, which begins with its earlier vector if any."""
    arms, earlier = [], likeliest_vectors(network)
    for stretch in stretches:
        arm = Arm(resample(points[stretch.points]), 0, stretch.ends, state.split_width)
        is_earlier = np.isclose(state.vectors.uvw, earlier[stretch.points[0]]).all(axis=1)
        vector = int(is_earlier.argmax()) if is_earlier.any() else suggest_vector(state, arm)
        arms.append(settle_arm(state, replace(arm, vector=vector), MAX_EXTENSION_NM))
    return state.with_arms(arms)


def _describe_arms(
    state: JointState,
    evidence: Sequence[Evidence],
    before: DislocationNetwork,
    stretches: Sequence[_Stretch],
    is_fixed: np.ndarray,
) -> list[Segment]:
    """Return the segment of each arm, which was one of some `stretches` of the network before."""
    series = series_of(before, "refine")
    min_probability = SeriesMetadata(before).min_probability
    cores = state.scans[0].cores
    calibration = image_calibration() if cores is None else cores.cores.calibration
    probability = vector_probabilities(state, evidence, calibration, is_fixed)
    has_texture = SeriesMetadata(before).registered_by == "texture"
    probability = temper(probability, calibration, has_texture and not has_void_depths(before))
    for number, arm in enumerate(state.arms):
        # The series has chosen one vector on both sides of a touch; here each side stands alone.
        earlier = series.probability[stretches[number].points[0]]
        if (earlier[arm.vector] >= min_probability and earlier.argmax() == arm.vector) or (
            is_fixed[number] and earlier.max() > probability[number].max()
        ):
            probability[number] = earlier
    certainty = np.where(is_fixed, 1.0, probability.max(axis=1))
    is_given = is_fixed | find_given(state.arms, state.vectors.uvw, certainty, min_probability)

    junctions = _junction_probabilities(before)
    segments = []
    for number, (arm, stretch) in enumerate(zip(state.arms, stretches, strict=True)):
        whole = Segment.of_arm(state, arm, evidence[number], probability[number], calibration)
        at_ends = junctions[stretch.points[[0, -1]]]
        segments.append(whole.along(state, arm, is_given[number], at_ends))
    return segments
