"""From the views of a light field to the probability of a core, by the 3D U-Net."""

from __future__ import annotations

import math
from itertools import product

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional

from hyperspy_stereo.engines.light_field.field import LightField
from hyperspy_stereo.engines.light_field.views import (
    SURVEY_PX,
    Views,
    can_be_binned,
    electrons_of,
    focused_field,
    survey_windows,
)
from hyperspy_stereo.engines.light_field.volume import MIRRORS, SMALL_SCAN_PIXELS
from hyperspy_stereo.legacy.focal_stack.converted import FocalStackVolume
from hyperspy_stereo.legacy.focal_stack.core_net import (
    BINS_PER_PLANE,
    MAX_PLANES,
    MIN_PLANES,
    N_ORIENTATION,
    STRIDE,
    CoreNet,
    plane_depths,
)
from hyperspy_stereo.legacy.focal_stack.planes import focal_stack
from hyperspy_stereo.legacy.focal_stack.texture import zone_images
from hyperspy_stereo.runtime.progress import counted

TILE_PX, TILE_OVERLAP_PX = 192, 16  # what one pass decides, and what it sees beyond on each side
HALF_WEIGHT = 0.5  # of a reading of half the electrons, in the mean of all readings


def find_cores(
    views: Views, network: CoreNet, binning: int = 1, show_progressbar: bool = False
) -> FocalStackVolume:
    """Find the depths that have lines, and read the light field there tile by tile.

    The views are binned by `binning`, and further where the foil is too deep for the network.
    """
    while True:
        field, lens = focused_field(views, binning)
        top, bottom = _depth_range(field, network)
        if bottom - top < MAX_PLANES - 2.5 or not can_be_binned(field.shape, binning):
            break
        binning *= 2
    n_planes = int(np.clip(2 * math.ceil(0.55 * (bottom - top) + 0.8), MIN_PLANES, MAX_PLANES))
    middle = (top + bottom) / 2
    depths = plane_depths(n_planes) + middle
    whole, halves, orientation = _read_in_tiles(field, network, depths, show_progressbar)
    first_depth = lens.defocus + middle - n_planes / 2 + 0.5 / BINS_PER_PLANE
    electrons = electrons_of(field)
    levels = torch.where(field.inside > 0, field.levels, torch.nan).numpy()
    zones = zone_images(field, depths)
    return FocalStackVolume.of(
        probability=whole,
        halves=halves,
        first_depth=first_depth,
        binning=binning,
        electrons=electrons,
        orientation=orientation,
        levels=levels,
        zones=zones,
    )


def _depth_range(field: LightField, network: CoreNet) -> tuple[float, float]:
    """Return the depths between which the network finds lines in some windows."""
    depths, margin = plane_depths(MAX_PLANES), STRIDE
    counts = torch.zeros(MAX_PLANES * BINS_PER_PLANE)
    size = min(SURVEY_PX, STRIDE * math.ceil(max(field.shape) / STRIDE))
    windows = survey_windows(field, margin, size)
    if len(windows) == 1:
        readings = [(windows[0], mirror) for mirror in MIRRORS[:2]]
    else:  # those around the middle, each in another mirror
        readings = list(zip(windows[1:], MIRRORS, strict=True))
    for logits, _ in _read(network, readings, depths, margin):
        probability = _probability(logits)
        on_lines = probability[:, probability.sum(dim=0) > 0.5]
        counts += torch.bincount(on_lines.argmax(dim=0), minlength=len(counts))
    if counts.sum() < 40:
        return -2.0, 2.0
    ends = torch.searchsorted(counts.cumsum(0) / counts.sum(), torch.tensor([0.02, 0.98]))
    top, bottom = ((ends + 0.5) / BINS_PER_PLANE - MAX_PLANES / 2).tolist()
    return top, bottom


def _read_in_tiles(
    field: LightField, network: CoreNet, depths: Tensor, show_progressbar: bool
) -> tuple[np.ndarray, np.ndarray, np.ndarray | None]:
    """Return `probability`, `halves` and `orientation` of a `CoreVolume`."""
    whole = np.zeros((len(depths) * BINS_PER_PLANE, *field.shape), np.float32)
    halves = np.zeros((2, len(depths), *field.shape), np.float32)
    orientation = np.zeros((N_ORIENTATION, len(depths), *field.shape), np.float16)
    mirrors = MIRRORS if field.inside.sum() <= SMALL_SCAN_PIXELS else MIRRORS[:1]
    weights = torch.tensor([1.0] * len(mirrors) + [HALF_WEIGHT] * 2)
    weights /= weights.sum()
    counts = [math.ceil(n / TILE_PX) for n in field.shape]
    height, width = (
        STRIDE * math.ceil(n / count / STRIDE) for n, count in zip(field.shape, counts, strict=True)
    )
    overlap = TILE_OVERLAP_PX if max(counts) > 1 else 0
    margin = 2 * math.ceil(float(depths.abs().max()) / 2)
    border = overlap + margin
    corners = list(product(range(0, field.shape[0], height), range(0, field.shape[1], width)))
    for top, left in counted(corners, "Tiles", show_progressbar):
        area = np.s_[..., top : top + height, left : left + width]
        inside = field.inside[area]
        if not inside.any():
            continue
        tile = field.window(top - border, left - border, height + 2 * border, width + 2 * border)
        kept = np.s_[..., overlap : overlap + inside.shape[0], overlap : overlap + inside.shape[1]]
        readings = [(tile, mirror) for mirror in mirrors]
        readings += [(tile.half(0), MIRRORS[1]), (tile.half(1), MIRRORS[2])]
        logits, orientations = map(
            torch.stack, zip(*_read(network, readings, depths, margin), strict=True)
        )
        whole[area] = _probability(torch.tensordot(weights, logits, 1))[kept] * inside
        mean_orientation = torch.tensordot(weights, orientations, 1)
        orientation[area] = functional.interpolate(mean_orientation, scale_factor=2)[kept]
        for half, half_logits in zip(halves, logits[-2:], strict=True):
            by_plane = _probability(half_logits).unflatten(0, (-1, BINS_PER_PLANE)).sum(dim=1)
            half[area] = by_plane[kept] * inside
    return whole, halves, None if network.orientation is None else orientation


def _read(
    network: CoreNet,
    readings: list[tuple[LightField, tuple[bool, bool]]],
    depths: Tensor,
    margin: int,
) -> list[tuple[Tensor, Tensor]]:
    """Run the network on light fields, each in a mirror; return its outputs without the mirror."""
    device = next(network.parameters()).device
    results = []
    # PyTorch convolves a single volume much slower than one of two.
    for batch in np.array_split(np.arange(len(readings)), len(readings) // 2):
        fields, mirrors = zip(*(readings[number] for number in batch), strict=True)
        mirrored = [field.mirrored(*mirror) for field, mirror in zip(fields, mirrors, strict=True)]
        features = torch.stack([focal_stack(field, depths, margin) for field in mirrored])
        outputs = (output.cpu() for output in network(features.to(device)))
        for logits, orientation, (x, y) in zip(*outputs, mirrors, strict=True):
            axes = [-1] * x + [-2] * y
            # One mirror negates the azimuth of a line, and the y of its signed direction.
            signs = torch.tensor([1, -1, 1, -1]) ** (x + y)
            results.append((logits.flip(axes), orientation.flip(axes) * signs[:, None, None, None]))
    return results


def _probability(logits: Tensor) -> Tensor:
    """Return the probability of a core at each depth (bins, H, W); their sum is that of any."""
    return logits.softmax(dim=0) * logits.logsumexp(dim=0).sigmoid()
