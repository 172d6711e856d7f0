"""A scene as a static matplotlib figure: tubes with true occlusion, without a browser."""

from __future__ import annotations

import io
import re
from functools import partial

import numpy as np
from matplotlib.axes import Axes
from matplotlib.cm import ScalarMappable
from matplotlib.collections import LineCollection, PolyCollection
from matplotlib.colors import Normalize
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patheffects import withStroke
from PIL import Image
from PIL.PngImagePlugin import PngInfo
from scipy import ndimage
from skimage.transform import estimate_transform, warp

from hyperspy_stereo.crystal.indices import vector_text
from hyperspy_stereo.files.kinds import PICTURE_MARK
from hyperspy_stereo.plotting.scene import Picture, Scene, from_y_up, pixels_of
from hyperspy_stereo.plotting.style import (
    LETTER_WIDTH,
    literal,
    new_figure,
    plain_style,
    png_of,
    write_caution,
)

MARGIN_FACTOR = 1.06  # on the distance at which a scene would fill its picture
LEGEND_INCH = 1.35  # width of a list of Burgers vectors at 10 pt
LABEL_SIZE_PT = 11


def sweep(points: np.ndarray, line_index: np.ndarray) -> np.ndarray:
    """Interpolate rows (column, row, ...) of polylines so densely that balls merge into tubes."""
    gap = np.linalg.norm(np.diff(points[:, :2], axis=0), axis=1)
    pieces = np.maximum(np.ceil(gap / 0.7), 1)  # of at most 0.7 px
    pieces[np.diff(line_index) != 0] = 1
    known = np.append(0, np.cumsum(pieces))
    return np.column_stack([np.interp(np.arange(known[-1] + 1), known, c) for c in points.T])


