"""The contents of a 3D picture, independent of the renderer."""

from __future__ import annotations

import io
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import numpy as np
from matplotlib import colormaps
from matplotlib.colors import to_hex, to_rgba_array
from numpy.typing import ArrayLike
from PIL import Image
from scipy.spatial import ConvexHull

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.geometry.volume import Volume
from hyperspy_stereo.lines.series.open_signs import unsigned_label
from hyperspy_stereo.plotting.annotated.labels import place_axis_names, place_numbers
from hyperspy_stereo.plotting.annotated.palette import (
    LINE_COLOURS,
    NAME_COLOURS,
    UNNAMED,
    colour_of_vector,
)
from hyperspy_stereo.plotting.style import OKABE_ITO
from hyperspy_stereo.runtime.summaries import choose_depth_unit


def to_y_up(points: ArrayLike) -> np.ndarray:
    """Specimen coordinates to the y-up coordinates of three.js and WebGL: (x, -z, y).

    A proper rotation: handedness is kept. The beam runs downwards, so that the view from above
    matches the images. The result is float64.

    Parameters
    ----------
    points : array-like of shape (..., 3)
        x right, y down (in the image), z along the beam.

    Examples
    --------
    >>> to_y_up([1.0, 2.0, 3.0])
    array([ 1., -3.,  2.])
    """
    return np.asarray(points, dtype=np.float64)[..., [0, 2, 1]] * (1, -1, 1)


def from_y_up(points: ArrayLike) -> np.ndarray:
    """The inverse of :func:`to_y_up`: (X, Y, Z) to (X, Z, -Y)."""
    return np.asarray(points, dtype=np.float64)[..., [0, 2, 1]] * (1, 1, -1)


@dataclass(frozen=True)
class Camera:
    """A direction to look from.

    Attributes
    ----------
    azimuth : float
        Degrees; 0 looks from the lower edge of the images (along -y), positive moves the camera
        towards +x.
    elevation : float
        Degrees above the plane of the foil, towards the source; 90 looks along the beam, with x to
        the right and y down as in the images.
    fov : float
        Vertical field of view, degrees. Small, so that sizes can be compared across the foil.
    """

    azimuth: float = 24.0
    elevation: float = 30.0
    fov: float = 12.0

    def axes(self) -> np.ndarray:
        """(3, 3): rows right, up and towards the camera, in y-up coordinates."""
        a, e = np.deg2rad(self.azimuth), np.deg2rad(self.elevation)
        towards = np.array([np.sin(a) * np.cos(e), np.sin(e), np.cos(a) * np.cos(e)])
        right = np.array([np.cos(a), 0.0, -np.sin(a)])
        return np.stack([right, np.cross(towards, right), towards])

    def fit(self, points: ArrayLike, aspect: float) -> tuple[np.ndarray, float]:
        """Target and distance from which all points are just in view.

        Parameters
        ----------
        points : array-like of shape (N, 3)
            Specimen coordinates.
        aspect : float
            Width / height of the picture.

        Returns
        -------
        target : numpy.ndarray
            (3,), y-up coordinates; appears at the centre of the picture.
        distance : float
            From the camera to the target.
        """
        axes = self.axes()
        x, y, z = (to_y_up(points) @ axes.T).T
        tan = np.tan(np.deg2rad(self.fov) / 2)
        middle = np.empty(3)
        middle[2] = (z.min() + z.max()) / 2
        distance = 1e-9
        # Each side of the picture is a plane through the camera; the points that touch two
        # opposite ones fix its position and distance.
        for axis, (offset, slope) in enumerate(((x, tan * aspect), (y, tan))):
            above, below = (offset + slope * z).max(), (-offset + slope * z).max()
            middle[axis] = (above - below) / 2
            distance = max(distance, float((above + below) / (2 * slope) - middle[2]))
        # A wide picture of a narrow scene would put the camera onto the nearest point.
        return middle @ axes, max(distance, 1.1 * float(z.max() - middle[2]))

    def project(
        self, points: ArrayLike, target: np.ndarray, distance: float, shape: tuple[int, int]
    ) -> np.ndarray:
        """Pixel positions and depths.

        Parameters
        ----------
        points : array-like of shape (..., 3)
            Specimen coordinates.
        target, distance
            From :meth:`fit`.
        shape : (H, W)
            Of the picture, px.

        Returns
        -------
        numpy.ndarray
            (..., 4): column, row, depth towards the camera in px (0 at the target), and pixels
            per unit length at that depth.
        """
        local = (to_y_up(points) - target) @ self.axes().T
        focal = shape[0] / (2 * np.tan(np.deg2rad(self.fov) / 2))
        scale = focal / np.maximum(distance - local[..., 2], 1e-9)
        column = (shape[1] - 1) / 2 + local[..., 0] * scale
        row = (shape[0] - 1) / 2 - local[..., 1] * scale
        depth = local[..., 2] * focal / distance
        return np.stack([column, row, depth, scale], axis=-1)


