"""A scene as one self-contained HTML page, drawn with WebGL 2 by the scripts ``page*.js``."""

from __future__ import annotations

import base64
import json
import re
from dataclasses import asdict
from html import escape
from importlib.resources import files
from typing import Any

import numpy as np

from hyperspy_stereo.plotting.renderers.meshes import ball_mesh, frames
from hyperspy_stereo.plotting.scene import Scene, rgb_of, to_y_up


def scene_html(scene: Scene) -> str:
    """Text of a page that shows a scene."""

    def text_of(name: str) -> str:
        return (
            files("hyperspy_stereo.plotting.renderers").joinpath(name).read_text(encoding="utf-8")
        )

    scripts = ("page_solids.js", "page_pictures.js", "page.js", "page_measure.js")
    # Within a script, "</" would end it and "<!--" hide what follows.
    data = json.dumps(scene_data(scene), separators=(",", ":")).replace("<", "\\u003c")
    parts = {
        "@TITLE@": escape(scene.title),
        "@CAUTION@": escape(scene.caution),
        "@STYLE@": text_of("page.css"),
        "@SCRIPT@": "\n".join(map(text_of, scripts)),
        "@DATA@": data,
    }
    # In one pass, so that a mark within a user's text stays text.
    return re.sub("|".join(parts), lambda mark: parts[mark[0]], text_of("page.html"))


def scene_data(scene: Scene) -> dict[str, Any]:
    """What the page's script reads; y-up coordinates, arrays as base64 of little-endian bytes."""
    foil, lines, balls = scene.foil, scene.lines, scene.spheres

    def packed(array: np.ndarray, dtype: str = "<f4") -> str:
        return base64.b64encode(np.ascontiguousarray(array, dtype).tobytes()).decode("ascii")

    def listed(points: np.ndarray) -> list:
        return to_y_up(points).tolist()

    tubes = spheres = None
    if lines is not None:
        points = to_y_up(lines.points)
        tangent, normal = frames(points, lines.line_index)
        tubes = {
            "points": packed(points),
            "tangents": packed(tangent),
            "normals": packed(normal),
            "starts": np.flatnonzero(np.diff(lines.line_index, prepend=-1)).tolist(),
            "radius": lines.radius,
            "sigma": None if lines.sigma is None else packed(to_y_up(lines.sigma)),
        }
    if balls is not None:
        unit, triangles, _ = ball_mesh(np.zeros((1, 3)), np.ones(1))
        spheres = {
            "centres": packed(to_y_up(balls.centres)),
            "radius": packed(balls.radius),
            "unit": packed(unit),
            "triangles": packed(triangles, "<u4"),
        }
    scalars = {}
    for name, scalar in scene.scalars.items():
        bar = None
        if scalar.cmap not in ("lines", "names"):  # from the low to the high end
            ramp = rgb_of(np.linspace(0, 1, 64), scalar.cmap, (0, 1))
            bar = np.rint(255 * ramp).astype(int).tolist()
        scalars[name] = {
            "label": scalar.label,
            "limits": list(scalar.limits),
            "colours": packed(np.rint(255 * scalar.rgb()), "u1"),
            "bar": bar,
            "grows_downwards": scalar.grows_downwards,
            "legend": scalar.legend,
        }
    return {
        **{name: getattr(scene, name) for name in ("title", "units", "colour", "faces")},
        "has_shadows": scene.has_shadows,
        "camera": asdict(scene.camera),
        "extent": listed(scene.extent),
        "foil": {
            "vertices": listed(foil.vertices),
            "low": scene.depth_range[0],
            "high": scene.depth_range[1],
            "floor": foil.floor.tolist(),
            "faces": foil.faces.tolist(),
            "edges": foil.edges.tolist(),
        },
        "bars": [{**vars(b), "start": listed(b.start), "end": listed(b.end)} for b in scene.bars],
        "labels": [
            {"at": listed(label.position), "text": label.text, "colour": label.colour}
            for label in (*scene.labels, *scene.numbers)
        ],
        "lines": tubes,
        "balls": spheres,
        "meshes": [
            {
                **vars(mesh),
                "vertices": packed(to_y_up(mesh.vertices)),
                "triangles": packed(mesh.triangles, "<u4"),
            }
            for mesh in scene.meshes
        ],
        "pictures": [
            {
                "name": picture.name,
                "side": picture.side,
                "corners": listed(picture.corners),
                "png": base64.b64encode(picture.png()).decode("ascii"),
            }
            for picture in scene.pictures
        ],
        "scalars": scalars,
    }
