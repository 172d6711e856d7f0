"""Puts segments into the network of a series, with what each scan or image shows of them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np
from scipy import ndimage

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystallography.further_reflections import list_reachable
from hyperspy_stereo.engines.light_field.by_hand.change import from_scan
from hyperspy_stereo.engines.multiview.polylines import Polylines, interpolate_along, resample
from hyperspy_stereo.engines.multiview.visibility.appearance import Appearance, measure_appearance
from hyperspy_stereo.engines.multiview.visibility.blank_areas import find_blank_areas
from hyperspy_stereo.engines.multiview.visibility.deciding import decide_vectors
from hyperspy_stereo.engines.multiview.visibility.foreign import find_foreign_lines, measure_misfits
from hyperspy_stereo.engines.multiview.visibility.judging import (
    Judgement,
    judge_lines,
    with_known_margins,
)
from hyperspy_stereo.engines.multiview.visibility.threading_lines import are_threading
from hyperspy_stereo.image.inputs.modes import has_dark_lines
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.line_set import AnyLines, LineSet
from hyperspy_stereo.lines.series.findings import Finding, Role, line_roles
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.partials import assign_roles
from hyperspy_stereo.lines.series.poses import inverse_pose, moved_points
from hyperspy_stereo.lines.series.record import Series, is_by_geometry, is_in_each_field
from hyperspy_stereo.lines.series.verdicts import MIN_DETECTED_VISIBLE
from hyperspy_stereo.runtime.threads import in_threads

FITTED_WORKING_PIXEL_NM = 2.3  # suits the lines of bright-field STEM, whose contrast is fitted
MAX_REACHABLE = 16  # further reflections on record


@dataclass(frozen=True, eq=False)
class Segment:
    """A line of the result, for S recordings and K vectors; lengths are in nm.

    Attributes
    ----------
    points, sigma : (m, 3), (m,) ndarray
        Positions in the common frame of the recordings, and standard deviations of their depths.
    confidence : float
        Probability that the line is there.
    probability : (K,) ndarray
        Probability of each vector.
    burgers : (3,) ndarray
        Indices of the chosen vector; NaN if it is unsure.
    g_dot_b : (S,) ndarray
        What each recording gives by itself; NaN if that is unsure.
    junctions : (2,) ndarray
        Probability of the junction at each end; 0 for none.
    offsets : (m, S, 2) ndarray or None
        For a line without a depth, the px by which each image shows it beside its points.
    trust : (S,) ndarray or float
        From 0 to 1; how sure its position in each image is.
    role : Role
        Whether it is a loop; the assembly finds the other roles.
    margins : (S,) ndarray or None
        Log odds that g·b is not 0, if these are known better than from its profiles.
    """

    points: np.ndarray
    sigma: np.ndarray
    confidence: float
    probability: np.ndarray
    burgers: np.ndarray
    g_dot_b: np.ndarray
    junctions: np.ndarray
    offsets: np.ndarray | None = None
    trust: np.ndarray | float = 1.0
    role: Role = Role.LINE
    margins: np.ndarray | None = None


@dataclass(frozen=True, eq=False)
class Recordings:
    """S scans or images in a common frame, whose lengths are in nm.

    Attributes
    ----------
    poses : (S, 3, 4) ndarray
        Affine maps from the common frame to x, y and depth in the px of each recording.
    to_first : (3, 4) ndarray
        Affine map from the common frame to nm in the first recording as it was given.
    pixel_size : float
        Size of a pixel of the first recording as it was given.
    reflections, azimuths, steps, shapes, shared_fraction, images
        As in `Series`.
    foils : list of FoilOrientation
        Orientations of the recordings whose g is known.
    """

    poses: np.ndarray
    to_first: np.ndarray
    pixel_size: float
    reflections: np.ndarray
    azimuths: np.ndarray
    steps: np.ndarray
    shapes: np.ndarray
    shared_fraction: float
    images: tuple[np.ndarray, ...]
    foils: list[FoilOrientation]


def assemble_segments(
    template: AnyLines,
    segments: Sequence[Segment],
    candidates: np.ndarray,
    recordings: Recordings,
    visibility: np.ndarray,
    findings: Sequence[Finding] = (),
) -> AnyLines:
    """Return one or more segments with the frame, the unit and the record of a `template`.

    Their probabilities are those of the `candidates` (K, 3). The `visibility` (N, S) is that of
    their points in each recording. In images the lines also get their verdicts, and the
    vectors that follow from these. The lines at the sheets among the `findings` get none.
    """
    points = np.vstack([segment.points for segment in segments])
    sizes = np.array([len(segment.points) for segment in segments])
    line_index = np.repeat(np.arange(len(segments)), sizes)
    junctions = np.zeros(len(points))
    ends = np.column_stack([sizes.cumsum() - sizes, sizes.cumsum() - 1])
    junctions[ends] = [segment.junctions for segment in segments]

    offsets = stack_offsets(segments)
    lacks_depth = np.array([each.offsets is not None for each in segments], np.uint8)

    units_per_nm = template.view_geometry.scan_step / recordings.pixel_size
    network = template.replaced(
        points=from_scan(template, units_per_nm * moved_points(recordings.to_first, points)),
        line_index=line_index,
        sigma=units_per_nm * np.concatenate([segment.sigma for segment in segments]),
        confidence=np.array([segment.confidence for segment in segments])[line_index],
        rejected={},
    )
    network.match = None  # it was that of the first scan alone
    network.burgers = np.array([segment.burgers for segment in segments])[line_index]
    roles = _find_roles(network, segments, findings, recordings.pixel_size)
    network.series = Series(
        reflections=recordings.reflections,
        azimuths=recordings.azimuths,
        steps=recordings.steps,
        shapes=recordings.shapes,
        shared_fraction=recordings.shared_fraction,
        positions=(project_points(recordings.poses, points) + offsets).astype(np.float32),
        visibility=visibility.astype(np.float32),
        g_dot_b=np.array([each.g_dot_b for each in segments], np.float32)[line_index],
        candidates=candidates,
        probability=np.array([each.probability for each in segments], np.float32)[line_index],
        junctions=junctions,
        images=recordings.images,
        _lacks_depth=lacks_depth[line_index] if lacks_depth.any() else None,
        _roles=roles[line_index] if roles.any() else None,
        _findings=tuple(findings),
    )
    from_pixels = inverse_pose(recordings.to_first / recordings.pixel_size)
    poses = recordings.poses @ np.vstack([from_pixels, [0, 0, 0, 1]])
    record = SeriesMetadata(network)
    record.note(poses=poses.ravel())
    if recordings.foils:
        record.note(reachable_g=np.ravel(list_reachable(recordings.foils)[:MAX_REACHABLE]))
    if not kind_of(network).has_views:
        lines = [segment.points for segment in segments]
        trust = np.array([each.trust * np.ones(len(poses)) for each in segments])
        judgement = judge_on_images(network, lines, recordings, visibility, offsets, trust)
        known = {n: each.margins for n, each in enumerate(segments) if each.margins is not None}
        _add_judgement(network, with_known_margins(judgement, known))
    return network


def _find_roles(
    network: LineSet,
    segments: Sequence[Segment],
    findings: Sequence[Finding],
    pixel_size: float,
) -> np.ndarray:
    """Return the `Role` (L,) of each segment; the `pixel_size` is that of the first image, nm."""
    working_pixel = SeriesMetadata(network).working_pixel_nm or FITTED_WORKING_PIXEL_NM
    lines = network.split_by_line(network.points_in_scan)
    by_sheets = assign_roles(lines, findings, working_pixel / pixel_size)
    own = np.array([segment.role for segment in segments], np.uint8)
    return np.where((own == Role.LINE) | (by_sheets == Role.OTHER_GRAIN), by_sheets, own)


def stack_offsets(segments: Sequence[Segment]) -> np.ndarray:
    """Return the `offsets` (N, S, 2) of the points of all segments; 0 for those with depths."""
    n_recordings = len(segments[0].g_dot_b)
    return np.vstack(
        [
            np.zeros((len(each.points), n_recordings, 2)) if each.offsets is None else each.offsets
            for each in segments
        ]
    )


def judge_on_images(
    network: LineSet,
    lines: Sequence[np.ndarray],
    recordings: Recordings,
    visibility: np.ndarray,
    offsets: np.ndarray,
    trust: np.ndarray,
) -> Judgement:
    """Judge lines of the common frame, with a `visibility` (N, S), on the images of a network.

    The `offsets` (N, S, 2) and the `trust` (L, S) are those of their segments.
    """
    working_pixel = SeriesMetadata(network).working_pixel_nm or FITTED_WORKING_PIXEL_NM
    modes = SeriesMetadata(network).mode or ["BF-STEM"] * len(recordings.images)
    resampled = Polylines([resample(line / working_pixel) for line in lines])
    points = working_pixel * resampled.points
    stacked = Polylines(lines)
    indices = stacked.split(np.arange(len(stacked.points)))
    steps = np.concatenate(
        list(map(interpolate_along, lines, indices, resampled.split(points), strict=True))
    )
    nearest = np.rint(steps).astype(int)
    positions = project_points(recordings.poses, points) + offsets[nearest]
    detection = visibility[nearest]

    def measure_image(index: int) -> Appearance:
        zoom = recordings.steps[index] / working_pixel
        given = recordings.images[index].astype(np.float32)
        image = ndimage.zoom(
            -given if has_dark_lines(modes[index]) else given, zoom, order=1, mode="nearest"
        )
        zooms = np.subtract(image.shape, 1) / np.subtract(given.shape, 1)
        return measure_appearance(
            image, resampled, zooms[::-1] * positions[:, index], detection[:, index]
        )

    def find_blank_points(index: int) -> np.ndarray:
        shown = positions[detection[:, index] > MIN_DETECTED_VISIBLE, index]
        is_blank = find_blank_areas(recordings.images[index].astype(np.float32), shown)
        return nearest_values(is_blank, positions[:, index])

    appearance = Appearance.stack(in_threads(measure_image, range(len(recordings.images))))
    is_blank = np.array(in_threads(find_blank_points, range(len(recordings.images))))
    is_covered = (np.isnan(detection) & is_in_each_field(positions, recordings.shapes)).T
    return judge_lines(
        appearance, resampled, modes, recordings.reflections, trust.T, is_blank, is_covered
    )


def _add_judgement(network: LineSet, judgement: Judgement) -> None:
    """Store the verdicts, and give the vectors that follow from them."""
    series, line_index = network.series, network.line_index
    assert series is not None and network.burgers is not None
    misfits = measure_misfits(network, judgement.margins)
    misfits[line_roles(network) != Role.LINE] = np.nan
    foreign = find_foreign_lines(misfits, network.line_lengths)
    SeriesMetadata(network).note(foreign_fraction=foreign.fraction)
    if is_by_geometry(network) and are_threading(network):
        SeriesMetadata(network).note(are_lines_threading=True)
    network.series = replace(
        series,
        _original_probability=None,
        _verdicts=judgement.verdicts[line_index],
        _is_foreign=foreign.is_foreign[line_index].astype(np.uint8),
    )
    is_unsigned = np.isnan(network.burgers)  # also where a junction contradicts the sign
    decide_vectors(network)
    network.burgers[is_unsigned] = np.nan


def project_points(poses: np.ndarray, points: np.ndarray) -> np.ndarray:
    """Return x and y (n, S, 2) of points (n, 3) under poses (S, 3, 4)."""
    return np.stack([moved_points(pose[:2], points) for pose in poses], axis=1)
