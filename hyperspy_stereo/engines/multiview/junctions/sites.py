"""The contacts from which three or more arms lead away, and which may therefore be junctions."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial.distance import cdist

from hyperspy_stereo.engines.multiview.junctions.contacts import (
    AXIS_WEIGHTS,
    ZIPPED_GAP_PX,
    Contact,
    find_contacts,
    interpolate,
)
from hyperspy_stereo.engines.multiview.polylines import normalise
from hyperspy_stereo.geometry.polyline import arc_length

MIN_ARM_PX = 8.0  # a shorter stretch has merely overshot its node
# An arm is measured between these distances from its node, near which the tracing rounds corners.
INNER_PX = 8.0
OUTER_PX = 24.0
MIN_PRODUCT_PX = 4.0  # between two forks that are told apart
CONTACT_WEIGHT = 0.3  # in the position of a node, where each arm has the weight 1
FORK_CONTACT_WEIGHT = 0.03  # the same for one end of a product, whose contact is in its middle


class Arm(NamedTuple):
    """The part of a `line` on one side of a contact, which is `length` px long.

    The `points` (n, 3) lead outwards over the stretch that is measured, whose middle is at `arc`.
    """

    line: int
    arc: float
    length: float
    points: np.ndarray

    @property
    def heading(self) -> np.ndarray:
        """The outward unit vector (3,), with the `AXIS_WEIGHTS`."""
        return normalise(AXIS_WEIGHTS * (self.points[-1] - self.points[0]))


class Site(NamedTuple):
    """A `contact`, its distinct `arms`, and the `position` (3,) to which they point."""

    contact: Contact
    arms: list[Arm]
    position: np.ndarray


def find_sites(lines: Sequence[np.ndarray]) -> list[Site]:
    """Return all sites at which some lines may meet."""
    sites = []
    for contact in find_contacts(lines):
        arms: list[Arm] = []
        for arm in sorted(_list_arms(lines, contact), key=lambda arm: -arm.length):
            if not any(_runs_along(arm, other, contact) for other in arms):
                arms.append(arm)
        if len(arms) > 2:
            sites.append(Site(contact, arms, _intersect(arms, contact, CONTACT_WEIGHT)))
    return sites


def resolve_product(site: Site) -> list[Site]:
    """Return two forks if the four arms of two lines point to both ends of a short product."""
    if len(site.arms) != 4 or len(site.contact.arcs) != 2:
        return [site]
    a, b, c, d = sorted(site.arms, key=lambda arm: arm.line)
    pairings = [[[a, c], [b, d]], [[a, d], [b, c]]]
    forks = max(pairings, key=lambda forks: _measure_product(forks, site.contact)[0])
    length, positions = _measure_product(forks, site.contact)
    if not MIN_PRODUCT_PX <= length <= 2 * INNER_PX:
        return [site]
    resolved = []
    for arms, position in zip(forks, positions, strict=True):
        arcs = dict(site.contact.arcs)
        for arm in arms:
            arcs[arm.line] += np.copysign(length / 2, arm.arc - arcs[arm.line])
        resolved.append(Site(site.contact._replace(arcs=arcs), arms, position))
    return resolved


def _measure_product(forks: list[list[Arm]], contact: Contact) -> tuple[float, list[np.ndarray]]:
    """Return the distance of two forks, which is negative if they overlap, and their positions."""
    positions = [_intersect(arms, contact, FORK_CONTACT_WEIGHT) for arms in forks]
    outwards = [one.heading + other.heading for one, other in forks]
    axis = normalise(outwards[0] - outwards[1])
    return float(axis @ (AXIS_WEIGHTS * (positions[0] - positions[1]))), positions


def _list_arms(lines: Sequence[np.ndarray], contact: Contact) -> list[Arm]:
    arms = []
    for line, arc in contact.arcs.items():
        total = arc_length(lines[line])[-1]
        start = np.clip(arc, 0, total)
        for sense, length in ((1, total - start), (-1, start)):
            if length >= MIN_ARM_PX:
                arcs = start + sense * np.arange(min(INNER_PX, length / 2), min(OUTER_PX, length))
                arms.append(Arm(line, arcs.mean(), length, interpolate(lines[line], arcs)))
    return arms


def _runs_along(arm: Arm, other: Arm, contact: Contact) -> bool:
    course = np.vstack([np.linspace(contact.position, other.points[0]), other.points])
    distances = cdist(AXIS_WEIGHTS * arm.points[:1], AXIS_WEIGHTS * course)
    return bool(distances.min() < ZIPPED_GAP_PX and arm.heading @ other.heading > 0)


def _intersect(arms: list[Arm], contact: Contact, contact_weight: float) -> np.ndarray:
    """Return the point that is nearest to the straight continuations of all arms."""
    precision = contact_weight * np.eye(3)
    pull = precision @ (AXIS_WEIGHTS * contact.position)
    for arm in arms:
        across = np.eye(3) - np.outer(arm.heading, arm.heading)
        precision += across
        pull += across @ (AXIS_WEIGHTS * arm.points[0])
    return np.linalg.solve(precision, pull) / AXIS_WEIGHTS
