"""From the views of a light field to the probability of a core in every voxel."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import product

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional

from hyperspy_stereo.engines.light_field.cores import (
    FAULT,
    LOOP_DEPTH,
    LOOP_PLANE,
    MAX_VACUUM,
    CoreVolume,
    Survey,
    is_usable,
)
from hyperspy_stereo.engines.light_field.features import SIDE_PLANE_PX, Optics, network_input
from hyperspy_stereo.engines.light_field.field import LightField
from hyperspy_stereo.engines.light_field.line_net import (
    N_DIRECTION,
    N_PER_SPOT,
    REGIONS,
    STRIDE,
    LineNet,
    Mixture,
    Spots,
)
from hyperspy_stereo.engines.light_field.regions import false_vacuum, whole_other_grain
from hyperspy_stereo.engines.light_field.segments.field import SegmentField
from hyperspy_stereo.engines.light_field.segments.focusing import Segments, focus_segments
from hyperspy_stereo.engines.light_field.segments.rows import segment_input
from hyperspy_stereo.engines.light_field.views import (
    SURVEY_PX,
    Views,
    brightness_of,
    can_be_binned,
    electrons_of,
    focused_field,
    survey_windows,
    surveyed_field,
)
from hyperspy_stereo.neural.device import full_precision
from hyperspy_stereo.runtime.progress import counted
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.light_field import N_ROWS
from hyperspy_stereo.scan.refocusing.lens import Lens

TILE_PX, TILE_OVERLAP_PX = 144, 16  # what one pass decides, and what it sees beyond on each side
PROBE_PX = 64  # side of the window that tells how deep the foil lies in a tile
MIN_PROBED_CRYSTAL = 0.5  # fraction of that window
SMALL_SCAN_PIXELS = 160**2  # up to here all four mirror images are read, else two
MIRRORS = ((False, False), (True, True), (True, False), (False, True))  # along x and y
MAX_THICKNESS_PX = 7.0  # of parallax; a foil that is deeper is binned
MAX_OFF_CENTRE_PX = 4.0  # of the plane that is read, from the sharpest depth
MIN_MIRRORED_LOGIT = 4.0  # by which the other sign of the depth must fit the contrast better
# So near to a face of the foil, the focus gives lattice fringes, and even faint ones mislead that
# test. A result then still warns, but is read upside down only from this logit.
NEAR_FOCUS_NM, SURE_MIRRORED_LOGIT = 60.0, 12.0
BINS_PER_FOIL, BINS_PER_PLANE, MAX_PLANES = 22, 4, 28
LARGE_FIELD_PIXELS = 1100**2  # segments with more, once rotated, get half as many planes
MIN_BIN_PX = 0.03
MIN_CRYSTAL = 1e-3  # weight of a pixel in vacuum; it counts where a tile has nothing else
MIN_PRESENCE = 0.01  # below it the depth of a pixel is not worked out
# The order of `Mixture.direction` in `CoreVolume.orientation`.
ORIENTATION_CHANNELS = [0, 1, 5, 6, 2, 3, 4]

Field = LightField | SegmentField


@dataclass(frozen=True, eq=False)
class _Reading:
    """What the network says about a light field, without the mirror in which it was read."""

    mixture: Mixture  # (H, W, ...); depths from depth 0 of the light field
    faces: Tensor  # (2, H, W)
    inversion: float  # logit
    spots: Tensor  # (N_PER_SPOT, H, W), like `CoreVolume.spots`
    regions: Tensor  # (3, H, W), probabilities

    @property
    def is_crystal(self) -> Tensor:
        """The probability (H, W) that a pixel shows the grain that the rows were laid out for."""
        return (1 - self.regions[:FAULT].sum(dim=0)).clamp(min=MIN_CRYSTAL)


@dataclass(frozen=True, eq=False)
class _Tile:
    area: tuple[slice, slice]  # in the light field
    whole: list[Mixture]  # of all electrons, in several mirrors
    halves: list[Mixture]
    faces: Tensor
    spots: Tensor
    regions: Tensor


def find_cores(
    views: Views | Segments,
    network: LineNet,
    optics: Optics,
    binning: int = 1,
    show_progressbar: bool = False,
    survey: Survey | None = None,
) -> CoreVolume:
    """Focus the light field on the foil, and read it tile by tile.

    The views are binned by `binning`, and further where the foil is too deep for the network.
    The views of half of the electrons take the `survey` of all, and are not halved again.
    """
    has_halves = survey is None and isinstance(views, Views)
    if survey is not None and isinstance(views, Views):
        field: Field = surveyed_field(views, survey)
    else:
        field, survey = _focus_and_survey(views, network, optics, binning)
    binning, lens = survey.binning, survey.lens
    binned_optics = _through_lens(optics, lens, binning)
    if survey.is_mirrored:  # the network knows foils as they lie in a microscope
        field, binned_optics = field.inverted(), binned_optics.inverted()
    areas = [area for area in _tile_areas(field.shape) if field.inside[area].any()]
    progress = counted(areas, "Tiles", show_progressbar)
    read_tile = partial(_read_tile, field, network, binned_optics, has_halves=has_halves)
    tiles = [read_tile(area, survey.middle) for area in progress]
    cores = _volume_of(tiles, field, brightness_of(views.counts, binning), binned_optics.defocus)
    if isinstance(field, SegmentField):
        cores = replace(cores, n_segments=len(field.contrast))
    else:
        central_rows = slice(N_ROWS // 2 - 4, N_ROWS // 2 + 4)
        cores = replace(cores, unevenness=float(field.unevenness[central_rows].mean()))
    return replace(
        _mirrored_in_depth(cores) if survey.is_mirrored else cores,
        is_mirrored=survey.logit > MIN_MIRRORED_LOGIT,
        binning=binning,
        spherical=lens.spherical,
        spherical_error=lens.spherical_error,
        survey=survey,
    )


def _focus_and_survey(
    views: Views | Segments, network: LineNet, optics: Optics, binning: int
) -> tuple[Field, Survey]:
    while True:
        field, lens = _focus(views, binning)
        binned_optics = _through_lens(optics, lens, binning)
        logit, is_mirrored, middle, thickness = _survey(field, network, binned_optics)
        if thickness < MAX_THICKNESS_PX or not can_be_binned(field.shape, binning):
            correlation = field.row_correlation if isinstance(field, LightField) else None
            return field, Survey(binning, lens, logit, is_mirrored, middle, correlation)
        binning *= 2


def read_both_ways(
    views: Views, network: LineNet, optics: Optics, binning: int
) -> tuple[list[Mixture], np.ndarray]:
    """Read a small light field as it is, and upside down.

    Return for both the lines at all pixels within the scan, and the logit that depths are mirrored.
    """
    field, lens = focused_field(views, binning)
    optics = _through_lens(optics, lens, binning)
    margin = _margin_for(0.0)
    height, width = (STRIDE * math.ceil(size / STRIDE) + 2 * margin for size in field.shape)
    window = field.window(-margin, -margin, height, width)
    (upright,) = _read(network, [(window, MIRRORS[0])], 0.0, optics)
    (mirrored,) = _read(network, [(window.inverted(), MIRRORS[0])], 0.0, optics.inverted())
    is_inside = window.inside[margin:-margin, margin:-margin] > 0
    readings = upright, mirrored
    mixtures = [Mixture(*(part[is_inside] for part in each.mixture)) for each in readings]
    return mixtures, np.array([each.inversion for each in readings])


def _through_lens(optics: Optics, lens: Lens, binning: int) -> Optics:
    step = None if optics.step is None else binning * optics.step
    return replace(optics, step=step, defocus=lens.defocus, spherical=lens.spherical)


def _focus(views: Views | Segments, binning: int) -> tuple[Field, Lens]:
    if isinstance(views, Segments):
        return focus_segments(views, binning)
    return focused_field(views, binning)


def field_input(field: Field, plane: float, optics: Optics, margin: int) -> tuple[Tensor, Tensor]:
    """Return the features and the settings that the network reads of one plane of a field."""
    if isinstance(field, SegmentField):
        return segment_input(field, plane, optics, margin)
    return network_input(field, plane, optics, margin)


def _survey(field: Field, network: LineNet, optics: Optics) -> tuple[float, bool, float, float]:
    """Return the logit that depths are mirrored, and whether to read them so.

    Also return the middle and the thickness of the foil as it is then read.
    """
    side = min(SURVEY_PX, STRIDE * math.ceil(max(field.shape) / STRIDE))
    margin = _margin_for(0.0)
    windows = survey_windows(field, margin, side)
    windows = windows[1:] or 2 * windows  # those around the middle, each in another mirror
    readings = {}
    for is_mirrored in (False, True):
        fields = [window.inverted() if is_mirrored else window for window in windows]
        seen = optics.inverted() if is_mirrored else optics
        readings[is_mirrored] = _read(network, list(zip(fields, MIRRORS, strict=False)), 0.0, seen)
    upright, mirrored = (np.mean([one.inversion for one in both]) for both in readings.values())
    inside = torch.stack([window.inside[margin:-margin, margin:-margin] for window in windows])

    def mean_faces(readings: list[_Reading]) -> list[float]:
        faces = torch.stack([reading.faces for reading in readings], dim=1)
        is_crystal = torch.stack([reading.is_crystal for reading in readings])
        return _mean_inside(faces, inside * is_crystal)

    logit = float(upright - mirrored)
    is_near_focus = _distance_from_focus(mean_faces(readings[False]), optics) < NEAR_FOCUS_NM
    is_mirrored = logit > (SURE_MIRRORED_LOGIT if is_near_focus else MIN_MIRRORED_LOGIT)
    top, bottom = mean_faces(readings[is_mirrored])
    return logit, is_mirrored, _within_range((top + bottom) / 2), bottom - top


def _distance_from_focus(faces: list[float], optics: Optics) -> float:
    """Return how far the focus is outside a foil with these faces, in nm; inf without a step."""
    if optics.step is None:
        return math.inf
    parallax = max(optics.defocus + faces[0], -optics.defocus - faces[1])
    return parallax * optics.step / math.tan(optics.convergence_angle / 1000)


def _mean_inside(faces: Tensor, inside: Tensor) -> list[float]:
    return ((faces * inside).flatten(1).sum(dim=1) / inside.sum().clamp(min=MIN_CRYSTAL)).tolist()


def _within_range(plane: float) -> float:
    return float(np.clip(plane, -MAX_OFF_CENTRE_PX, MAX_OFF_CENTRE_PX))


def _margin_for(plane: float) -> int:
    """Return the even number of px around a tile that the views need, to be refocused on it."""
    return 2 * math.ceil((abs(plane) + SIDE_PLANE_PX) / 2)


def _tile_areas(shape: tuple[int, int]) -> list[tuple[slice, slice]]:
    sides = [STRIDE * math.ceil(size / math.ceil(size / TILE_PX) / STRIDE) for size in shape]
    rows, columns = (
        [slice(first, min(first + side, size)) for first in range(0, size, side)]
        for size, side in zip(shape, sides, strict=True)
    )
    return list(product(rows, columns))


def _read_tile(
    field: Field,
    network: LineNet,
    optics: Optics,
    area: tuple[slice, slice],
    plane: float,
    has_halves: bool,
) -> _Tile:
    """Read one part of a light field, on a plane in the middle of the foil there."""
    inside = field.inside[area]
    # Beyond the light field there is nothing that a tile would need to see.
    before = [TILE_OVERLAP_PX * (side.start > 0) for side in area]
    after = [TILE_OVERLAP_PX * (side.stop < n) for side, n in zip(area, field.shape, strict=True)]
    height, width = STRIDE * np.ceil(np.divide(inside.shape, STRIDE)).astype(int) + before + after
    kept = tuple(slice(first, first + n) for first, n in zip(before, inside.shape, strict=True))
    if inside.shape != field.shape:  # a tilted foil leaves the plane of the survey
        plane += _within_range(_middle_of_foil(field, network, optics, area, plane) - plane)
    margin = _margin_for(plane)
    top, left = (side.start - first - margin for side, first in zip(area, before, strict=True))
    window = field.window(top, left, height + 2 * margin, width + 2 * margin)
    mirrors = MIRRORS if field.inside.sum() <= SMALL_SCAN_PIXELS else MIRRORS[:2]
    wanted = [(window, mirror) for mirror in mirrors]
    if has_halves and isinstance(window, LightField):
        wanted += [(window.half(0), MIRRORS[1]), (window.half(1), MIRRORS[2])]
    readings = _read(network, wanted, plane, optics)
    mixtures = [Mixture(*(part[kept].clone() for part in reading.mixture)) for reading in readings]
    n_whole = len(mirrors)
    faces, spots, regions = (
        torch.stack([getattr(reading, name)[:, *kept] for reading in readings[:n_whole]]).mean(
            dim=0
        )
        for name in ("faces", "spots", "regions")
    )
    return _Tile(area, mixtures[:n_whole], mixtures[n_whole:], faces, spots, regions)


def _middle_of_foil(
    field: Field, network: LineNet, optics: Optics, area: tuple[slice, slice], plane: float
) -> float:
    """Return the depth between the faces in the middle of a tile, as read on some `plane`."""
    corner = torch.tensor([side.start for side in area])
    centre = corner + field.inside[area].nonzero().float().mean(dim=0).long()
    margin = _margin_for(plane)
    for side in (PROBE_PX, TILE_PX):  # the larger one where the middle is vacuum or another grain
        top, left = (centre - side // 2 - margin).tolist()
        window = field.window(top, left, side + 2 * margin, side + 2 * margin)
        (reading,) = _read(network, [(window, MIRRORS[3])], plane, optics)
        in_scan = window.inside[margin:-margin, margin:-margin]
        inside = in_scan * reading.is_crystal
        if inside.sum() > MIN_PROBED_CRYSTAL * in_scan.sum():
            break
    return float(np.mean(_mean_inside(reading.faces, inside)))


def _read(
    network: LineNet,
    wanted: Sequence[tuple[Field, tuple[bool, bool]]],
    plane: float,
    optics: Optics,
) -> list[_Reading]:
    """Run the network on light fields, each in a mirror; they lose their margin."""
    device, margin = next(network.parameters()).device, _margin_for(plane)

    def read(job: tuple[Field, tuple[bool, bool]]) -> _Reading:
        field, (x, y) = job
        features, settings = field_input(field.mirrored(x, y), plane, optics, margin)
        with full_precision(device):
            output = network(features[None].to(device), settings[None].to(device))
        axes = [1] * x + [0] * y
        mixture = Mixture.of(output.pixels[0].cpu().flip(axes))
        sign_x, sign_y = (-1) ** x, (-1) ** y
        # A mirror also reverses the circuit about a line, and that along y the direction of g.
        signs = torch.tensor([1, sign_x * sign_y, sign_x, sign_y, 1, 1, sign_x * sign_y])
        mixture = mixture._replace(depth=mixture.depth + plane, direction=mixture.direction * signs)
        spots = Spots.of(output.spots[0].cpu().flip(axes))
        centres = spots.loop.sigmoid(), spots.inclusion.sigmoid()
        of_loops = spots.depth + plane, spots.scale, spots.log_diameter
        spot_images = torch.stack([*centres, *of_loops, *(spots.plane * signs[:5]).unbind(dim=-1)])

        regions = output.regions[0].cpu().sigmoid()
        faces = _enlarged(output.faces[0, ..., :2].cpu().flip(axes)) + plane
        is_crystal = (1 - regions[..., :FAULT].sum(dim=-1)).clamp(min=MIN_CRYSTAL)
        inside = functional.avg_pool2d(features[None, -1:], STRIDE // 2)[0, 0]
        inside *= functional.avg_pool2d(is_crystal[None], 2)[0]
        inversion = (output.inversion[0].cpu() * inside).sum() / inside.sum().clamp(min=1e-6)
        return _Reading(
            mixture, faces, float(inversion), spot_images, _enlarged(regions.flip(axes))
        )

    return in_threads(read, wanted)


def _enlarged(cells: Tensor) -> Tensor:
    """Return images (n, H, W) from the values (H / 4, W / 4, n) of cells."""
    return functional.interpolate(cells.permute(2, 0, 1)[None], scale_factor=4, mode="bilinear")[0]


def _volume_of(
    tiles: list[_Tile], field: Field, brightness: np.ndarray, defocus: float
) -> CoreVolume:
    """Return the volume of all tiles, in bins that divide a foil of any thickness finely."""
    faces, spots, regions = (torch.zeros(n, *field.shape) for n in (2, N_PER_SPOT, len(REGIONS)))
    has_core = np.zeros(field.shape, bool)
    for tile in tiles:
        has_core[tile.area] = tile.whole[0].presence > 0
        faces[:, *tile.area] = tile.faces
        spots[:, *tile.area] = tile.spots
        regions[:, *tile.area] = tile.regions
    _correct_regions(regions.numpy(), field, brightness, has_core)
    searched = field.inside * torch.from_numpy(is_usable(regions.numpy()))
    spots[:LOOP_DEPTH] *= searched
    spots[LOOP_DEPTH] += defocus
    top, bottom = faces[:, searched > 0] if searched.any() else torch.tensor([[-1.0], [1.0]])
    thickness = float((bottom - top).mean().abs())
    first, last = float(top.min()) - thickness / 4, float(bottom.max()) + thickness / 4
    spacing = BINS_PER_PLANE * max(thickness / BINS_PER_FOIL, MIN_BIN_PX)
    is_large = isinstance(field, SegmentField) and field.inside.numel() > LARGE_FIELD_PIXELS
    spacing = max(spacing, (last - first) / (MAX_PLANES // 2 if is_large else MAX_PLANES))
    n_planes = max(math.ceil((last - first) / spacing), 2)
    edges = first + spacing * torch.arange(n_planes * BINS_PER_PLANE + 1) / BINS_PER_PLANE

    whole = torch.zeros(len(edges) - 1, *field.shape)
    halves = torch.zeros(2, n_planes, *field.shape, dtype=None if tiles[0].halves else torch.uint8)
    orientation = torch.zeros(N_DIRECTION, n_planes, *field.shape, dtype=torch.float16)
    for tile in tiles:
        inside = searched[tile.area]
        whole[:, *tile.area], orientation[:, :, *tile.area] = _binned(tile.whole, inside, edges)
        for half, mixture in zip(halves, tile.halves, strict=False):
            half[:, *tile.area] = _binned([mixture], inside, edges[::BINS_PER_PLANE], 1)[0]
    return CoreVolume(
        whole.numpy(),
        halves.numpy(),
        first_depth=defocus + first + spacing / BINS_PER_PLANE / 2,
        binning=1,
        electrons=field.electrons if isinstance(field, SegmentField) else electrons_of(field),
        orientation=orientation[ORIENTATION_CHANNELS].numpy(),
        plane_spacing=spacing,
        faces=((faces + defocus) * field.inside).numpy(),
        spots=spots.numpy(),
        regions=regions.numpy(),
    )


def _correct_regions(
    regions: np.ndarray, field: Field, brightness: np.ndarray, has_core: np.ndarray
) -> None:
    """Take away vacuum that is not bright, and complete a second grain, in place."""
    vacuum, other_grain, _ = regions
    inside = field.inside.numpy() > 0
    vacuum[false_vacuum(vacuum, brightness, inside)] = 0
    is_foil = inside & (vacuum < MAX_VACUUM)
    other_grain[whole_other_grain(field.levels.numpy(), other_grain > 0.5, is_foil, has_core)] = 1


def _binned(
    mixtures: list[Mixture], inside: Tensor, edges: Tensor, bins_per_plane: int = BINS_PER_PLANE
) -> tuple[Tensor, Tensor]:
    """Return the mean of some readings: cores (bins, H, W), and directions (7, planes, H, W)."""
    stacked = Mixture(*(torch.stack(parts, dim=2) for parts in zip(*mixtures, strict=True)))
    presence = stacked.presence.mean(dim=2).sigmoid() * inside
    chosen = presence > MIN_PRESENCE
    lines = Mixture(*(part[chosen] for part in stacked))
    count = presence[chosen] * (1 + lines.crossing.mean(dim=1).sigmoid())
    below = torch.sigmoid((edges - lines.depth[..., None]) / lines.scale[..., None])
    below[..., 0], below[..., -1] = 0, 1  # the outermost bins have all that lies beyond
    weight = lines.log_weight.exp() * lines.presence.sigmoid()[..., None]
    weight /= weight.sum(dim=(1, 2), keepdim=True)
    by_component = (weight[..., None] * below.diff()).flatten(1, 2)

    probability = torch.zeros(len(edges) - 1, *inside.shape)
    probability[:, chosen] = (count[:, None] * by_component.sum(dim=1)).T
    by_plane = by_component.unflatten(2, (-1, bins_per_plane)).sum(dim=3) + 1e-9
    directions = lines.direction.flatten(1, 2).mT @ (by_plane / by_plane.sum(dim=1, keepdim=True))
    orientation = torch.zeros(*directions.shape[1:], *inside.shape, dtype=torch.float16)
    orientation[:, :, chosen] = directions.permute(1, 2, 0).half()
    return probability, orientation


def _mirrored_in_depth(cores: CoreVolume) -> CoreVolume:
    """Return a volume that was read upside down in the frame of the calibration."""
    signs = np.array([1, 1, 1, 1, -1, -1, 1], np.float16)[:, None, None, None]
    spots = cores.spots.copy()
    spots[LOOP_DEPTH] *= -1
    spots[LOOP_PLANE][2:4] *= -1
    return replace(
        cores,
        spots=spots,
        probability=cores.probability[::-1].copy(),
        halves=cores.halves[:, ::-1].copy(),
        first_depth=-cores.first_depth - (len(cores.probability) - 1) * cores.bin_depth,
        orientation=signs * cores.orientation[:, ::-1],
        faces=-cores.faces[::-1],
    )
