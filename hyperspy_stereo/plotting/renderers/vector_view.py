"""A scene as a figure for print: vector graphics in the user's matplotlib style."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import matplotlib as mpl
import numpy as np
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.cm import ScalarMappable
from matplotlib.collections import EllipseCollection, LineCollection, PolyCollection
from matplotlib.colors import Normalize
from matplotlib.figure import Figure
from matplotlib.font_manager import FontProperties
from matplotlib.lines import Line2D
from matplotlib.transforms import Affine2D, ScaledTranslation

from hyperspy_stereo.crystal.indices import vector_text
from hyperspy_stereo.plotting.annotated.labels import LETTER_SIZE, LineLabels, place_axis_names
from hyperspy_stereo.plotting.renderers.matplotlib_view import (
    near_faces,
    warped_picture,
)
from hyperspy_stereo.plotting.scene import Scene
from hyperspy_stereo.plotting.style import PaperFigure, literal, write_caution

CANVAS = (750, 1000)  # rows and columns of the plane into which the scene is projected
MARGIN = 0.035  # of the canvas's width, for text at the border
USUAL_WIDTH_INCH = 6.4  # at which lines have the width of the style
MIN_STEP = 2.5  # between the points of a drawn line, on the canvas
FULL_TEXT_INCH = 4.5  # narrower figures get the style's small text
AXIS_EM = 2.8  # length of an axis that lies in the plane of the figure

Projection = Callable[[np.ndarray], np.ndarray]


def print_figure(
    scene: Scene, ax: Axes | None = None, figsize: tuple[float, float] | None = None
) -> Figure:
    """Draw a scene and its colour key into `ax`, or into a new figure of `figsize` inches."""
    if ax is None:
        figure = PaperFigure(figsize, layout="constrained")
        FigureCanvasAgg(figure)
        ax = figure.add_subplot()
    elif ax.name == "3d" or figsize is not None:
        raise ValueError("ax must be ordinary axes, not 3D ones, and cannot be given with figsize.")
    width = ax.get_position().width * ax.figure.bbox.width / ax.figure.dpi / 0.775
    font_size = FontProperties(size="medium" if width > FULL_TEXT_INCH else "small").get_size()
    line_width = mpl.rcParams["lines.linewidth"] * min(np.sqrt(width / USUAL_WIDTH_INCH), 1.3)
    target, distance = scene.camera.fit(scene.extent, CANVAS[1] / CANVAS[0])

    def project(points: np.ndarray) -> np.ndarray:
        return scene.camera.project(points, target, distance, CANVAS)

    _draw_foil(scene, ax, project)
    _draw_lines(scene, ax, project, line_width)
    _draw_spheres(scene, ax, project)
    _draw_axes(scene, ax, project, line_width, font_size)
    _draw_labels(scene, ax, project, line_width, font_size)
    extent = project(scene.extent)[:, :2]
    (left, top), (right, bottom) = extent.min(axis=0), extent.max(axis=0)
    margin = MARGIN * CANVAS[1]
    ax.set(xlim=(left - margin, right + margin), ylim=(bottom + margin, top - margin), aspect=1)
    ax.set_axis_off()
    write_caution(ax, scene.caution, "bottom")  # above the foil, which fills the axes
    if scene.scalars:
        _draw_key(scene, ax, line_width, font_size)
    return ax.figure.figure  # type: ignore[return-value]  # of a subfigure, its figure


def _draw_foil(scene: Scene, ax: Axes, project: Projection) -> None:
    """Draw the box with its images and planes: far parts behind the lines, near ones over them."""
    foil, colour = scene.foil, mpl.rcParams["axes.edgecolor"]
    corners = project(foil.vertices)[:, :2]
    is_near_face, is_near_edge = near_faces(scene)
    far_faces = list(corners[foil.faces[~is_near_face]])
    ax.add_collection(PolyCollection(far_faces, fc="#5a6b8c", ec="none", alpha=0.09, zorder=1))
    for is_near, opacity, order in ((False, 0.3, 2), (True, 0.8, 4)):
        edges = list(corners[foil.edges[is_near_edge == is_near]])
        width = 0.7 * mpl.rcParams["axes.linewidth"]
        ax.add_collection(
            LineCollection(edges, color=colour, lw=width, alpha=opacity, zorder=order)
        )
    for picture in scene.pictures:
        if scene.faces in ("both", picture.side):
            is_near = is_near_face[0 if picture.side == "low" else 1]
            rgba = warped_picture(picture, project(picture.corners)[:, :2], CANVAS, is_near)
            ax.imshow(rgba, zorder=3.5 if is_near else 1.5, origin="upper")
    for mesh in scene.meshes:
        triangles = list(project(mesh.vertices)[mesh.triangles][..., :2])
        surface = PolyCollection(
            triangles, fc=mesh.colour, ec="none", alpha=mesh.opacity, zorder=2.5
        )
        surface.set(rasterized=len(triangles) > 1000, antialiased=False, linewidth=0)
        ax.add_collection(surface)


def _draw_lines(scene: Scene, ax: Axes, project: Projection, width: float) -> None:
    if scene.lines is None or len(scene.lines.points) == 0:
        return
    lines, colours = scene.lines, scene.scalar.rgb()
    screen = project(lines.points)
    steps = np.hypot(*np.diff(screen[:, :2], axis=0, prepend=screen[:1, :2]).T)
    is_new_step = np.diff(np.cumsum(steps) // MIN_STEP, prepend=-1) > 0
    is_end = np.diff(lines.line_index, prepend=-1) + np.diff(lines.line_index, append=-1) != 0
    kept = np.flatnonzero(is_new_step | is_end)
    width *= min(1.0, (40 / (lines.line_index[-1] + 1)) ** 0.3)
    if scene.has_shadows and not scene.pictures:
        floor = project(scene.foil.shadows_of(lines.points[kept]))[:, :2]
        shadows = np.split(floor, np.flatnonzero(np.diff(lines.line_index[kept])) + 1)
        ax.add_collection(LineCollection(shadows, color="0.5", alpha=0.22, lw=width, zorder=2.2))
    pairs = np.column_stack([kept[:-1], kept[1:]])[np.diff(lines.line_index[kept]) == 0]
    pairs = pairs[np.argsort(screen[pairs, 2].mean(axis=1))]  # the nearest last
    pieces = LineCollection(
        list(screen[pairs, :2]), colors=colours[pairs[:, 0]], lw=width, zorder=3
    )
    pieces.set_capstyle("round")
    ax.add_collection(pieces)


def _draw_spheres(scene: Scene, ax: Axes, project: Projection) -> None:
    if scene.spheres is None or len(scene.spheres.centres) == 0:
        return
    screen = project(scene.spheres.centres)
    order = np.argsort(screen[:, 2])
    diameter, colours = (2 * screen[:, 3] * scene.spheres.radius)[order], scene.scalar.rgb()[order]
    style = {"facecolors": colours, "edgecolors": 0.55 * colours, "linewidths": 0.3, "zorder": 3}
    where = {"offsets": screen[order, :2], "offset_transform": ax.transData}
    ax.add_collection(EllipseCollection(diameter, diameter, 0, units="xy", **where, **style))


def _draw_axes(scene: Scene, ax: Axes, project: Projection, width: float, size: float) -> None:
    """Draw the three axes at the scale of their names, which then stay apart in any figure."""
    axes = scene.bars[:3]
    if not axes:
        return
    names = [label.text for label in scene.labels[:3]]
    x, y, _, scale = project(axes[0].start)
    length = scale * np.linalg.norm(axes[0].end - axes[0].start)
    tips = (project(np.array([axis.end for axis in axes]))[:, :2] - (x, y)) / length
    centres = place_axis_names(tips, names)

    # Whatever their size, the axes and their names end to the left of the foil.
    half_name = LETTER_SIZE[0] * (max(map(len, names)) + 2) / 2
    right = max(centres[:, 0].max(), 0) + half_name
    left_of_foil = project(scene.foil.vertices)[:, 0].min()
    inches = AXIS_EM * size / 72
    transform = Affine2D().translate(-right, 0).scale(inches, -inches) + ax.figure.dpi_scale_trans
    transform += ScaledTranslation(left_of_foil, y, ax.transData)  # type: ignore[arg-type]
    for axis, tip, centre, name in zip(axes, tips, centres, names, strict=True):
        style: dict[str, Any] = {"color": axis.colour, "transform": transform, "clip_on": False}
        ax.add_artist(Line2D([0, tip[0]], [0, tip[1]], lw=width, ls="-", marker="", **style))
        ax.text(centre[0], centre[1], literal(name), size=size, ha="center", va="center", **style)


def _draw_labels(scene: Scene, ax: Axes, project: Projection, width: float, size: float) -> None:
    """Draw the scale bar and the numbers; black becomes the style's text colour."""

    def styled(colour: str) -> str:
        return mpl.rcParams["text.color"] if colour == "#111111" else colour

    for bar in scene.bars[3:]:
        x, y = project(np.stack([bar.start, bar.end])).T[:2]
        ax.add_line(
            Line2D(
                x,
                y,
                color=styled(bar.colour),
                lw=0.3 * bar.width * width,
                ls="-",
                marker="",
                zorder=6,
                solid_capstyle="butt",
            )
        )
    for label in scene.labels[3:]:  # the last is that of the scale bar
        x, y = project(label.position)[:2]
        ax.text(
            x,
            y,
            literal(label.text),
            color=styled(label.colour),
            size=size,
            ha="center",
            va="top" if label is scene.labels[-1] else "center",
            zorder=7,
        )
    if scene.numbered_paths:
        texts, paths = zip(*scene.numbered_paths, strict=True)
        LineLabels(ax, [project(path)[:, :2] for path in paths], texts, 0.8 * size, list(ax.texts))