# The first views of a network, by the thickness of its foil over the width. A wide foil is seen
# from above, where its lines hide each other least.
THICKNESS_RATIOS = (0.35, 1.0)
AZIMUTHS_DEG = (14.0, 24.0)
ELEVATIONS_DEG = (66.0, 40.0)
MIN_STEEP_DEG = 50.0  # elevation from which a shadow is so near to its line that it doubles it
AXIS_COLOURS = (OKABE_ITO["vermilion"], OKABE_ITO["blue"], OKABE_ITO["green"])
NUMBER_LIFT = 0.025  # of the size of the foil, between a line and its number
MAX_NUMBERS = 256  # more could not be read


def rgb_of(values: ArrayLike, cmap: str, limits: tuple[float, float]) -> np.ndarray:
    """Colours (..., 3), 0..1, of values; colour maps as in :class:`Scalar`."""

    value = np.asarray(values, dtype=np.float64)
    if cmap in ("lines", "names"):
        palette = LINE_COLOURS if cmap == "lines" else NAME_COLOURS
        number = np.where(value < 0, -1, value % len(palette)).astype(int)
        return to_rgba_array([*palette, UNNAMED])[number, :3]
    low, high = limits
    fraction = np.full(value.shape, 0.5) if high <= low else (value - low) / (high - low)
    colours = colormaps.get_cmap(cmap)(np.clip(fraction, 0, 1))
    is_unknown = np.isnan(value) & (np.asarray(colours)[..., 3] == 0)
    return np.where(is_unknown[..., None], to_rgba_array(UNNAMED)[0], colours)[..., :3]


@dataclass(frozen=True)
class Scalar:
    """A number per point that colours can show."""

    # (N,).
    values: np.ndarray
    # For the colour bar, with the unit.
    label: str
    # Name of a matplotlib colour map; "lines" gives each line one of six colours, "names" each of
    # `names` one of nine and values below 0 grey.
    cmap: Any
    # Values at the two ends of the colour bar.
    limits: tuple[float, float]
    # Of the values 0, 1, 2, ... of "names", and of -1 last.
    names: tuple[str, ...] = ()
    # The colour of each name but the last, if it is fixed.
    colours: tuple[str, ...] = ()
    # Whether the values grow downwards on the colour bar, as depths do in the scene.
    grows_downwards: bool = False

    @property
    def has_bar(self) -> bool:
        """Whether the colours lie on a scale; not so for labels, or without values."""
        return self.cmap not in ("lines", "names") and self.values.size > 0

    @property
    def legend(self) -> list[tuple[str, str]]:
        """Names and their colours as #rrggbb; empty if there are none."""

        numbers = [*range(len(self.names) - 1), -1]
        colours = map(to_hex, replace(self, values=np.array(numbers), cmap="names").rgb())
        return [(name, colour) for name, colour in zip(self.names, colours, strict=False) if name]

    def rgb(self) -> np.ndarray:
        """(N, 3) colours, 0..1."""
        if self.colours:
            return to_rgba_array([*self.colours, UNNAMED])[self.values.astype(int), :3]
        return rgb_of(self.values, self.cmap, self.limits)

    @classmethod
    def of_vectors(cls, numbers: np.ndarray, labels: Sequence[str], rest: str) -> Scalar:
        """Return the scalar of indices into the labels of vectors; -1 has the name `rest`."""
        colours = tuple(map(colour_of_vector, labels))
        return cls(numbers, "Burgers vector", "names", (0.0, 1.0), (*labels, rest), colours)


