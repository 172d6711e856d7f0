"""A tomogram in a scene: the translucent surface at which it crosses a threshold."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import numpy as np
from scipy import ndimage

from hyperspy_stereo.geometry.volume import Volume
from hyperspy_stereo.plotting.scene import Mesh, Scene, Tomogram

COLOUR, OPACITY = "#D55E00", 0.16
MAX_VOXELS = 1_500_000
MAX_TRIANGLES = 150_000  # that browsers and saved notebooks cope with
DEPTH_MARGIN = 0.15  # of the scene's depth, above and below it
LOWEST_PERCENTILE = 93.0  # of the voxels: below it the surface is noise that hides everything


def with_tomogram(scene: Scene, tomogram: Any, threshold: float | None = None) -> Scene:
    """Return the scene with a tomogram around its lines or particles; unchanged for None."""
    if tomogram is None:
        return scene
    volume = Volume.of_signal(tomogram, scene.units)
    margin = DEPTH_MARGIN * (scene.foil.high - scene.foil.low) + 4 * abs(volume.step[2])
    volume = volume.between(scene.foil.low - margin, scene.foil.high + margin).binned(MAX_VOXELS)
    volume = replace(volume, values=ndimage.gaussian_filter(volume.values, 1.0))
    median, lowest, usual, bright = np.percentile(volume.values, (50, LOWEST_PERCENTILE, 98, 99.9))
    limits = float(lowest), float(volume.values.max())
    if not limits[1] > limits[0]:
        raise ValueError("The tomogram is constant at the depths of this result.")
    if threshold is None:
        threshold = max(median + 0.4 * (bright - median), usual)
    return at_threshold(replace(scene, tomogram=Tomogram(volume, limits, limits[1])), threshold)


def at_threshold(scene: Scene, threshold: float) -> Scene:
    """Return the scene with the surface of its tomogram at another threshold."""
    from skimage.measure import marching_cubes

    assert scene.tomogram is not None  # callers have checked
    volume, (_, highest) = scene.tomogram.volume, scene.tomogram.limits
    # Nothing, as one triangle without area: renderers keep their mesh.
    vertices, triangles = np.zeros((1, 3)), np.zeros((1, 3), np.uint32)
    for stride in range(1, 5):
        sampled = volume.values[::stride, ::stride, ::stride]
        if not sampled.min() < threshold < min(sampled.max(), highest) or min(sampled.shape) < 2:
            break
        indices, triangles, *_ = marching_cubes(sampled, threshold)
        vertices = volume.origin + stride * indices[:, ::-1] * volume.step
        if len(triangles) <= MAX_TRIANGLES:
            break
    surface = Mesh(vertices, triangles, COLOUR, OPACITY)
    tomogram = replace(scene.tomogram, threshold=threshold)
    return replace(scene, meshes=(surface, *scene.meshes[1:]), tomogram=tomogram)
