"""Lines that one view shows and another hardly: each view gets those that the others found."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import fields, replace
from itertools import pairwise
from typing import Any

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.lines.matches import MatchedLines, is_ring


def share_lines(
    matches: Sequence[MatchedLines], offsets: np.ndarray, shape: tuple[int, int]
) -> list[MatchedLines]:
    """Add to each view the matched lines of the others that it has no line for."""
    out = []
    for view, own in enumerate(matches):
        whole = own
        for other, theirs in enumerate(matches):
            if other != view and theirs.matched.any():
                whole = _completed(whole, theirs, offsets[view] - offsets[other], shape)
        out.append(whole)
    return out


def _completed(
    own: MatchedLines, theirs: MatchedLines, offset: np.ndarray, shape: tuple[int, int]
) -> MatchedLines:
    """`own` with the lines of another view that it lacks; a feature lies `offset` px away there."""
    same = 3.0  # px between two images of one line
    xy = theirs.points + theirs.disparity[:, None] * offset
    inside = ((xy > -0.5) & (xy < np.array(shape[::-1]) - 0.5)).all(axis=1)
    new = theirs.matched & inside
    # The end of an own line that each point is near to: 2 n and 2 n + 1 of line n, -1 if none.
    ends = np.full(len(xy), -1)
    if len(own.points):
        away, nearest = cKDTree(own.points).query(xy)
        on_own = away <= same
        new &= ~on_own
        bounds = own.bounds
        rings = np.array([is_ring(own.points[a:b]) for a, b in pairwise(bounds)])
        line = np.searchsorted(bounds, nearest, side="right") - 1
        before, behind = nearest - bounds[line], bounds[line + 1] - 1 - nearest
        near = on_own & ~rings[line] & (np.minimum(before, behind) <= 6)
        ends = np.where(near, 2 * line + (behind < before), -1)
    if own.matched.any():  # what own lines were matched with is no new line
        met = own.points[own.matched] - own.disparity[own.matched, None] * offset
        new &= cKDTree(met).query(theirs.points)[0] > same

    # Stretches of new points of one line: first point, and that after the last.
    number = np.where(new, theirs.line, -1)
    edges = np.concatenate([[0], np.flatnonzero(np.diff(number)) + 1, [len(new)]])
    same_line = np.where(inside, theirs.line, -1)
    pieces: list[tuple[int, int]] = []
    for first, last in pairwise(edges.tolist()):
        if not new[first]:
            continue
        if pieces:
            # One where it passes over another line, which does not end there, within 24 points.
            begin, end = pieces[-1]
            passed = first - end <= 24 and (same_line[end:first] == same_line[first]).all()
            passed = passed and same_line[begin] == same_line[first]
            if passed and ends[end] < 0 and ends[first - 1] < 0:
                pieces[-1] = (begin, last)
                continue
        pieces.append((first, last))

    # Own and new lines; `links` lead from end to end of those that continue each other.
    lines = [np.arange(a, b) for a, b in pairwise(own.bounds)]
    links: dict[int, int] = {}
    for first, last in pieces:
        if last - first < 5:  # lies next to a line in places, not on another
            continue
        for side, beyond in enumerate((first - 1, last)):
            goes_on = 0 <= beyond < len(new) and theirs.line[beyond] == theirs.line[first]
            end = int(ends[beyond]) if goes_on else -1
            if end >= 0 and end not in links:
                links[end], links[2 * len(lines) + side] = 2 * len(lines) + side, end
        lines.append(np.arange(first, last) + len(own.points))
    if not lines:  # a view without lines, and only scraps to add
        return own

    starts = [end for end in range(2 * len(lines)) if end not in links]
    seen, walks = set(), []
    # What is left after those that begin at a free end closes on itself.
    for start in starts + list(range(0, 2 * len(lines), 2)):
        walk: list[np.ndarray] = []
        at: int | None = start
        while at is not None and at // 2 not in seen:
            seen.add(at // 2)
            walk.append(lines[at // 2][:: -1 if at % 2 else 1])
            at = links.get(at ^ 1)
        if walk:
            walks.append(np.concatenate(walk))
    there = replace(theirs, points=xy)
    both: dict[str, Any] = {
        field.name: np.concatenate([getattr(own, field.name), getattr(there, field.name)])
        for field in fields(MatchedLines)
        if field.name != "view"
    }
    whole = replace(own, **both).taken(np.concatenate(walks))
    return replace(whole, line=np.repeat(np.arange(len(walks)), [len(walk) for walk in walks]))