def known_burgers(burgers: np.ndarray, frame: CrystalFrame) -> Scalar:
    """Return the index of each point's Burgers vector but for its sign; -1 where it is unknown."""
    vectors, inverse = np.unique(np.nan_to_num(burgers), axis=0, return_inverse=True)
    labels = [unsigned_label(v, frame) if v.any() else "" for v in vectors]
    names = sorted(set(labels) - {""})
    numbers = np.array([names.index(label) if label else -1 for label in labels], float)
    rest = "undecided" if "" in labels else ""
    return Scalar.of_vectors(numbers[inverse], names, rest)


@dataclass(frozen=True)
class Lines:
    """Polylines drawn as tubes."""

    # (N, 3), ordered along the lines.
    points: np.ndarray
    # (N,), contiguous.
    line_index: np.ndarray
    # The quantities that colours can show.
    scalars: dict[str, Scalar]
    # Of the tubes.
    radius: float
    # (N, 3), 1-sigma of x, y, z, for measurements between points.
    sigma: np.ndarray | None = None
    # Whether each line shows its number.
    is_numbered: bool = False
    # The number or name that each line shows; by default its index.
    line_labels: tuple[str, ...] = ()
    # The number by which the user knows each line; by default its index.
    line_numbers: tuple[int, ...] = ()

    def list_numbers(self) -> list[int]:
        """Return the number of each line."""
        return list(self.line_numbers or range(self.line_index.max(initial=-1) + 1))


@dataclass(frozen=True)
class Spheres:
    """Balls, such as particles: centres (N, 3), radius (N,), scalars as for lines."""

    centres: np.ndarray
    radius: np.ndarray
    scalars: dict[str, Scalar]


@dataclass(frozen=True)
class Mesh:
    """A surface: vertices (N, 3), triangles (M, 3), one colour, opacity 0..1."""

    vertices: np.ndarray
    triangles: np.ndarray
    colour: str
    opacity: float = 1.0


@dataclass(frozen=True)
class Segment:
    """A straight bar: start and end (3,), colour, width in screen pixels."""

    start: np.ndarray
    end: np.ndarray
    colour: str
    width: float


@dataclass(frozen=True)
class Label:
    """Text at a position in space."""

    position: np.ndarray
    text: str
    colour: str = "#222222"


@dataclass(frozen=True)
class Picture:
    """A grey image on a surface of the foil."""

    # Of the view.
    name: str
    # "low" or "high", the depth of the surface.
    side: str
    # (H, W), 0 black to 1 white.
    image: np.ndarray
    # (H, W), 0 where nothing is shown.
    alpha: np.ndarray
    # (4, 3): outer corners of the image, clockwise from its first pixel.
    corners: np.ndarray

    @property
    def outline(self) -> np.ndarray:
        """(K, 2): convex outline of the visible part, as fractions of width and height."""

        rows, columns = self.alpha.shape
        y, x = np.nonzero(self.alpha > 0.5)
        if len(x) < 4 or len(x) == self.alpha.size:
            return rectangle(0, 0, 1, 1)
        centres = np.column_stack([x, y]) + 0.5
        return centres[ConvexHull(centres).vertices] / (columns, rows)

    def in_space(self, fractions: np.ndarray) -> np.ndarray:
        """(K, 3): positions of points given as fractions of the image's width and height."""
        return self.corners[0] + fractions @ (self.corners[[1, 3]] - self.corners[0])

    def png(self) -> bytes:
        """Grey and alpha as PNG bytes."""

        levels = 255 * np.clip(np.stack([self.image, self.alpha], axis=-1), 0, 1)
        buffer = io.BytesIO()
        Image.fromarray(np.rint(levels).astype(np.uint8), "LA").save(buffer, "png")
        return buffer.getvalue()


