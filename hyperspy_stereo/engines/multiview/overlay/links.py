"""Corresponding points between tilted views: those of the user, or those of their overlay."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property

import numpy as np

from hyperspy_stereo.engines.multiview.cameras import stereo_angles
from hyperspy_stereo.engines.multiview.overlay.grouping import Overlays
from hyperspy_stereo.engines.multiview.overlay.marks import Marks, map_positions
from hyperspy_stereo.engines.multiview.views.line_view import LineView

LINE_WEIGHT = 3.75  # more than without tilts, which change the background of the lines
N_PARTNERS = 2  # views of the nearest tilts, on which a view is tried


class Links:
    """Finds points that two views share when they are first needed; `marks` are from view 0."""

    def __init__(
        self, views: Sequence[LineView], rotations: np.ndarray, marks: Mapping[int, Marks]
    ) -> None:
        self._views = views
        self._angles = stereo_angles(rotations)
        self._by_hand = {(0, index): each for index, each in marks.items()}
        self._by_hand |= {(index, 0): each.reversed() for index, each in marks.items()}
        self._by_overlay: dict[tuple[int, int], Marks | None] = {}

    def by_hand(self, view: int, others: Iterable[int]) -> Iterator[tuple[int, Marks]]:
        """Yield each other view that the user has linked to a view, with its points first."""
        for other in others:
            if (other, view) in self._by_hand:
                yield other, self._by_hand[other, view]

    def find(self, view: int, others: Iterable[int]) -> Iterator[tuple[int, Marks]]:
        """Yield the links `by_hand`, and then those that overlays prove."""
        nearest = sorted(set(others) - {view}, key=self._angles[view].__getitem__)
        yield from self.by_hand(view, nearest)
        for other in nearest[:N_PARTNERS]:
            if (marks := self._overlay(other, view)) is not None:
                yield other, marks

    def anchor(self, views: Sequence[int]) -> dict[int, np.ndarray]:
        """Return where the largest linked group of some views shows one point of the foil."""
        groups = {view: {view: np.eye(3)} for view in views}
        for view in views:
            for other, marks in self.find(view, views):
                if other not in groups[view]:
                    between = np.linalg.inv(groups[view][view]) @ marks.fit_affine()
                    between = between @ groups[other][other]
                    moved = {index: affine @ between for index, affine in groups[view].items()}
                    merged = groups[other] | moved
                    groups |= dict.fromkeys(merged, merged)
            if len(groups[view]) == len(views):
                break
        maps = max(groups.values(), key=len)
        middles = [map_positions(np.linalg.inv(maps[n]), self._views[n].size / 2) for n in maps]
        return {view: map_positions(maps[view], np.mean(middles, axis=0)) for view in sorted(maps)}

    @cached_property
    def _overlays(self) -> Overlays:
        return Overlays(self._views, line_weight=LINE_WEIGHT)

    def _overlay(self, first: int, other: int) -> Marks | None:
        """Return the points that two views share; each pair is searched once."""
        if (first, other) not in self._by_overlay:
            # Tiles of the view with fewer lines vote first, whatever the order of the images.
            fixed, moving = sorted((first, other), key=lambda n: len(self._views[n].crests.angles))
            marks = self._search(fixed, moving)
            self._by_overlay[fixed, moving] = marks
            self._by_overlay[moving, fixed] = marks and marks.reversed()
        return self._by_overlay[first, other]

    def _search(self, fixed: int, moving: int) -> Marks | None:
        placed = {fixed: np.eye(3)}
        coarse = self._overlays.find(moving, placed)
        is_proved = self._overlays.is_proved(coarse, moving, placed)
        overlay = coarse if is_proved else self._overlays.find_by_texture(moving, fixed)
        if overlay is None:
            return None
        return Marks(overlay.shared, map_positions(overlay.affine, overlay.shared))
