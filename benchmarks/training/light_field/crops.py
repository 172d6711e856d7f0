"""Random exposures of a batch of scenes, as the network reads them, and what it is to find.

Without all this variation the network would know each specimen, and where its lines lie.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

import numpy as np
import torch
from torch import Tensor

from benchmarks.training.draws import (
    arange,
    bernoulli,
    integers,
    log_uniform,
    normal,
    uniform,
)
from benchmarks.training.kernels import on_device
from benchmarks.training.light_field.features import (
    PIXELS_PER_THREAD,
    light_fields,
    network_input,
    transformed,
)
from benchmarks.training.light_field.kernels import MARGIN, launch
from benchmarks.training.light_field.labels import DEPTH, DIAMETER, SIGN, TANGENT
from benchmarks.training.light_field.scenes import N_VIEWS, TABLE_ROWS
from benchmarks.training.light_field.targets import targets
from benchmarks.training.light_field.textures import ragged_vacuum, texture
from hyperspy_stereo.engines.light_field.cores import FAULT
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS

type Scenes = dict[str, Tensor]  # as `ScenePool.take` returns them

ZOOMS, MAX_OVERHANG_PX = (0.88, 1.25), 3.0  # the second of a crop, beyond its scene
ZOOM_RADIUS_PX = 3  # of the Lanczos window
# Fractions of the crops.
INVERTED_FRACTION = 0.05  # their scan rotation is wrong by 180 degrees
AMORPHOUS_FRACTION, TEXTURED_FRACTION, HOLE_FRACTION = 0.025, 0.2, 0.02
LEVELLED_FRACTION = 0.02  # no band in their mean pattern, and yet no vacuum
X_RAY_FRACTION = 0.1  # with hits that were too weak to be noticed
HALVED_FRACTION = 0.06  # with every second column only, as a cross-validation reads them
GAP_FRACTION, BEAM_STOP_FRACTION = 0.06, 0.04
FAR_PLANE_FRACTION = 0.15
EDGE_FRACTIONS = 0.45, 0.25, 0.1, 0.1  # with a first to a fourth edge of a rotated scan
EDGE_DISTANCES = 0.29, 0.55  # from the middle, relative to the side
DEAD_FRACTION = 0.01  # of the views
CONTRAST_FACTORS = 0.8, 1.25
BRIGHTNESS_SCATTER, CONTRAST_SCATTER = 0.02, 0.06  # of each row, relative
# Electrons in the disc behind the foil.
COMMON_DOSES, ALL_DOSES, COMMON_DOSE_FRACTION = (5e3, 5e4), (8e2, 2e5), 0.65
TRIANGLE_VARIANCE = 2 / 3  # of counts under triangular weights, relative to their mean
COUNTS_ERROR = 0.15  # relative, of the measured noise
# The width is measured to about the first fraction; in one scan of ten other edges are taken.
BAND_WIDTH_ERRORS = 0.08, 0.45
SETTINGS_NOISE = 0.05
TEXTURE_SIDE_PX, NOISE_SLACK_PX = 128, 32  # as in kernels.cu
TEXTURES_PER_HOLE, MAX_HOLE_DISTANCE_PX = 16, 32.0
# How interpolation smooths the noise of a view, px, and how much of it neighbouring rows share.
NOISE_KINDS = (0.3, 0.1), (0.42, 0.15), (0.42, 0.3), (0.48, 0.2)


@dataclass(frozen=True, eq=False)
class Overlays:
    """Pictures (n, TEXTURE_SIDE_PX, TEXTURE_SIDE_PX) that are laid on the views."""

    textures: Tensor
    holes: Tensor  # the vacuum, from 0 to 1

    @classmethod
    def draw(cls, n_textures: int) -> Overlays:
        """Compute so many textures, and some holes."""
        textures = [texture(number, TEXTURE_SIDE_PX) for number in range(n_textures)]
        n_holes = math.ceil(n_textures / TEXTURES_PER_HOLE)
        generators = (np.random.default_rng([57, number]) for number in range(n_holes))
        holes = [ragged_vacuum(rng, TEXTURE_SIDE_PX, MAX_HOLE_DISTANCE_PX) for rng in generators]
        return cls(on_device(np.array(textures)), on_device(np.array(holes)))


def draw_noise(side: int) -> Tensor:
    """Draw unit noise of all `NOISE_KINDS`, from which crops of scenes of `side` px are cut."""
    banks = []
    for sigma, shared in NOISE_KINDS:
        noise = normal(1, 2 * N_ROWS, 2 * N_COLUMNS, side + NOISE_SLACK_PX, side + NOISE_SLACK_PX)
        tap = math.exp(-0.5 / sigma**2)
        for axis, weight in ((2, tap), (3, tap), (0, shared)):
            noise = noise + weight * (noise.roll(1, axis) + noise.roll(-1, axis))
        banks.append((noise / noise.std()).half())
    return torch.stack(banks)


def random_crops(scenes: Scenes, overlays: Overlays, noise: Tensor) -> dict[str, Tensor]:
    """Return `features` and `settings` of a random exposure of each scene, and its `targets`."""
    n_crops, side = scenes["views"].shape[:2]
    is_inverted = bernoulli(INVERTED_FRACTION, n_crops)
    is_amorphous = bernoulli(AMORPHOUS_FRACTION, n_crops)
    scenes, edges = _reframed(scenes, is_inverted)
    edges = torch.cat([edges, _rotated_edges(n_crops, side)], dim=1)
    first, last = scanned_spans(edges, scenes["shifts"].new_zeros(n_crops, 1, 2), side).unbind(-1)
    inside = ((arange(side) >= first) & (arange(side) < last)).float()

    is_common = bernoulli(COMMON_DOSE_FRACTION, n_crops, 1)
    common_dose = log_uniform(*COMMON_DOSES, n_crops, 1)
    dose = torch.where(is_common, common_dose, log_uniform(*ALL_DOSES, n_crops, 1))
    counts = dose * scenes["area"] / TRIANGLE_VARIANCE * _recorded_views(scenes["incidence"])
    views, vacuum = _expose(scenes, counts, inside, is_amorphous, overlays, noise)

    inversion = 1 - 2 * is_inverted.float()
    by_row = n_crops, N_ROWS, N_COLUMNS
    measured_counts = (counts * normal(COUNTS_ERROR, n_crops, 1).exp()).view(by_row)
    stated_incidence = (scenes["incidence"] * inversion[:, None, None]).view(*by_row, 2)
    spans = scanned_spans(edges, scenes["shifts"], side)
    fields = light_fields(views, inside, spans, measured_counts, stated_incidence)
    is_in_half = (arange(N_COLUMNS) + integers(2, n_crops, 1, 1)) % 2 == 0
    is_kept = is_in_half | ~bernoulli(HALVED_FRACTION, n_crops, 1, 1)
    fields = fields._replace(weight=fields.weight * is_kept)

    thickness = scenes["faces"].diff(dim=1).mean(dim=(1, 2, 3))
    is_near = bernoulli(1 - FAR_PLANE_FRACTION, n_crops)
    plane = torch.where(is_near, normal(0.45, n_crops), uniform(-2.5, 2.5, n_crops))
    plane *= (thickness / 1.5).clamp(0.4, 1)
    features, settings = network_input(fields, plane, _stated_optics(scenes["optics"], inversion))
    return {
        "features": features,
        "settings": settings + normal(SETTINGS_NOISE, *settings.shape),
        **targets(scenes, plane, inside, vacuum, is_amorphous, is_inverted),
    }


def _reframed(scenes: Scenes, is_inverted: Tensor) -> tuple[Scenes, Tensor]:
    """Return scenes as scans of another step, place and mirror show them, and where those end.

    The edges (B, 4, 3) are normals and distances from the middle, px. The `views` keep their
    order; `source` says which of them each view of the new scene is.
    """
    n_crops, side = scenes["views"].shape[:2]
    zoom = log_uniform(*ZOOMS, n_crops, 1)
    signs = 1 - 2 * bernoulli(0.5, n_crops, 2).float()
    slack = (zoom - 1).clamp(min=0) * side / 2 + MARGIN + MAX_OVERHANG_PX
    offset = uniform(-1, 1, n_crops, 2) * slack
    right, down = _resampling(side, signs * zoom, offset).unbind(dim=1)
    result = {"views": transformed(down.half(), scenes["views"], right.mT.half())}
    for name in ("faces", "regions"):
        result[name] = down[:, None] @ scenes[name] @ right.mT[:, None]
    result["faces"] *= zoom[..., None, None]
    result["regions"].clamp_(0, 1)
    result["optics"] = scenes["optics"].clone()
    result["optics"][:, :1] /= zoom  # the step
    result["optics"][:, 2:4] *= zoom  # the shifts by defocus and by the lens

    # Mirrors reverse the order of the views, and so does a rotation that is wrong by 180 degrees.
    is_reversed = (signs < 0) ^ is_inverted[:, None]
    source = arange(N_VIEWS).long().view(1, N_ROWS, N_COLUMNS)
    source = torch.where(is_reversed[:, 0, None, None], source.flip(2), source)
    source = torch.where(is_reversed[:, 1, None, None], source.flip(1), source).flatten(1)
    result["source"] = source.float()
    for name in ("area", "levels"):
        result[name] = scenes[name].gather(1, source)
    for name in ("incidence", "shifts"):
        result[name] = scenes[name].take_along_dim(source[..., None], dim=1) * signs[:, None]
    result["shifts"] *= zoom[..., None]

    middle = (side - 1) / 2
    for name in TABLE_ROWS:
        table = result[name] = scenes[name].clone()
        table[..., :2] = (zoom * signs)[:, None] * (table[..., :2] - middle) + middle
        table[..., :2] += offset[:, None]
        table[..., DEPTH] *= zoom
        table[..., TANGENT][..., :2] *= signs[:, None]
    result["loops"][..., DIAMETER] *= zoom
    # A mirror reverses the circuit about a line, and that along y also the direction of g.
    result["cores"][..., SIGN] *= signs[:, :1]

    normals = zoom.new_tensor([[1, 0], [-1, 0], [0, 1], [0, -1]])
    distances = zoom * side / 2 + offset @ normals.T
    return result, torch.cat([normals.expand(n_crops, -1, -1), distances[..., None]], dim=2)


def _resampling(side: int, scale: Tensor, offset: Tensor) -> Tensor:
    """Return the matrices (B, 2, side, side) that scale x and y about the middle, and move them."""
    middle = (side - 1) / 2
    positions = (arange(side) - middle - offset[..., None]) / scale[..., None] + middle
    distance = positions.clamp(0, side - 1)[..., None] - arange(side)
    window = (distance / ZOOM_RADIUS_PX).sinc() * (distance.abs() < ZOOM_RADIUS_PX)
    weights = distance.sinc() * window
    return weights / weights.sum(dim=-1, keepdim=True)


def _rotated_edges(n_crops: int, side: int) -> Tensor:
    """Return the edges (B, 4, 3) of rotated scans; most are out of sight."""
    angles = uniform(0, 2 * math.pi, n_crops, 1) + math.pi / 2 * arange(4)
    is_in_sight = uniform(0, 1, n_crops, 1) < angles.new_tensor(EDGE_FRACTIONS)
    distances = side * torch.where(is_in_sight, uniform(*EDGE_DISTANCES, n_crops, 4), 10)
    return torch.stack([angles.cos(), angles.sin(), distances], dim=2)


def scanned_spans(edges: Tensor, shifts: Tensor, side: int) -> Tensor:
    """Return the first and the last x (B, H, n, 2) within edges, in views with shifts (B, n, 2)."""
    middle = (side - 1) / 2
    normal_x, normal_y, distance = edges[:, None, None].unbind(dim=-1)
    normal_x = torch.where(normal_x.abs() < 1e-6, 1e-6, normal_x)
    y = (arange(side) - middle)[:, None, None] - shifts[:, None, :, 1:]
    x = middle + shifts[:, None, :, :1] + (distance - normal_y * y) / normal_x
    first = torch.where(normal_x < 0, x, -1).amax(dim=-1)
    last = torch.where(normal_x > 0, x, side).amin(dim=-1)
    return torch.stack([first, last], dim=-1)


def _recorded_views(incidence: Tensor) -> Tensor:
    """Return which views (B, N_VIEWS) neither dead pixels nor a gap or a beam stop have taken."""
    n_crops = len(incidence)
    angle = uniform(0, math.pi, n_crops, 1) * bernoulli(0.6, n_crops, 1)
    across_gap = incidence[..., 0] * angle.sin() + incidence[..., 1] * angle.cos()
    from_gap = (across_gap - uniform(-0.4, 0.4, n_crops, 1)).abs()
    is_in_gap = bernoulli(GAP_FRACTION, n_crops, 1) & (from_gap < uniform(0.03, 0.1, n_crops, 1))
    from_stop = (incidence - normal(0.1, n_crops, 1, 2)).norm(dim=2)
    has_stop = bernoulli(BEAM_STOP_FRACTION, n_crops, 1)
    is_stopped = has_stop & (from_stop < uniform(0.15, 0.45, n_crops, 1))
    return ~(is_in_gap | is_stopped | bernoulli(DEAD_FRACTION, n_crops, N_VIEWS))


def _expose(
    scenes: Scenes,
    counts: Tensor,
    inside: Tensor,
    is_amorphous: Tensor,
    overlays: Overlays,
    noise: Tensor,
) -> tuple[Tensor, Tensor]:
    """Return views with textures, holes and noise, and which pixels (B, H, W) are in a hole."""
    n_crops, side = inside.shape[:2]
    gain, offset = _random_gains(scenes, is_amorphous)
    variance = torch.where(counts > 0, 1 / counts, 0)
    layers, layer_depths, layer_gains = _random_layers(scenes, is_amorphous, len(overlays.textures))
    of_views = torch.stack([scenes["source"], gain, offset, variance], dim=-1)
    exposures = torch.cat([of_views, scenes["incidence"], layer_gains], dim=-1)

    has_hole = bernoulli(HOLE_FRACTION, n_crops)
    hole = integers(len(overlays.holes), n_crops)
    noise_starts = len(noise), N_ROWS + 1, N_COLUMNS + 1, NOISE_SLACK_PX + 1, NOISE_SLACK_PX + 1
    crops = torch.column_stack(  # a `Crop` of kernels.cu in each row
        [
            layers,
            layer_depths,
            torch.where(has_hole, hole, -1),
            normal(0.5, n_crops),  # depth of the hole's edge
            uniform(1.2, 3, n_crops),  # brightness of the vacuum
            torch.where(bernoulli(X_RAY_FRACTION, n_crops), uniform(1.2, 2, n_crops), 1),
            2 * integers(2, n_crops) - 1,  # sign of the noise
            *(integers(count, n_crops) for count in noise_starts),
        ]
    )
    views = torch.empty_like(scenes["views"])
    inputs = scenes["views"], exposures, crops, overlays.textures, overlays.holes, noise, inside
    launch("expose", side, views.numel() // PIXELS_PER_THREAD, *inputs, views)
    middle = slice((TEXTURE_SIDE_PX - side) // 2, (TEXTURE_SIDE_PX + side) // 2)
    return views, (overlays.holes[hole.long(), middle, middle] > 0.5) & has_hole[:, None, None]


def _random_gains(scenes: Scenes, is_amorphous: Tensor) -> tuple[Tensor, Tensor]:
    """Return the gain and offset (B, N_VIEWS) that vary the brightness and contrast of rows."""
    n_crops, levels = len(is_amorphous), scenes["levels"]
    is_one_crystal = scenes["regions"][:, :FAULT].amax(dim=(1, 2, 3)) < 0.1
    is_levelled = bernoulli(LEVELLED_FRACTION, n_crops) & is_one_crystal
    brightness = normal(BRIGHTNESS_SCATTER, n_crops, N_ROWS).exp()
    brightness = brightness.repeat_interleave(N_COLUMNS, dim=1)
    brightness /= torch.where(is_levelled[:, None], levels.clamp(min=0.01), 1)
    contrast = (normal(CONTRAST_SCATTER, n_crops, N_ROWS) * uniform(0.2, 1.2, n_crops, 1)).exp()
    contrast = contrast.repeat_interleave(N_COLUMNS, dim=1)
    contrast *= log_uniform(*CONTRAST_FACTORS, n_crops, 1)
    gain = brightness * contrast * ~is_amorphous[:, None]
    offset = gain + brightness * (1 - contrast) * levels  # the pool keeps the views minus 1
    return gain, torch.where(is_amorphous[:, None], 1, offset)


def _random_layers(
    scenes: Scenes, is_amorphous: Tensor, n_textures: int
) -> tuple[Tensor, Tensor, Tensor]:
    """Return the numbers (B, 2) of two textures or -1, their depths, and their gain by view."""
    n_crops, incidence = len(is_amorphous), scenes["incidence"]
    is_textured = is_amorphous | bernoulli(TEXTURED_FRACTION, n_crops)
    has_layer = is_textured[:, None] & (arange(2) <= integers(2, n_crops, 1))
    numbers = torch.where(has_layer, integers(n_textures, n_crops, 2), -1)
    faces = scenes["faces"].mean(dim=(2, 3))
    depths = torch.where(bernoulli(0.5, n_crops, 1), faces, faces.flip(1))
    depths *= torch.where(bernoulli(0.4, n_crops, 2), uniform(0, 1.2, n_crops, 2), 1)
    on_crystal = log_uniform(0.015, 0.25, n_crops, 2)
    contrast = torch.where(is_amorphous[:, None], log_uniform(0.02, 0.5, n_crops, 2), on_crystal)

    # Absorption and scattering depend a little on the direction, but not on the Bragg condition.
    gains = 1 + (incidence[..., None] * normal(0.2, n_crops, 1, 2, 2)).sum(dim=2)
    gains += uniform(-0.6, 0.3, n_crops, 1, 2) * (incidence**2).sum(dim=2, keepdim=True)
    by_row = normal(1, n_crops, N_ROWS, 2) * uniform(0, 0.08, n_crops, 1, 2)
    gains += by_row.repeat_interleave(N_COLUMNS, dim=1)
    return numbers, depths, gains * contrast[:, None]


def _stated_optics(optics: Tensor, inversion: Tensor) -> Tensor:
    """Return what a user and the calibration would tell the network, with their gaps and errors."""
    n_crops = len(optics)
    step, angle, defocus, spherical, voltage, band_width = optics.unbind(dim=1)
    band_error = normal(1, n_crops) * torch.where(bernoulli(0.9, n_crops), *BAND_WIDTH_ERRORS)
    # The disc of a small probe often lacks the edges of the band.
    has_band = uniform(0, 1, n_crops) > torch.where(angle < 20, 0.35, 0.1)
    return torch.column_stack(
        [
            step * bernoulli(0.95, n_crops),
            angle,
            inversion * defocus,
            inversion * spherical,
            voltage * bernoulli(0.8, n_crops),
            band_width * band_error.exp() * has_band,
        ]
    )
