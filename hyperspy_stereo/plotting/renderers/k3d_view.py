"""A scene as a k3d figure: the optional second renderer for notebooks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.plotting.renderers.meshes import ball_mesh, fan, halves, tube_mesh
from hyperspy_stereo.plotting.scene import Scene, to_y_up
from hyperspy_stereo.plotting.style import CAUTION_COLOUR

if TYPE_CHECKING:
    import k3d


def plot_k3d(scene: Scene, size: tuple[int, int] = (640, 480)) -> k3d.plot.Plot:
    """Draw a scene with k3d.

    Its own menu hides and shows the parts by name, clips the scene, and saves pictures and pages.
    Measuring, the section slider and the reprojection check exist only in the ipyvolume view.

    Parameters
    ----------
    scene : Scene
        May hold nothing but its box.
    size : (int, int)
        Width and height, px. The width only frames the first view; the cell sets the actual one.

    Returns
    -------
    k3d.plot.Plot
        Put it at the end of a cell.

    Raises
    ------
    ImportError
        If k3d is not installed; the message says how to get it.
    """
    try:
        import k3d
    except ImportError as error:
        raise ImportError(
            'backend="k3d" needs the package k3d, which is optional: pip install '
            '"hyperspy_stereo[k3d]", then restart the kernel. backend="ipyvolume" is installed.'
        ) from error
    foil, lines, balls = scene.foil, scene.lines, scene.spheres
    plot = k3d.plot(
        height=size[1],
        grid_visible=False,
        camera_auto_fit=False,
        axes_helper=0,
        background_color=0xFFFFFF,
        camera_fov=scene.camera.fov,
        menu_visibility=True,
    )

    def placed(points: np.ndarray) -> np.ndarray:
        return to_y_up(points).astype(np.float32)

    def packed(colour: str) -> int:
        return int(colour[1:], 16)

    def surface(vertices: np.ndarray, triangles: np.ndarray, name: str, **style: Any) -> Any:
        triangles = np.asarray(triangles, np.uint32)
        return k3d.mesh(placed(vertices), triangles, side="double", name=name, **style)

    def solid(name: str, vertices: np.ndarray, triangles: np.ndarray, source: np.ndarray) -> Any:
        colours = (np.rint(255 * scene.scalar.rgb()) @ [1 << 16, 1 << 8, 1]).astype(np.uint32)
        return surface(vertices, triangles, name, colors=colours[source], flat_shading=False)

    plot += surface(foil.vertices, halves(foil.faces), "foil", color=0x5A6B8C, opacity=0.08)
    thin = {"shader": "simple", "color": 0x3C4658, "width": 1.0, "group": "edges of the foil"}
    for number, edge in enumerate(foil.edges):
        plot += k3d.line(placed(foil.vertices[edge]), name=f"edge {number}", **thin)
    if lines is not None and len(lines.points):
        plot += solid("lines", *tube_mesh(lines.points, lines.line_index, lines.radius))
    if balls is not None and len(balls.centres):
        plot += solid("particles", *ball_mesh(balls.centres, balls.radius))
    for number, mesh in enumerate(scene.meshes):
        name, colour = f"surface {number}", packed(mesh.colour)
        plot += surface(mesh.vertices, mesh.triangles, name, color=colour, opacity=mesh.opacity)
    for picture in scene.pictures:
        outline = picture.outline
        shown = surface(
            picture.in_space(outline),
            fan(len(outline)),
            f"{picture.name}, {picture.side}",
            texture=picture.png(),
            texture_file_format="png",
            uvs=outline.astype(np.float32),
        )
        shown.visible = scene.faces in ("both", picture.side)
        plot += shown
    for number, bar in enumerate(scene.bars):
        ends, colour = placed(np.stack([bar.start, bar.end])), packed(bar.colour)
        width = 0.0014 * bar.width * foil.size
        plot += k3d.line(ends, shader="mesh", color=colour, width=width, name=f"bar {number}")
    for label in (*scene.labels, *scene.numbers):
        plot += k3d.texture_text(
            label.text,
            position=placed(label.position),
            color=packed(label.colour),
            font_weight=700,
            font_size=60,
            size=(0.04 if label.text.isdigit() else 0.07) * foil.size,
            name=label.text,
        )
    if scene.caution:
        colour = packed(CAUTION_COLOUR)
        plot += k3d.text2d(scene.caution, (0.01, 0.01), colour, is_html=True, name="caution")
    target, distance = scene.camera.fit(scene.extent, size[0] / size[1])
    _, up, towards = scene.camera.axes()
    position = target + 1.06 * distance * towards  # the same margin as in the other renderers
    plot.camera = np.concatenate([position, target, up]).tolist()
    return plot
