"""Which simulated segments show in their image, and where their ridges lie beside the cores."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional

from benchmarks.training import draws
from benchmarks.training.detector.fields import Fields, convolve, sample
from benchmarks.training.detector.specimens import (
    BURGERS,
    END,
    GROUP_INDEX,
    LINE_INDEX,
    START,
    Optics,
)

HIDDEN, UNSURE, VISIBLE = 0, 1, 2  # as in contrast.cu
# A profile across a segment. The ridge is sought in its inner half, and has its flanks as far away.
MAX_OFFSET_STEPS = 5
PRIOR_SIGMA_STEPS = 4.5
MIN_G_DOT_B, MIN_FULL_G_DOT_B = 0.45, 0.6
# The clarity is the height of a ridge over the texture. A line with g·b = 0 needs more.
MIN_CLARITY, MIN_RESIDUAL_CLARITY = 3.2, 7.0
MIN_UNSURE_CLARITY, MIN_UNSURE_RESIDUAL_CLARITY = 1.2, 2.7
MIN_BRIDGED_CLARITY = 1.7  # between visible segments
MIN_TEXTURE = 0.008  # of the range from black to white
MIN_EXTENT_PX, MIN_EXTENT_PERIODS = 5.0, 0.55  # their sum, for a line that is no dot
FAR_PX = 1e4


def mark_segments(
    fields: Fields,
    images: tuple[Tensor, Tensor],
    optics: Optics[Tensor],
    segments: Tensor,
    ends: Tensor,
    is_inside: Tensor,
) -> Tensor:
    """Return the `Mark` of contrast.cu (n, m, 9) for each segment: core, ridge and verdict.

    The `images` are those of `record`; `ends` and `is_inside` are those of `project_segments`.
    """
    clean, noisy = images
    period = optics.period[:, 0]
    line = segments[..., LINE_INDEX]
    chords = (segments[..., END] - segments[..., START])[..., :2]
    normals = functional.normalize(chords.flip(-1) * chords.new_tensor([1, -1]), dim=-1)
    middles = ends.mean(2)
    g = torch.cat([optics.gx, optics.gy], -1)[:, 0]
    g_dot_b = (segments[..., BURGERS][..., :2] * g).sum(-1).abs()

    steps = draws.arange(4 * MAX_OFFSET_STEPS + 1) - 2 * MAX_OFFSET_STEPS
    offsets = (0.06 * period + 0.15) * steps
    points = middles[:, :, None] + offsets[..., None] * normals[:, :, None]
    lines_alone = fields.blur(clean[:, :1] - clean[:, 1:], 0.7)
    quarter = chords[:, :, None] / 4
    profiles = (sample(lines_alone, points - quarter) + sample(lines_alone, points + quarter)) / 2
    profiles = _smooth_along(profiles[:, 0], line, is_inside, 2)
    inner = slice(MAX_OFFSET_STEPS, -MAX_OFFSET_STEPS)
    flanks = profiles[..., : -2 * MAX_OFFSET_STEPS] + profiles[..., 2 * MAX_OFFSET_STEPS :]
    ridges = profiles[..., inner] - flanks / 2

    # All lines of an image count as dark, or all as bright.
    lengths = (ends[:, :, 1] - ends[:, :, 0]).norm(dim=-1) * is_inside
    brightness = (ridges.amax(-1) + ridges.amin(-1)) * lengths * (g_dot_b > MIN_FULL_G_DOT_B)
    ridges *= brightness.sum(1).sign()[:, None, None]
    heights = ridges.amax(-1)
    prior = torch.exp(-0.5 * (steps[inner] / PRIOR_SIGMA_STEPS) ** 2)
    votes = ((ridges * prior).clamp(min=0) / (heights[..., None].abs() + 1e-6)) ** 6
    offset = (votes * offsets[..., inner]).sum(-1) / (votes.sum(-1) + 1e-3)
    shifts = _smooth_along(offset[..., None], line, is_inside, 2) * normals
    end_shifts = []
    for roll in (1, -1):  # neighbours share an end, so that the ridge has no steps
        is_joined = (line.roll(roll, 1) == line)[..., None]
        end_shifts.append(torch.where(is_joined, (shifts + shifts.roll(roll, 1)) / 2, shifts))
    ridge_ends = ends + torch.stack(end_shifts, 2)

    sigma = 0.07 * optics.period + 0.3
    details = convolve(noisy[:, 1:], fields.gaussian(sigma) - fields.gaussian(3 * sigma))
    texture = sample(fields.blur(details.abs(), 8.0), middles)[:, 0]
    clarity = heights / (texture + MIN_TEXTURE)
    extents = _measure_extents(middles, segments[..., GROUP_INDEX].long(), is_inside)
    is_long = extents > MIN_EXTENT_PX + MIN_EXTENT_PERIODS * period[..., 0]
    verdicts = _judge(clarity, g_dot_b > MIN_G_DOT_B, is_long, line, is_inside)
    return torch.cat([ends.flatten(2), ridge_ends.flatten(2), verdicts[..., None]], -1)


def _judge(
    clarity: Tensor, diffracts: Tensor, is_long: Tensor, line: Tensor, is_inside: Tensor
) -> Tensor:
    is_visible = is_long & (clarity > torch.where(diffracts, MIN_CLARITY, MIN_RESIDUAL_CLARITY))
    is_between = _smooth_along(is_visible[..., None].float(), line, is_inside, 3)[..., 0] > 0.5
    is_visible |= is_long & diffracts & is_between & (clarity > MIN_BRIDGED_CLARITY)
    is_unsure = clarity > torch.where(diffracts, MIN_UNSURE_CLARITY, MIN_UNSURE_RESIDUAL_CLARITY)
    verdicts = torch.where(is_visible, VISIBLE, torch.where(is_unsure, UNSURE, HIDDEN))
    return verdicts.where(is_inside, HIDDEN).float()


def _smooth_along(values: Tensor, line: Tensor, is_inside: Tensor, radius: int) -> Tensor:
    """Return the weighted means of values (n, m, k) over the neighbouring segments of each line."""
    total = torch.zeros_like(values)
    total_weight = torch.zeros_like(line)
    for roll in range(-radius, radius + 1):
        is_neighbour = (line.roll(roll, 1) == line) & is_inside.roll(roll, 1)
        weight = is_neighbour * (1 - abs(roll) / (radius + 1.5))
        total += weight[..., None] * values.roll(roll, 1)
        total_weight += weight
    return total / (total_weight[..., None] + 1e-6)


def _measure_extents(middles: Tensor, group: Tensor, is_inside: Tensor) -> Tensor:
    """Return the diagonal of the box around each segment's group, px."""
    signed = torch.cat([middles, -middles], -1).where(is_inside[..., None], -FAR_PX)
    index = group[..., None].expand_as(signed)
    limits = torch.full_like(signed, -FAR_PX).scatter_reduce(1, index, signed, "amax")
    return (limits[..., :2] + limits[..., 2:]).norm(dim=-1).gather(1, group)
