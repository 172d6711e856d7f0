"""Parts of a network: what is left when false or unsure parts are taken out."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.points import as_choice
from hyperspy_stereo.geometry.polyline import runs
from hyperspy_stereo.lines.density import TAKEN_OUT
from hyperspy_stereo.lines.record.labels import labels_of, set_labels
from hyperspy_stereo.lines.record.parts import hand_on_point_values
from hyperspy_stereo.lines.series.depthless import find_depthless_lines, require_depths
from hyperspy_stereo.lines.summary import CONFIRMED, UNCONFIRMED

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines, LineSet


def selected_part(network: AnyLines, points: ArrayLike, reason: str = TAKEN_OUT) -> AnyLines:
    """The network of chosen points.

    A line that loses points in its middle becomes two; single points are left out, as they are no
    line. Lines are numbered anew.

    Parameters
    ----------
    network : DislocationNetwork
        Not changed.
    points : array-like of shape (N,)
        True for each point to keep, such as ``2 * network.sigma < 10`` or
        ``~np.isin(network.line_index, [3, 7])``: lines 3 and 7 at once, as numbers change.
    reason : str
        Name under which the other points are listed in ``rejected``.

    Returns
    -------
    DislocationNetwork
        In the same frame. A thickness that was set stays; one taken from the depths of the lines is
        that of the lines which are left. What was taken out is listed in ``rejected``; ``fit`` is
        None, as it describes whole lines.

    Raises
    ------
    TypeError
        If `points` are not True or False.
    ValueError
        If there is not one for each point.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> xyz = [[0, 0, 0], [9, 0, 0], [0, 5, 2], [9, 5, 2]]
    >>> network = DislocationNetwork(xyz, [0, 0, 1, 1], units="nm")
    >>> selected_part(network, network.line_index != 0).points[:, 2].tolist()
    [2.0, 2.0]
    """
    wanted = as_choice(
        points,
        len(network.points),
        "network",
        "point",
        "lines.line_index != 3, or give numbers as lines=[3, 7]",
    )
    return _take_points(network, wanted, reason, keeps_labels=False)


def labelled_part(network: AnyLines, is_kept: np.ndarray, reason: str = TAKEN_OUT) -> AnyLines:
    """Like `selected_part`, but the longest part of each line keeps its number and its name."""
    return _take_points(network, is_kept, reason, keeps_labels=True)


def selected_lines(network: AnyLines, lines: ArrayLike, reason: str = TAKEN_OUT) -> AnyLines:
    """Return the network of the lines with some indices, which keep their numbers."""
    return labelled_part(network, np.isin(network.line_index, lines), reason)


def _take_points(
    network: AnyLines, wanted: np.ndarray, reason: str, keeps_labels: bool
) -> AnyLines:
    number = np.full(len(wanted), -1)
    parts = [part for part in runs(np.flatnonzero(wanted), network.line_index) if len(part) > 1]
    for k, part in enumerate(parts):
        number[part] = k
    kept = number >= 0

    part_of_network = network.replaced(
        points=network.points[kept],
        line_index=number[kept],
        sigma=network.sigma[kept],
        confidence=network.confidence[kept],
        rejected=tally_rejected(network, kept, reason),
    )
    if keeps_labels:
        set_labels(part_of_network, _label_parts(network, parts), network)
    hand_on_point_values(network, part_of_network, np.flatnonzero(kept))
    return part_of_network


def _label_parts(network: LineSet, parts: list[np.ndarray]) -> list[int]:
    """Return a label for each part of a line, which is given by the indices of its points."""
    unclaimed = dict(enumerate(labels_of(network)))
    unused = count(max(unclaimed.values(), default=-1) + 1)
    labels = [0] * len(parts)
    for number in sorted(range(len(parts)), key=lambda number: -len(parts[number])):
        line = int(network.line_index[parts[number][0]])
        labels[number] = unclaimed.pop(line) if line in unclaimed else next(unused)
    return labels


def lines_in_space(network: AnyLines, wanted: str) -> AnyLines:
    """Return the lines that have a depth; refuse what is `wanted` of images without tilts."""
    require_depths(network, wanted)
    is_depthless = find_depthless_lines(network)
    return selected_lines(network, np.flatnonzero(~is_depthless)) if is_depthless.any() else network


def tally_rejected(
    network: LineSet, kept: np.ndarray, reason: str = TAKEN_OUT
) -> dict[str, tuple[int, float]]:
    """Return the points and the length for each reason, if only some points (N,) are `kept`."""
    # Points and length along the image move from "kept" to the row of the reason.
    steps = np.hypot(*np.diff(network.points[:, :2], axis=0).T) * (np.diff(network.line_index) == 0)
    n_points, length = int((~kept).sum()), float(steps[~(kept[:-1] & kept[1:])].sum())
    tally = {"kept": (len(kept), float(steps.sum())), reason: (0, 0.0)} | network._rejected
    rows = [row for row in (CONFIRMED, UNCONFIRMED) if row in tally]
    total = sum(tally[row][0] for row in rows)
    for row in rows:
        fraction = tally[row][0] / total if total else 1.0
        remaining = max(tally[row][1] - fraction * length, 0.0)
        tally[row] = tally[row][0] - round(fraction * n_points), remaining
    tally[reason] = tally[reason][0] + n_points, tally[reason][1] + length
    return tally