def _key_text(name: str) -> str:
    return vector_text(name) if name.endswith("]") else literal(name)


def _draw_key(scene: Scene, ax: Axes, width: float, size: float) -> None:
    scalar = scene.scalar
    if scalar.legend:
        handles = [
            Line2D([], [], color=c, lw=2 * width, label=_key_text(n)) for n, c in scalar.legend
        ]
        ax.legend(
            handles=handles,
            loc="upper center",
            bbox_to_anchor=(0.5, 0.0),
            ncols=3,
            frameon=False,
            fontsize=size,
            handlelength=1.0,
            columnspacing=1.0,
        )
    elif scalar.has_bar:
        low, high = scalar.limits
        spare = 0.0 if high > low else abs(low) or 1.0
        colours = ScalarMappable(Normalize(low - spare, high + spare), scalar.cmap)
        bar = ax.figure.colorbar(colours, cax=ax.inset_axes((1.02, 0.12, 0.03, 0.76)))
        if spare:
            bar.set_ticks([low], labels=[f"{low:.4g}"])
        bar.ax.yaxis.set_inverted(scalar.grows_downwards)
        bar.set_label(literal(scalar.label), size=size)
        bar.ax.tick_params(labelsize=size)
        bar.solids.set(rasterized=False, edgecolor="face")  # type: ignore[union-attr]  # it is filled
