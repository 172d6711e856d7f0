"""The scene of a scan's result, rotated from the frame of its views to that of the scan."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.geometry.views import ViewGeometry
from hyperspy_stereo.plotting.scene import Scene, axes_and_scale_bar

SPECIMEN_AXES = ("x", "y", "z")


def upright(scene: Scene, geometry: ViewGeometry) -> Scene:
    """Return the scene of a scan as that stands, from its first position; others as they are."""
    if not geometry.is_rotated_scan or scene.tomogram is not None:
        return scene
    moved = geometry.upright
    changes: dict = {
        "foil": replace(scene.foil, corners=moved(scene.foil.corners)),
        "meshes": tuple(replace(mesh, vertices=moved(mesh.vertices)) for mesh in scene.meshes),
        "pictures": tuple(replace(each, corners=moved(each.corners)) for each in scene.pictures),
    }
    if scene.lines is not None:
        changes["lines"] = replace(scene.lines, points=moved(scene.lines.points))
    if scene.spheres is not None:
        changes["spheres"] = replace(scene.spheres, centres=moved(scene.spheres.centres))

    # The axes of a crystal rotate with it; x, y and z become those of the scan.
    first, second, third = (label.text for label in scene.labels[:3])
    vectors = np.array([moved(bar.end) - moved(bar.start) for bar in scene.bars[:3]])
    names = first, second, third
    directions = None if names == SPECIMEN_AXES else vectors
    bars, labels = axes_and_scale_bar(changes["foil"], scene.units, names, directions, scene.camera)
    return replace(scene, bars=bars, labels=labels, **changes)