@dataclass(frozen=True)
class Foil:
    """The imaged slab: four corners (4, 2) in order, and two depths in its middle."""

    corners: np.ndarray
    low: float
    high: float
    # (4,): by how much each corner of a tilted foil is deeper than its middle.
    tilt: np.ndarray = field(default_factory=lambda: np.zeros(4))

    # Vertex indices: the two surfaces first, then the sides.
    faces = np.array(
        [[0, 1, 2, 3], [4, 5, 6, 7], [0, 1, 5, 4], [1, 2, 6, 5], [2, 3, 7, 6], [3, 0, 4, 7]]
    )
    edges = np.array(
        [
            *([0, 1], [1, 2], [2, 3], [3, 0]),
            *([4, 5], [5, 6], [6, 7], [7, 4]),
            *([0, 4], [1, 5], [2, 6], [3, 7]),
        ]
    )

    @property
    def vertices(self) -> np.ndarray:
        """(8, 3): the corners at the low depth, then at the high one."""
        depths = np.add.outer([self.low, self.high], self.tilt)
        return np.column_stack([np.tile(self.corners, (2, 1)), depths.ravel()])

    @property
    def floor(self) -> np.ndarray:
        """(3,): the depth of the lower surface per x, per y, and at the origin."""
        design = np.column_stack([self.corners, np.ones(4)])
        return np.linalg.lstsq(design, self.tilt, rcond=None)[0] + (0, 0, self.high)

    def shadows_of(self, points: np.ndarray) -> np.ndarray:
        """Return the points (..., 3) of the lower surface below some others."""
        depths = points[..., :2] @ self.floor[:2] + self.floor[2]
        return np.concatenate([points[..., :2], depths[..., None]], axis=-1)

    @property
    def size(self) -> float:
        """Its longest side."""
        return float(np.ptp(self.vertices, axis=0).max())

    def choose_camera(self) -> Camera:
        """Return the direction from which lines in this foil are best seen."""
        ratio = (self.high - self.low) / np.ptp(self.corners, axis=0).max()
        azimuth = np.interp(ratio, THICKNESS_RATIOS, AZIMUTHS_DEG)
        elevation = np.interp(ratio, THICKNESS_RATIOS, ELEVATIONS_DEG)
        return Camera(round(float(azimuth)), round(float(elevation)))


def rectangle(left: float, top: float, right: float, bottom: float) -> np.ndarray:
    """(4, 2): corners in order."""
    return np.array([[left, top], [right, top], [right, bottom], [left, bottom]], dtype=float)


def pixels_of(shape: tuple[int, int]) -> np.ndarray:
    """(4, 2): outer corners of an image, px."""
    return rectangle(-0.5, -0.5, shape[1] - 0.5, shape[0] - 0.5)


def slab(corners: np.ndarray, low: float, high: float) -> Foil:
    """A foil between two depths; if they coincide, it is a tenth of its width thick."""
    if high - low < 1e-9 * (1 + np.abs(corners).max()):
        half = 0.05 * float(np.ptp(corners, axis=0).max())
        low, high = low - half, high + half
    return Foil(corners, low, high)


@dataclass(frozen=True)
class Tomogram:
    """A volume that a scene shows as its first mesh, and the range and value of the threshold."""

    volume: Volume
    limits: tuple[float, float]
    threshold: float


