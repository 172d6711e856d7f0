"""What the network is to find in a batch of crops, in the form that `losses.loss` reads."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional

from benchmarks.training.draws import arange, normal, uniform
from benchmarks.training.kernels import empty
from benchmarks.training.light_field.kernels import MARGIN, launch
from benchmarks.training.light_field.labels import DEPTH, WEIGHT
from benchmarks.training.light_field.scenes import NOWHERE, TABLE_ROWS
from hyperspy_stereo.engines.light_field.cores import OTHER_GRAIN, VACUUM

CORE_SIGMA_PX, CENTRE_SIGMA_PX = 1.0, 1.25  # of the tubes about lines, and of the spots
CROSSING_DEPTH = 0.12  # of the foil; lines that are nearer in depth count as one at a pixel
N_SAMPLES = 1024  # pixels on the cores of a crop at which depth and direction are taught
SAMPLES_PER_LOOP, N_LOOP_SAMPLES = 3, 256  # the same for small loops
SAMPLE_SIGMA_PX = 0.6  # by which they scatter about the core
REFERENCE_AREA_PX = 64 * 88  # of a crop, for which the weights of the loss were chosen
CELL_PX = 4  # of faces and regions
POINTS_PER_BOX = 32  # as in kernels.cu
# With little parallax, contrast tells differences of depth better than the distance from the focus.
# Between these thicknesses in px, up to this fraction of an error of all depths is not counted.
FREE_OFFSET_THICKNESSES_PX, MAX_FREE_OFFSET = (0.6, 1.2), 0.75


def targets(
    scenes: dict[str, Tensor],
    plane: Tensor,
    inside: Tensor,
    in_hole: Tensor,
    is_amorphous: Tensor,
    is_inverted: Tensor,
) -> dict[str, Tensor]:
    """Return what is to be found within the margin of scenes, with depths from their `plane`.

    For each pixel that is the `presence` of a core, its `weight`, and that of a second, `crossing`
    line; and the `centres` of loops and inclusions, with their `centre_weights`. `samples` and
    `loops` are rows of the labels. `faces`, `regions` and `inverted` are those of a `Reading`; the
    first two count where `has_faces` and `has_regions`.
    """
    side = inside.shape[1]
    visible = inside[:, MARGIN:-MARGIN, MARGIN:-MARGIN]
    is_upright = ~is_inverted[:, None, None]  # otherwise no depth is right
    has_no_crystal = in_hole | is_amorphous[:, None, None]
    cores, loops, inclusions = (
        _in_crop(scenes[name], plane, has_no_crystal) for name in TABLE_ROWS
    )

    thickness = scenes["faces"].diff(dim=1).mean(dim=(1, 2, 3))
    presence, weight, crossing = _drawn(cores, side, CORE_SIGMA_PX, CROSSING_DEPTH * thickness)
    never = torch.full_like(thickness, 1e9)  # spots do not cross
    spots = [_drawn(table, side, CENTRE_SIGMA_PX, never) for table in (loops, inclusions)]
    centres, centre_weights, _ = torch.stack(spots, dim=2)

    kinds = arange(scenes["regions"].shape[1])[:, None, None]
    regions = scenes["regions"] * ~is_amorphous[:, None, None, None]
    regions = torch.where(in_hole[:, None], (kinds == VACUUM).float(), regions)
    regions = functional.avg_pool2d(regions[..., MARGIN:-MARGIN, MARGIN:-MARGIN], CELL_PX)
    # Texture alone is neither the grain that was meant nor another one.
    is_judged = ~(is_amorphous[:, None, None, None] & (kinds == OTHER_GRAIN))
    cells = slice(MARGIN + CELL_PX // 2, -MARGIN, CELL_PX)
    thin, thick = FREE_OFFSET_THICKNESSES_PX
    repeated_loops = loops.repeat(1, SAMPLES_PER_LOOP, 1)
    return {
        "presence": presence * visible,  # outside the scan the network must find nothing
        "weight": weight,
        "crossing": crossing,
        "samples": _samples(cores, visible * is_upright, N_SAMPLES),
        "centres": centres * visible[:, None],
        "centre_weights": centre_weights,
        "loops": _samples(repeated_loops, visible * is_upright, N_LOOP_SAMPLES),
        "faces": scenes["faces"][..., cells, cells] - plane[:, None, None, None],
        "has_faces": (1 - regions[:, VACUUM] - regions[:, OTHER_GRAIN]).clamp(min=0) * is_upright,
        "regions": regions,
        "has_regions": inside[:, None, cells, cells] * is_judged,
        "inverted": is_inverted.float(),
        "free_offset": MAX_FREE_OFFSET * ((thick - thickness) / (thick - thin)).clamp(0, 1),
    }


def _at_points(images: Tensor, xy: Tensor) -> Tensor:
    """Return the values (B, n) of square images at the pixels nearest to points (B, n, 2)."""
    side = images.shape[1]
    x, y = xy.round().clamp(0, side - 1).long().unbind(dim=-1)
    return images.flatten(1).gather(1, y * side + x)


def _in_crop(table: Tensor, plane: Tensor, has_no_crystal: Tensor) -> Tensor:
    """Return labels in the frame of the crop; those without crystal or weight are `NOWHERE`."""
    xy = table[..., :2]
    is_gone = _at_points(has_no_crystal, xy) | (table[..., WEIGHT] == 0)
    moved = table.clone()
    moved[..., :2] = torch.where(is_gone[..., None], NOWHERE, xy - MARGIN)
    moved[..., DEPTH] -= plane[:, None]
    return moved


def _drawn(table: Tensor, side: int, sigma: float, min_separation: Tensor) -> Tensor:
    """Return (3, B, h, w): the presence of points, its weight, and that of a second line."""
    xy = table[..., :2].unflatten(1, (-1, POINTS_PER_BOX))
    lowest = torch.where(xy > NOWHERE, xy, -NOWHERE).amin(dim=2)
    boxes = torch.cat([lowest, xy.amax(dim=2)], dim=2)
    images = empty(len(table), 3, side - 2 * MARGIN, side - 2 * MARGIN)
    inputs = table.shape[1], sigma, table, boxes, min_separation
    launch("draw_cores", side, images[:, 0].numel(), *inputs, images)
    return images.transpose(0, 1)


def _samples(table: Tensor, visible: Tensor, count: int) -> Tensor:
    """Return `count` pixels of the visible points; together they weigh as much as all of those."""
    n_crops, n_points = table.shape[:2]
    side = visible.shape[1]
    xy = (table[..., :2] + normal(SAMPLE_SIGMA_PX, n_crops, n_points, 2)).round()
    is_valid = ((xy >= 0) & (xy < side)).all(dim=-1) & (_at_points(visible, xy) > 0)
    n_valid = is_valid.sum(dim=1, keepdim=True)

    # Evenly along the lines, from a random start: each sample is the valid point of some rank.
    stride = (n_valid / count).clamp(min=1)
    ranks = ((arange(count) + uniform(0, 0.999, n_crops, 1)) * stride).long()
    chosen = torch.searchsorted(is_valid.cumsum(dim=1), ranks + 1).clamp(max=n_points - 1)
    table = table.clone()
    table[..., :2] = xy.clamp(0, side - 1)
    table[..., WEIGHT] *= stride * REFERENCE_AREA_PX / side**2
    return table.take_along_dim(chosen[..., None], dim=1) * (ranks < n_valid)[..., None]
