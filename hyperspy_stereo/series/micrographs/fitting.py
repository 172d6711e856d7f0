"""A series of images from end to end: the geometry first, and then the contrast where it pays."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import Any, NamedTuple

import numpy as np

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.joint_fit.images import fitting
from hyperspy_stereo.engines.joint_fit.images.area import Area, Optics, RegionError
from hyperspy_stereo.engines.joint_fit.images.detecting import Detection, detect_area
from hyperspy_stereo.engines.joint_fit.images.registering import Registration, register_images
from hyperspy_stereo.engines.multiview import reconstruction
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.notes.orienting import Orientations
from hyperspy_stereo.engines.multiview.preparing import binning_for
from hyperspy_stereo.engines.multiview.reconstruction import (
    PlacementError,
    detect_series,
    reconstruct_geometry,
)
from hyperspy_stereo.engines.multiview.recorded import ImageSet, RecordedImage
from hyperspy_stereo.engines.multiview.specimen.survey import read_views
from hyperspy_stereo.engines.multiview.validation import check_by_prediction, measure_axis_error
from hyperspy_stereo.image.inputs.modes import checked_modes
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.prediction import (
    MAX_AXIS_ERROR_DEG,
    measure_gain,
    warn_if_mispredicted,
)
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt, report_doubts
from hyperspy_stereo.runtime.progress import stages
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.micrographs import by_contrast, by_geometry, by_overlay
from hyperspy_stereo.series.micrographs.directions import DirectionFinder, Directions
from hyperspy_stereo.series.micrographs.record import describe_images
from hyperspy_stereo.series.micrographs.surveying import describe_unmodelled, survey_specimen
from hyperspy_stereo.series.reading.images import read_images
from hyperspy_stereo.series.reading.typed_indices import warn_of_contradicting_names
from hyperspy_stereo.series.remarks import Remarks
from hyperspy_stereo.series.request import OperatorNotes, Options
from hyperspy_stereo.signals.results.network import DislocationNetwork

# Up to these sizes the contrast fit takes a few minutes, and runs by default.
MAX_REFINED_AREA_NM2 = 560.0**2
MAX_REFINED_PX = 140_000  # binned pixels of all images together
MAX_REFINED_IMAGES = 12
ASK_FOR_PIXEL_SIZE = (
    "foil_thickness was given, but a density also needs the pixel size. Give pixel_size, or the "
    "column 'pixel size'."
)
# Fractions of the detected curves. Even a clearly wrong axis explains most of them.
MIN_TRUSTED_COVERAGE = 0.93  # below it, the axis is searched
MIN_DOUBTING_GAIN = 0.03  # from which directions that count the other way are named as a cause
MAX_CORRECTING_RATIO = 0.6  # of what they leave unexplained, below which they are taken
# Standard errors of the gain of a prediction over one depth:
MIN_DEPTH_SIGMAS = 1.0  # that mirrored directions need to be taken
DECISIVE_SIGMAS = 2.0  # between both senses, which decide whatever they explain
MAX_KEPT_AXIS_ERROR_DEG = 3.0  # of a fitted axis; beyond it, the lines are traced again


def reconstruct_images(
    signals: Sequence[Any], crystal: Crystal, notes: OperatorNotes, options: Options
) -> DislocationNetwork:
    """Return the network of images, or of scans that are summed to images."""
    refine, device, thickness = options.refine, options.device, options.thickness_nm
    show_progressbar = options.show_progressbar
    if refine:
        _refuse_refining(by_contrast.name_other_modes(checked_modes(notes.mode, len(signals))))
    recorded = read_images(signals, crystal, notes, options.roi, device)
    warn_of_contradicting_names(signals, recorded.notes, crystal)
    record = describe_images(recorded, crystal)
    if options.min_probability is not None:
        record["min_probability"] = options.min_probability
    if options.keep_look_alikes:
        record["keeps_look_alikes"] = True

    if recorded.is_planar:
        _refuse_refining(by_overlay.OBSTACLE if refine else "")
        if thickness is not None and not recorded.is_calibrated:
            raise ValueError(ASK_FOR_PIXEL_SIZE)
        network = by_overlay.reconstruct_planar(recorded, crystal, record, show_progressbar, device)
        _warn_of_other_frame(network, record["names"][0])
        return network

    detect = cache(partial(detect_series, recorded.images, recorded.region, device, recorded.marks))
    finder = DirectionFinder(recorded, crystal, detect)
    is_wanted = _is_small(recorded.images, recorded.region) if refine is None else refine
    names = [*reconstruction.STAGES, *(by_contrast.STAGES if is_wanted else []), by_geometry.STAGE]
    with (
        one_blas_thread(),
        _adding_hints(recorded.hints),
        stages(names, "Reconstructed", show_progressbar) as bar,
    ):
        directions = finder.find()
        probe = recorded.convergence_angle
        obstacle = by_contrast.find_obstacle(record["mode"], probe, directions.orientations)
        if options.lines_without_depth:
            obstacle = "lines without depths were asked for"
        if refine:
            _refuse_refining(obstacle)
        elif refine is not None:
            obstacle = "refine=False was given"
        elif not (obstacle or is_wanted):
            obstacle = "it would take more than a few minutes"

        attempt = place_series(finder, directions, thickness, bar.begin)
        attempt.directions.warn()
        record |= attempt.directions.describe()
        job = _Job(recorded, attempt, crystal, record, options, bar.begin)
        if refine is None and not obstacle:
            obstacle = job.find_unmodelled()
        network = job.keep_geometry(job.accept_geometry(), obstacle) if obstacle else job.refine()

    warn_if_mispredicted(series_of(network).prediction, SeriesMetadata(network).names)
    _warn_of_other_frame(network, record["names"][0])
    _warn_of_new_indices(network, recorded.notes, crystal)
    return network


@contextmanager
def _adding_hints(hints: Sequence[str]) -> Iterator[None]:
    """Append to a refusal what was noticed in the files and may explain it."""
    try:
        yield
    except ValueError as refusal:
        refusal.args = (" ".join([str(refusal), *hints]),)
        raise


def _warn_of_other_frame(network: DislocationNetwork, first_given: str) -> None:
    first_placed = SeriesMetadata(network).names[0]
    if first_placed != first_given:
        message = (
            f"The result is in the frame of {first_placed}, as the first image is not registered."
        )
        report_doubt(message, CalibrationWarning)


def _warn_of_new_indices(network: DislocationNetwork, typed: Notes, crystal: Crystal) -> None:
    record = SeriesMetadata(network)
    label = partial(plane_label, four=crystal.hexagonal)
    images = zip(
        record.names, typed.g[record.notes_of], series_of(network).reflections, strict=True
    )
    changes = [
        f"{label(used)} for {label(noted)} in {name}"
        for name, noted, used in images
        if noted.any() and used.any() and (noted != used).any()
    ]
    if changes:
        message = (
            "The result does not keep all the indices that you gave: to fit one crystal, g is "
            f"{', '.join(changes)}. Give a load or a direction in these indices."
        )
        report_doubt(message, CalibrationWarning, DoubtCode.NEW_INDICES)


def _refuse_refining(obstacle: str) -> None:
    if obstacle:
        raise ValueError(
            f"refine=True was given, but {obstacle}. {by_contrast.REQUIREMENTS} Without refine, "
            "the lines come from their parallax, and the vectors from the invisibility criterion."
        )


def _is_small(images: Sequence[RecordedImage], region: np.ndarray) -> bool:
    """Return whether the contrast under a mask of the first image is fitted in a few minutes."""
    first = images[0]
    n_pixels = np.count_nonzero(region & first.is_valid)
    n_fitted = len(images) * n_pixels / binning_for(region.shape, first.step) ** 2
    return bool(
        n_pixels * first.step**2 <= MAX_REFINED_AREA_NM2
        and n_fitted <= MAX_REFINED_PX
        and len(images) <= MAX_REFINED_IMAGES
    )


@dataclass(frozen=True)
class _Job:
    """A series after the `attempt` to trace its lines; `begin` is told of each stage."""

    recorded: ImageSet
    attempt: Attempt
    crystal: Crystal
    record: dict[str, Any]
    options: Options
    begin: Callable[[str], None]

    @property
    def orientations(self) -> Orientations:
        """The crystal in each image."""
        return self.attempt.directions.orientations

    def accept_geometry(self) -> Geometry:
        """Return the traced geometry, and give the warnings or the refusal that were held back."""
        if not isinstance(self.attempt.outcome, Geometry):
            raise self.attempt.outcome
        report_doubts(self.attempt.remarks.doubts)
        return self.attempt.outcome

    def find_unmodelled(self) -> str:
        """Return a clause on what the images show that the model of contrast lacks, or ""."""
        geometry = self.attempt.outcome
        if not (isinstance(geometry, Geometry) and geometry.lines):
            return ""
        placed, device = self.orientations.select(geometry.notes_of), self.options.device
        features = read_views(geometry, device)
        crystal_in_views = self.crystal, placed.foils, placed.crystal_to_foil
        survey = survey_specimen(geometry, *crystal_in_views, self.record, features)
        return describe_unmodelled(survey, geometry)

    def keep_geometry(
        self, geometry: Geometry, reason: str, registered_by: str = "lines"
    ) -> DislocationNetwork:
        """Return the network of a geometry, whose contrast is not fitted for some reason."""
        self.begin(by_geometry.STAGE)
        record = self.record | {"why_unrefined": reason, "registered_by": registered_by}
        return by_geometry.finish_geometry(
            geometry,
            self.recorded,
            self.orientations,
            self.crystal,
            record,
            self.options.lines_without_depth,
            self.options.device,
        )

    def refine(self) -> DislocationNetwork:
        """Return the network of the contrast fit, or that of the geometry if the fit fails."""
        # The texture may still place what the lines cannot, so that their verdict is held back.
        geometry = self.attempt.outcome if isinstance(self.attempt.outcome, Geometry) else None
        registration = None
        try:
            with by_contrast.unexplained_if_solver_fails():
                self.begin(by_contrast.STAGES[0])
                registration, detections = self._register(geometry)
                if registration is None:
                    raise fitting.UnexplainedError("too few images with a known g are registered")
                self.begin(by_contrast.STAGES[1])
                device, thickness = self.options.device, self.options.thickness_nm
                fit = fitting.fit_images(registration, detections, device, thickness)
                self._warn_of_unfitted(fit.area)
                return by_contrast.finish_fit(fit, self.record)
        except RegionError as error:
            reason = f"{error.args[0]} shows too little of the roi"
        except fitting.UnexplainedError as error:
            reason = str(error)

        if registration is not None and registration.has_face.any() and self._is_small_field:
            self._warn_of_unfitted(registration.area)
            by_contrast.warn_of_kept_geometry(reason)
            return self.keep_geometry(self._trace_registered(registration), reason, "texture")
        geometry = self.accept_geometry()
        by_contrast.warn_of_kept_geometry(reason)
        return self.keep_geometry(geometry, reason)

    @property
    def _is_small_field(self) -> bool:
        """Whether the whole images may have too few lines to be placed by them."""
        return _is_small(self.recorded.images, self.recorded.images[0].is_valid)

    def _register(
        self, geometry: Geometry | None
    ) -> tuple[Registration | None, dict[int, Detection]]:
        """Return the poses of the images with a known g, and the lines that each shows."""
        recorded = self.recorded
        assert recorded.convergence_angle is not None and recorded.collection_angle is not None
        optics = Optics(recorded.beam_energy, recorded.convergence_angle, recorded.collection_angle)
        whole = Area.of_images(recorded.images, self.orientations, recorded.region, optics)
        has_g = self.orientations.has_g
        indexed = np.flatnonzero(has_g)
        as_noted = whole.select(indexed, indexed) if self._is_small_field else None

        by_lines = None
        if geometry is not None and has_g[geometry.notes_of].sum() >= 2:
            is_fitted = has_g[geometry.notes_of]
            area = whole.select(geometry.images[is_fitted], geometry.notes_of[is_fitted])
            cameras = geometry.cameras_nm[is_fitted]
            faces = geometry.faces.scaled(geometry.pixel_size)
            if as_noted is None:
                whole = area = area.crop(cameras, faces)
            is_of_field = as_noted is None and not recorded.region.all()
            by_lines = Registration(area, area.place(cameras, faces), is_of_field=is_of_field)
        elif as_noted is None:
            return None, {}
        detections = detect_area(whole, self.options.device)
        registration = register_images(by_lines, as_noted, detections, self.options.thickness_nm)
        return registration, detections

    def _trace_registered(self, registration: Registration) -> Geometry:
        """Return the geometry of the finely binned images under the poses of their texture."""
        area, placement, *_ = registration
        placement = replace(placement, origins=placement.origins + area.corners)
        geometry = reconstruct_geometry(
            [self.recorded.images[index] for index in area.indices],
            area.orientations.rotations,
            area.orientations.groups,
            self.recorded.region,
            device=self.options.device,
            cameras=placement.cameras,
            faces=placement.slab,
        )
        return replace(geometry, images=area.indices, notes_of=area.notes_of)

    def _warn_of_unfitted(self, area: Area) -> None:
        by_contrast.warn_of_unfitted(area, self.record["names"], self.orientations.has_g.tolist())


class Attempt(NamedTuple):
    """The `outcome` of placing and tracing under some `directions`, with its warnings held back."""

    directions: Directions
    outcome: Geometry | PlacementError
    remarks: Remarks

    @property
    def is_convincing(self) -> bool:
        """Whether all images are placed, and most of their lines explained, as noted."""
        geometry = self.outcome
        return (
            isinstance(geometry, Geometry)
            and geometry.notes_of.tolist() == list(range(len(self.directions.notes)))
            and geometry.coverage >= MIN_TRUSTED_COVERAGE
            and abs(measure_axis_error(geometry)) <= MAX_AXIS_ERROR_DEG
        )

    @property
    def coverage(self) -> float:
        """The fraction of the curves of the placed images that is explained."""
        return self.outcome.coverage if isinstance(self.outcome, Geometry) else 0.0

    @property
    def n_placed(self) -> int:
        """The number of images that are placed."""
        return len(self.outcome.images) if isinstance(self.outcome, Geometry) else 0

    def measure_gain(self) -> tuple[float, float]:
        """Return how much better than one depth the lines predict left-out images, and a sigma."""
        if not isinstance(self.outcome, Geometry):
            return 0.0, np.inf
        return measure_gain(check_by_prediction(self.outcome))


def place_series(
    finder: DirectionFinder,
    directions: Directions,
    thickness: float | None,
    begin: Callable[[str], None],
) -> Attempt:
    """Trace the lines under some directions, and again if the parallax corrects these."""

    def trace(trial: Directions) -> Attempt:
        remarks = Remarks()
        try:
            with remarks.of():
                geometry = reconstruct_geometry(
                    finder.recorded.images,
                    trial.orientations.rotations,
                    trial.orientations.groups,
                    thickness=thickness,
                    begin=begin,
                    detected=finder.detect(),
                )
        except PlacementError as refusal:
            return Attempt(trial, refusal, remarks)
        return Attempt(trial, geometry, remarks)

    attempt = trace(directions)
    if not attempt.is_convincing:
        fit = finder.fit_axis(directions.notes)
        if corrected := finder.reconsider(directions, fit):
            attempt = trace(corrected)
        elif not fit.is_sure and (mirrored := finder.count_anticlockwise(directions)):
            attempt = _compare_senses(attempt, trace(mirrored))
    directions, geometry, remarks = attempt
    if directions.axis_source == "given" or not isinstance(geometry, Geometry):
        return attempt

    # The adjustment of whole lines knows the axis better than the search.
    axis_error = measure_axis_error(geometry)
    directions = finder.adjust(directions, axis_error)
    if abs(axis_error) > MAX_KEPT_AXIS_ERROR_DEG:
        return trace(directions)
    rotations = directions.orientations.rotations[geometry.notes_of]
    return Attempt(directions, replace(geometry, rotations=rotations), remarks)


def _compare_senses(as_noted: Attempt, anticlockwise: Attempt) -> Attempt:
    """Return the attempt whose directions count in the sense that the traced lines prefer.

    Mirrored notes fit the crystal as well as right ones, and the few lines of a small area do not
    tell the axis by themselves. A wrong axis may even explain more of them, by false matches, but
    then its depths predict left-out images no better than one depth does.
    """
    if anticlockwise.n_placed < as_noted.n_placed:
        return as_noted
    noted_gain, noted_error = as_noted.measure_gain()
    gain, error = anticlockwise.measure_gain()
    lead_in_sigmas = (gain - noted_gain) / np.hypot(error, noted_error)
    explains_more = anticlockwise.coverage - as_noted.coverage >= MIN_DOUBTING_GAIN
    is_clear = 1 - anticlockwise.coverage < MAX_CORRECTING_RATIO * (1 - as_noted.coverage)
    has_depths = gain > MIN_DEPTH_SIGMAS * error
    is_better = (explains_more and is_clear) or lead_in_sigmas > DECISIVE_SIGMAS
    if is_better and has_depths and anticlockwise.n_placed == len(as_noted.directions.notes):
        return anticlockwise
    if not (explains_more or is_better) or lead_in_sigmas < -DECISIVE_SIGMAS:
        return as_noted
    remark = (
        f"The traced lines explain {as_noted.coverage:.0%} of the lines in the images, and "
        f"{anticlockwise.coverage:.0%} if the given directions are mirrored. The given directions "
        "are kept. Check that holder_axis and g_azimuth count clockwise from the right of the "
        "image."
    )
    return as_noted._replace(directions=as_noted.directions.with_remark(remark))
