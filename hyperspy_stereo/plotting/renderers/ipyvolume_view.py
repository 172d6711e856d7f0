"""A scene as an ipyvolume figure."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import anywidget
import ipyvolume
import numpy as np
import pythreejs as three
import traitlets
from bqplot.scales import LinearScale
from ipywidgets import Widget, widget_serialization
from matplotlib.colors import to_rgba_array
from matplotlib.font_manager import FontProperties, findfont
from PIL import Image, ImageDraw, ImageFont
from scipy.spatial.transform import Rotation

from hyperspy_stereo.plotting.renderers.meshes import ball_mesh, fan, halves, tube_mesh
from hyperspy_stereo.plotting.scene import (
    MAX_NUMBERS,
    Camera,
    Lines,
    Mesh,
    Picture,
    Scalar,
    Scene,
    Segment,
    rectangle,
    to_y_up,
)

# A text is drawn on a square whose side is this many line heights.
TEXT_SIDE = 6.0
# The numbers of all lines are one mesh, whose texture has a cell for each number.
ATLAS_CELLS, CELL_PX = math.isqrt(MAX_NUMBERS), 64
NUMBER_SIDE = 0.085  # of a cell, as a fraction of the size of the foil
SHADOW_COLOUR, SHADOW_OPACITY = "#1c2536", 0.13

# These shaders replace ipyvolume's own, which darken every unlit mesh, textures included, by its
# slant to the screen: an image on the foil would be nearly black in the first view. Here unlit
# meshes keep their colours, an image in front of the lines is a veil, and a texture with a
# half-transparent colour is a text, which always faces the viewer. three.js draws the lit meshes.
VERTEX_SHADER = """
#define USE_SCALE_X
#define USE_SCALE_Y
#define USE_SCALE_Z
#include <scales>
uniform vec2 domain_x;
uniform vec2 domain_y;
uniform vec2 domain_z;
attribute vec4 color_current;
#ifdef AS_PHONG
varying vec3 vViewPosition;
varying vec3 vNormal;
#include <common>
#include <color_pars_vertex>
#else
varying vec4 vertex_color;
#endif
#ifdef USE_TEXTURE
attribute float u;
attribute float v;
varying vec2 vertex_uv;
#endif
void main() {
    vec3 in_box = vec3(SCALE_X(position.x), SCALE_Y(position.y), SCALE_Z(position.z));
    vec4 place = modelViewMatrix * vec4(in_box, 1.0);
#ifdef AS_PHONG
    vColor = color_current.rgb;
    vNormal = normalize(normalMatrix * normal);
    vViewPosition = -place.xyz;
#else
    vertex_color = color_current;
#endif
#ifdef USE_TEXTURE
    vertex_uv = vec2(u, v);
    if (color_current.a < 0.4) place.xy += NUMBER_SIDE * (fract(ATLAS_CELLS * vertex_uv) - 0.5);
    else if (color_current.a < 0.9) place.xy += TEXT_SIDE * (vertex_uv - 0.5);
#endif
    gl_Position = projectionMatrix * place;
}
"""
FRAGMENT_SHADER = """
#if defined(AS_DEFAULT) || defined(AS_COORDINATE) || defined(AS_ID)
varying vec4 vertex_color;
#if defined(AS_DEFAULT) && defined(USE_TEXTURE)
varying vec2 vertex_uv;
uniform sampler2D texture;
void main() {
    vec3 picture = texture2D(texture, vertex_uv).rgb;
    float opacity = gl_FrontFacing ? 0.2 : 0.9;  // in front of the lines, behind them
    bool is_text = vertex_color.a < 0.9;
    gl_FragColor = is_text ? vec4(vertex_color.rgb, picture.r) : vec4(picture, opacity);
}
#else
void main() { gl_FragColor = vertex_color; }
#endif
#endif
#ifdef AS_PHONG
#include <meshphong_frag>
#endif
"""


class FigureClicks(anywidget.AnyWidget):
    """Reports clicks on a figure; it has no view of its own."""

    _esm = Path(__file__).with_name("figure_clicks.js")
    figure = traitlets.Instance(Widget).tag(sync=True, **widget_serialization)


class IpyvolumeFigure:
    """The widgets that show a scene, and the means to update them; size in px."""

    def __init__(self, scene: Scene, size: tuple[int, int]) -> None:
        self.scene = scene
        #: Called with the index of the line point that is clicked.
        self.on_click: Callable[[int], None] | None = None
        self._resets = 0
        self._ruler: ipyvolume.Mesh | None = None
        self._shown_depths = (-np.inf, np.inf)
        foil, camera, aspect = scene.foil, scene.camera, size[0] / size[1]

        # One mesh for all lines or balls.
        self._vertices, self._triangles, self._source = _surface(scene)
        self._mesh: ipyvolume.Mesh | None = None
        self._shadow: ipyvolume.Mesh | None = None
        meshes = self._solids() if len(self._vertices) else []

        # One mesh for the edges of the box, the axes and the scale bar.
        edges = foil.vertices[foil.edges]
        ends = np.vstack([*edges, *([bar.start, bar.end] for bar in scene.bars)])
        number = np.arange(len(ends)) // 2
        radius = np.where(number < len(edges), 0.0015, 0.005) * foil.size
        vertices, triangles, source = tube_mesh(ends, number, radius, 10)
        colours = to_rgba_array(["#3c4658"] * len(edges) + [bar.colour for bar in scene.bars])
        meshes.append(_mesh(vertices, triangles, colours[number[source]]))

        # Faint, because the near and the far faces are drawn over each other.
        meshes.append(_mesh(foil.vertices, halves(foil.faces), (0.35, 0.42, 0.55), 0.08))
        self.surfaces = [_mesh(m.vertices, m.triangles, m.colour, m.opacity) for m in scene.meshes]
        meshes += self.surfaces
        self._unit = float(np.ptp(scene.extent, axis=0).max())
        self.pictures = [_textured(picture, 0.002 * self._unit) for picture in scene.pictures]
        meshes += self.pictures

        # All corners of a text lie at its position; the shader spreads them on the screen.
        side = 512
        font_file = findfont(FontProperties(weight="bold"))
        font = ImageFont.truetype(font_file, round(0.72 * side / TEXT_SIDE))
        for label in scene.labels:
            text = _mesh(np.tile(label.position, (4, 1)), fan(4), label.colour, 0.5)
            texture = Image.new("RGB", (side, side))
            ImageDraw.Draw(texture).text((side / 2, side / 2), label.text, "white", font, "mm")
            text.u, text.v = rectangle(0, 0, 1, 1).astype(np.float32).T
            text.texture = texture
            meshes.append(text)
        constants = {
            "TEXT_SIDE": 0.05 * TEXT_SIDE * foil.size / self._unit,
            "NUMBER_SIDE": NUMBER_SIDE * foil.size / self._unit,
            "ATLAS_CELLS": ATLAS_CELLS,
        }
        definitions = "".join(f"#define {name} {value:f}\n" for name, value in constants.items())

        # ipyvolume shows the range of its scales as a unit cube around the origin, which is where
        # its camera looks.
        target, self._distance = camera.fit(scene.extent, aspect)
        ranges = zip("xyz", target - self._unit / 2, target + self._unit / 2, strict=True)
        right, up, towards = camera.axes()
        lamp = three.DirectionalLight(
            color="white",
            intensity=0.6,
            position=tuple((towards + 0.65 * up - 0.45 * right).tolist()),
            # Without these two the browser cannot set the state of the lamp.
            target=three.Object3D(),
            shadow=three.DirectionalLightShadow(camera=three.OrthographicCamera(-1, 1, 1, -1)),
        )
        black = {"color": "black"}
        self.figure = ipyvolume.Figure(
            width=size[0],
            height=size[1],
            scales={axis: LinearScale(min=low, max=high) for axis, low, high in ranges},
            camera_fov=camera.fov,
            camera=three.PerspectiveCamera(fov=camera.fov, position=(0, 0, 1), aspect=aspect),
            style={
                "axes": {"visible": False, **black, "label": black, "ticklabel": black},
                "box": {"visible": False},
                "background-color": "white",
            },
            animation=0,
            pixel_ratio=2,  # smooth edges on every screen
            lights=[three.AmbientLight(color="white", intensity=0.55), lamp],
            _shaders={
                "mesh-vertex": definitions + VERTEX_SHADER,
                "mesh-fragment": FRAGMENT_SHADER,
            },
        )
        self.show_images(scene.faces)
        self.figure.meshes = meshes
        self._numbers: ipyvolume.Mesh | None = None
        self._show_numbers()
        self.figure.observe(self._fit_stereo, "stereo")
        self.clicks = FigureClicks(figure=self.figure)
        self.clicks.on_msg(self._clicked)
        self.reset_view()

    def _solids(self) -> list[ipyvolume.Mesh]:
        """Make the mesh of the lines or balls, and that of the shadows of lines on the floor."""
        self._mesh = _mesh(self._vertices, self._triangles, self.scene.scalar.rgb()[self._source])
        if self.scene.lines is None or self.scene.pictures or not self.scene.has_shadows:
            return [self._mesh]
        self._shadow = _mesh(*_shadows(self.scene), SHADOW_COLOUR, SHADOW_OPACITY)
        return [self._mesh, self._shadow]

    def show_lines(self, lines: Lines) -> None:
        """Show other lines in the same box; the figure and its camera stay as they are."""
        self.scene = replace(self.scene, lines=lines)
        self._vertices, self._triangles, self._source = _surface(self.scene)
        is_empty = len(self._vertices) == 0
        if self._mesh is None and not is_empty:
            self.figure.meshes = [*self._solids(), *self.figure.meshes]
        elif self._mesh is not None and not is_empty:
            colours = to_rgba_array(self.scene.scalar.rgb()[self._source])
            with self._mesh.hold_sync():
                _reshape(self._mesh, self._vertices, self._triangles, colours)
                self.show_depths(*self._shown_depths)
            if self._shadow is not None:
                grey = to_rgba_array(SHADOW_COLOUR, SHADOW_OPACITY)
                _reshape(self._shadow, *_shadows(self.scene), grey)
        for mesh in (self._mesh, self._shadow):
            if mesh is not None:
                mesh.visible = not is_empty
        self._show_numbers()

    def _show_numbers(self) -> None:
        """Show the numbers that the lines of the scene have now."""
        labels = [label for label in self.scene.numbers if int(label.text) < MAX_NUMBERS]
        if self._numbers is not None:
            self._numbers.visible = bool(labels)
        if not labels:
            return
        vertices = np.repeat([label.position for label in labels], 4, axis=0)
        triangles = halves(np.arange(len(vertices)).reshape(-1, 4))
        rows, columns = np.divmod([int(label.text) for label in labels], ATLAS_CELLS)
        cells = np.column_stack([columns, ATLAS_CELLS - 1 - rows])  # textures start at the bottom
        corners = (cells[:, None] + rectangle(0.01, 0.01, 0.99, 0.99)) / ATLAS_CELLS
        mesh = self._numbers or _mesh(vertices, triangles, labels[0].colour, 0.3)
        with mesh.hold_sync():
            _reshape(mesh, vertices, triangles, to_rgba_array(labels[0].colour, 0.3))
            mesh.u, mesh.v = corners.reshape(-1, 2).astype(np.float32).T
        if self._numbers is None:
            self._numbers, mesh.texture = mesh, _number_atlas()
            self.figure.meshes = [*self.figure.meshes, mesh]

    def colour_by(self, scalar: Scalar) -> None:
        """Show another scalar."""
        if self._mesh is not None:
            self._mesh.color = to_rgba_array(scalar.rgb()[self._source]).astype(np.float32)

    def show_depths(self, low: float, high: float) -> None:
        """Show only what lies between two depths, in the unit of the scene."""
        self._shown_depths = (low, high)
        if self._mesh is not None:
            inside = (self._vertices[:, 2] >= low) & (self._vertices[:, 2] <= high)
            kept = self._triangles[inside[self._triangles].all(axis=1)]
            # An empty index buffer is drawn as the whole mesh; a triangle without area is not.
            self._mesh.triangles = kept if len(kept) else np.zeros((1, 3), np.uint32)

    def show_surface(self, mesh: Mesh) -> None:
        """Give the first of the scene's meshes another shape, in place."""
        colour = to_rgba_array(mesh.colour, mesh.opacity)
        _reshape(self.surfaces[0], mesh.vertices, mesh.triangles, colour)

    def show_images(self, faces: str) -> None:
        """Show the pictures of some surfaces: "none", "low", "high" or "both"."""
        for picture, mesh in zip(self.scene.pictures, self.pictures, strict=True):
            mesh.visible = faces in ("both", picture.side)

    def show_ruler(self, bar: Segment) -> None:
        """Show a bar with a ball at either end."""
        assert self.scene.lines is not None  # a ruler lies between two of their points
        ends, radius = np.stack([bar.start, bar.end]), 2.2 * self.scene.lines.radius
        balls, on_balls, _ = ball_mesh(ends, np.full(2, radius))
        tube, on_tube, _ = tube_mesh(ends, np.zeros(2, int), 0.3 * radius)
        vertices = np.vstack([balls, tube])
        if self._ruler is None:
            self._ruler = _mesh(vertices, np.vstack([on_balls, on_tube + len(balls)]), bar.colour)
            self.figure.meshes = [*self.figure.meshes, self._ruler]
        with self._ruler.hold_sync():
            self._ruler.x, self._ruler.y, self._ruler.z = to_y_up(vertices).astype(np.float32).T
            self._ruler.visible = True

    def hide_ruler(self) -> None:
        """Hide the bar, if there is one."""
        if self._ruler is not None:
            self._ruler.visible = False

    def reset_view(self, direction: Camera | None = None) -> None:
        """Go back to the first view, or look from another direction."""
        axes, distance = (direction or self.scene.camera).axes(), self._distance
        if direction is not None:
            aspect = self.figure.width / self.figure.height
            distance = 1.1 * direction.fit(self.scene.extent, aspect)[1]
        # The browser rotates its own camera without reporting it, and only a value that differs
        # from the last one sent reaches it.
        self._resets += 1
        nudge = 1e-6 * (self._resets % 2)
        position = axes[2] * distance * 1.06 / self._unit * (1 + nudge)
        rotation = Rotation.from_matrix(axes.T) * Rotation.from_rotvec([0, 0, nudge])
        camera = self.figure.camera
        with camera.hold_sync():
            camera.up = tuple((axes[1] * (1 + nudge)).tolist())
            camera.quaternion = tuple(rotation.as_quat().tolist())
            camera.position = tuple(position.tolist())

    def _fit_stereo(self, _: Any) -> None:
        """Fit the scene into half of the picture in stereo mode, otherwise into all of it."""
        camera = self.scene.camera
        angle = camera.fov
        if self.figure.stereo:
            _, distance = camera.fit(self.scene.extent, self.figure.width / self.figure.height / 2)
            # With a margin: the eyes are offset, and the scene is centred for the whole picture.
            slope = 1.12 * distance / self._distance * np.tan(np.radians(angle / 2))
            angle = float(2 * np.degrees(np.arctan(slope)))
        # A wider angle from the same position keeps the orientation.
        self.figure.camera.fov = angle

    def _clicked(self, _: Any, content: dict[str, Any], __: Any) -> None:
        if self.on_click is None or self.scene.lines is None:
            return
        points = self.scene.lines.points
        low, high = self._shown_depths
        hidden = (points[:, 2] < low) | (points[:, 2] > high)
        visible = np.where(hidden[:, None], np.nan, to_y_up(points))
        # three.js writes matrices column by column.
        matrix = np.reshape(content["matrix"], (4, 4)).T
        index = clicked_point(visible, content["at"], content["size"], matrix)
        if index is not None:
            self.on_click(index)


