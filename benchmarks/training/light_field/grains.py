"""One grain as tables for the kernels, which follow `simulation.contrast` in all their formulae."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
import torch
from torch import Tensor

from benchmarks.training.kernels import empty, on_device
from benchmarks.training.light_field.kernels import launch
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation.contrast import strain_volume
from hyperspy_stereo.simulation.contrast.column_field import _segment_table, straight_segments
from hyperspy_stereo.simulation.contrast.row_propagation import real_pairs, slice_tables
from hyperspy_stereo.simulation.contrast.strain_volume import Rays
from hyperspy_stereo.simulation.dislocation import StackingFault
from hyperspy_stereo.simulation.reflections import Reflections
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

# As in kernels.cu: columns along a side, levels and far nodes of a box; pixels that share a ray.
BLOCK, CHUNK, N_NODES, PIXELS_PER_GROUP = 32, 8, 25, 128
BITS_PER_WORD = 32
MAX_SEGMENTS, MAX_VOXELS, MAX_BEAMS = 2500, 60_000_000, 14_000
MIN_TRIANGLE_NM2 = 1e-6  # twice the area in the image; a fault that is seen edge-on does not show
TWIST_SPACING_NM = 2.0  # of the points at which a line is asked whether it has left the foil
# `Grid` of kernels.cu. Lengths are in nm.
GRID = np.dtype(
    [
        ("voxels", "i4", 3),  # along x, y and z, like the next three
        ("subdivision", "i4"),
        ("margin", "i4"),
        ("boxes", "i4", 3),
        ("coarse_nodes", "i4", 3),
        ("n_sources", "i4", 6),
        ("has_voids", "i4"),
        ("has_boundary", "i4"),
        ("origin", "f4"),
        ("spacing", "f4"),
        ("top", "f4"),
        ("height", "f4"),
        ("step", "f4"),
        ("size", "f4", 2),
        ("poisson_ratio", "f4"),
        ("first_deviation", "f4"),
        ("basis", "f4", (2, 3)),
        ("bend", "f4", (2, 3, 3)),
        ("boundary", "f4", 4),
    ]
)


class TooLargeError(ValueError):
    """A specimen would take too much memory or time."""


@dataclass(frozen=True, eq=False)
class Grain:
    """What strains a grain, and how the rays of a probe are scattered in it."""

    side: int  # of the scene, px
    grid: np.ndarray  # (1,) of `GRID`
    sources: dict[str, np.ndarray]  # of strain, one table for each kind
    faces: np.ndarray  # (2, H + 2 margin, W + 2 margin), nm
    rays: np.ndarray  # (n, 4): slopes and origins, sorted by their number of beams
    tables: dict[int, np.ndarray]  # by the number of beams: the scattering of each such ray
    ray_of_beam: np.ndarray  # (beams,), in the order in which the rays were given
    leaving: np.ndarray  # (beams, 2): direction behind the foil, rad


def tabulate_grain(
    foil: PreparedFoil,
    reflections: Reflections,
    rays: Rays,
    sampling: tuple[int, float, float],
    min_amplitude: float | None = None,
) -> Grain:
    """Return the tables of a grain; `sampling` is the side in px, and the step and slice in nm."""
    side, step, height = sampling
    deviations = np.array(foil.specimen.grain_deviations)
    height = min(height, strain_volume.MAX_TURNS_BY_GRAINS / max(np.abs(deviations).max(), 1e-9))
    grid, faces = _lay_out_grid(foil, reflections.basis, rays, side, step, height)
    sources = _tabulate_sources(foil, reflections.basis, grid[0])
    grid["n_sources"] = [len(table) for table in sources.values()]

    x, y = np.meshgrid(*(np.linspace(0, length, 3) for length in foil.specimen.size))
    bending = foil.bending_at(x, y).reshape(2, -1).T
    tilts = np.vstack([bending + np.array([deviation, 0]) for deviation in deviations])
    ranking, counts = reflections.strong_beams(rays.slopes, tilts, height, min_amplitude)
    if counts.sum() > MAX_BEAMS:
        raise TooLargeError(f"{counts.sum()} beams")
    tables, ray_of_beam, leaving = {}, [], []
    for n_beams in np.unique(counts).tolist():
        chosen = np.flatnonzero(counts == n_beams)
        incidence = rays.slopes[chosen]
        beams = ranking[chosen, :n_beams]
        half_slices = reflections.slice_matrices(incidence, ranking[chosen], n_beams, height / 2)
        entering, matrices = slice_tables(half_slices, np.zeros(len(chosen), int))
        vacuum = reflections.vacuum_matrices(incidence, beams, height).diagonal(axis1=1, axis2=2)
        components = reflections.components[beams].reshape(len(chosen), -1)
        tables[n_beams] = np.hstack([components, entering, real_pairs(vacuum.copy()), matrices])
        ray_of_beam.append(chosen.repeat(n_beams))
        deflection = reflections.wavelength * reflections.vectors[beams, :2]
        leaving.append((incidence[:, None] + deflection).reshape(-1, 2))
    sorted_rays = np.hstack([rays.slopes, rays.origins])[np.argsort(counts, kind="stable")]
    beams = np.concatenate(ray_of_beam), np.concatenate(leaving)
    return Grain(side, grid, sources, faces, sorted_rays, tables, *beams)


def beam_images(grain: Grain) -> Tensor:
    """Return the intensity (beams, H W) of every beam of every ray behind a grain."""
    side, sizes = grain.side, grain.grid[0]
    grid = on_device(grain.grid.view(np.int32))
    segments = on_device(grain.sources["segments"])

    # Segments near a box are summed in each of its columns, and the others at a few nodes.
    n_boxes = int(sizes["boxes"].prod())
    near = empty(n_boxes, math.ceil(len(segments) / BITS_PER_WORD), dtype=torch.int32)
    launch("find_near", side, near.numel(), grid, segments, near)
    far = empty(n_boxes, N_NODES, 2 * CHUNK)
    launch("far_field", side, n_boxes * N_NODES, grid, segments, near, far)
    coarse = empty(int(sizes["coarse_nodes"].prod()), 4)
    launch("coarse_field", side, len(coarse), grid, segments, grain.sources["twists"], coarse)
    volume = empty(int(sizes["voxels"].prod()), 4)
    voids = empty(len(volume))
    others = [grain.sources[name] for name in ("triangles", "spheres", "clusters", "planes")]
    inputs = grid, segments, near, far, coarse, *others
    launch("strain_volume", side, n_boxes * BLOCK**2, *inputs, volume, voids)

    rays = on_device(grain.rays)
    offsets = empty(len(rays), int(sizes["voxels"][2]), dtype=torch.int32)
    launch("ray_offsets", side, offsets.numel(), grid, rays, offsets)
    images = empty(len(grain.leaving), side**2)
    n_pixels = math.ceil(side**2 / PIXELS_PER_GROUP) * PIXELS_PER_GROUP
    first_ray = first_beam = 0
    for n_beams, table in grain.tables.items():
        n_rays = len(table)
        inputs = grid, rays[first_ray:], table, offsets[first_ray:], grain.faces, volume, voids
        launch(
            f"propagate_{n_beams}", side, n_rays * n_pixels, n_rays, *inputs, images[first_beam:]
        )
        first_ray += n_rays
        first_beam += n_rays * n_beams
    return images


def _lay_out_grid(
    foil: PreparedFoil, basis: np.ndarray, rays: Rays, side: int, step: float, height: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return the `GRID` of voxels that the rays of a scan cross, and the faces on it."""
    # Inclined rays meet the faces beside the scan, where these may be higher or lower.
    margin = 0
    for _ in range(2):
        faces = strain_volume._rough_faces(foil, (side, side), step, margin)
        n_levels = max(math.ceil(np.ptp(faces) / height), 2)
        ends = faces.min() + np.array([0, height * n_levels])
        margin = int(np.abs(rays.at(ends)).max() / step) + 2
    faces = strain_volume._rough_faces(foil, (side, side), step, margin).clip(*ends)
    subdivision = math.ceil(step / strain_volume.MAX_COLUMN_SPACING_NM)
    subdivision = min(subdivision, strain_volume.MAX_SUBDIVISION)
    n_columns = (side + 2 * margin) * subdivision
    voxels = np.array([n_columns, n_columns, n_levels])
    if voxels.prod() > MAX_VOXELS:
        raise TooLargeError(f"{voxels.prod()} voxels")

    specimen, boundary = foil.specimen, foil.boundary
    spacing = step / subdivision
    extent = voxels * (spacing, spacing, height)
    values = {
        "voxels": voxels,
        "subdivision": subdivision,
        "margin": margin,
        "boxes": np.ceil(voxels / (BLOCK, BLOCK, CHUNK)),
        "coarse_nodes": np.floor(extent / strain_volume.COARSE_SPACING_NM) + 2,
        "has_voids": any(inclusion.emptiness for inclusion in foil.inclusions),
        "has_boundary": boundary is not None,
        "origin": -margin * step,
        "spacing": spacing,
        "top": ends[0],
        "height": height,
        "step": step,
        "size": specimen.size,
        "poisson_ratio": specimen.poisson_ratio,
        "first_deviation": specimen.grain_deviations[0],
        "basis": basis,
        "bend": [specimen.bend, foil.bend_along_band],
        "boundary": 0 if boundary is None else [*boundary.normal, boundary.point @ boundary.normal],
    }
    grid = np.zeros(1, GRID)
    for name, value in values.items():
        grid[name] = value
    return grid, faces


