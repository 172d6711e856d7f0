"""Lines that touch share a node, also if both keep their vectors."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.joint.arms import LEAVING, Arm, ends_by_node
from hyperspy_stereo.engines.joint_fit.topology.linking import lead_to

MAX_GAP_NM = 9.0
DEPTH_WEIGHT = 0.6  # in that gap
MIN_NODE_DISTANCE_NM = 16.0  # nearer contacts are one
END_POINTS = 4  # a contact within so many points of an end is at that end


class Contact(NamedTuple):
    """A place at which arms meet or may meet, each by its number and the index of its point."""

    members: tuple[tuple[int, int], ...]
    point: np.ndarray
    gap: float  # nm between the arms; 0 in a junction of the fit


def find_contacts(arms: Sequence[Arm]) -> list[Contact]:
    """Return the junctions of some arms with fine steps, and all other places where they touch."""
    if not arms:
        return []
    nodes = {
        node: [(number, side * (len(arms[number].points) - 1)) for number, side in ends]
        for node, ends in ends_by_node(arms).items()
    }
    contacts = [_describe(arms, members, 0.0) for members in nodes.values() if len(members) > 2]
    points = np.vstack([arm.points for arm in arms]) * (1, 1, DEPTH_WEIGHT)
    owners = np.repeat(np.arange(len(arms)), [len(arm.points) for arm in arms])
    indices = np.arange(len(points)) - np.searchsorted(owners, owners)
    pairs = cKDTree(points).query_pairs(MAX_GAP_NM, output_type="ndarray")
    gaps = np.linalg.norm(points[pairs[:, 0]] - points[pairs[:, 1]], axis=1)
    order = np.argsort(gaps, kind="stable")
    closest = order[np.sort(np.unique(owners[pairs[order]], axis=0, return_index=True)[1])]
    for pair, gap in zip(pairs[closest], gaps[closest], strict=True):
        one, other = (_members_at(arms, nodes, int(owners[n]), int(indices[n])) for n in pair)
        members = [*one, *other]
        is_taken = any(member in contact.members for contact in contacts for member in members)
        if not one or not other or is_taken or {n for n, _ in one} & {n for n, _ in other}:
            continue
        contact = _describe(arms, members, float(gap))
        distances = [np.linalg.norm(contact.point - each.point) for each in contacts]
        if (
            len(_branches(arms, members)) > 2
            and min(distances, default=np.inf) > MIN_NODE_DISTANCE_NM
        ):
            contacts.append(contact)
    return contacts


def join_at(arms: Sequence[Arm], contacts: Sequence[Contact]) -> tuple[list[Arm], list[int]]:
    """Cut arms at contacts, whose numbers become those of the nodes; return the origins too."""
    node_at = {member: node for node, each in enumerate(contacts) for member in each.members}
    joined, origins = [], []
    for number, arm in enumerate(arms):
        stops = {0: arm.ends[0], len(arm.points) - 1: arm.ends[1]}
        stops = {index: end + len(contacts) * (end >= 0) for index, end in stops.items()}
        stops |= {index: node for (owner, index), node in node_at.items() if owner == number}
        for first, last in pairwise(sorted(stops)):
            points = arm.points[first : last + 1]
            for node in (stops[first], stops[last]):
                if 0 <= node < len(contacts):
                    points = lead_to(points, contacts[node].point)
                points = points[::-1]
            joined.append(replace(arm, points=points, ends=(stops[first], stops[last])))
            origins.append(number)
    return joined, origins


def _members_at(
    arms: Sequence[Arm], nodes: dict[int, list[tuple[int, int]]], number: int, index: int
) -> list[tuple[int, int]]:
    """Return a point of an arm, or the end near it with all that meet there; none if it leaves."""
    last = len(arms[number].points) - 1
    if END_POINTS <= index <= last - END_POINTS:
        return [(number, index)]
    side = int(2 * index > last)
    end = arms[number].ends[side]
    return [] if end == LEAVING else nodes.get(end, [(number, side * last)])


def _branches(arms: Sequence[Arm], members: Sequence[tuple[int, int]]) -> list[np.ndarray]:
    paths = [arms[number].points[index::sense] for number, index in members for sense in (1, -1)]
    return [path for path in paths if len(path) > 1]


def _describe(arms: Sequence[Arm], members: Sequence[tuple[int, int]], gap: float) -> Contact:
    point = np.mean([path[0] for path in _branches(arms, members)], axis=0)
    return Contact(tuple(members), point, gap)
