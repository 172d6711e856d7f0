"""The thickness, the bending and the grains of a batch of foils, and the segments within them."""

from __future__ import annotations

from typing import NamedTuple

import torch
from torch import Tensor

from benchmarks.training import draws
from benchmarks.training.detector.fields import Fields, look_up, sample
from benchmarks.training.detector.specimens import BURGERS, END, LINE_INDEX, START, Mode, Optics

MAX_GRAINS = 8
FAR_PX = 1e4


class Grains(NamedTuple):
    """Maps (n, 1, H, W) of the two nearest grains, which overlap at an inclined boundary."""

    upper: Tensor
    lower: Tensor
    upper_fraction: Tensor  # of the thickness
    to_boundary: Tensor  # distance from its middle, px
    half_width: Tensor  # of the boundary, px


def draw_foils(fields: Fields, optics: Optics[Tensor]) -> tuple[Tensor, Grains]:
    """Return the `Column` of contrast.cu for each pixel (n, 9, H, W), and the grains."""
    is_cluttered = optics.is_plain == 0
    relative = 1 + fields.log_uniform(0.005, 0.12) * fields.smooth_noise(25, 70)
    relative += fields.log_uniform(0.0005, 0.012) * fields.smooth_noise(2, 14)
    relative += fields.ramp() * fields.log_uniform(0.05, 1.1)
    from_hole = fields.ramp() + fields.uniform(0.02, 0.12) * fields.smooth_noise(20, 60)
    from_hole += fields.uniform(0.1, 0.5)
    wedge = (from_hole / fields.log_uniform(0.06, 1)).clamp(0).tanh()
    relative *= torch.where(is_cluttered & fields.bernoulli(0.16), wedge, 1)
    thickness = optics.thickness * relative.clamp(0, 1.6)

    amplitude = fields.log_uniform(0.05, 1.6) * (0.5 + 0.5 * is_cluttered)
    bending = amplitude * (2 * fields.ramp() + fields.uniform(0, 1) * fields.smooth_noise(22, 70))
    bending *= 1 + 2 * fields.bernoulli(0.1)
    bending += fields.log_uniform(0.005, 0.22) * fields.smooth_noise(3, 20)
    deviation = optics.deviation + bending / optics.extinction

    grains = _draw_grains(fields, optics)
    # A grain is either nearly oriented like the first one, or diffracts weakly.
    is_alike = fields.bernoulli(0.4) & fields.bernoulli(0.8, MAX_GRAINS)
    is_alike |= fields.bernoulli(0.25, MAX_GRAINS)
    is_alike[:, 0] = True
    far_sigma = (2.5 / optics.extinction).clamp(max=1 / optics.period)
    offsets = fields.normal(MAX_GRAINS) * torch.where(is_alike, 0.7 / optics.extinction, far_sigma)
    offsets[:, 0] = 0
    extinctions = torch.where(is_alike, 1, fields.log_uniform(0.7, 5, MAX_GRAINS))
    is_collected = is_alike | (optics.mode == Mode.STEM) | (optics.mode == Mode.ANNULAR)
    collected = torch.where(is_collected, 1, fields.uniform(0, 1, MAX_GRAINS) ** 3)

    columns = [(optics.thickness - thickness) / 2, thickness, grains.upper_fraction]
    for grain in (grains.upper, grains.lower):
        columns.append(deviation + look_up(offsets, grain))
        columns += [look_up(extinctions, grain), look_up(collected, grain)]
    return torch.cat(columns, 1), grains