def render_balls(balls: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Draw shaded balls (column, row, depth, radius in px; red, green, blue) as RGBA (H, W, 4)."""
    depth, owner = np.full(shape, -np.inf), np.full(shape, -1)
    rgba = np.zeros((*shape, 4), np.float32)
    column, row, middle = balls[:, :3].T
    radius = np.maximum(balls[:, 3], 0.5)
    reach = int(np.ceil(radius.max(initial=0))) + 1
    dy, dx = (grid.ravel() for grid in np.mgrid[-reach : reach + 1, -reach : reach + 1])
    # In batches that need some tens of megabytes.
    for part in np.split(np.arange(len(balls)), range(0, len(balls), 400_000 // len(dx) + 1)[1:]):
        x = np.rint(column[part, None]).astype(np.int64) + dx
        y = np.rint(row[part, None]).astype(np.int64) + dy
        height = (
            radius[part, None] ** 2 - (x - column[part, None]) ** 2 - (y - row[part, None]) ** 2
        )
        use = (height > 0) & (x >= 0) & (x < shape[1]) & (y >= 0) & (y < shape[0])
        ball = part[np.nonzero(use)[0]]
        pixel, surface = (y[use], x[use]), middle[ball] + np.sqrt(height[use])
        # Sorted by depth, the nearest is written last.
        order = np.argsort(surface, kind="stable")
        order = order[surface[order] > depth[pixel][order]]
        pixel = pixel[0][order], pixel[1][order]
        depth[pixel], owner[pixel] = surface[order], ball[order]

    drawn = np.nonzero(owner >= 0)
    if len(drawn[0]) == 0:
        return rgba
    ball = owner[drawn]
    across = np.stack([drawn[1] - column[ball], drawn[0] - row[ball]], axis=-1)
    across /= radius[ball, None]
    normal = np.column_stack([across, np.sqrt(np.clip(1 - (across**2).sum(axis=1), 0, 1))])
    # From the upper left, towards the viewer: ambient light, diffuse light and a soft highlight.
    light = np.array([-0.45, -0.65, 0.62]) / np.linalg.norm([-0.45, -0.65, 0.62])
    half = light + np.array([0, 0, 1])
    highlight = np.clip(normal @ (half / np.linalg.norm(half)), 0, 1) ** 40
    shade = (0.62 + 0.62 * np.clip(normal @ light, 0, 1)) * (0.62 + 0.38 * normal[:, 2])
    lit = np.clip(balls[ball, 4:] * shade[:, None] + 0.25 * highlight[:, None], 0, 1)

    # What lies just behind something nearer is darker, which makes crossings readable. The shadow
    # is soft, so every third pixel of the neighbourhood is enough: a ninth of the work.
    filled = np.maximum(depth, depth[drawn].min()).astype(np.float32)
    coarse = ndimage.maximum_filter(filled, 3, mode="nearest", origin=-1)[::3, ::3]
    nearer = ndimage.maximum_filter(coarse, footprint=np.hypot(*np.mgrid[-3:4, -3:4]) <= 3)
    nearer = nearer.repeat(3, axis=0).repeat(3, axis=1)[: shape[0], : shape[1]]
    shadow = ndimage.gaussian_filter(np.clip((nearer - filled) / 27 - 0.4, 0, 1), 3)
    rgba[drawn] = np.column_stack([lit * (1 - 0.38 * shadow[drawn][:, None]), np.ones(len(lit))])
    return rgba


def near_faces(scene: Scene) -> tuple[np.ndarray, np.ndarray]:
    """Return which faces of the foil's box, and which of its edges, are towards the camera."""
    foil = scene.foil
    corners = foil.vertices[foil.faces]
    normal = np.cross(corners[:, 1] - corners[:, 0], corners[:, 2] - corners[:, 1])
    outwards = corners.mean(axis=1) - foil.vertices.mean(axis=0)
    towards = from_y_up(scene.camera.axes()[2])
    is_near = (normal @ towards) * (normal * outwards).sum(axis=1) > 0
    edges = [any(set(edge) <= set(face) for face in foil.faces[is_near]) for edge in foil.edges]
    return is_near, np.array(edges)


def warped_picture(
    picture: Picture, corners: np.ndarray, shape: tuple[int, int], is_near: bool
) -> np.ndarray:
    """Return an image between four corners of the screen as RGBA; a near one is only a veil."""
    from_screen = estimate_transform("projective", corners, pixels_of(picture.image.shape))
    grey = warp(picture.image, from_screen, output_shape=shape, mode="edge")
    alpha = warp(picture.alpha, from_screen, output_shape=shape) * (0.22 if is_near else 0.85)
    return np.clip(np.dstack([grey, grey, grey, alpha]), 0, 1)


def _frame_scene(scene: Scene, shape: tuple[int, int], dpi: float) -> tuple[np.ndarray, float]:
    """Return the target and the distance of a camera that leaves room for the widest label."""
    height, width = shape
    n_letters = max((len(label.text) for label in scene.labels), default=0)
    label_width = n_letters * LETTER_WIDTH * LABEL_SIZE_PT * dpi / 72
    free_width = np.clip(MARGIN_FACTOR * (width - label_width), width / 2, width)
    target, distance = scene.camera.fit(scene.extent, free_width / height)
    return target, MARGIN_FACTOR * distance


def draw_scene(scene: Scene, ax: Axes, shape: tuple[int, int]) -> None:
    """Draw a scene into axes of (H, W) px."""

    foil, lines, balls = scene.foil, scene.lines, scene.spheres
    target, distance = _frame_scene(scene, shape, ax.figure.dpi)

    def project(points: np.ndarray, finer: int = 1) -> np.ndarray:
        size = (finer * shape[0], finer * shape[1])
        return scene.camera.project(points, target, distance, size)

    ax.set(xlim=(0, shape[1]), ylim=(shape[0], 0), aspect="equal")
    ax.axis("off")
    add = partial(ax.add_collection, autolim=False)

    # The box: its far faces and edges behind the tubes, the near ones over them.
    screen = project(foil.vertices)[:, :2]
    near_face, near_edge = near_faces(scene)
    # Front faces veil what is behind them; a little shows that the box is closed.
    for near, opacity, weight, order in ((False, 0.12, 0.6, 1), (True, 0.035, 0.9, 4)):
        faces = list(screen[foil.faces[near_face == near]])
        edges = list(screen[foil.edges[near_edge == near]])
        add(PolyCollection(faces, fc="#5a6b8c", ec="none", alpha=opacity, zorder=order))
        add(LineCollection(edges, color="#3c4658", lw=weight, alpha=weight, zorder=order + 1))

    shown = [p for p in scene.pictures if scene.faces in ("both", p.side)]
    for picture in shown:
        is_near = near_face[0 if picture.side == "low" else 1]
        rgba = warped_picture(picture, project(picture.corners)[:, :2], shape, is_near)
        zorder = 3.5 if is_near else 1.5
        sides = (-0.5, shape[1] - 0.5, shape[0] - 0.5, -0.5)
        ax.imshow(rgba, extent=sides, zorder=zorder, origin="upper")

    for mesh in scene.meshes:
        triangles = project(mesh.vertices)[mesh.triangles]
        far_first = list(triangles[np.argsort(triangles[..., 2].mean(axis=1)), :, :2])
        add(PolyCollection(far_first, fc=mesh.colour, ec="none", alpha=mesh.opacity, zorder=2.5))

    # Tubes and particles are rendered as balls, at twice the resolution for smooth edges.
    solids = []
    if lines is not None and len(lines.points):
        if scene.has_shadows and not shown:
            # The shadow on the lower surface shows where a line lies above it. Three widths on
            # top of each other make a soft edge.
            floor = project(foil.shadows_of(lines.points))
            flat = np.split(floor[:, :2], np.flatnonzero(np.diff(lines.line_index)) + 1)
            width = 2 * lines.radius * float(floor[:, 3].mean()) * 72 / ax.figure.dpi
            for factor in (1.0, 2.0, 3.2):
                shadow = LineCollection(flat, lw=factor * width, color="#1c2536", alpha=0.045)
                add(shadow).set(capstyle="round", joinstyle="round", zorder=2.2)
        points = project(lines.points, 2) * (1, 1, 1, lines.radius)
        colours = lines.scalars[scene.colour].rgb()
        solids.append(sweep(np.hstack([points, colours]), lines.line_index))
    if balls is not None and len(balls.centres):
        points = project(balls.centres, 2)
        points[:, 3] *= balls.radius
        solids.append(np.hstack([points, balls.scalars[scene.colour].rgb()]))
    if solids:
        fine = render_balls(np.vstack(solids), (2 * shape[0], 2 * shape[1]))
        rgba = (fine[::2, ::2] + fine[::2, 1::2] + fine[1::2, ::2] + fine[1::2, 1::2]) / 4
        rgba[..., :3] /= np.maximum(rgba[..., 3:], 1e-6)
        ax.imshow(np.clip(rgba, 0, 1), extent=(0, shape[1], shape[0], 0), zorder=3, origin="upper")

    for bar in scene.bars:
        x, y = project(np.stack([bar.start, bar.end])).T[:2]
        ax.plot(x, y, color=bar.colour, lw=0.75 * bar.width, zorder=6, solid_capstyle="butt")
    halo = [withStroke(linewidth=2.5, foreground="white", alpha=0.85)]
    for label in scene.labels:
        x, y = project(label.position)[:2]
        text = ax.text(
            x, y, literal(label.text), color=label.colour, fontsize=LABEL_SIZE_PT, fontweight="bold"
        )
        text.set(ha="center", va="center", zorder=7, path_effects=halo)
    for label in scene.numbers:
        x, y = project(label.position)[:2]
        text = ax.text(x, y, label.text, color=label.colour, fontsize=8)
        text.set(ha="center", va="center", zorder=7, path_effects=halo)
    write_caution(ax, scene.caution)


def draw_colours(scene: Scene, ax: Axes, label_size: float = 10.0) -> None:
    """Draw the key to the colours into its own axes: a bar, or a list of names."""

    scalar = scene.scalar
    if scalar.legend:
        handles = [
            Line2D([], [], color=c, lw=3.5, label=_as_printed(name)) for name, c in scalar.legend
        ]
        ax.set_axis_off()
        ax.legend(
            handles=handles,
            title=literal(scalar.label).replace(" ", "\n", 1),
            loc="center",
            frameon=False,
            fontsize=label_size,
            title_fontsize=label_size,
            handlelength=1.0,
            borderpad=0,
            handletextpad=0.5,
        )
        return
    low, high = scalar.limits
    ticks = None
    if not high > low:  # one value: it gets the middle colour, and the middle of the bar
        half, ticks = abs(low) or 1.0, [low]
        low, high = low - half, low + half
    colours = ScalarMappable(Normalize(low, high), scalar.cmap)
    bar = ax.figure.colorbar(colours, cax=ax, ticks=ticks)
    if ticks:
        bar.set_ticklabels([f"{ticks[0]:.4g}"])
    bar.outline.set_linewidth(0.5)
    bar.ax.yaxis.set_inverted(scalar.grows_downwards)

    def write(factor: float) -> None:
        size, pad = factor * (label_size - 1), factor * 3.5
        bar.ax.tick_params(labelsize=size, pad=pad, width=0.5, length=3 * factor)
        bar.set_label(literal(scalar.label), fontsize=factor * label_size, labelpad=factor * 4)

    write(1.0)
    # Long numbers, such as those of depths in µm, push the label out of the figure.
    drawn = ax.get_tightbbox() or ax.bbox
    room, needed = (box.x1 - ax.bbox.x1 for box in (ax.figure.bbox, drawn))
    if needed > 0.97 * room > 0:
        write(0.97 * room / needed)


def _as_printed(name: str) -> str:
    """Return the name of a colour for a legend; that of a Burgers vector gets overbars."""
    is_vector = re.fullmatch(r"±?(\d+/\d+)?\[[-\d ]+\]", name)
    return vector_text(name) if is_vector else literal(name)


def scene_share(width: float) -> float:
    """Fraction of a figure's width, in inches, that the colour bar leaves to the scene."""
    return 1 - min(max(0.13, 0.9 / width), 0.35)


@plain_style
def figure_of(scene: Scene, size: tuple[int, int], scale: float = 1.0, room: int = 0) -> Figure:
    """Draw a scene with its colour key, and leave some room at the right; px before scaling."""
    width, height, dpi = size[0] / 100, size[1] / 100, 100.0 * scale
    figure = new_figure(width + room / 100, height, dpi)
    part = size[0] / (size[0] + room)
    bar = bool(scene.scalars) and scene.scalar.has_bar
    names = bool(scene.scalars and scene.scalar.legend)
    share = scene_share(width) if bar or names else 1.0
    if names:
        share = 1 - min(LEGEND_INCH / width, 0.28)
    ax = figure.add_axes((0.0, 0.0, part * share, 1.0))
    draw_scene(scene, ax, (int(height * dpi), int(share * width * dpi)))
    rest = 1 - share
    if bar or names:
        left, wide = (share + 0.115 * rest, 0.17 * rest) if bar else (share - 0.01, rest + 0.01)
        below, high = (0.14, 0.72) if bar else (0.1, 0.8)
        label_size = 10.0 if bar else 10.0 * rest * width / LEGEND_INCH
        draw_colours(scene, figure.add_axes((part * left, below, part * wide, high)), label_size)
    return figure


@plain_style
def bar_png(scene: Scene, height: int, scale: float = 1.0) -> bytes:
    """The colour key of a scene as PNG bytes; height in px before scaling."""
    figure = new_figure(0.95, height / 100, 100.0 * scale)
    if scene.scalars and scene.scalar.legend:
        draw_colours(scene, figure.add_axes((0.0, 0.1, 1.0, 0.8)), 8.0)
    elif scene.scalars and scene.scalar.has_bar:
        draw_colours(scene, figure.add_axes((0.05, 0.1, 0.17, 0.8)))
    return png_of(figure)


@plain_style
def _draw_caution(scene: Scene, size: tuple[int, int], scale: float) -> Image.Image:
    """Return a transparent image of some width and height, with the caution of a scene."""
    dpi = 100.0 * scale
    figure = new_figure(size[0] / dpi, size[1] / dpi, dpi)
    ax = figure.add_axes((0.0, 0.0, 1.0, 1.0))
    ax.axis("off")
    write_caution(ax, scene.caution)
    figure.savefig(buffer := io.BytesIO(), format="png", dpi=dpi, transparent=True)
    return Image.open(buffer).convert("RGBA")


def add_colour_key(screenshot: bytes, scene: Scene, scale: float) -> bytes:
    """Return a browser's PNG of a scene, enlarged by `scale`, with its colour key and caution."""
    has_key = bool(scene.scalars) and bool(scene.scalar.legend or scene.scalar.has_bar)
    if not (has_key or scene.caution):
        return screenshot
    view = Image.open(io.BytesIO(screenshot)).convert("RGBA")
    key = Image.open(io.BytesIO(bar_png(scene, round(view.height / scale), scale)))
    whole = Image.new("RGBA", (view.width + has_key * key.width, view.height), "white")
    whole.alpha_composite(view)
    whole.paste(key, (view.width, 0))
    if scene.caution:
        whole.alpha_composite(_draw_caution(scene, view.size, scale))
    mark, buffer = PngInfo(), io.BytesIO()
    mark.add_text("Comment", PICTURE_MARK)
    whole.save(buffer, "png", pnginfo=mark)
    return buffer.getvalue()
