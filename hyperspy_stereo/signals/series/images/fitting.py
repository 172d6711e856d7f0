"""The network of a series of bright-field images, in the frame of the first, with its record."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from typing import Any

import numpy as np

from hyperspy_stereo._version import __version__
from hyperspy_stereo.crystal.burgers import visible_fraction
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import direction_label
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.series.prediction import warn_if_mispredicted
from hyperspy_stereo.multiview.notes.orienting import Orientations, orient_images
from hyperspy_stereo.multiview.recorded import ImageSet
from hyperspy_stereo.progress import stages
from hyperspy_stereo.refinement.image_model import ImageModel
from hyperspy_stereo.series.images import fitting
from hyperspy_stereo.series.images.fitting import ImageFit, mean_explained
from hyperspy_stereo.series.images.quality import measure_confirmation, measure_coverage
from hyperspy_stereo.series.inputs import reflection_label
from hyperspy_stereo.series.joint.placed_scan import PlacedScan
from hyperspy_stereo.series.one_zone import warn_of_one_zone
from hyperspy_stereo.series.result.assembly import assemble_network
from hyperspy_stereo.series.result.image_calibration import ImageCalibration, image_calibration
from hyperspy_stereo.series.result.prediction_check import check_by_prediction
from hyperspy_stereo.series.result.segments import Segment, list_segments
from hyperspy_stereo.series.result.stored_fit import StoredFit
from hyperspy_stereo.signals.series.images.reading import read_images
from hyperspy_stereo.warning_classes import CalibrationWarning, ImageQualityWarning

READING = "Reading the images"
NOMINAL_INCIDENCE_MRAD = [(100.0, 0.0), (-100.0, 0.0)]  # of a pair of views; a series has none
# Relative standard deviations on the development areas: of the thickness by the texture and by the
# lines, and of the found length. The second is widened, as an independent area erred by 75 %.
THICKNESS_ERRORS, LENGTH_ERROR = {True: 0.05, False: 0.4}, 0.16
# A result warns if it explains less of the contrast, if fewer of the detected lines are on it, or
# if less of it is seen in three images.
MIN_EXPLAINED, MIN_COVERAGE, MIN_CONFIRMATION = 0.3, 0.7, 0.5
TWIN_WARNING = (
    "The notes fit the crystal and its twin about the zone axis alike. The one was chosen in which "
    "more lines are screws or lie in glide planes, but the indices of vectors and planes may be "
    "the twin's. A reflection from a second zone decides, and so do indices with the signs of the "
    "Kikuchi pattern."
)


def reconstruct_images(
    signals: Sequence[Any],
    crystal: Crystal,
    settings: dict[str, Any],
    min_probability: float,
    show_progressbar: bool,
    device: str | None,
    thickness: float | None = None,
) -> DislocationNetwork:
    """See ``reconstruct_series``; the `settings` are its arguments that `read_images` takes."""
    with stages([READING, *fitting.STAGES], "Reconstructed", show_progressbar) as job:
        recorded = read_images(signals, crystal, **settings)
        orientations = orient_images(recorded.notes, crystal, recorded.beam_energy)
        fit = fitting.fit_images(recorded, orientations, job.begin, device, thickness)
        network = as_network(fit, recorded, orientations, image_calibration(), min_probability)
    assert network.series is not None
    warn_if_mispredicted(network.series.prediction, recorded.notes.names)
    _warn_of_doubts(fit, network.provenance["Stereo"]["Series"])
    if fit.is_by_contrast:
        warn_of_one_zone([scan.vectors.orientation for scan in fit.state.scans])
    if orientations.open_rivals:
        warnings.warn(TWIN_WARNING, CalibrationWarning, stacklevel=2)
    return network


def as_network(
    fit: ImageFit,
    recorded: ImageSet,
    orientations: Orientations,
    calibration: ImageCalibration,
    min_probability: float,
) -> DislocationNetwork:
    """Return the fit of some images as a network, with their record."""
    state, first = fit.state, recorded.images[0]
    segments = []
    if fit.is_by_contrast:
        segments = list_segments(state, fit.evidence, calibration, min_probability)
    for line in fit.matched:
        segments.append(Segment.without_vector(state, line.points, line.sigma, line.confidence))
    if not segments:
        raise ValueError(
            "No line is found in more than one image. Check the holder's angles and holder_axis, "
            "and that the images show dislocations as dark lines under their reflections."
        )
    pixel_size = first.step / first.binning
    template = DislocationNetwork(
        np.zeros((0, 3)),
        [],
        units="nm",
        pixel_size=pixel_size,
        incidence=NOMINAL_INCIDENCE_MRAD,
        image_shape=first.original_shape,
    )
    template.crystal_frame = CrystalFrame.of_foil(state.vectors.orientation)
    microscope = {
        "beam_energy": recorded.beam_energy,
        "convergence_angle": recorded.convergence_angle,
    }
    template.provenance = {"Acquisition_instrument": {"TEM": microscope}}
    template.note(
        version=__version__,
        sources=[name for image in recorded.images for name in image.sources],
        Series=_describe_series(fit, recorded, orientations) | {"min_probability": min_probability},
    )
    corner = first.step * fit.parts[0].corner + (first.step - pixel_size) / 2
    stored = StoredFit.of_state(state, [0.0] * len(state.scans)).in_image(corner, pixel_size)
    parts = [
        image.intensity[part.box] for image, part in zip(recorded.images, fit.parts, strict=True)
    ]
    prediction = check_by_prediction(state, orientations.contradicts_holder)
    return assemble_network(template, state, stored, segments, parts, None, prediction)


def _describe_series(fit: ImageFit, recorded: ImageSet, orientations: Orientations) -> dict:
    state, notes = fit.state, recorded.notes
    foils = [scan.vectors.orientation for scan in state.scans]
    crystal, thickness = foils[0].crystal, state.scans[0].model.foil.thickness
    beams = np.array([scan.beam for scan in state.scans])
    known = {name: value for name, value in recorded.record.items() if value is not None}
    return known | {
        "kind": "images",
        "names": notes.names,
        "crystal": crystal.name,
        "g": [reflection_label(foil) for foil in foils],
        "zone_axis": [direction_label(foil.zone_axis, crystal.hexagonal) for foil in foils],
        "tilt": np.degrees(np.arccos(beams[:, 2].clip(-1, 1))),
        "convergence_angle": [recorded.convergence_angle] * len(foils),
        "holder_axis": notes.holder_axis,
        "g_azimuth": notes.g_azimuth,
        "reindexed": orientations.reindexed,
        "is_holder_checked": orientations.is_holder_checked,
        "deviation_mrad": [_deviation_mrad(scan) for scan in state.scans],
        "registered_by": "texture" if fit.has_face.any() else "lines",
        "is_texture_removed": fit.is_texture_removed,
        "courses": "contrast" if fit.is_by_contrast else "parallax",
        "thickness_nm": thickness,
        "thickness_error_nm": THICKNESS_ERRORS[bool(fit.has_face.all())] * thickness,
        "length_error": LENGTH_ERROR,
        "coverage": measure_coverage(state),
        "confirmation": measure_confirmation(state),
        "split_width_nm": state.split_width,
        "foil_slope": state.scans[0].model.foil.slope,
        "relaxed_faces": state.is_relaxed,
        "visible_fraction": visible_fraction(crystal, *(foil.g for foil in foils)),
        "fingerprints": [image.fingerprint for image in recorded.images],
    }


def _deviation_mrad(scan: PlacedScan) -> float:
    assert isinstance(scan.model, ImageModel)
    return 1e3 * (scan.model.tilt_from_band - scan.bragg_angle)


def _warn_of_doubts(fit: ImageFit, record: dict[str, Any]) -> None:
    if not fit.is_by_contrast:
        warnings.warn(
            "The lines are those of matched pairs, and have no Burgers vectors. Vectors need "
            "images under at least two reflections, in a foil below "
            f"{fitting.MAX_MODELLED_NM:.0f} nm whose contrast the model explains.",
            ImageQualityWarning,
            stacklevel=3,
        )
        return
    if not fit.has_face.any():
        warnings.warn(
            "The faces of the foil show no texture, so that only the lines give the shifts and the "
            "thickness. Depths, density and Burgers vectors are less certain. A higher dose may "
            "show the texture, and a measured foil_thickness corrects the density.",
            ImageQualityWarning,
            stacklevel=3,
        )
    explained, doubts = mean_explained(fit.state), []
    if explained < MIN_EXPLAINED:
        doubts.append(f"it explains only {explained:.0%} of the contrast")
    if record["coverage"] < MIN_COVERAGE:
        doubts.append(
            f"it contains only {record['coverage']:.0%} of the lines that the images show"
        )
    if record["confirmation"] < MIN_CONFIRMATION:
        doubts.append(f"only {record['confirmation']:.0%} of its length shows in three images")
    if doubts:
        warnings.warn(
            f"Much of the network may be missing or at a wrong depth: {', and '.join(doubts)}. "
            "Compare it with the images in plot_scans(). Six images under three strong "
            "reflections, each a little beyond its Bragg condition, give the best result.",
            ImageQualityWarning,
            stacklevel=3,
        )
