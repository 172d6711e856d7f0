"""The lines of one image after corrections by hand; positions are x and y in px of the image."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage
from scipy.spatial import KDTree

from hyperspy_stereo.geometry.ellipses import (
    CENTRE,
    MAJOR,
    NO_ELLIPSES,
    ellipse_through,
    measure_offsets,
    outline_ellipses,
)
from hyperspy_stereo.geometry.polygon import check_polygon, fill_polygon
from hyperspy_stereo.geometry.polyline import arc_length, evenly, runs
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detection.causes import Cause, is_excluded
from hyperspy_stereo.lines.detection.finding import ImageLines
from hyperspy_stereo.lines.detection.marks.likeness import Appearances, spread_marks

FALSE, TRUE = 1, -1  # the marks
# In px at the scale of the detector:
PICK_RADIUS_PX = 6.0
SAME_LINE_PX = 3.0
MIN_DRAWN_PX = 4.0
MIN_RETRACED_PX = 12.0  # lines that cross at 30° are near each other for so long
MIN_SAME_FRACTION = 0.7  # of a piece or a line that lies on a drawn one
SAME_LOOP_DIAMETERS = 0.3  # by which the centres and the sizes of one loop may differ
BY_HAND, BY_MARK, BY_LIKENESS = "deleted", "marked as false", "like a marked line"


class Detected:
    """The `lines` of an image as they were detected, with what all their corrections share.

    `describe` returns the appearances of the pieces, and is called at the first mark. The `loops`
    are ellipses (n, 5).
    """

    def __init__(
        self,
        lines: ImageLines,
        describe: Callable[[], Appearances],
        loops: np.ndarray = NO_ELLIPSES,
    ) -> None:
        self.lines = lines
        self.loops = loops
        self.pieces = lines.pieces
        self.working_pixel = 1 / min(lines.decisions.scale, 1.0)
        self.points = np.vstack([np.zeros((0, 2)), *self.pieces.paths])
        sizes = np.array([len(path) for path in self.pieces.paths], int)
        self.piece_of_point = np.repeat(np.arange(len(sizes)), sizes)
        self._describe = describe

    @cached_property
    def appearances(self) -> Appearances:
        """What each piece looks like."""
        return self._describe()


@dataclass(frozen=True, eq=False)
class Area:
    """The mask `is_valid` that is left of a `detected` one by polygons to keep and to exclude."""

    detected: np.ndarray
    kept: tuple[np.ndarray, ...] = ()
    excluded: tuple[np.ndarray, ...] = ()

    @cached_property
    def is_chosen(self) -> np.ndarray:
        """The pixels (H, W) that the polygons leave."""
        shape = self.detected.shape
        is_chosen = np.full(shape, not self.kept)
        for polygon in self.kept:
            is_chosen |= fill_polygon(polygon, shape)
        for polygon in self.excluded:
            is_chosen &= ~fill_polygon(polygon, shape)
        return is_chosen

    @cached_property
    def is_valid(self) -> np.ndarray:
        """The pixels (H, W) that count."""
        return self.detected & self.is_chosen

    @cached_property
    def n_pixels(self) -> int:
        """The number of valid pixels."""
        return int(np.count_nonzero(self.is_valid))

    def clip(self, line: np.ndarray) -> list[np.ndarray]:
        """Return the parts of a line that the polygons leave."""
        if not (self.kept or self.excluded):
            return [line]
        inside = np.flatnonzero(nearest_values(self.is_chosen, line))
        if len(inside) == len(line):
            return [line]
        return [line[run] for run in runs(inside, np.zeros(len(line))) if len(run) > 1]


@dataclass(frozen=True, eq=False)
class Loop:
    """An `ellipse` (5,), and the one of the drawn lines that is its `outline`, if it was drawn."""

    ellipse: np.ndarray
    outline: np.ndarray | None = None


@dataclass(frozen=True, eq=False)
class Corrected:
    """One state of the corrections; each tool returns the next one, or raises a ValueError.

    Attributes
    ----------
    detected : Detected
        The P pieces that are corrected.
    marks : (P,) ndarray
        `FALSE` or `TRUE` for the pieces of a marked line, and 0 for the others.
    is_deleted : (P,) bool ndarray
        The pieces that were deleted alone, or that a drawn line replaces.
    drawn : tuple of (n, 2) ndarray
        The lines that were added.
    area : Area
        Where lines count.
    loops : tuple of Loop
        The detected loops that are left, and the drawn ones.
    """

    detected: Detected
    marks: np.ndarray
    is_deleted: np.ndarray
    drawn: tuple[np.ndarray, ...]
    area: Area
    loops: tuple[Loop, ...]

    @classmethod
    def start(cls, detected: Detected) -> Corrected:
        """Return the state without any correction."""
        n_pieces = len(detected.pieces.paths)
        area = Area(~is_excluded(detected.lines.causes))
        loops = tuple(map(Loop, detected.loops))
        return cls(detected, np.zeros(n_pieces), np.zeros(n_pieces, bool), (), area, loops)

    @cached_property
    def is_counted(self) -> np.ndarray:
        """Which pieces (P,) are dislocations, whether or not they are in the area."""
        doubts = self.detected.pieces.doubts
        if self.marks.any():
            doubts = spread_marks(doubts, self.marks, self.detected.appearances)
        return (doubts < 0) & ~self.is_deleted

    def list_counted(self) -> list[np.ndarray]:
        """Return the lines that count."""
        detected = [part for line in self._join(self.is_counted) for part in self.area.clip(line)]
        return detected + self._list_drawn(detected)

    def _list_drawn(self, detected: Sequence[np.ndarray]) -> list[np.ndarray]:
        """Return the parts of the drawn lines that are in the valid area, and on no other line."""
        parts: list[np.ndarray] = []
        for line in self.drawn:
            is_new = nearest_values(self.area.is_valid, line)
            others = np.vstack([np.zeros((0, 2)), *detected, *parts])
            is_new &= ~_find_retraced(line, others, self.detected.working_pixel)
            stretches = runs(np.flatnonzero(is_new), np.zeros(len(line))) if is_new.any() else []
            parts += [line[stretch] for stretch in stretches if len(stretch) > 1]
        return parts

    def list_loops(self) -> np.ndarray:
        """Return the ellipses (n, 5) whose centres are in the valid area."""
        return self._ellipses[nearest_values(self.area.is_valid, self._ellipses[:, CENTRE])]

    @cached_property
    def _ellipses(self) -> np.ndarray:
        return np.vstack([NO_ELLIPSES, *(loop.ellipse for loop in self.loops)])

    def list_removed(self) -> tuple[list[np.ndarray], list[str]]:
        """Return the lines in the area that do not count, and the reason for each."""
        causes = self.detected.pieces.causes
        reasons = np.array([Cause(each).description or BY_LIKENESS for each in causes], object)
        reasons[self.marks == FALSE] = BY_MARK
        reasons[self.is_deleted] = BY_HAND
        lines, line_reasons = [], []
        for reason in dict.fromkeys(reasons[~self.is_counted]):
            for line in self._join(~self.is_counted & (reasons == reason)):
                parts = self.area.clip(line)
                lines += parts
                line_reasons += [reason] * len(parts)
        return lines, line_reasons

    def list_unsure(self, is_counted: bool) -> list[np.ndarray]:
        """Return the counted or the removed lines in the area that no correction has settled."""
        pieces = self.detected.pieces
        is_as_detected = (self.is_counted == (pieces.doubts < 0)) & (self.marks == 0)
        is_unsure = pieces.is_unsure & is_as_detected & ~self.is_deleted
        lines = self._join(is_unsure & (self.is_counted == is_counted))
        return [part for line in lines for part in self.area.clip(line)]

    def measure_doubt(self, by_eye: float) -> float:
        """Return the mean probability of no line along those that count.

        Lines that were accepted or drawn have at most the doubt `by_eye`.
        """
        detected = self.detected
        piece = detected.piece_of_point
        doubts = 1 - nearest_values(detected.lines.line, detected.points)
        is_accepted = (self.marks == TRUE) | (detected.pieces.doubts > 0)
        doubts = np.where(is_accepted[piece], np.minimum(doubts, by_eye), doubts)
        counts = self.is_counted[piece] & nearest_values(self.area.is_valid, detected.points)
        doubts = np.append(doubts[counts], np.full(sum(map(len, self.drawn)), by_eye))
        return float(doubts.mean()) if len(doubts) else by_eye

    def _join(self, is_chosen: np.ndarray) -> list[np.ndarray]:
        pieces = self.detected.pieces
        return [pieces.join(run) for run in pieces.group(is_chosen)]

    def reject(self, at: ArrayLike) -> Corrected:
        """Mark the counted line at a position as false, or else confirm a removed one as false."""
        if self._find_drawn(at) is not None:  # nothing looks like a drawn line
            return self.delete(at)
        try:
            is_line = self._find_line(at, self.is_counted, "counted line")
        except ValueError:
            is_line = self._find_line(at, ~self.is_deleted & (self.marks == 0), "counted line")
        return self._mark(is_line, FALSE)

    def accept(self, at: ArrayLike) -> Corrected:
        """Mark the line at a position as true, whether it was removed or not."""
        return self._mark(self._find_line(at, np.ones_like(self.is_deleted), "line"), TRUE)

    def _mark(self, is_marked: np.ndarray, mark: int) -> Corrected:
        marks = np.where(is_marked, mark, self.marks)
        return replace(self, marks=marks, is_deleted=self.is_deleted & ~is_marked)

    def delete(self, at: ArrayLike) -> Corrected:
        """Remove the line at a position, and no other."""
        if (number := self._find_drawn(at)) is not None:
            return self._without_drawn(self.drawn[number])
        is_line = self._find_line(at, self.is_counted, "counted line")
        return replace(self, is_deleted=self.is_deleted | is_line)

    def _without_drawn(self, line: np.ndarray) -> Corrected:
        return replace(
            self,
            drawn=tuple(each for each in self.drawn if each is not line),
            loops=tuple(loop for loop in self.loops if loop.outline is not line),
        )

    def _find_drawn(self, at: ArrayLike) -> int | None:
        """Return the index of the drawn line at a position, unless a counted piece is nearer."""
        position, detected = _check_positions([at])[0], self.detected
        distances = [np.hypot(*(line - position).T).min() for line in self.drawn]
        counted = detected.points[self.is_counted[detected.piece_of_point]]
        radius = np.hypot(*(counted - position).T).min(
            initial=PICK_RADIUS_PX * detected.working_pixel
        )
        return int(np.argmin(distances)) if min(distances, default=np.inf) <= radius else None

    def _find_line(self, at: ArrayLike, is_eligible: np.ndarray, noun: str) -> np.ndarray:
        """Return the mask (P,) of the line whose eligible piece is nearest to a position."""
        position, detected = _check_positions([at])[0], self.detected
        distances = np.hypot(*(detected.points - position).T)
        distances[~is_eligible[detected.piece_of_point]] = np.inf
        radius = PICK_RADIUS_PX * detected.working_pixel
        if distances.min(initial=np.inf) > radius:
            raise ValueError(
                f"There is no {noun} within {radius:.0f} px of ({position[0]:g}, {position[1]:g}), "
                "so nothing was changed. Positions are x and y in px of the image; a missing line "
                "is added by draw."
            )
        line_index = detected.pieces.line_index
        return line_index == line_index[detected.piece_of_point[distances.argmin()]]

    def confirm(self) -> Corrected:
        """Change nothing, as a step of its own."""
        return replace(self)

    def keep(self, *vertices: ArrayLike) -> Corrected:
        """Count only what is in this polygon, or in another one that is kept."""
        polygon = self._check_polygon(vertices)
        return self._with_area(replace(self.area, kept=(*self.area.kept, polygon)))

    def exclude(self, *vertices: ArrayLike) -> Corrected:
        """Count neither the lines nor the area of a polygon."""
        polygon = self._check_polygon(vertices)
        return self._with_area(replace(self.area, excluded=(*self.area.excluded, polygon)))

    def _check_polygon(self, vertices: Sequence[ArrayLike]) -> np.ndarray:
        polygon = check_polygon(_check_positions(vertices))
        if not (fill_polygon(polygon, self.area.detected.shape) & self.area.detected).any():
            raise ValueError(
                "This polygon contains none of the area that counts, so nothing was changed. Its "
                "vertices are x and y in px of the image."
            )
        return polygon

    def _with_area(self, area: Area) -> Corrected:
        if area.n_pixels == 0:
            raise ValueError("This polygon would leave no area, so nothing was changed.")
        return replace(self, area=area)

    def draw(self, *points: ArrayLike) -> Corrected:
        """Add a line through some positions."""
        if len(points) < 2:
            raise ValueError(f"A line needs two or more positions, and {len(points)} were given.")
        return self._add(_check_positions(points))

    def loop(self, start: ArrayLike, end: ArrayLike, rim: ArrayLike) -> Corrected:
        """Add a loop, by both ends of one axis and by a further position on it.

        It replaces a detected loop of about its place and size. Its outline counts as a line.
        """
        ellipse = ellipse_through(*_check_positions([start, end, rim]))
        state = self._add(outline_ellipses(ellipse[None])[0])
        differences = np.linalg.norm((self._ellipses - ellipse)[:, : MAJOR + 1], axis=1)
        others = [
            loop
            for loop, difference in zip(self.loops, differences, strict=True)
            if loop.outline is not None or difference > SAME_LOOP_DIAMETERS * ellipse[MAJOR]
        ]
        return replace(state, loops=(*others, Loop(ellipse, state.drawn[-1])))

    def delete_loop(self, at: ArrayLike) -> Corrected:
        """Remove the loop that a position is in or on; a detected line along it stays."""
        position = _check_positions([at])[0]
        margin = SAME_LINE_PX * self.detected.working_pixel
        is_hit = measure_offsets(self._ellipses, position, margin) <= 1
        if not is_hit.any():
            raise ValueError(
                f"There is no loop at ({position[0]:g}, {position[1]:g}), so nothing was changed. "
                "Positions are x and y in px of the image."
            )
        distances = np.hypot(*(self._ellipses[:, CENTRE] - position).T)
        loop = self.loops[np.where(is_hit, distances, np.inf).argmin()]
        if loop.outline is not None:
            return self._without_drawn(loop.outline)
        return replace(self, loops=tuple(each for each in self.loops if each is not loop))

    def _add(self, vertices: np.ndarray) -> Corrected:
        """Add a polyline, which replaces the detected pieces that it covers."""
        detected, pixel = self.detected, self.detected.working_pixel
        height, width = self.area.detected.shape
        if ((vertices < -0.5) | (vertices > (width - 0.5, height - 0.5))).any():
            raise ValueError(
                f"This line leaves the image of {width} x {height} px, so it was not added."
            )
        if arc_length(vertices)[-1] < MIN_DRAWN_PX * pixel:
            raise ValueError(f"This line is shorter than {MIN_DRAWN_PX * pixel:.0f} px: draw on.")
        line = np.vstack([evenly(vertices[n : n + 2])[:-1] for n in range(len(vertices) - 1)])
        line = evenly(np.vstack([line, vertices[-1]]), 1.0)
        if not nearest_values(self.area.is_valid, line).any():
            raise ValueError("This line is in the excluded area, so it was not added.")
        if self.drawn and _is_near(line, np.vstack(self.drawn), pixel).mean() > MIN_SAME_FRACTION:
            raise ValueError("This line has been drawn already, and would count twice.")
        n_points = np.bincount(detected.piece_of_point)
        n_covered = np.bincount(detected.piece_of_point, _is_near(detected.points, line, pixel))
        is_covered = n_covered > MIN_SAME_FRACTION * n_points
        return replace(self, drawn=(*self.drawn, line), is_deleted=self.is_deleted | is_covered)


def _is_near(points: np.ndarray, line: np.ndarray, working_pixel: float) -> np.ndarray:
    radius = SAME_LINE_PX * working_pixel
    return np.isfinite(KDTree(line).query(points, distance_upper_bound=radius)[0])


def _find_retraced(line: np.ndarray, others: np.ndarray, working_pixel: float) -> np.ndarray:
    """Return which points of a line, 1 px apart, run along others and do not merely cross them."""
    low, high = line.min(axis=0), line.max(axis=0)
    radius = SAME_LINE_PX * working_pixel
    nearby = others[((others > low - radius) & (others < high + radius)).all(axis=1)]
    stretch = np.ones(round(MIN_RETRACED_PX * working_pixel), bool)
    return ndimage.binary_opening(_is_near(line, nearby, working_pixel), stretch)


def _check_positions(positions: Sequence[ArrayLike]) -> np.ndarray:
    try:
        array = np.array(positions, float)
    except TypeError, ValueError:
        array = np.array(np.nan)
    if len(positions) and (array.shape[1:] != (2,) or not np.isfinite(array).all()):
        raise ValueError(f"Each position is (x, y) in px of the image, and {positions} was given.")
    return array.reshape(-1, 2)
