"""Turn scenes into refocused views without noise, and keep them on the device."""

from __future__ import annotations

import numpy as np
import torch
from torch import Tensor

from benchmarks.training.kernels import empty, on_device
from benchmarks.training.light_field.grains import beam_images
from benchmarks.training.light_field.kernels import launch
from benchmarks.training.light_field.scenes import N_VIEWS, Scene


def render(scene: Scene) -> Tensor:
    """Return the refocused views (H, N_VIEWS, W), relative to their mean; missing ones are 0."""
    first = scene.grains[0]
    side = first.side
    signals = _transmission(scene, 0, 1 - scene.rim_darkening)
    if len(scene.grains) > 1:
        signals *= _transmission(scene, 1, 1.0)

    shaded = empty(N_VIEWS, side, side)
    inputs = first.grid.view(np.int32), scene.views, signals, first.faces, scene.dirt
    launch("shade_dirt", side, shaded.numel(), *inputs, shaded)
    blurred = shaded
    if scene.source_sigma:
        blurred = torch.empty_like(shaded)
        launch("blur_by_source", side, blurred.numel(), scene.source_sigma, shaded, blurred)
    views = empty(side, N_VIEWS, side)
    on_top = len(scene.spots), scene.spots, len(scene.drawn_lines), scene.drawn_lines
    launch("refocus", side, views.numel(), scene.views, blurred, scene.scan, *on_top, views)

    present_fraction = float(np.mean(scene.labels["area"] > 0))
    views *= present_fraction / views.mean()
    return views.nan_to_num_(1.0, 1.0, 1.0)


def _transmission(scene: Scene, number: int, flattening: float) -> Tensor:
    """Return the signals (N_VIEWS + 1, H W) behind one grain; the last is all that is not absorbed.

    They are divided by the signals in vacuum, to the power of `flattening`.
    """
    grain, beams = scene.grains[number], scene.beams[number]
    weights = empty(N_VIEWS + 1, len(beams))
    inputs = len(beams), beams, scene.mask_starts, scene.masks, scene.point_spread
    launch("view_weights", grain.side, weights.numel(), *inputs, weights)
    is_direct = np.diff(grain.ray_of_beam, prepend=-1) != 0
    in_vacuum = (weights @ on_device(is_direct)).clamp(min=1e-6)
    return weights @ beam_images(grain) / in_vacuum[:, None] ** flattening


class ScenePool:
    """The last `capacity` scenes that were rendered. One of 104 px takes 3.2 MB."""

    def __init__(self, capacity: int) -> None:
        self.capacity = capacity
        self._tensors: dict[str, Tensor] = {}

    def put(self, number: int, scene: Scene) -> None:
        """Render a scene, and keep it in place of the one that came `capacity` numbers earlier."""
        views = render(scene)
        tensors = {name: on_device(array) for name, array in scene.labels.items()}
        tensors["views"] = (views - 1).half()  # half precision is finest around 0
        tensors["levels"] = views.mean(dim=(0, 2))
        for name, tensor in tensors.items():
            if name not in self._tensors:
                self._tensors[name] = tensor.new_empty(self.capacity, *tensor.shape)
            self._tensors[name][number % self.capacity] = tensor

    def take(self, numbers: Tensor) -> dict[str, Tensor]:
        """Return the labels of some scenes, their `views` minus 1, and the `levels` of those."""
        return {name: tensor[numbers % self.capacity] for name, tensor in self._tensors.items()}