def _draw_grains(fields: Fields, optics: Optics[Tensor]) -> Grains:
    """Return the cells of a warped Voronoi diagram, which may be squeezed into laths."""
    has_grains = (optics.is_plain == 0) & fields.bernoulli(0.5)
    n_grains = torch.where(has_grains, fields.log_uniform(2, MAX_GRAINS).floor(), 1)
    centres_x = fields.uniform(-20, fields.side + 20, MAX_GRAINS)
    centres_y = fields.uniform(-20, fields.side + 20, MAX_GRAINS)
    warp = fields.log_uniform(1, 22) * fields.bernoulli(0.75)
    x = fields.x + warp * (fields.smooth_noise(25, 60) + 0.06 * fields.smooth_noise(4, 12))
    y = fields.y + warp * fields.smooth_noise(25, 60)
    angle = fields.uniform(0, 7)
    squeeze = torch.where(fields.bernoulli(0.35), fields.log_uniform(0.02, 0.5), 1)

    def measure(dx: Tensor, dy: Tensor, factor: Tensor) -> Tensor:
        across = dx * angle.cos() + dy * angle.sin()
        return torch.hypot(across, factor * (dy * angle.cos() - dx * angle.sin()))

    is_absent = draws.arange(MAX_GRAINS)[:, None, None] >= n_grains
    squared = measure(x - centres_x, y - centres_y, squeeze) ** 2 + FAR_PX**2 * is_absent
    nearest, index = squared.topk(2, dim=1, largest=False)
    upper, lower = index.aminmax(dim=1, keepdim=True)
    pair = MAX_GRAINS * upper + lower
    gaps_x = centres_x - centres_x.transpose(1, 2)
    gaps_y = centres_y - centres_y.transpose(1, 2)
    gradient = look_up(2 * measure(gaps_x, gaps_y, squeeze**2) + 1e-3, pair)
    to_boundary = torch.where(n_grains > 1, nearest.diff(dim=1) / gradient, FAR_PX)

    is_edge_on = fields.bernoulli(0.4, MAX_GRAINS**2)
    narrow = fields.uniform(0.5, 2, MAX_GRAINS**2)
    wide = optics.thickness * fields.log_uniform(0.03, 0.4, MAX_GRAINS**2)
    half_width = look_up(torch.where(is_edge_on, narrow, wide), pair)
    into_upper = torch.where(index[:, :1] == upper, to_boundary, -to_boundary)
    upper_fraction = (0.5 + 0.5 * into_upper / half_width).clamp(0, 1)
    return Grains(upper, lower, upper_fraction, to_boundary, half_width)


def confine_to_grains(segments: Tensor, columns: Tensor, grains: Grains) -> Tensor:
    """Return segments (n, m, 11) with b = 0 outside one grain of each line, in most foils."""
    middles = (segments[..., START] + segments[..., END]) / 2
    top, thickness, upper_fraction = sample(columns[:, :3], middles[..., :2]).unbind(1)
    pairs = torch.cat([grains.upper, grains.lower], 1).float()
    upper, lower = sample(pairs, middles[..., :2], "nearest").unbind(1)
    depth = (middles[..., 2] - top) / (thickness + 1e-3)
    grain = torch.where(depth.clamp(0, 0.999) < upper_fraction, upper, lower)

    # The segment with the highest ticket chooses the grain of its line.
    line = segments[..., LINE_INDEX].long()
    tickets = (1000 * torch.rand_like(grain)).floor() * MAX_GRAINS + grain
    winners = torch.zeros_like(grain).scatter_reduce(1, line, tickets, "amax")
    is_kept = grain == winners.gather(1, line) % MAX_GRAINS
    is_kept |= draws.bernoulli(0.15, len(segments), 1)
    confined = segments.clone()
    confined[..., BURGERS] *= is_kept[..., None]
    return confined


def project_segments(segments: Tensor, columns: Tensor) -> tuple[Tensor, Tensor]:
    """Return the ends (n, m, 2, 2) of each segment's part in the foil, and whether it has one."""
    start = segments[..., START]
    chord = segments[..., END] - start
    top, thickness = sample(columns[:, :2], (start + chord / 2)[..., :2]).unbind(1)
    faces = torch.stack([top, top + thickness], -1)
    along = ((faces - start[..., 2:]) / (chord[..., 2:] + 1e-4)).clamp(0, 1).sort(dim=-1).values
    ends = start[..., None, :2] + along[..., None] * chord[..., None, :2]
    return ends, segments[..., BURGERS].any(-1) & (along[..., 1] > along[..., 0])
