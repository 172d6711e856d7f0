"""The network of a series of images from the fit of their contrast, and when that is possible."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import numpy as np

from hyperspy_stereo._version import __version__
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.engines.joint_fit.images.area import Area
from hyperspy_stereo.engines.joint_fit.images.fitting import (
    ImageFit,
    UnexplainedError,
    mean_explained,
)
from hyperspy_stereo.engines.joint_fit.images.quality import measure_confirmation, measure_coverage
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.one_zone import warn_of_one_zone
from hyperspy_stereo.engines.joint_fit.result.assembly import assemble_network
from hyperspy_stereo.engines.joint_fit.result.image_calibration import (
    ImageCalibration,
    image_calibration,
)
from hyperspy_stereo.engines.joint_fit.result.segments import Segment, list_segments
from hyperspy_stereo.engines.joint_fit.result.stored_fit import StoredFit
from hyperspy_stereo.engines.multiview.notes.orienting import Orientations
from hyperspy_stereo.engines.multiview.reconstruction import warn_of_placement
from hyperspy_stereo.engines.multiview.result.of_geometry import NOMINAL_INCIDENCE_MRAD
from hyperspy_stereo.engines.multiview.visibility.foreign import warn_of_foreign_lines
from hyperspy_stereo.engines.multiview.visibility.twins import TWIN_WARNING
from hyperspy_stereo.engines.refinement.image_model import ImageModel
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import MIN_PROBABILITY
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.solvers import is_solver_failure
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.series.micrographs.record import (
    describe_reflections,
    note_microscope,
    select_images,
)
from hyperspy_stereo.series.reading.conditions import MIN_CONVERGENCE_MRAD
from hyperspy_stereo.signals.results.network import DislocationNetwork

STAGES = ("Registering the surfaces", "Fitting the contrast")
# Relative standard deviations on the development areas.
THICKNESS_ERROR_BY_TEXTURE = 0.05
THICKNESS_ERROR_BY_LINES = 0.4  # lines alone can make a foil twice too thick
LENGTH_ERROR = 0.16
# Fractions below which a result warns.
MIN_EXPLAINED = 0.3  # of the contrast
MIN_COVERAGE = 0.7  # of the detected lines
# Of a vector where the depths are unsure. Even the likeliest there are wrong once in five.
MIN_UNSURE_PROBABILITY = 0.8
MIN_CONFIRMATION = 0.5  # of the length, that three images show
REQUIREMENTS = (
    'The fit of the contrast needs images of the mode "BF-STEM" under at least two reflections, '
    "and their convergence_angle in mrad."
)


def name_other_modes(modes: Sequence[str | None]) -> str:
    """Return a clause on the modes that the model does not describe; empty if there are none."""
    others = sorted({mode for mode in modes if mode and mode != "BF-STEM"})
    return f"there is no model of {' or '.join(others)} images" if others else ""


def find_obstacle(
    modes: Sequence[str], convergence_angle: float | None, orientations: Orientations
) -> str:
    """Return a clause that says why the contrast cannot be fitted; empty if it can."""
    if of_modes := name_other_modes(modes):
        return of_modes
    if convergence_angle is None:
        return f"no convergence angle of {MIN_CONVERGENCE_MRAD:g} mrad or more is known"
    if orientations.n_reflections < 2:
        return "fewer than two reflections are known"
    if not orientations.has_g[0]:
        return "the first image, which gives the frame, has no g"
    return ""


@contextmanager
def unexplained_if_solver_fails() -> Iterator[None]:
    """Turn a solver's failure in a block into the `UnexplainedError` that keeps the geometry."""
    try:
        yield
    except Exception as error:
        if not is_solver_failure(error):
            raise
        raise UnexplainedError(f"a solver failed ({error})") from error


def warn_of_kept_geometry(reason: str) -> None:
    """Say that a fit was begun in vain, with a clause that says why."""
    report_doubt(
        f"The contrast is not fitted, because {reason}. The lines come from their parallax, and "
        "their Burgers vectors from the invisibility criterion.",
        ImageQualityWarning,
    )


def warn_of_unfitted(area: Area, names: Sequence[str], has_g: Sequence[bool]) -> None:
    """Name the images of a series that an area lacks, and those that have each other's notes."""
    missing = np.setdiff1d(np.flatnonzero(has_g), area.indices)
    warn_of_placement(names, missing, area.indices, area.notes_of)
    for index in np.flatnonzero(np.logical_not(has_g)).tolist():
        report_doubt(
            f"{names[index]} has no g, and is left out of the fit of the contrast. With "
            "refine=False it helps to trace the lines.",
            ImageQualityWarning,
        )


def finish_fit(
    fit: ImageFit, record: dict[str, Any], zero_depth: float = 0.0
) -> DislocationNetwork:
    """Return the network of a fit, and warn of its doubts; the record is that of all images."""
    threshold = MIN_PROBABILITY if _has_sure_depths(fit) else MIN_UNSURE_PROBABILITY
    record = {"min_probability": threshold} | record
    network = as_network(fit, record, image_calibration(), zero_depth)
    _warn_of_doubts(fit, SeriesMetadata(network))
    warn_of_foreign_lines(network)
    warn_of_one_zone([scan.vectors.orientation for scan in fit.state.scans])
    if fit.area.orientations.open_rivals:
        report_doubt(TWIN_WARNING, CalibrationWarning)
    return network