@dataclass(frozen=True)
class Scene:
    """A picture in 3D: lines or balls in the box of the foil, with axes and a scale bar."""

    foil: Foil
    lines: Lines | None = None
    spheres: Spheres | None = None
    meshes: tuple[Mesh, ...] = ()
    # Axes and scale bar, and their texts.
    bars: tuple[Segment, ...] = ()
    labels: tuple[Label, ...] = ()
    # Views on the surfaces of the foil, and which are shown. Surfaces are named by their depth:
    # the beam enters at the low one, on top.
    pictures: tuple[Picture, ...] = ()
    faces: str = "both"
    # Which of the scalars the colours show.
    colour: str = "depth"
    # The first view.
    camera: Camera = field(default_factory=Camera)
    # Of a window or a page.
    title: str = "hyperspy_stereo"
    # Length unit.
    units: str = "px"
    tomogram: Tomogram | None = None
    # The z from which the depths of colours and sections count.
    depth_origin: float = 0.0
    # Why the depths are in doubt, as a sentence that every picture carries.
    caution: str = ""

    @property
    def scalars(self) -> dict[str, Scalar]:
        """The quantities that colours can show."""
        item = self.lines or self.spheres
        return item.scalars if item else {}

    @property
    def scalar(self) -> Scalar:
        """The quantity that the colours show now."""
        return self.scalars[self.colour]

    @property
    def has_shadows(self) -> bool:
        """Whether the lines cast shadows on the lower surface.

        A shadow would pass for a line from above, or where lines without a vector are grey.
        """
        return self.camera.elevation < MIN_STEEP_DEG and "burgers" not in self.scalars

    @property
    def numbered_paths(self) -> list[tuple[str, np.ndarray]]:
        """The number and the points of each line that shows its number."""
        lines = self.lines
        if lines is None or not lines.is_numbered or len(lines.points) == 0:
            return []
        paths = np.split(lines.points, np.flatnonzero(np.diff(lines.line_index)) + 1)
        labels = lines.line_labels or map(str, range(len(paths)))
        return [pair for pair in zip(labels, paths, strict=False) if pair[0]][:MAX_NUMBERS]

    @property
    def numbers(self) -> list[Label]:
        """The numbers of the lines, each beside its line where the first view has room."""
        if not self.numbered_paths:
            return []
        texts, paths = zip(*self.numbered_paths, strict=True)
        target, distance = self.camera.fit(self.extent, 1.0)
        positions = place_numbers(
            paths,
            NUMBER_LIFT * self.foil.size,
            lambda points: self.camera.project(points, target, distance, (1, 1))[..., :2],
        )
        placed = zip(positions, texts, strict=True)
        return [Label(at, text) for at, text in placed if np.isfinite(at).all()]

    @property
    def depth_range(self) -> tuple[float, float]:
        """The least and the greatest depth of the foil and its lines."""
        depths = np.append(self.foil.vertices[:, 2], self.lines.points[:, 2] if self.lines else [])
        return float(depths.min()), float(depths.max())

    @property
    def extent(self) -> np.ndarray:
        """(N, 3): points that a picture should hold."""
        ends = [end for bar in self.bars for end in (bar.start, bar.end)]
        if self.lines is not None and len(points := self.lines.points):  # a series has more fields
            ends += [*points[points.argmin(axis=0)], *points[points.argmax(axis=0)]]
        return np.vstack([self.foil.vertices, *ends, *(label.position for label in self.labels)])

    def with_cmap(self, cmap: Any) -> Scene:
        """The same scene with another colour map, or its name, for the quantity that is shown."""
        if cmap is None:
            return self
        if not self.scalar.has_bar and self.scalar.values.size:
            raise ValueError(f"cmap is for quantities on a scale, and {self.colour!r} is none.")
        scalars = {**self.scalars, self.colour: replace(self.scalar, cmap=colormaps.get_cmap(cmap))}
        if self.lines is not None:
            return replace(self, lines=replace(self.lines, scalars=scalars))
        assert self.spheres is not None  # it has a scalar
        return replace(self, spheres=replace(self.spheres, scalars=scalars))

    def coloured_by(self, colour: str) -> Scene:
        """The same scene coloured by another quantity."""
        if colour not in self.scalars:
            raise ValueError(
                f"Colours can show {', '.join(map(repr, self.scalars))}; {colour!r} was given."
            )
        return replace(self, colour=colour)