def _tabulate_sources(
    foil: PreparedFoil, basis: np.ndarray, grid: np.void
) -> dict[str, np.ndarray]:
    """Return a table of each kind of source of strain, in the order in which `Grid` counts them."""
    specimen = foil.specimen
    lines, faults = foil.sources_of_strain()
    segments = straight_segments(lines)
    if len(segments) > MAX_SEGMENTS:
        raise TooLargeError(f"{len(segments)} segments")
    segment_table = _segment_table(segments, basis, specimen.poisson_ratio)
    spheres = [[*each.centre, each.radius, each.misfit, each.emptiness] for each in foil.inclusions]

    # A voxel on a boundary between lamellae has its part of both.
    voxel = np.array([grid["spacing"], grid["spacing"], grid["height"]])
    planes = []
    for plane, change in zip(specimen.boundaries, np.diff(specimen.grain_deviations), strict=True):
        normal = plane.normal / np.linalg.norm(plane.normal * voxel)
        planes.append([*normal, 0.5 - normal @ plane.point, change])
    return {
        "segments": np.pad(segment_table, ((0, 0), (0, 1))),  # rows of 24 numbers
        "triangles": _tabulate_triangles(faults, basis),
        "spheres": np.array(spheres),
        "clusters": _draw_clusters(foil, float(np.linalg.norm(basis[0])), grid),
        "twists": np.array(_find_twists(foil) if foil.is_relaxed else []),
        "planes": np.array(planes),
    }


