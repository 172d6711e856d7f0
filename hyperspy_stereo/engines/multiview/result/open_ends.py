"""Where the network of a series does not conserve b, within the crystal that all its scans show."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.chosen_area import is_in_chosen_area, list_outlines
from hyperspy_stereo.lines.series.nodes import can_add_up, find_nodes, likeliest_vectors
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.record import is_by_geometry, series_of

FADING_NM = 15.0  # from a face, within which a line may just have faded
UNSEEN_NM = 20.0  # from a face, beyond which a line that ends on it must show
MAX_UNSEEN_VISIBILITY = 0.1
MAX_EXCESS = 1e-4  # of the indices of vectors that add up
OUTLINE_MARGIN_PX = 3.0


def find_open_ends(
    network: LineSet, clearance: np.ndarray, masks: Sequence[np.ndarray]
) -> np.ndarray:
    """Return which points (N,) are ends at which b is not conserved.

    The points are `clearance` (N,) nm within the nearer face. `masks` tell in which pixels of each
    recording lines were sought.
    """
    assert network.burgers is not None
    is_interior = (clearance > FADING_NM) | _find_prolonged(network, clearance)
    for positions, mask in zip(series_of(network).positions.swapaxes(0, 1), masks, strict=True):
        last_pixel = np.array(mask.shape[::-1]) - 1
        is_interior &= ((positions > 0) & (positions < last_pixel)).all(axis=1)
        is_interior &= nearest_values(mask, positions)

    if outlines := list_outlines(network):  # a line that ends on one goes on beyond it
        for shift in OUTLINE_MARGIN_PX * np.array([(1, 0), (-1, 0), (0, 1), (0, -1)]):
            is_interior &= is_in_chosen_area(series_of(network).positions + shift, outlines)
    likeliest = likeliest_vectors(network)
    is_open = np.zeros(len(network.points), bool)
    for node in find_nodes(network):
        lacks_arm = node.n_branches == 1 or is_unbalanced(node.excess(likeliest))
        if node.n_branches > 2 and is_by_geometry(network):  # no fit has balanced its unsure arms
            outwards = node.senses[:, None] * vectors_up_to_sign(network, node.points)
            has_open_sign = np.isnan(network.burgers[node.points, 0])
            lacks_arm = not (np.isnan(outwards).any() or can_add_up(outwards, has_open_sign))
        is_contradiction = node.n_branches > 2 and is_unbalanced(node.excess(network.burgers))
        ends = node.points[node.senses != 0]
        is_open[ends] = is_contradiction or (lacks_arm and is_interior[ends[0]])
    return is_open


def _find_prolonged(network: LineSet, clearance: np.ndarray) -> np.ndarray:
    """Return which points (N,) are ends that reach a face only by a stretch that no scan shows."""
    visibility = series_of(network).visibility
    is_unseen = np.fmax.reduce(visibility, axis=1) < MAX_UNSEEN_VISIBILITY
    is_prolonged = np.zeros(len(clearance), bool)
    for line in network.split_by_line(np.arange(len(clearance))):
        for inwards in (line, line[::-1]):
            last_seen = inwards[is_unseen[inwards].argmin()]
            is_prolonged[inwards[0]] = clearance[last_seen] > UNSEEN_NM
    return is_prolonged


def is_unbalanced(excess: np.ndarray) -> bool:
    """Return whether the sum of some vectors is known, and is not zero."""
    return bool((np.abs(excess) > MAX_EXCESS).any())
