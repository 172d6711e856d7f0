"""From the views of a light field to the probability of a core in every voxel."""

from __future__ import annotations

import math
import os
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import product
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional
from tqdm import tqdm

from hyperspy_stereo.lines.light_field.core_net import (
    BINS_PER_PLANE,
    MAX_PLANES,
    MIN_PLANES,
    STRIDE,
    CoreNet,
    plane_depths,
)
from hyperspy_stereo.lines.light_field.cores import CoreVolume
from hyperspy_stereo.lines.light_field.field import LightField, blurred
from hyperspy_stereo.lines.light_field.focal_stack import focal_stack
from hyperspy_stereo.neural.weights import file_of, load_weights, restore, stamp_of
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS

KIND, DEFAULT_WEIGHTS = "light_field", "light-field-1"
TILE_PX, TILE_OVERLAP_PX = 192, 16  # what one pass decides, and what it sees beyond on each side
SURVEY_PX = 96  # side of the windows in which the range of depths is sought
MAX_DEFOCUS_PX = 40.0
SMALL_SCAN_PIXELS = 160**2  # up to here all four mirror images are averaged, else two
# Interpolation and shared detector pixels make views smoother than their counts alone would.
ELECTRONS_PER_WEIGHT = 0.45
MAX_BINNING, MIN_BINNED_PX = 8, 48


@dataclass(frozen=True, eq=False)
class Views:
    """The rectified views of a light field, as arrays."""

    counts: np.ndarray  # (V, H, W)
    grid: np.ndarray  # (V, 2), row and column of each
    area: np.ndarray  # (V,) of each detector, px
    incidence: np.ndarray  # (V, 2), disc radii
    inside: np.ndarray  # (H, W) bool, within the scan


def load_network(weights: str | os.PathLike, device: str) -> tuple[CoreNet, dict[str, Any]]:
    """Return the network of shipped weights or of a file, and what is known about them."""
    path = file_of(weights, KIND)
    return _cached_network(path, stamp_of(path), device)


@lru_cache(maxsize=2)
def _cached_network(path: Path, stamp: tuple[int, ...], device: str) -> tuple[CoreNet, dict]:
    state, info = load_weights(path, KIND)
    network = CoreNet(**info["architecture"])
    restore(network, state, path.stem)
    return network.eval().requires_grad_(False).to(device), info


def find_cores(
    views: Views, network: CoreNet, binning: int = 1, show_progressbar: bool = False
) -> CoreVolume:
    """Find the depths that have lines, and read the light field there tile by tile.

    The views are binned by `binning`, and further where the foil is too deep for the network.
    """
    while True:
        field = _light_field(views, binning)
        focus = _sharpest_depth(field)
        field = field.refocused(focus)
        top, bottom = _depth_range(field, network)
        can_bin = 2 * binning <= MAX_BINNING and min(field.shape) >= 2 * MIN_BINNED_PX
        if bottom - top < MAX_PLANES - 2.5 or not can_bin:
            break
        binning *= 2
    n_planes = int(np.clip(2 * math.ceil(0.55 * (bottom - top) + 0.8), MIN_PLANES, MAX_PLANES))
    middle = (top + bottom) / 2
    whole, halves = _read_in_tiles(
        field, network, plane_depths(n_planes) + middle, show_progressbar
    )
    first_depth = focus + middle - n_planes / 2 + 0.5 / BINS_PER_PLANE
    electrons = ELECTRONS_PER_WEIGHT * float(field.weight.sum())
    levels = torch.where(field.inside > 0, field.levels, torch.nan).numpy()
    return CoreVolume(whole, halves, first_depth, binning, electrons, levels)


def _light_field(views: Views, binning: int) -> LightField:
    """Put the views on their grid, and measure their noise."""
    inside = functional.avg_pool2d(torch.from_numpy(views.inside).float()[None], binning)[0].floor()
    images = torch.zeros(N_ROWS, N_COLUMNS, *inside.shape)
    counts, incidence = torch.zeros(N_ROWS, N_COLUMNS), torch.zeros(N_ROWS, N_COLUMNS, 2)
    rows, columns = views.grid.T
    # The network wants the rows in the order of y; a mirrored detector has them the other way.
    if (rows - rows.mean()) @ views.incidence[:, 1] < 0:
        rows = N_ROWS - 1 - rows
    for row, column, view, area, direction in zip(
        rows, columns, views.counts, views.area, views.incidence, strict=True
    ):
        binned = functional.avg_pool2d(torch.tensor(view, dtype=torch.float32)[None], binning)[0]
        images[row, column] = binned / area
        counts[row, column] = (binned * inside).mean().clamp(min=0)
        incidence[row, column] = torch.tensor(direction)
    field = LightField.from_views(images, inside, counts, incidence)
    return replace(field, weight=counts / _noise_per_count(field))


def _noise_per_count(field: LightField) -> float:
    """Return the variance of a view's contrast times its weight, so that no gain need be known.

    Neighbours in a row show nearly the same: their second difference is noise.
    """
    centre = _survey_windows(field, 0)[0]
    differences = centre.contrast.diff(n=2, dim=1)[..., centre.inside > 0]
    inverse = 1 / field.weight
    expected = inverse[:, :-2] + 4 * inverse[:, 1:-1] + inverse[:, 2:]
    ratios = math.pi / 2 * differences.abs().mean(dim=2) ** 2 / expected
    usable = ratios[expected.isfinite()]
    least = 1e-6 * float(field.weight.max()) + 1e-30  # for simulations without noise
    return max(float(usable.median()), least) if len(usable) else least


