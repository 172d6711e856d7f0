"""The network of images without tilts: all their lines, with vectors by extinction alone."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import compress
from typing import Any

import numpy as np

from hyperspy_stereo.crystal.burgers import burgers_vectors
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import direction_label, is_positive, plane_label
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.notes.families import list_family, object_to_indices
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.notes.orienting import MIN_STEREO_ANGLE_DEG, group_images
from hyperspy_stereo.engines.multiview.planar.layout import detect_planar, lay_out_views
from hyperspy_stereo.engines.multiview.reconstruction import STAGES
from hyperspy_stereo.engines.multiview.recorded import ImageSet
from hyperspy_stereo.engines.multiview.result.of_geometry import (
    assemble_on_images,
    drop_unseen_lines,
    make_template,
    pose_images,
)
from hyperspy_stereo.engines.multiview.result.of_survey import place_findings
from hyperspy_stereo.engines.multiview.result.of_tracks import list_depthless_segments
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImages
from hyperspy_stereo.engines.multiview.specimen.survey import read_views
from hyperspy_stereo.engines.multiview.visibility.deciding import decide_vectors
from hyperspy_stereo.engines.multiview.visibility.foreign import warn_of_foreign_lines
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import MIN_PROBABILITY
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.lines.series.verdicts import group_reflections, read_clear_visibility
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.progress import stages
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.series.micrographs.record import note_microscope, select_images
from hyperspy_stereo.series.micrographs.surveying import (
    end_at_boundary,
    survey_specimen,
    warn_of_findings,
)
from hyperspy_stereo.signals.results.network import DislocationNetwork

ADVISED_TILT_DEG = 15
OBSTACLE = "the images have no tilts"


@one_blas_thread()
def reconstruct_planar(
    recorded: ImageSet,
    crystal: Crystal,
    record: dict[str, Any],
    show_progressbar: bool,
    device: str | None,
) -> DislocationNetwork:
    """Return the lines of a series without tilts; the `record` is that of all its images."""
    if "holder_angles" in record:
        _warn_of_small_tilts(recorded.notes)
    candidates = _list_perfect_vectors(crystal)
    with stages(STAGES, "Reconstructed", show_progressbar) as bar:
        detected = detect_planar(recorded, device)
        bar.begin(STAGES[1])
        groups = group_images(recorded.notes.g @ crystal.reciprocal)
        geometry, is_placed = lay_out_views(detected, recorded.notes.names, groups)
        bar.begin(STAGES[2])
        posed = _pose_with_notes(geometry, recorded, crystal)
        foils, features = [None] * len(posed.images), read_views(geometry, device)
        survey = survey_specimen(geometry, crystal, foils, None, record, features)
        segments = list_depthless_segments(
            survey.geometry, posed, len(candidates), survey.flat_loops
        )
        if not segments:
            raise ValueError(
                "No line is found. Check mode, and that the images or their roi show dislocations. "
                "keep_look_alikes=True keeps lines that look like fringes, curtains or particles."
            )

        notes = recorded.notes.select(geometry.images)
        record = select_images(record | {"reindexed": []}, geometry.images, geometry.images)
        record = {"min_probability": MIN_PROBABILITY} | record | _describe_notes(notes, crystal)
        record["is_placed"] = is_placed.tolist()
        record["depth_advice"] = _advise_tilt(survey.geometry, record["g"])
        template = make_template(posed, [recorded.images[n] for n in geometry.images], record)
        template = template.replaced(units="nm" if recorded.is_calibrated else "px")
        # The axes are in their standard setting: they only serve to name and to measure vectors.
        template.crystal_frame = CrystalFrame(crystal.name, crystal.direct, crystal.hexagonal)
        findings = place_findings(survey.findings + survey.curves_aside, posed)
        lines = assemble_on_images(template, segments, candidates, posed, None, findings)
        network = DislocationNetwork._of(drop_unseen_lines(lines))
        _share_among_placed(network, posed, is_placed)
        end_at_boundary(network)
    note_microscope(network)
    _check_indices(network, replace(notes, g=notes.g * is_placed[:, None]), crystal)
    warn_of_foreign_lines(network)
    warn_of_findings(network)
    _warn_of_hidden_vectors(notes.g[is_placed], candidates, template.crystal_frame)
    return network


def _check_indices(network: DislocationNetwork, notes: Notes, crystal: Crystal) -> None:
    """Keep only the vectors on which all plausible readings of the indices agree, and say why."""
    series = series_of(network)
    visibility = read_clear_visibility(network)
    objection = object_to_indices(notes, crystal, series.candidates, visibility)
    if objection is None:
        return
    if objection.is_refuted:
        SeriesMetadata(network).note(are_indices_refuted=True)
        opening = "The lines get no Burgers vectors, as the reflections do not fit one indexing"
    elif len(objection.rivals):
        rivals = np.where(notes.has_g[:, None], objection.rivals, series.reflections)
        SeriesMetadata(network).note(rival_g=rivals.astype(int).ravel().tolist())
        opening = (
            "The reflections may not be of one indexing, so the lines get only the Burgers vectors "
            "on which all plausible readings agree, and their favourites hold for g as typed"
        )
    else:
        opening = "The vectors hold for the indices as typed, which the lines do not contradict"
    decide_vectors(network)
    report_doubt(
        f"{opening}: {objection.cause}. Without tilts, each g must have the order and the signs "
        "of its indices as in one indexed pattern, such as 002, 1-11 and 2-20, and not those of "
        "its family. Give the arrows as g_azimuth to have their angles checked.",
        CalibrationWarning,
    )


def _list_perfect_vectors(crystal: Crystal) -> np.ndarray:
    """Return the indices (K, 3) of the candidates; the second half is opposite to the first."""
    uvw = [b.uvw for b in burgers_vectors(crystal) if is_positive(b.uvw) and not b.partial]
    if not uvw:
        raise ValueError(
            f"{crystal.name} has no perfect Burgers vectors: make a Crystal with "
            "burgers=(BurgersFamily(...),)."
        )
    positive = np.array(uvw, float)
    return np.vstack([positive, 0.0 - positive])


def _pose_with_notes(geometry: Geometry, recorded: ImageSet, crystal: Crystal) -> PosedImages:
    """Return the placed images with their noted g, as they have no orientation to give it."""
    images = [recorded.images[index] for index in geometry.images]
    notes = recorded.notes.select(geometry.images)
    region = None if recorded.region.all() else recorded.region
    posed = pose_images(geometry, images, [None] * len(images), crystal, None, region)
    azimuths = np.where(notes.has_g, notes.g_azimuth, np.nan)
    with_notes = [
        replace(image, noted_g=tuple(g), noted_azimuth=azimuth)
        for image, g, azimuth in zip(posed.images, notes.g, azimuths, strict=True)
    ]
    return replace(posed, images=with_notes)


def _share_among_placed(
    network: DislocationNetwork, posed: PosedImages, is_placed: np.ndarray
) -> None:
    """Let the placed images alone decide the area in which lines count for a density."""
    assert network.image_shape is not None
    placed = replace(posed, images=list(compress(posed.images, is_placed)))
    shared_fraction = placed.as_recordings(network.image_shape).shared_fraction
    network.series = replace(series_of(network), shared_fraction=shared_fraction)


def _describe_notes(notes: Notes, crystal: Crystal) -> dict[str, Any]:
    has_four = crystal.hexagonal
    return {
        "g": [plane_label(hkl, has_four) if any(hkl) else "" for hkl in notes.g.tolist()],
        "zone_axis": [
            direction_label(uvw, has_four) if any(uvw) else "" for uvw in notes.zone_axis.tolist()
        ],
        "g_azimuth": np.where(notes.has_g, notes.g_azimuth, np.nan).tolist(),
        "reachable_g": _list_unused_equivalents(notes, crystal),
        "registered_by": "features",
        "why_unrefined": OBSTACLE,
    }


def _list_unused_equivalents(notes: Notes, crystal: Crystal) -> list[int]:
    """Return the indices of the unused reflections that are equivalent to used ones."""
    used = notes.indexed.g
    members = {tuple(hkl.tolist()) for each in used for hkl in list_family(each, crystal)}
    unused = [hkl for hkl in members if np.cross(used, hkl).any(axis=1).all()]
    unused.sort(key=lambda hkl: (np.linalg.norm(hkl @ crystal.reciprocal).round(6), hkl))
    return np.ravel(unused).astype(int).tolist()


def _advise_tilt(geometry: Geometry, reflections: Sequence[str]) -> str:
    """Return a sentence on the further image that would give a depth to most lines."""
    lengths = np.array([view.crests.strengths.sum() for view in geometry.views])
    richest = reflections[int(np.argmax(lengths * [bool(g) for g in reflections]))]
    return (
        f"For depths, record {f'g = {richest}' if richest else 'a reflection'} again, tilted by "
        f"{ADVISED_TILT_DEG}° along its Kikuchi band, and give the holder_angles of all images."
    )


def _warn_of_small_tilts(notes: Notes) -> None:
    if notes.holder_angles.any():
        report_doubt(
            f"The lines get no depths: by their holder angles, the images are at most "
            f"{notes.stereo_angles.max():.1f}° apart, and depths need {MIN_STEREO_ANGLE_DEG:.0f}° "
            "or more. Check that holder_angles are in degrees.",
            CalibrationWarning,
        )


def _warn_of_hidden_vectors(g: np.ndarray, candidates: np.ndarray, frame: CrystalFrame) -> None:
    shows, _ = group_reflections(g, candidates)
    hidden = [frame.vector_label(uvw) for uvw in candidates[~shows.any(axis=0)] if is_positive(uvw)]
    if np.linalg.matrix_rank(g) < 2:
        message = (
            "The lines have no Burgers vectors: these need registered images under at least two "
            "directions of g."
        )
    elif hidden:
        message = (
            f"Lines with b = ±{' or ±'.join(hidden)} are invisible under all these reflections, "
            "and are missing from all counts. Add a reflection from another zone."
        )
    else:
        return
    report_doubt(message, ImageQualityWarning)
