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
    N_ORIENTATION,
    STRIDE,
    CoreNet,
    plane_depths,
)
from hyperspy_stereo.lines.light_field.cores import CoreVolume
from hyperspy_stereo.lines.light_field.field import LightField, blurred
from hyperspy_stereo.lines.light_field.focal_stack import focal_stack
from hyperspy_stereo.lines.light_field.texture import zone_images
from hyperspy_stereo.neural.weights import file_of, load_weights, restore, stamp_of
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS

KIND, DEFAULT_WEIGHTS = "light_field", "light-field-2"
TILE_PX, TILE_OVERLAP_PX = 192, 16  # what one pass decides, and what it sees beyond on each side
SURVEY_PX = 96  # side of the windows in which the range of depths is sought
MAX_DEFOCUS_PX = 40.0
SMALL_SCAN_PIXELS = 160**2  # up to here all four mirror images are read, else one
MIRRORS = ((False, False), (True, True), (True, False), (False, True))  # along x and y
HALF_WEIGHT = 0.5  # of a reading of half the electrons, in the mean of all readings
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
    depths = plane_depths(n_planes) + middle
    whole, halves, orientation = _read_in_tiles(field, network, depths, show_progressbar)
    first_depth = focus + middle - n_planes / 2 + 0.5 / BINS_PER_PLANE
    electrons = ELECTRONS_PER_WEIGHT * float(field.weight.sum())
    levels = torch.where(field.inside > 0, field.levels, torch.nan).numpy()
    zones = zone_images(field, depths)
    return CoreVolume(whole, halves, first_depth, binning, electrons, levels, orientation, zones)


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


def _survey_windows(field: LightField, margin: int, size: int = SURVEY_PX) -> list[LightField]:
    """Return the middle of a light field, and of a large one four windows around it."""
    side = size + 2 * margin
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
    real, imaginary = pairs.real.contiguous(), pairs.imag.contiguous()

    def agreement(depth: Tensor) -> float:
        phase = rate * depth  # PyTorch's complex exponential would take ten times as long
        return float((real * phase.cos() - imaginary * phase.sin()).sum())

    return float(max(depths, key=agreement))


def _depth_range(field: LightField, network: CoreNet) -> tuple[float, float]:
    """Return the depths between which the network finds lines in some windows."""
    depths, margin = plane_depths(MAX_PLANES), STRIDE
    counts = torch.zeros(MAX_PLANES * BINS_PER_PLANE)
    size = min(SURVEY_PX, STRIDE * math.ceil(max(field.shape) / STRIDE))
    windows = _survey_windows(field, margin, size)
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
    for top, left in tqdm(corners, desc="Tiles", delay=2.0, disable=not show_progressbar):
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