def _survey_windows(field: LightField, margin: int) -> list[LightField]:
    """Return the middle of a light field, and of a large one four windows around it."""
    side = SURVEY_PX + 2 * margin
    centres = [(0.5, 0.5)]
    if max(field.shape) > 2 * SURVEY_PX:
        centres += [(0.2, 0.5), (0.8, 0.5), (0.5, 0.2), (0.5, 0.8)]
    height, width = field.shape
    return [
        field.window(int(y * height) - side // 2, int(x * width) - side // 2, side, side)
        for y, x in centres
    ]


def _sharpest_depth(field: LightField) -> float:
    """Return the depth at which the views of each row agree best."""
    depths = torch.arange(-MAX_DEFOCUS_PX, MAX_DEFOCUS_PX, 0.5)
    along = field.incidence[..., 0]
    first, second = torch.triu_indices(N_COLUMNS, N_COLUMNS, 1)
    products = torch.zeros(())
    for window in _survey_windows(field, 16):
        spectra = torch.fft.rfft(blurred(window.contrast, 1.0) * field.weight[..., None, None])
        products = products + torch.einsum("rcyk,rdyk->rcdk", spectra, spectra.conj())
    pairs = products[:, first, second]
    pairs = pairs / field.weight.sum(dim=1).clamp(min=1e-12)[:, None, None]
    frequencies = torch.fft.rfftfreq(SURVEY_PX + 32)
    rate = -2 * math.pi * (along[:, first] - along[:, second])[..., None] * frequencies
    agreement = [float((pairs * torch.exp(1j * rate * depth)).real.sum()) for depth in depths]
    return float(depths[np.argmax(agreement)])


def _depth_range(field: LightField, network: CoreNet) -> tuple[float, float]:
    """Return the depths between which the network finds lines in some windows."""
    depths, margin = plane_depths(MAX_PLANES), STRIDE
    counts = torch.zeros(MAX_PLANES * BINS_PER_PLANE)
    for window in _survey_windows(field, margin):
        logits = _logits(network, [window, window.mirrored(True, True)], depths, margin)
        probability = _probability((logits[0] + logits[1].flip(1, 2)) / 2)
        on_lines = probability[:, probability.sum(dim=0) > 0.5]
        counts += torch.bincount(on_lines.argmax(dim=0), minlength=len(counts))
    if counts.sum() < 20:
        return -2.0, 2.0
    ends = torch.searchsorted(counts.cumsum(0) / counts.sum(), torch.tensor([0.02, 0.98]))
    top, bottom = ((ends + 0.5) / BINS_PER_PLANE - MAX_PLANES / 2).tolist()
    return top, bottom


def _read_in_tiles(
    field: LightField, network: CoreNet, depths: Tensor, show_progressbar: bool
) -> tuple[np.ndarray, np.ndarray]:
    """Return the probabilities by all electrons (bins, H, W) and by halves (2, planes, H, W)."""
    whole = np.zeros((len(depths) * BINS_PER_PLANE, *field.shape), np.float32)
    halves = np.zeros((2, len(depths), *field.shape), np.float32)
    mirrors = [(False, False), (True, True)]
    if field.inside.sum() <= SMALL_SCAN_PIXELS:
        mirrors += [(True, False), (False, True)]
    counts = [math.ceil(n / TILE_PX) for n in field.shape]
    height, width = (
        STRIDE * math.ceil(n / count / STRIDE) for n, count in zip(field.shape, counts, strict=True)
    )
    overlap = TILE_OVERLAP_PX if max(counts) > 1 else 0
    margin = 2 * math.ceil(float(depths.abs().max()) / 2)
    border = overlap + margin
    corners = list(product(range(0, field.shape[0], height), range(0, field.shape[1], width)))
    for top, left in tqdm(corners, desc="Tiles", delay=2.0, disable=not show_progressbar):
        area = np.s_[..., top : top + height, left : left + width]
        inside = field.inside[area]
        if not inside.any():
            continue
        tile = field.window(top - border, left - border, height + 2 * border, width + 2 * border)
        kept = np.s_[..., overlap : overlap + inside.shape[0], overlap : overlap + inside.shape[1]]
        images = _logits(network, [tile.mirrored(*mirror) for mirror in mirrors], depths, margin)
        upright = [
            image.flip([2] * x + [1] * y) for image, (x, y) in zip(images, mirrors, strict=True)
        ]
        whole[area] = _probability(torch.stack(upright).mean(dim=0))[kept] * inside
        for half, logits in enumerate(
            _logits(network, [tile.half(0), tile.half(1)], depths, margin)
        ):
            by_plane = _probability(logits).unflatten(0, (-1, BINS_PER_PLANE)).sum(dim=1)
            halves[half][area] = by_plane[kept] * inside
    return whole, halves


def _logits(network: CoreNet, fields: list[LightField], depths: Tensor, margin: int) -> Tensor:
    """Run the network on light fields in pairs; PyTorch convolves single ones much slower."""
    device = next(network.parameters()).device
    results = []
    for first in range(0, len(fields), 2):
        pair = fields[first : first + 2]
        stacks = [focal_stack(field, depths, margin) for field in pair]
        results.append(network(torch.stack(stacks).to(device))[0].cpu())
    return torch.cat(results)


def _probability(logits: Tensor) -> Tensor:
    """Return the probability of a core at each depth (bins, H, W); their sum is that of any."""
    return logits.softmax(dim=0) * logits.logsumexp(dim=0).sigmoid()