def _number_atlas() -> Image.Image:
    """Return a texture with the numbers from 0, in rows of cells."""
    atlas = Image.new("RGB", (ATLAS_CELLS * CELL_PX,) * 2)
    font = ImageFont.truetype(findfont(FontProperties(weight="bold")), round(0.45 * CELL_PX))
    for number in range(ATLAS_CELLS**2):
        y, x = CELL_PX * (np.array(divmod(number, ATLAS_CELLS)) + 0.5)
        ImageDraw.Draw(atlas).text((x, y), str(number), "white", font, "mm")
    return atlas


def _mesh(
    vertices: np.ndarray, triangles: np.ndarray, colour: Any, opacity: float = 1.0
) -> ipyvolume.Mesh:
    """A mesh with one colour, or with one for each vertex."""
    if opacity < 1:  # does not hide what is behind it
        material = three.ShaderMaterial(side="DoubleSide", transparent=True, depthWrite=False)
    else:
        material = three.MeshPhongMaterial(side="DoubleSide", shininess=60, specular="#333333")
    x, y, z = to_y_up(vertices).astype(np.float32).T
    colours = np.broadcast_to(to_rgba_array(colour, opacity), (len(vertices), 4))
    return ipyvolume.Mesh(
        x=x,
        y=y,
        z=z,
        triangles=np.asarray(triangles, np.uint32),
        color=colours.astype(np.float32),
        material=material,
        line_material=three.ShaderMaterial(),
        cast_shadow=False,
        receive_shadow=False,
    )