def _has_sure_depths(fit: ImageFit) -> bool:
    return bool(fit.has_face.any()) and fit.prediction.passed is not False


def as_network(
    fit: ImageFit, record: dict[str, Any], calibration: ImageCalibration, zero_depth: float = 0.0
) -> DislocationNetwork:
    """Return a fit as a network in the frame of its first image, `zero_depth` nm lower."""
    state = fit.state
    area = fit.area
    record = select_images(record, area.indices, area.notes_of) | _describe_fit(fit)
    steps = [image.step for image in area.images]
    record["binning"] = np.rint(np.divide(steps, record["pixel_size_nm"])).astype(int)
    parts = [image.intensity[part.box] for image, part in zip(area.images, fit.parts, strict=True)]
    segments = list_segments(
        state, fit.evidence, calibration, record["min_probability"], parts, _has_sure_depths(fit)
    )
    for points, sigma, confidence, _ in fit.unexplained:
        segments.append(Segment.without_vector(state, points, sigma, np.array(confidence)))

    first = area.images[0]
    pixel_size = record["pixel_size_nm"][0]
    template = DislocationNetwork(
        np.zeros((0, 3)),
        [],
        units="nm",
        pixel_size=pixel_size,
        incidence=NOMINAL_INCIDENCE_MRAD,
        image_shape=first.original_shape,
    )
    template.crystal_frame = CrystalFrame.of_foil(state.vectors.orientation)
    sources = [name for image in area.images for name in image.sources]
    template.note(version=__version__, sources=sources, Series=record)
    note_microscope(template)
    corner = area.corners[0] + first.step * fit.parts[0].corner
    stored = StoredFit.of_state(state, [zero_depth] * len(state.scans)).in_image(corner, pixel_size)
    for number, (image, part) in enumerate(zip(area.images, fit.parts, strict=True)):
        if image.unfilled is not None:  # as `measured_image` reads it
            is_valid = stored.arrays[f"is_valid{number}"] = image.is_valid[part.box]
            stored.arrays[f"covered{number}"] = image.unfilled[part.box][~is_valid]
    return assemble_network(template, state, stored, segments, parts, None, fit.prediction)


def _describe_fit(fit: ImageFit) -> dict[str, Any]:
    state = fit.state
    foils = [scan.vectors.orientation for scan in state.scans]
    thickness = state.scans[0].model.foil.thickness
    error = THICKNESS_ERROR_BY_TEXTURE if fit.has_face.all() else THICKNESS_ERROR_BY_LINES
    return describe_reflections(foils, np.array([scan.beam for scan in state.scans])) | {
        "deviation_mrad": [_deviation_mrad(scan) for scan in state.scans],
        "registered_by": "texture" if fit.has_face.any() else "lines",
        "is_texture_removed": fit.is_texture_removed,
        "courses": "contrast",
        "is_twin_open": bool(fit.area.orientations.open_rivals),
        "thickness_nm": thickness,
        "thickness_error_nm": error * thickness,
        "length_error": LENGTH_ERROR,
        "coverage": measure_coverage(state),
        "confirmation": measure_confirmation(state),
        "split_width_nm": state.split_width,
        "foil_slope": state.scans[0].model.foil.slope,
        "relaxed_faces": state.is_relaxed,
    }


def _deviation_mrad(scan: PlacedScan) -> float:
    assert isinstance(scan.model, ImageModel)
    return 1e3 * (scan.model.tilt_from_band - scan.bragg_angle)


def _warn_of_doubts(fit: ImageFit, record: SeriesMetadata) -> None:
    if not fit.has_face.any():
        report_doubt(
            "The surfaces of the foil show no texture, so that only the lines give the shifts and "
            "the thickness. Depths and density are less certain, and few lines get a Burgers "
            "vector. A higher dose may show the texture, and a measured foil_thickness corrects "
            "the density.",
            ImageQualityWarning,
        )
    explained, doubts = mean_explained(fit.state), []
    if explained < MIN_EXPLAINED:
        doubts.append(f"it explains only {explained:.0%} of the contrast")
    if record.coverage < MIN_COVERAGE:
        doubts.append(f"it contains only {record.coverage:.0%} of the lines that the images show")
    if record.confirmation is not None and record.confirmation < MIN_CONFIRMATION:
        doubts.append(f"only {record.confirmation:.0%} of its length shows in three images")
    if doubts:
        report_doubt(
            f"Much of the network may be missing or at a wrong depth: {', and '.join(doubts)}. "
            "Compare it with the images in plot_scans(). Six images under three strong two-beam "
            "conditions, each a little beyond its Bragg condition, give the best result.",
            ImageQualityWarning,
        )
