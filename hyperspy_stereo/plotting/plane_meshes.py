"""Planes in a scene, cut to the box of the foil."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.plotting.renderers.meshes import fan
from hyperspy_stereo.plotting.scene import Camera, Foil, Mesh, Scene, from_y_up

if TYPE_CHECKING:
    import pandas as pd

COLOUR, OPACITY = "#0072B2", 0.22
LOWER_CAMERA = Camera(24, 52)
MIN_PLANE_VIEW_DEG = 10.0  # between the line of sight and a plane; with less it looks like a line


def choose_camera_for_planes(foil: Foil, planes: pd.DataFrame | None) -> Camera:
    """Return the foil's own camera, or a lower one if that shows an edge-on plane better."""
    camera = foil.choose_camera()
    if planes is None or planes.empty:
        return camera
    normals = planes[["normal_x", "normal_y", "normal_z"]].to_numpy(float)

    def least_angle(candidate: Camera) -> float:
        return np.degrees(np.arcsin(np.abs(normals @ from_y_up(candidate.axes()[2])).min()))

    if least_angle(camera) >= MIN_PLANE_VIEW_DEG:
        return camera
    return max(camera, LOWER_CAMERA, key=least_angle)


def with_planes(scene: Scene, planes: pd.DataFrame) -> Scene:
    """Return the scene with the rows of `DislocationNetwork.planes` as translucent polygons."""
    meshes = []
    starts, ends = np.swapaxes(scene.foil.vertices[scene.foil.edges], 0, 1)
    centres = planes[["x", "y", "z"]].to_numpy(float)
    normals = planes[["normal_x", "normal_y", "normal_z"]].to_numpy(float)
    for centre, normal, length in zip(centres, normals, planes["length"], strict=True):
        before, after = (starts - centre) @ normal, (ends - centre) @ normal
        is_cut = before * after < 0
        fraction = before[is_cut] / (before - after)[is_cut]
        corners = starts[is_cut] + fraction[:, None] * (ends - starts)[is_cut]
        if len(corners) >= 3:
            spokes = corners - corners.mean(axis=0)
            angles = np.arctan2(np.cross(spokes[0], spokes) @ normal, spokes @ spokes[0])
            polygon = _shorten(corners[np.argsort(angles)], centre, normal, length)
            meshes.append(Mesh(polygon, fan(len(polygon)), COLOUR, OPACITY))
    return replace(scene, meshes=(*scene.meshes, *meshes))


def _shorten(
    polygon: np.ndarray, centre: np.ndarray, normal: np.ndarray, length: float
) -> np.ndarray:
    """Return a polygon (n, 3) that ends half a `length` from its centre, along its trace."""
    trace = np.cross(normal, (0, 0, 1))
    trace /= np.linalg.norm(trace)
    along = (polygon - centre) @ trace
    return polygon - np.outer(along - along.clip(-length / 2, length / 2), trace)
