"""Labels of lines that keep clear of each other, whatever the size and the zoom of the figure."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.patheffects import withStroke
from matplotlib.text import Text
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import arc_length, evenly

ANCHOR_FRACTIONS = np.array([0.5, 0.35, 0.65, 0.2, 0.8, 0.05, 0.95])  # of a line's visible part
MAX_NUMBERED_LINES = 60  # in view; more lines are a crowd
ROOM_PER_LABEL_EM2 = 50.0  # of the axes; with less, only the longest lines get their labels
ROOM_IN_CROWD_EM2 = 100.0
N_DIRECTIONS = 12
GAPS_PT = np.array([2.5, 9.0, 20.0, 36.0])  # between a line and its label
PADDING_PT = 2.0  # around a text
# Costs of a position, in points of distance from the line.
COVERED_LINE_COST, COVERED_LABEL_COST = 30.0, 1e4
CROWDED_COST, CROWDED_RADIUS_PT = 14.0, 9.0  # of pointing at a spot that another line passes
OFF_CENTRE_COST = 6.0  # of the end of a line against its middle
# In 3D, relative to the distance of a number from its line: more room than this gains nothing.
NUMBER_CLEARANCE, LINE_CLEARANCE = 3.0, 0.9
MIN_NUMBER_CLEARANCE = 1.5  # nearer numbers would touch
LETTER_SIZE = np.array([0.21, 0.42])  # width and height in the name of an axis of length 1
NAME_GAPS = np.array([0.1, 0.35, 0.7])  # between such an axis and its name
MIN_NAME_SPACING = 1.4  # in sizes of a name; a small view shrinks the axes, but not their names


class LineLabels(Artist):
    """A text for each of some `paths` (n, 2) in data units, placed when the axes are drawn.

    The labels also avoid the `obstacles`, such as a scale bar.
    """

    zorder = -1  # before the texts are drawn

    def __init__(
        self,
        ax: Axes,
        paths: Sequence[np.ndarray],
        texts: Sequence[str],
        size: float,
        obstacles: Sequence[Artist] = (),
    ) -> None:
        super().__init__()
        self._ax, self._paths, self.obstacles = ax, paths, obstacles
        self._size = size
        self._placed_for: tuple | None = None
        style: dict[str, Any] = {"size": size, "color": "black", "ha": "center", "va": "center"}
        box = {"boxstyle": "round,pad=0.14", "fc": "white", "ec": "none", "alpha": 0.82}
        style |= {"bbox": box, "zorder": 7, "annotation_clip": False}
        middles = [tuple(path[len(path) // 2]) for path in paths]
        self.texts = [
            ax.annotate(text, middle, middle, **style)
            for text, middle in zip(texts, middles, strict=True)
        ]
        (self._leaders,) = ax.plot([], [], color="black", lw=0.6, zorder=6)
        self._leaders.set_path_effects([withStroke(linewidth=1.4, foreground="white", alpha=0.7)])
        for artist in (self, self._leaders, *self.texts):
            artist.set_in_layout(False)
        ax.add_artist(self)

    @property
    def parts(self) -> list[Artist]:
        """This artist, and all that it places."""
        return [self, self._leaders, *self.texts]

    def draw(self, renderer: Any) -> None:
        """Move the texts to their positions; matplotlib draws them afterwards."""
        ax = self._ax
        state = ax.bbox.bounds, ax.get_xlim(), ax.get_ylim(), ax.figure.dpi
        if state == self._placed_for:
            return
        self._placed_for = state
        px_per_pt = renderer.points_to_pixels(1.0)
        frame = ax.bbox.get_points() / px_per_pt
        paths = [ax.transData.transform(path) / px_per_pt for path in self._paths]
        chosen = _choose_labelled(paths, frame, self._size)
        texts = [self.texts[number] for number in chosen]
        for text in self.texts:
            text.set_visible(False)
        sizes = np.array([_size_px(text, renderer) for text in texts]) / px_per_pt
        centres, anchors = place_labels(
            [paths[number] for number in chosen],
            sizes,
            frame,
            [each.get_window_extent(renderer).get_points() / px_per_pt for each in self.obstacles],
        )
        to_data = ax.transData.inverted().transform
        leaders = []
        for text, size, centre, anchor in zip(texts, sizes, centres, anchors, strict=True):
            text.set_visible(bool(np.isfinite(centre).all()))
            if text.get_visible():
                text.set_position(tuple(to_data(centre * px_per_pt)))
                edge = _edge_towards(anchor, centre, size)
                leaders += [*to_data(np.array([anchor, edge]) * px_per_pt), (np.nan, np.nan)]
        self._leaders.set_data(*np.reshape(leaders, (-1, 2)).T)


def _choose_labelled(paths: Sequence[np.ndarray], frame: np.ndarray, size: float) -> list[int]:
    """Return the longest paths in a frame, as many as leave room for labels of some font size."""
    lengths = np.zeros(len(paths))
    for number, path in enumerate(paths):
        if len(visible := _visible_points(path, frame)):
            lengths[number] = PADDING_PT + arc_length(visible)[-1]
    n_in_view = int(np.count_nonzero(lengths))
    room = ROOM_IN_CROWD_EM2 if n_in_view > MAX_NUMBERED_LINES else ROOM_PER_LABEL_EM2
    count = min(n_in_view, int(np.ptp(frame, axis=0).prod() / size**2 / room))
    return sorted(np.argsort(-lengths, kind="stable")[:count].tolist())


def place_labels(
    paths: Sequence[np.ndarray],
    sizes: np.ndarray,
    frame: np.ndarray,
    obstacles: Sequence[np.ndarray] = (),
) -> tuple[np.ndarray, np.ndarray]:
    """Return the centre (L, 2) of the label of each path, and the point that it refers to.

    All lengths are in points: the `sizes` (L, 2) of the labels, and the lower and the upper corner
    (2, 2) of the `frame` and of the `obstacles`. Both results are NaN for a path outside the frame,
    and where no room is left.
    """
    visible = [_visible_points(path, frame) for path in paths]
    centres, anchors = np.full((2, len(paths), 2), np.nan)
    points = np.vstack([np.zeros((0, 2)), *visible])
    owners = np.repeat(np.arange(len(paths)), [len(path) for path in visible])
    boxes = np.reshape(obstacles, (-1, 2, 2))
    # A short line has the fewest positions to choose from, and chooses first.
    for number in sorted(np.unique(owners), key=lambda number: len(visible[number])):
        half_size = sizes[number] / 2 + PADDING_PT
        candidates, spots, costs = _candidates(visible[number], half_size)
        low, high = candidates - half_size, candidates + half_size
        covered, _ = cKDTree(points / half_size).query(candidates / half_size, p=np.inf)
        costs += COVERED_LINE_COST * (covered < 1)
        crossing, _ = cKDTree(points[owners != number]).query(spots)
        costs += CROWDED_COST * np.maximum(1 - crossing / CROWDED_RADIUS_PT, 0)
        overlaps = ((low[:, None] < boxes[:, 1]) & (high[:, None] > boxes[:, 0])).all(axis=2)
        is_outside = ((low < frame[0]) | (high > frame[1])).any(axis=1)
        costs += COVERED_LABEL_COST * (overlaps.any(axis=1) | is_outside)
        best = int(costs.argmin())
        if costs[best] < COVERED_LABEL_COST:
            centres[number], anchors[number] = candidates[best], spots[best]
            boxes = np.concatenate([boxes, [[low[best], high[best]]]])
    return centres, anchors


def place_numbers(
    paths: Sequence[np.ndarray], distance: float, project: Callable[[np.ndarray], np.ndarray]
) -> np.ndarray:
    """Return a position (L, 3) at a `distance` from each of some paths in space.

    In the view to which they are projected, the positions keep clear of lines and of each other.
    A position is NaN where no room is left.
    """
    dense = [evenly(path, distance / 2) if np.ptp(path, axis=0).any() else path for path in paths]
    lines = cKDTree(project(np.vstack(dense)))
    offsets = distance * np.array([(0, 0, -1), (1.3, 0, 0), (-1.3, 0, 0), (0, 0, 1)])
    positions, taken = np.full((len(paths), 3), np.nan), np.full((len(paths), 2), np.inf)
    for number in np.argsort([len(path) for path in dense], kind="stable"):
        anchors = dense[number][np.rint(ANCHOR_FRACTIONS * (len(dense[number]) - 1)).astype(int)]
        candidates = (anchors[:, None] + offsets).reshape(-1, 3)
        on_screen = project(candidates)
        room = np.linalg.norm(on_screen[0] - project(anchors[0])) + 1e-12
        to_numbers = np.linalg.norm(on_screen[:, None] - taken, axis=2).min(axis=1) / room
        to_lines = lines.query(on_screen)[0] / room
        merits = to_numbers.clip(max=NUMBER_CLEARANCE) + to_lines.clip(max=LINE_CLEARANCE)
        best = np.argmax(merits - np.abs(ANCHOR_FRACTIONS - 0.5).repeat(len(offsets)) / 2)
        if to_numbers[best] >= MIN_NUMBER_CLEARANCE:
            positions[number], taken[number] = candidates[best], on_screen[best]
    return positions


def place_axis_names(tips: np.ndarray, names: Sequence[str]) -> np.ndarray:
    """Return centres (3, 2) for the names of unit vectors that are projected to `tips` (3, 2).

    A name stands beyond its tip, unless it would cover an axis or another name there.
    """
    on_axes = np.linspace(0, tips, 12).reshape(-1, 2)
    half_size = LETTER_SIZE * (max(map(len, names)), 1) / 2
    turns = np.linspace(-np.pi, np.pi, N_DIRECTIONS, endpoint=False)
    gaps, turns = map(np.ravel, np.meshgrid(NAME_GAPS, turns))
    centres = np.full(tips.shape, np.inf)
    for axis in np.argsort(np.linalg.norm(tips, axis=1)):
        angles = np.arctan2(tips[axis, 1], tips[axis, 0]) + turns
        directions = np.column_stack([np.cos(angles), np.sin(angles)])
        to_edge = 1 / np.abs(directions / half_size).max(axis=1)
        candidates = tips[axis] + (to_edge + gaps)[:, None] * directions
        covers_axis = (np.abs(candidates[:, None] - on_axes) < half_size).all(axis=2).any(axis=1)
        spacings = np.abs(candidates[:, None] - centres) / (2 * half_size)
        covers_name = (spacings < MIN_NAME_SPACING).all(axis=2).any(axis=1)
        detours = gaps + np.abs(turns) / (2 * np.pi)
        centres[axis] = candidates[np.lexsort([detours, covers_axis, covers_name])[0]]
    return centres


def _visible_points(path: np.ndarray, frame: np.ndarray) -> np.ndarray:
    low, high = path.min(axis=0), path.max(axis=0)
    if (high < frame[0]).any() or (low > frame[1]).any():
        return path[:0]
    points = evenly(path, PADDING_PT) if (high - low).max() > PADDING_PT else path
    return points[((points >= frame[0]) & (points <= frame[1])).all(axis=1)]


def _candidates(
    path: np.ndarray, half_size: np.ndarray
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return centres (K, 2) for a label, the points of the path they are next to, and costs."""
    angles = 2 * np.pi * np.arange(N_DIRECTIONS) / N_DIRECTIONS
    fractions, gaps, angles = map(np.ravel, np.meshgrid(ANCHOR_FRACTIONS, GAPS_PT, angles))
    directions = np.column_stack([np.cos(angles), np.sin(angles)])
    to_edge = 1 / np.abs(directions / half_size).max(axis=1)
    spots = path[np.rint(fractions * (len(path) - 1)).astype(int)]
    centres = spots + (to_edge + gaps)[:, None] * directions
    return centres, spots, gaps + 2 * OFF_CENTRE_COST * np.abs(fractions - 0.5)


def _size_px(text: Text, renderer: Any) -> np.ndarray:
    text.set_visible(True)  # a hidden text has no size
    return np.array(text.get_window_extent(renderer).size)


def _edge_towards(point: np.ndarray, centre: np.ndarray, size: np.ndarray) -> np.ndarray:
    """Return where the line from the centre of a box to a point leaves the box."""
    return centre + (point - centre) / max(np.abs(2 * (point - centre) / size).max(), 1)
