"""Each line once, from its copies under several reflections."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.joint_fit.matching import Copies, match_lines, triangulated
from hyperspy_stereo.geometry.polyline import runs

# Lengths are in lateral tolerances.
MIN_BRANCH = 3.0  # of a stretch that branches off a known line
END_LENGTH = 2.0  # from the end of a known line, within which a stretch continues it
MAX_BEND_DEG = 60.0  # between a line and a stretch that continues it
BLEND_LENGTH = 5.0  # over which a stretch is bent to where it leaves a known line
UNCONFIRMED_MERIT = 0.4  # of a point that no other reflection shows


def merge_lines(
    views: Sequence[Copies], keeps_order: bool, min_branch: float = MIN_BRANCH
) -> Copies:
    """Return the lines of all views, each once, at the depths that the views give each other.

    The best copy of a line is taken, and continued by what others have more of it. If the result
    `keeps_order`, the first copy is taken, so that the first view's lines keep their numbers.
    Branches shorter than `min_branch` lateral tolerances are left out.
    """
    copies = []
    for number, lines in enumerate(views):
        moved, n_views = triangulated(lines, [*views[:number], *views[number + 1 :]])
        for line in lines.indices:
            merits = lines.steps[line] * lines.confidence[line]
            merit = merits @ np.where(n_views[line] > 0, 1, UNCONFIRMED_MERIT)
            copies.append((0.0 if keeps_order else -merit, number, moved[line]))

    known = _KnownLines(len(views), min_branch)
    for _, number, copy in sorted(copies, key=lambda each: each[0]):
        known.add(copy, number)
    return Copies.joined(known.lines)


class _KnownLines:
    """The lines so far, and for each of their points which views have shown it."""

    def __init__(self, n_views: int, min_branch: float) -> None:
        self._min_branch = min_branch
        self.lines: list[Copies] = []
        self._shown_by: list[np.ndarray] = []
        self._views = np.arange(n_views)

    def add(self, copy: Copies, view: int) -> None:
        """Add what is new in a line of a view."""
        if not self.lines:
            self._append(copy, view)
            return
        known, shown_by = Copies.joined(self.lines), np.concatenate(self._shown_by)
        # Two lines of one view are never the same, however near they are.
        free = np.flatnonzero(~shown_by[:, view])
        candidates = known[free]
        vars(candidates).update(tangents=known.tangents[free], steps=known.steps[free])
        matches = match_lines(copy, candidates)
        if not matches.is_matched.any():
            self._append(copy, view)
            return
        partners = np.where(matches.is_matched, free[matches.partners], -1)
        matched = np.flatnonzero(matches.is_matched)
        for run in runs(matched, known.line_index[partners]):
            shown_by[partners[run].min() : partners[run].max() + 1, view] = True
        self._shown_by = [shown_by[line] for line in known.indices]

        for run in runs(np.flatnonzero(~matches.is_matched), copy.line_index):
            if len(run) > 0:
                self._add_stretch(copy, run, known, partners, view)

    def _add_stretch(
        self, copy: Copies, run: np.ndarray, known: Copies, partners: np.ndarray, view: int
    ) -> None:
        """Add a run of a copy; it begins or ends where its neighbours have `partners`."""
        first, last = max(run[0] - 1, 0), min(run[-1] + 1, len(partners) - 1)
        stretch = copy[first : last + 1]
        for end in (first, last):
            if partners[end] >= 0:
                stretch = bent_to(stretch, known.points[partners[end]])
            stretch = stretch[::-1]
        for end in (first, last):
            if partners[end] >= 0 and self._continue(
                known.line_index[partners[end]], stretch, view
            ):
                return
            stretch = stretch[::-1]
        # Whether it truly meets a known line is not decided here, so that it stops short of it.
        if len(run) > 1 and copy.steps[run].sum() >= self._min_branch:
            self._append(stretch[run[0] - first : len(run) + run[0] - first], view)

    def _continue(self, number: int, stretch: Copies, view: int) -> bool:
        """Lengthen a line by a stretch that begins on it, if that is at its end; return so."""
        for sense in (1, -1):
            line, shown_by = self.lines[number][::sense], self._shown_by[number][::sense]
            start = int(np.linalg.norm(line.points - stretch.points[0], axis=1).argmin())
            is_at_end = line.steps[start + 1 :].sum() < END_LENGTH
            cosine = line.tangents[start] @ stretch.tangents[0]
            is_longer = stretch.steps.sum() > line.steps[start:].sum()
            if is_at_end and is_longer and start > 0 and cosine > np.cos(np.radians(MAX_BEND_DEG)):
                longer = Copies.joined([line[:start], stretch])
                longer = replace(longer, line_index=0 * longer.line_index)
                self.lines[number] = longer[::sense]
                added = np.tile(self._views == view, (len(stretch.points), 1))
                self._shown_by[number] = np.vstack([shown_by[:start], added])[::sense]
                return True
        return False

    def _append(self, line: Copies, view: int) -> None:
        self.lines.append(line)
        self._shown_by.append(np.tile(self._views == view, (len(line.points), 1)))


def bent_to(line: Copies, start: np.ndarray) -> Copies:
    """Return a line that begins at another point, and is as it was further on."""
    arc = np.cumsum(line.steps) - line.steps[0]
    weights = np.clip(1 - arc / min(BLEND_LENGTH, arc[-1]), 0, 1)
    points = line.points + np.outer(weights, start - line.points[0])
    points[0] = start
    return replace(line, points=points)
