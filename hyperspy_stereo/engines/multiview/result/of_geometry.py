"""The network of some images from their geometry and the visibility of its lines."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import numpy as np
from scipy import linalg, ndimage

from hyperspy_stereo._version import __version__
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.result.assembly import (
    Segment,
    assemble_segments,
    stack_offsets,
)
from hyperspy_stereo.engines.multiview.result.of_survey import list_ring_segments, place_findings
from hyperspy_stereo.engines.multiview.result.of_tracks import (
    list_depthless_segments,
    measure_depthless_length,
)
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImage, PosedImages
from hyperspy_stereo.engines.multiview.specimen.survey import Survey
from hyperspy_stereo.engines.multiview.views.detecting import whole_box
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.engines.multiview.visibility.naming import NamedLines
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.line_set import AnyLines, LineSet
from hyperspy_stereo.lines.selection import selected_part
from hyperspy_stereo.lines.series.depthless import lacks_depth
from hyperspy_stereo.lines.series.findings import LOOPS, Finding, line_roles
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.prediction import Prediction, regrid_prediction
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.lines.series.verdicts import EXTINCT, SHOWN, undoubted_verdicts
from hyperspy_stereo.runtime.threads import in_threads

NOMINAL_INCIDENCE_MRAD = [(100.0, 0.0), (-100.0, 0.0)]  # of a pair of views; a series has none
MAX_STEP_PX = 1.2  # working pixels, up to which the stored images are binned


def pose_images(
    geometry: Geometry,
    images: Sequence[RecordedImage],
    foils: Sequence[FoilOrientation | None],
    crystal: Crystal,
    crystal_to_foil: np.ndarray | None,
    region: np.ndarray | None = None,
) -> PosedImages:
    """Return the images, cropped to their views and binned to about the working pixel.

    `images` and `foils` have one entry for each view of the geometry. The `region` is a mask of the
    first image. Depth 0 is in the middle of the foil, under the centre of the first view.
    """
    start = back_project(geometry.cameras[0], geometry.views[0].size[None] / 2)
    beams = beam_directions(geometry.cameras)
    centre = start[0] + geometry.faces.crossings(start, beams[0]).mean() * beams[0]
    to_depths = np.column_stack([beams, -geometry.pixel_size * beams @ centre])
    poses = np.concatenate([geometry.cameras_nm, to_depths[:, None]], axis=1)
    jobs = zip(images, geometry.views, poses, foils, strict=True)
    posed = in_threads(lambda job: _pose_image(*job, geometry.pixel_size), jobs)

    first = posed[0]
    is_searched = first.is_valid
    if region is not None:
        offset = (first.corner - whole_box(images[0])[0]) / images[0].step
        inside = _regrid(region, first.step / images[0].step, offset, is_searched.shape)
        is_searched = is_searched & (inside >= 0.5)
    return PosedImages(
        images=posed,
        groups=geometry.groups,
        faces=geometry.faces.scaled(geometry.pixel_size),
        region=is_searched,
        crystal=crystal,
        crystal_to_foil=crystal_to_foil,
        pixel_size=images[0].step / images[0].binning,
        working_pixel=geometry.pixel_size,
    )


def _pose_image(
    image: RecordedImage,
    view: LineView,
    pose: np.ndarray,
    foil: FoilOrientation | None,
    working_pixel: float,
) -> PosedImage:
    origin = whole_box(image)[0]
    factor = max(int(MAX_STEP_PX * working_pixel / image.step), 1)
    limits = working_pixel * np.array([view.corner, view.corner + view.size + 1])
    first, stop = np.rint((limits - origin) / image.step).astype(int).clip(0)
    width, height = (np.minimum(stop + 1, image.intensity.shape[::-1]) - first) // factor
    box = np.s_[first[1] : first[1] + factor * height, first[0] : first[0] + factor * width]
    blocks = (height, factor, width, factor)
    step = factor * image.step
    corner = origin + image.step * (first + (factor - 1) / 2)
    offset = corner / working_pixel - view.corner
    is_valid = np.asarray(image.is_valid[box].reshape(blocks).all(axis=(1, 3)))
    covered = None
    if image.unfilled is not None:
        covered = image.unfilled[box].reshape(blocks).mean(axis=(1, 3))[~is_valid]
    return PosedImage(
        intensity=image.intensity[box].reshape(blocks).mean(axis=(1, 3), dtype=np.float32),
        is_valid=is_valid,
        line_map=_regrid(view.probability, step / working_pixel, offset, (height, width)),
        step=step,
        corner=corner,
        pose=pose,
        mode=image.mode,
        foil=foil,
        covered=covered,
    )


def _regrid(
    image: np.ndarray, spacing: float, offset: np.ndarray, shape: tuple[int, ...]
) -> np.ndarray:
    """Return an image on a grid of some `spacing` that begins at an `offset` (x, y), in its px."""
    return ndimage.affine_transform(
        image, spacing * np.eye(2), offset[::-1], shape, np.float32, order=1, mode="nearest"
    )


def network_of_geometry(
    geometry: Geometry,
    named: NamedLines,
    posed: PosedImages,
    images: Sequence[RecordedImage],
    record: dict[str, Any],
    junctions: np.ndarray | None = None,
    includes_depthless: bool = False,
    survey: Survey | None = None,
) -> LineSet:
    """Return the named lines, the longest first, in nm from the first pixel of the first image.

    Parameters
    ----------
    geometry : Geometry
        Lines and poses.
    named : NamedLines
        Stretches of those lines with the probabilities of their vectors.
    posed : PosedImages
        The result of `pose_images`.
    images : sequence of RecordedImage
        The image of each view.
    record : dict
        Entries of ``metadata.Stereo.Series``, with "min_probability" among them.
    junctions : (M, 2) ndarray, optional
        Probability of a junction at both ends of each named stretch.
    includes_depthless : bool
        Whether the lines of the images that have got no depth follow the others.
    survey : Survey, optional
        The loops, which follow the lines, and the findings.

    Raises
    ------
    ValueError
        If there is no line.
    """
    if not (geometry.lines or (survey and survey.rings)):
        raise ValueError(
            "No line is found in more than one image. Check mode, holder_angles and holder_axis, "
            "and that the images show dislocations."
        )
    of_foil = {"thickness_nm": posed.measure_thickness(), "foil_slope": posed.measure_slope()}
    template = make_template(posed, images, record | of_foil)
    foils = [image.foil for image in posed.images if image.foil is not None]
    if foils and posed.crystal_to_foil is not None:
        rotation, _ = linalg.polar(posed.images[0].pose[:, :3])
        cell = posed.crystal.direct @ (rotation @ posed.crystal_to_foil).T
        template.crystal_frame = replace(CrystalFrame.of_foil(foils[0]), cell=cell)
    segments = list_named_segments(geometry, named, posed.images[0].step, record["min_probability"])
    if junctions is not None:
        segments = [
            replace(segment, junctions=at_ends)
            for segment, at_ends in zip(segments, junctions, strict=True)
        ]
    segments.sort(key=lambda segment: -arc_length(segment.points)[-1])
    findings = []
    if survey is not None:
        segments += list_ring_segments(survey, posed, named.candidates)
        findings = place_findings(survey.findings + includes_depthless * survey.curves_aside, posed)
    if includes_depthless:
        segments += list_depthless_segments(geometry, posed, len(named.candidates))
    else:
        length = measure_depthless_length(geometry, posed)
        SeriesMetadata(template).note(length_without_depth_px=length)
    network = assemble_on_images(template, segments, named.candidates, posed, None, findings)
    return drop_unseen_lines(network)


def make_template(
    posed: PosedImages, images: Sequence[RecordedImage], record: dict[str, Any]
) -> LineSet:
    """Return a network without lines that has the frame of the first image, and a record."""
    template = LineSet(
        np.zeros((0, 3)),
        [],
        units="nm",
        pixel_size=posed.pixel_size,
        incidence=NOMINAL_INCIDENCE_MRAD,
        image_shape=images[0].original_shape,
    )
    steps = np.array([image.step for image in posed.images])
    given_steps = [image.step / image.binning for image in images]
    of_geometry = {
        "kind": "images",
        "courses": "geometry",
        "binning": np.rint(steps / given_steps).astype(int),
        "working_pixel_nm": posed.working_pixel,
    }
    sources = [name for image in images for name in image.sources]
    template.note(version=__version__, sources=sources, Series=record | of_geometry)
    return template


def drop_unseen_lines(network: AnyLines) -> AnyLines:
    """Return a network without the lines that lack a depth, and have only residual contrast."""
    verdicts = undoubted_verdicts(network)
    detected = network.split_by_line(np.nan_to_num(series_of(network).visibility))
    clearest = [along_line.sum(axis=0).argmax() for along_line in detected]
    is_seen = np.isin(verdicts, SHOWN).any(axis=1)
    is_seen |= ~np.isin(verdicts[range(network.n_lines), clearest], EXTINCT)
    is_seen |= np.isin(line_roles(network), LOOPS)
    is_kept = is_seen[network.line_index] | ~lacks_depth(network)
    return network if is_kept.all() else selected_part(network, is_kept, "faint in all images")


def add_prediction(network: LineSet, posed: PosedImages, prediction: Prediction) -> None:
    """Give a network its check, whose positions count from the first pixel of each given image."""
    corners = np.array([image.corner for image in posed.images])
    prediction = regrid_prediction(prediction, corners, series_of(network).steps)
    network.series = replace(series_of(network), prediction=prediction)


def list_named_segments(
    geometry: Geometry, named: NamedLines, spacing: float, min_probability: float
) -> list[Segment]:
    """Return a segment for each named stretch, with points `spacing` nm apart and no junctions."""
    segments = []
    for line, span, probability in zip(named.line, named.spans, named.probability, strict=True):
        nodes = geometry.pixel_size * geometry.lines[line][slice(*span)]
        sigmas = geometry.pixel_size * geometry.sigmas[line][slice(*span)]
        points = resample(nodes, spacing)
        is_given = probability.any() and probability.max() >= min_probability
        segment = Segment(
            points=points,
            sigma=np.interp(arc_length(points), arc_length(nodes), sigmas),
            confidence=float(geometry.confidence[line]),
            probability=probability,
            burgers=named.candidates[probability.argmax()] if is_given else np.full(3, np.nan),
            g_dot_b=np.full(len(geometry.views), np.nan),
            junctions=np.zeros(2),
        )
        segments.append(segment)
    return segments


def assemble_on_images(
    template: AnyLines,
    segments: Sequence[Segment],
    candidates: np.ndarray,
    posed: PosedImages,
    prediction: Prediction | None,
    findings: Sequence[Finding] = (),
) -> AnyLines:
    """Return the result of `assemble_segments` with its posed images, open ends and check."""
    assert template.image_shape is not None
    points = np.vstack([segment.points for segment in segments])
    visibility = posed.measure_visibility(points, stack_offsets(segments))
    recordings = posed.as_recordings(template.image_shape)
    network = assemble_segments(template, segments, candidates, recordings, visibility, findings)
    network.series = replace(
        series_of(network),
        is_open=posed.find_open_ends(network),
        prediction=prediction,
        _posed_arrays=posed.to_arrays(),
    )
    return network