def nice_length(about: float) -> float:
    """The largest of 1, 2, 5 x 10^n that is not above a length."""
    if not about > 0:
        return 1.0
    power = 10.0 ** np.floor(np.log10(about))
    return float(power * max(step for step in (1, 2, 5) if step * power <= about * (1 + 1e-9)))


def scale_text(length: float, units: str) -> str:
    """Return the label of a scale bar; a fraction of a larger unit, such as 0.2 µm, is in nm."""
    factor, unit = choose_depth_unit(units)
    return f"{factor * length:g} {unit}" if length < 1 < factor else f"{length:g} {units}"


def axes_and_scale_bar(
    foil: Foil,
    units: str,
    names: tuple[str, str, str],
    vectors: np.ndarray | None = None,
    camera: Camera | None = None,
) -> tuple[tuple[Segment, ...], tuple[Label, ...]]:
    """Three axes and a scale bar next to the foil, as the `camera` of the first view sees it."""
    camera = camera or Camera()
    x, y = foil.corners.T
    size = float(max(np.ptp(x), np.ptp(y)))
    is_steep = camera.elevation >= MIN_STEEP_DEG
    arm = (0.09 if is_steep else 0.13) * size
    # The foil may be rotated: find its leftmost and its nearest corner in the first view.
    left, near = foil.corners[np.argmin(x - 0.45 * y)], foil.corners[np.argmax(y + 0.45 * x)]
    # Far enough to the left that no axis crosses the box in the first view; z runs downwards.
    has_long_names = max(map(len, names)) > 2
    origin = np.array(
        [left[0] - (0.3 if has_long_names else 0.23) * size, left[1] - 0.4 * arm, foil.high - arm]
    )
    if is_steep:  # the foil is seen askew, and leaves room at the corners of the picture
        origin[:2] = x.min() - (0.19 if has_long_names else 0.14) * size, y.min() + 0.17 * size
        origin[2] = (foil.low + foil.high) / 2
    rows = np.eye(3) if vectors is None else np.asarray(vectors, dtype=np.float64)
    rows = rows / np.linalg.norm(rows, axis=1, keepdims=True)
    screen = from_y_up(camera.axes()[:2])
    tips = rows @ screen.T
    centres = rows + (place_axis_names(tips, names) - tips) @ screen
    bars, labels = [], []
    for row, centre, name, colour in zip(rows, centres, names, AXIS_COLOURS, strict=True):
        bars.append(Segment(origin, origin + arm * row, colour, 4.0))
        labels.append(Label(origin + arm * centre, name, colour))
    length = nice_length(0.28 * float(np.ptp(x)))
    # In front of the near edge, where the box leaves room below it.
    end = np.array([near[0] - 0.08 * size, y.max() + 0.07 * size, foil.high])
    if is_steep:
        end[:2] = x.min() + 0.08 * size + length, y.max() + 0.05 * size
    start = end - (length, 0, 0)
    start[2] = end[2] = foil.shadows_of(np.array([start, end]))[:, 2].max()
    bars.append(Segment(start, end, "#111111", 5.0))
    below = (start + end) / 2 + (0, (0.05 if is_steep else 0.09) * size, 0)
    labels.append(Label(below, scale_text(length, units), "#111111"))
    return tuple(bars), tuple(labels)
