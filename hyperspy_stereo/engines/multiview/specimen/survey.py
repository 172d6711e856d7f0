"""The order of the steps that tell a specimen's dislocations from all else in its images."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np

from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions, project
from hyperspy_stereo.engines.multiview.coverage import measure_coverage
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.planar.following import Follower, Track
from hyperspy_stereo.engines.multiview.polylines import Polylines, normalise
from hyperspy_stereo.engines.multiview.specimen.flat_rings import track_loops
from hyperspy_stereo.engines.multiview.specimen.habits import Habits
from hyperspy_stereo.engines.multiview.specimen.meshes import drop_meshes
from hyperspy_stereo.engines.multiview.specimen.ring_evidence import measure_cues, rate_rings
from hyperspy_stereo.engines.multiview.specimen.rings import Ring, fit_rings
from hyperspy_stereo.engines.multiview.specimen.seams import find_seams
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
    classified: Sequence[Sequence[np.ndarray]] = (),
) -> Survey:
    """Find loops and sheets, and sort lines and curves. Views without tilts need a `follower`.

    `classified` has for each view the paths (n, 2) that a further classifier takes for artefacts.
    """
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
    for view, of_view in enumerate(classified):
        suspicions[view] = suspicions[view].with_paths(of_view, Kind.CLASSIFIED)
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