def _tabulate_triangles(faults: Sequence[StackingFault], basis: np.ndarray) -> np.ndarray:
    """Return for each triangle a corner, the map to fractions of two edges, their rises and g.R."""
    corner, second, third, displacement = strain_volume.tabulate_faults(faults).transpose(1, 0, 2)
    a, b = second - corner, third - corner
    area = a[:, 0] * b[:, 1] - a[:, 1] * b[:, 0]
    to_fractions = np.column_stack([b[:, 1], -b[:, 0], -a[:, 1], a[:, 0]]) / (area[:, None] + 1e-30)
    turns = -np.sign(area)[:, None] * (displacement @ basis.T)
    table = np.column_stack([corner, to_fractions, a[:, 2], b[:, 2], turns, area])
    return table[np.abs(area) > MIN_TRIANGLE_NM2]


def _draw_clusters(foil: PreparedFoil, g_length: float, grid: np.void) -> np.ndarray:
    """Return the centre, radius and axis of the defect clusters under both faces."""
    if not foil.cluster_radius:
        return np.zeros((0, 7))
    rng = np.random.default_rng([foil.seed, 1])
    width = float(grid["spacing"] * (grid["voxels"][0] - 1))
    n_clusters = rng.poisson(2 * (width / foil.cluster_spacing) ** 2)
    positions = grid["origin"] + rng.uniform(0, width, (n_clusters, 2))
    top, bottom = foil.faces_at(*positions.T)
    below = rng.uniform(*strain_volume.CLUSTER_DEPTHS_NM, n_clusters)
    depths = np.where(rng.random(n_clusters) < 0.5, top + below, bottom - below)
    scatter = rng.normal(0, (0.25, 0.8, 0.8, 0.6), (n_clusters, 4))
    radii = foil.cluster_radius * np.exp(scatter[:, :1])
    axes = g_length * 0.08 * radii**2 * scatter[:, 1:]
    return np.column_stack([positions, depths, radii, axes])


def _find_twists(foil: PreparedFoil) -> list[list[float]]:
    """Return where each line meets a face, and its screw component there."""
    twists = []
    for line in foil.specimen.dislocations:
        points = evenly(line.points, TWIST_SPACING_NM)
        for crossing in np.flatnonzero(np.diff(foil.contains(points))):
            sense = np.sign(points[crossing + 1, 2] - points[crossing, 2])
            twists.append([*points[crossing], line.burgers[2] * sense])
    return twists
