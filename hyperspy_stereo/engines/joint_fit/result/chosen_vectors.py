"""A Burgers vector that the user sets, and those that follow from it at junctions."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.engines.joint_fit.result.stored_fit import StoredFit
from hyperspy_stereo.engines.multiview.result.open_ends import is_unbalanced
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImages
from hyperspy_stereo.engines.refinement.curves import unit
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.nodes import Node, find_nodes
from hyperspy_stereo.lines.series.open_signs import open_sign_vectors
from hyperspy_stereo.lines.series.poses import scan_poses
from hyperspy_stereo.lines.series.record import Choice, choices_of, scan_names, series_of
from hyperspy_stereo.lines.series.verdicts import find_allowed_vectors
from hyperspy_stereo.runtime.doubt_records import doubts_of, set_doubts
from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, report_doubts
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

MIN_COSINE = 0.9999  # between given indices and the vector that they mean
CONTRADICTION = "A vector that was set by hand is contradicted"  # begins a warning


def find_candidate(network: DislocationNetwork, uvw: ArrayLike | str) -> np.ndarray:
    """Return the Burgers vector (3,) with a label, or in the direction of some indices."""
    candidates, frame = series_of(network, "set_vector").candidates, network.crystal_frame
    if frame is None:
        raise ValueError(
            "No image of this series has a known g, so that a vector has no indices. Give the "
            "reflections to reconstruct_series()."
        )
    if isinstance(uvw, str):
        label = uvw.replace("½", "1/2").replace("⅓", "1/3").replace(" ", "")
        is_meant = np.array([frame.vector_label(each) == label for each in candidates])
    else:
        indices = np.asarray(uvw, float)
        if frame.hexagonal and indices.shape == (4,) and abs(indices[:3].sum()) < 0.02:
            indices = np.append(indices[:2] - indices[2], indices[3])
        is_meant = np.zeros(len(candidates), bool)
        if indices.shape == (3,) and np.isfinite(indices).all():
            is_meant = unit(candidates) @ unit(indices) > MIN_COSINE
    if not is_meant.any():
        labels = [frame.vector_label(each) for each in candidates if is_positive(each)]
        raise ValueError(
            f"{uvw!r} is no Burgers vector of {frame.name}. Give the indices or the label of one "
            f"of {', '.join(labels)}, with the sign that holds for the arrow of the line."
        )
    return candidates[is_meant.argmax()]


def with_vector(network: DislocationNetwork, line: int, uvw: np.ndarray) -> DislocationNetwork:
    """Return a network in which a line has a vector by hand; see `apply_conservation`."""
    assert network.burgers is not None
    series = series_of(network)
    result, is_of_line = network.replaced(), network.line_index == line
    result.burgers = np.where(is_of_line[:, None], uvw, network.burgers)
    choices = np.where(is_of_line, Choice.HAND, choices_of(series)).astype(np.uint8)
    result.series = replace(series, chosen_by=choices)
    return result


def apply_conservation(network: DislocationNetwork) -> None:
    """Derive anew what follows from the vectors by hand, and mark and warn of contradictions."""
    assert network.burgers is not None
    choices = choices_of(series_of(network)).copy()
    is_derived = choices == Choice.CONSERVATION
    choices[is_derived] = Choice.FIT
    network.burgers = np.where(is_derived[:, None], np.nan, network.burgers)
    network.series = replace(series_of(network), chosen_by=choices if choices.any() else None)

    # Where only two lines meet, a third is missing, so that nothing follows.
    junctions = [node for node in find_nodes(network) if node.n_branches > 2]
    contradicted: list[Node] = []
    while (index := _next_decided(junctions, network.burgers, choices)) is not None:
        node = junctions.pop(index)
        if not _balance(network, node, choices):
            contradicted.append(node)
    mark_open_ends(network)
    _warn_of_contradictions(network, contradicted)


def _next_decided(junctions: list[Node], burgers: np.ndarray, choices: np.ndarray) -> int | None:
    """Return a junction that a choice by hand has reached, with one unknown end at most."""
    for index, node in enumerate(junctions):
        is_unknown = np.isnan(burgers[node.points, 0])
        if choices[node.points].any() and is_unknown.sum() <= 1 and node.senses[is_unknown].all():
            return index
    return None


def _balance(network: DislocationNetwork, node: Node, choices: np.ndarray) -> bool:
    """Give the unknown line of a junction its vector; return whether b is then conserved."""
    assert network.burgers is not None
    excess = node.excess(np.nan_to_num(network.burgers))
    unknown = np.flatnonzero(np.isnan(network.burgers[node.points, 0]))
    if len(unknown) == 0:
        return not is_unbalanced(excess)
    point = node.points[unknown[0]]
    line = network.line_index[point]
    is_of_line = network.line_index == line
    # A line keeps the ±b that it has, and no line gets a vector that its verdicts exclude.
    candidates = series_of(network).candidates[find_allowed_vectors(network)[line]]
    unsigned = open_sign_vectors(network, np.array([point]))
    if np.isfinite(unsigned).all():
        candidates = np.vstack([unsigned, 0.0 - unsigned])
    for candidate in candidates:
        if not is_unbalanced(excess + node.senses[unknown[0]] * candidate):
            network.burgers[is_of_line] = candidate
            choices[is_of_line] = Choice.CONSERVATION
            return True
    return False


def _warn_of_contradictions(network: DislocationNetwork, junctions: list[Node]) -> None:
    """Record the present contradictions in place of the earlier ones, and warn of the new ones."""
    series, labels = network.series, np.array(labels_of(network))[network.line_index]
    assert series is not None and network.burgers is not None
    messages = [
        f"{CONTRADICTION}: b is not conserved at the junction of the lines "
        f"{', '.join(map(str, labels[node.points]))}. Check the sign against the arrow of the "
        "line. If it is right, refine() chooses the other vectors anew."
        for node in junctions
    ]
    expected = network.burgers @ series.reflections.T
    is_by_hand = choices_of(series) == Choice.HAND
    for point, scan in np.argwhere(is_by_hand[:, None] & (abs(expected - series.g_dot_b) > 0.5)):
        messages.append(
            f"{CONTRADICTION}: it gives line {labels[point]} g·b = {expected[point, scan]:g} under "
            f"{scan_names(network)[scan]}, where {series.g_dot_b[point, scan]:g} was measured."
        )
    code, earlier = DoubtCode.VECTOR_CONTRADICTED, doubts_of(network)
    present = [Doubt(text, ImageQualityWarning, code) for text in messages]
    holding = [doubt for doubt in earlier if doubt in present or doubt.code != code]
    set_doubts(network, [*holding, *present])
    report_doubts(doubt for doubt in present if doubt not in earlier)


def mark_open_ends(network: LineSet) -> None:
    """Set ``series.is_open`` anew, if the network still knows its foil."""
    series = network.series
    if series is None or scan_poses(network) is None:
        return
    if series._fit_arrays:
        is_open = StoredFit(series._fit_arrays).find_open_ends(network)
    elif series._posed_arrays:
        is_open = PosedImages.of_series(series).find_open_ends(network)
    else:
        return
    network.series = replace(series, is_open=is_open)