def _reshape(
    mesh: ipyvolume.Mesh, vertices: np.ndarray, triangles: np.ndarray, rgba: np.ndarray
) -> None:
    """Give a mesh another shape and colours, in one message to the browser."""
    with mesh.hold_sync():
        mesh.x, mesh.y, mesh.z = to_y_up(vertices).astype(np.float32).T
        mesh.triangles = np.asarray(triangles, np.uint32)
        mesh.color = np.broadcast_to(rgba, (len(vertices), 4)).astype(np.float32)


def _shadows(scene: Scene) -> tuple[np.ndarray, np.ndarray]:
    """Return vertices and triangles of flat ribbons on the lower surface, below the lines."""
    assert scene.lines is not None  # callers have checked
    index = scene.lines.line_index
    is_end = np.diff(index, prepend=-1) + np.diff(index, append=-1) != 0
    kept = np.flatnonzero(is_end | (np.arange(len(index)) % (len(index) // 4000 + 1) == 0))
    pairs = np.column_stack([kept[:-1], kept[1:]])[np.diff(index[kept]) == 0]
    start, end = np.swapaxes(scene.foil.shadows_of(scene.lines.points[pairs]), 0, 1)
    side = np.cross(end - start, (0, 0, 1))
    side *= scene.lines.radius / np.maximum(np.linalg.norm(side, axis=1, keepdims=True), 1e-300)
    corners = np.stack([start - side, start + side, end + side, end - side], axis=1).reshape(-1, 3)
    if len(corners) == 0:
        return np.zeros((1, 3)), np.zeros((1, 3), np.uint32)
    return corners, halves(np.arange(len(corners)).reshape(-1, 4))


def _textured(picture: Picture, gap: float) -> ipyvolume.Mesh:
    """An image just outside a face of the box: in one plane the two would flicker."""
    outline = picture.outline  # textures have no alpha here, so the mesh is cut to shape
    vertices, triangles = picture.in_space(outline), fan(len(outline))
    is_low = picture.side == "low"
    vertices[:, 2] += -gap if is_low else gap
    # The front faces away from the foil.
    mesh = _mesh(vertices, triangles[:, ::-1] if is_low else triangles, "white")
    # Textures start at the lower left.
    mesh.u, mesh.v = (outline * (1, -1) + (0, 1)).astype(np.float32).T
    grey = np.where(picture.alpha > 0, picture.image, 1.0)
    mesh.texture = Image.fromarray(np.rint(255 * grey).astype(np.uint8)).convert("RGB")
    # Other materials ignore the texture.
    mesh.material = three.ShaderMaterial(side="DoubleSide", transparent=True, depthWrite=False)
    return mesh


def clicked_point(
    points: np.ndarray, at: tuple[float, float], size: tuple[float, float], matrix: np.ndarray
) -> int | None:
    """Index of the point (N, 3) under a click, px; the matrix maps points to the screen."""
    reach = 12.0  # px from the pointer, as in the saved page
    clip = np.column_stack([points, np.ones(len(points))]) @ matrix.T
    depth = clip[:, 3]
    with np.errstate(invalid="ignore", divide="ignore"):
        x = (clip[:, 0] / depth + 1) / 2 * size[0]
        y = (1 - clip[:, 1] / depth) / 2 * size[1]
    offset = np.hypot(x - at[0], y - at[1])
    near = np.flatnonzero((offset <= reach) & (depth > 0))
    if len(near) == 0:
        return None
    # Nearer points are preferred: the depth of the scene counts as much as the whole reach.
    span = np.nanmax(depth) - np.nanmin(depth)
    behind = (depth[near] - depth[near].min()) / span if span > 0 else 0.0
    return int(near[np.argmin(offset[near] + reach * behind)])


def _surface(scene: Scene, most: int = 20_000) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Vertices and triangles of lines or balls, and the point of each vertex."""
    if scene.spheres is not None:
        return ball_mesh(scene.spheres.centres, scene.spheres.radius)
    if scene.lines is None:
        return np.zeros((0, 3)), np.zeros((0, 3), np.uint32), np.zeros(0, np.int64)
    points, index = scene.lines.points, scene.lines.line_index
    # As many points as keep the tubes within a quarter of their radius, more where lines bend, and
    # no fewer than one in eight, as colours change between them.
    steps = np.diff(points, axis=0, prepend=points[:1])
    length = np.linalg.norm(steps, axis=1)
    along = steps / np.maximum(length, 1e-12)[:, None]
    bend = np.arccos(np.clip((along * np.roll(along, -1, axis=0)).sum(axis=1), -1, 1))
    needed = np.cumsum(1 / 8 + np.sqrt(bend * length / (2 * scene.lines.radius)))
    # Browsers cope with the triangles of about 20,000 points.
    needed *= min(1.0, most / needed.max(initial=1.0))
    ends = (np.diff(index, prepend=-1) != 0) | (np.diff(index, append=-1) != 0)
    kept = np.flatnonzero(ends | (np.diff(np.floor(needed), prepend=0) > 0))
    sides = 8 if len(kept) <= most / 5 else 6
    tubes, walls, source = tube_mesh(points[kept], index[kept], scene.lines.radius, sides)
    return tubes, walls, kept[source]
