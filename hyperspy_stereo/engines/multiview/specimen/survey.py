"""The order of the steps that tell a specimen's dislocations from all else in its images."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree
from scipy.stats import median_abs_deviation

from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions, project
from hyperspy_stereo.engines.multiview.coverage import measure_coverage
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.planar.following import Follower, Track
from hyperspy_stereo.engines.multiview.polylines import Polylines, normalise
from hyperspy_stereo.engines.multiview.specimen.flat_rings import track_loops
from hyperspy_stereo.engines.multiview.specimen.habits import Habits
from hyperspy_stereo.engines.multiview.specimen.ring_evidence import measure_cues, rate_rings
from hyperspy_stereo.engines.multiview.specimen.rings import SEPARATION_WEIGHTS, Ring, fit_rings
from hyperspy_stereo.engines.multiview.specimen.sheets import Sheet, find_sheets
from hyperspy_stereo.engines.multiview.specimen.sorting import (
    EXPLAINED,
    Suspicion,
    sort_curves,
    sort_lines,
)
from hyperspy_stereo.lines.detection.features import Features, load_network, read_features
from hyperspy_stereo.lines.series.findings import Finding, Kind
from hyperspy_stereo.lines.series.partials import measure_heights
from hyperspy_stereo.neural.device import checked_device
from hyperspy_stereo.runtime.threads import in_threads

OCTAHEDRAL_PLANES = (1, 1, 1), (-1, 1, 1), (1, -1, 1), (1, 1, -1)
BASAL_PLANE = 0, 0, 1
# Probabilities that a ring is a loop:
MIN_LOOP_PROBABILITY = 0.6
MAX_PARTICLE_PROBABILITY = 0.05
MIN_MESH_RADIUS_PX = 9.0  # a smaller ring is seldom traced as a line
MAX_MESH_CONFIDENCE = 0.95  # a surer ring is a loop even if a line runs along it
ON_RING_PX = 4.0
MIN_POINTS_BEYOND = 8  # of a line that runs on, away from all rings
MIN_BORROWED_FRACTION = 0.5  # of the traced part of a ring
MIN_SEAM_SIGMAS = 3.0  # over the other rows or columns, in each part of every image
N_SEAM_PARTS = 3
MIN_SEAM_SAMPLES = 150  # along a row or a column
SEAM_RADIUS_PX = 2
MIN_SPECIMEN_SHIFT_PX = 5.0  # across a seam; the image of a dislocation moves less with its g
MAX_STROKE_PX, MIN_STROKE_FRACTION = 31, 0.2  # width and length of a mask that hides a seam
N_DEPTHS = 9  # at which a dislocation is tried in place of a seam


@dataclass(frozen=True, eq=False)
class Survey:
    """What posed views show; positions are in working pixels, in the frame of the foil.

    Attributes
    ----------
    geometry : Geometry
        The lines that are dislocations, but no loops. Its views have only such curves.
    findings : list of Finding
        The sheets, and the lines in space that were set aside.
    curves_aside : list of Finding
        The curves of single views that were set aside, in the middle of the foil.
    rings, habits : list of Ring, Habits
        The loops in space, and the vectors to which their probabilities refer.
    flat_loops : list of Track
        The loops of views without tilts.
    """

    geometry: Geometry
    findings: list[Finding]
    curves_aside: list[Finding]
    rings: list[Ring]
    habits: Habits
    flat_loops: list[Track]


def read_views(geometry: Geometry, device: str | None) -> list[Features]:
    """Return the features of each view."""
    load_network(checked_device(device))  # once, before any thread asks for it
    return in_threads(lambda view: read_features(-view.image, device), geometry.views)


def survey_views(
    geometry: Geometry,
    features: Sequence[Features],
    habits: Habits,
    fault_normals: np.ndarray,
    keeps_look_alikes: bool,
    follower: Follower | None = None,
) -> Survey:
    """Find loops and sheets, and sort lines and curves. Views without tilts need a `follower`."""
    rings, particles = _sort_rings(geometry, features, habits) if follower is None else ([], [])
    ellipses = [each.loops for each in features]
    flat_loops = [] if follower is None else track_loops(follower, geometry.views, ellipses)
    paths = [project(geometry.cameras, ring.points) for ring in rings]
    paths += [track.paths for track in flat_loops]
    sheets = find_sheets(geometry, [each.plane for each in features], fault_normals)
    suspicions = [Suspicion.none(view.image.shape) for view in geometry.views]
    if not keeps_look_alikes:
        outlines = [[project(each, sheet.outline) for sheet in sheets] for each in geometry.cameras]
        seams = find_seams(geometry)
        suspicions = list(map(Suspicion.of_features, features, seams, outlines, strict=True))
        of_particles = [project(geometry.cameras, ring.points) for ring in particles]
        suspicions = _explain(suspicions, of_particles, Kind.PARTICLE)
    suspicions = _explain(suspicions, paths)
    kept, aside = sort_lines(geometry, suspicions, [each.plane for each in features])
    suspicions = _explain(suspicions, [project(geometry.cameras, each.points) for each in aside])
    views, curves = zip(*map(sort_curves, geometry.views, suspicions, strict=True), strict=True)
    explained, counted = measure_coverage(views, kept.cameras, kept.faces, Polylines(kept.lines))
    on_loops = len(views) * sum(ring.confidence * ring.radius for ring in rings)
    coverage = (explained.sum() + on_loops) / max(counted.sum() + on_loops, 1)
    kept = replace(kept, views=list(views), coverage=float(coverage))

    return Survey(
        geometry=kept,
        findings=[*(_describe_sheet(sheet, kept) for sheet in sheets), *aside],
        curves_aside=[
            Finding(_lift_to_middle(geometry, view, curve), kind, np.inf, view)
            for view, of_view in enumerate(curves)
            for curve, kind in of_view
        ],
        rings=rings,
        habits=habits,
        flat_loops=flat_loops,
    )


def _sort_rings(
    geometry: Geometry, features: Sequence[Features], habits: Habits
) -> tuple[list[Ring], list[Ring]]:
    """Return the rings that are loops, and those that are particles; some are neither for sure."""
    rings = fit_rings(geometry, [each.loops for each in features], habits)
    if not rings:
        return [], []
    probabilities = rate_rings(measure_cues(rings, geometry, features, habits.g_azimuths))
    rated = [
        ring._replace(confidence=probability)
        for ring, probability in zip(rings, probabilities.tolist(), strict=True)
    ]
    loops = [ring.with_true_size() for ring in rated if ring.confidence > MIN_LOOP_PROBABILITY]
    particles = [ring for ring in rated if ring.confidence < MAX_PARTICLE_PROBABILITY]
    return drop_meshes(loops, geometry.lines), particles


def _explain(
    suspicions: Sequence[Suspicion], paths: Sequence[np.ndarray], kind: int = EXPLAINED
) -> list[Suspicion]:
    """Return the suspicions of S views without what some paths (S, n, 2) account for."""
    return [
        each.with_paths([path[view] for path in paths], kind)
        for view, each in enumerate(suspicions)
    ]


def list_fault_normals(crystal: Crystal, crystal_to_foil: np.ndarray | None) -> np.ndarray:
    """Return the unit normals (n, 3) of the close-packed planes, in which faults lie."""
    if crystal_to_foil is None or not (crystal.hexagonal or crystal.face_centred):
        return np.zeros((0, 3))
    planes = [BASAL_PLANE] if crystal.hexagonal else OCTAHEDRAL_PLANES
    return normalise(np.array(planes) @ crystal.reciprocal @ crystal_to_foil.T)


def _describe_sheet(sheet: Sheet, geometry: Geometry) -> Finding:
    """Return a sheet as a finding; the grain with more line is taken for that of the notes."""
    if not (sheet.is_boundary and geometry.lines):
        return Finding(sheet.outline, Kind.FAULT, sheet.normal_error)
    is_beyond = measure_heights(np.vstack(geometry.lines), sheet.outline) > 0
    outline = sheet.outline[::-1] if is_beyond.mean() > 0.5 else sheet.outline
    return Finding(outline, Kind.BOUNDARY, sheet.normal_error)


def _lift_to_middle(geometry: Geometry, view: int, curve: np.ndarray) -> np.ndarray:
    starts = back_project(geometry.cameras[view], curve)
    beam = beam_directions(geometry.cameras[view])
    return starts + geometry.faces.crossings(starts, beam).mean(axis=0)[:, None] * beam


def drop_meshes(rings: Sequence[Ring], lines: Sequence[np.ndarray]) -> list[Ring]:
    """Return the rings but for those whose traced part belongs to lines that run on."""
    if not (rings and lines):
        return list(rings)
    stacked = Polylines(lines)
    points = SEPARATION_WEIGHTS * stacked.points
    paths = [SEPARATION_WEIGHTS * ring.points for ring in rings]
    is_beyond = cKDTree(np.vstack(paths)).query(points)[0] > ON_RING_PX
    runs_on = stacked.sum(is_beyond.astype(int)) >= MIN_POINTS_BEYOND

    tree = cKDTree(points)
    loops = []
    for ring, path in zip(rings, paths, strict=True):
        distances, nearest = tree.query(path)
        is_borrowed = runs_on[stacked.line[nearest[distances < ON_RING_PX]]]
        may_be_mesh = ring.radius >= MIN_MESH_RADIUS_PX and ring.confidence < MAX_MESH_CONFIDENCE
        if not (may_be_mesh and is_borrowed.sum() > MIN_BORROWED_FRACTION * len(is_borrowed)):
            loops.append(ring)
    return loops


def find_seams(geometry: Geometry) -> list[np.ndarray]:
    """Return for each view the mask of the rows and columns that are seams of the camera.

    A seam is a line at the same place in every view, where no line of the specimen could stay.
    """
    views = geometry.views
    masks = [np.zeros(view.image.shape, bool) for view in views]
    for axis in (0, 1):
        of_camera = [round(view.corner[axis]) + np.arange(view.size[axis] + 1) for view in views]
        sigmas = np.zeros((len(views), max(indices[-1] for indices in of_camera) + 1))
        for row, view, indices in zip(sigmas, views, of_camera, strict=True):
            row[indices] = _measure_straight_ridges(np.moveaxis(view.image, axis, 0))
            # A dark seam may have been masked as a drawn line, and that view says nothing.
            row[indices[_find_masked_strokes(np.moveaxis(view.is_valid, axis, 0))]] = np.inf
        is_seam = np.isfinite(sigmas).any(axis=0) & (sigmas.min(axis=0) > MIN_SEAM_SIGMAS)
        for index in np.flatnonzero(is_seam).tolist():
            is_seam[index] = _measure_specimen_shift(geometry, axis, index) > MIN_SPECIMEN_SHIFT_PX
        is_seam = ndimage.binary_dilation(is_seam, iterations=SEAM_RADIUS_PX)
        for mask, indices in zip(masks, of_camera, strict=True):
            mask |= np.expand_dims(is_seam[indices], axis)
    return masks


def _measure_specimen_shift(geometry: Geometry, axis: int, index: int) -> float:
    """Return by how many px a line of the specimen must leave a column (axis 0) or a row (1).

    The line lies on that `index` of the camera in the first view, at the depths where it moves
    least. Views that do not contain it say nothing.
    """
    first, camera = geometry.views[0], geometry.cameras[0]
    pixels = np.outer((np.arange(N_SEAM_PARTS) + 0.5) / N_SEAM_PARTS, first.size)
    pixels[:, axis] = index - first.corner[axis]
    starts = back_project(camera, pixels)
    beam = beam_directions(camera)
    top, bottom = geometry.faces.crossings(starts, beam)
    points = starts + np.linspace(top, bottom, N_DEPTHS)[..., None] * beam

    shifts = np.zeros(N_DEPTHS * N_SEAM_PARTS)
    in_views = project(geometry.cameras, points.reshape(-1, 3))
    for view, positions in zip(geometry.views, in_views, strict=True):
        in_view = np.abs(positions[:, axis] + view.corner[axis] - index)
        shifts = np.maximum(shifts, in_view * view.contains(positions))
    return float(shifts.reshape(N_DEPTHS, N_SEAM_PARTS).min(axis=0).max())


def _find_masked_strokes(is_valid: np.ndarray) -> np.ndarray:
    """Return which columns are masked over much more of their length than those around them."""
    masked = 1 - is_valid.mean(axis=0)
    return ndimage.white_tophat(masked, MAX_STROKE_PX) > MIN_STROKE_FRACTION


def _measure_straight_ridges(image: np.ndarray) -> np.ndarray:
    """Return by how many sigmas each column is a bright line, in the part where it is faintest."""
    sampled = image[:: len(image) // MIN_SEAM_SAMPLES or 1]
    ridges = -ndimage.gaussian_filter1d(sampled, SEAM_RADIUS_PX, axis=1, order=2)
    medians = np.array([np.median(part, axis=0) for part in np.array_split(ridges, N_SEAM_PARTS)])
    medians -= np.median(medians)
    return medians.min(axis=0) / (median_abs_deviation(medians, None, scale="normal") + 1e-9)
