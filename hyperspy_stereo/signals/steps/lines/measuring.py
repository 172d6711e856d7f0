"""From a map of lines to the lines and the area of one view, in its plane."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.geometry.lengths import Length
from hyperspy_stereo.geometry.polyline import measure_lengths
from hyperspy_stereo.image.fingerprint import digest_of
from hyperspy_stereo.image.inputs.roi import Grid, describe_roi
from hyperspy_stereo.lines.detection.area.valid_area import exclude_outside, fill_missing
from hyperspy_stereo.lines.detection.causes import Cause, is_excluded
from hyperspy_stereo.lines.detection.enlarging import draw_lines
from hyperspy_stereo.lines.detection.marks.corrections import Corrected, Detected
from hyperspy_stereo.lines.detection.marks.likeness import (
    Appearances,
    describe_pieces,
    view_at_scale,
)
from hyperspy_stereo.lines.detection.stacks.stored_decisions import write_decisions
from hyperspy_stereo.lines.matching.limits import check_dislocation_pixel
from hyperspy_stereo.lines.projected.foil import Thickness
from hyperspy_stereo.lines.projected.length_errors import (
    BY_EYE_DOUBT,
    OTHER_DETECTOR_DOUBT,
    Evidence,
    assess_lines,
    measure_stray_contrast,
)
from hyperspy_stereo.lines.projected.loop_finder import find_loops
from hyperspy_stereo.lines.projected.picture import Picture
from hyperspy_stereo.runtime.doubt_records import doubts_of, drop_doubts, name_subject, write_record
from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, report_doubts
from hyperspy_stereo.runtime.provenance import record_of
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.signals.results.projected import ProjectedLines
from hyperspy_stereo.signals.steps.detecting import as_map
from hyperspy_stereo.signals.steps.lines.calibration import calibrate_map
from hyperspy_stereo.signals.steps.lines.view_lines import lines_of_view
from hyperspy_stereo.weights.weight_files import ENCODER, NETWORK

if TYPE_CHECKING:
    from hyperspy_stereo.signals.dislocation_map import DislocationMap

BY_EYE = ("masks", "edited")  # methods of a map

# By the digest of their inputs, the loops of the last image: it is often measured and then edited.
_last_loops: dict[str, np.ndarray] = {}


def _find_loops_once(
    image: np.ndarray, is_visible: np.ndarray, line_scale: float, has_dark_lines: bool
) -> np.ndarray:
    """Return what `find_loops` does, without running its network again for the last image."""
    digest = digest_of([image, is_visible, line_scale, has_dark_lines])
    loops = _last_loops.get(digest)
    if loops is None:
        loops = find_loops(image, is_visible, line_scale, has_dark_lines)
        _last_loops.clear()
        _last_loops[digest] = loops
    return loops.copy()


class Measurement:
    """One view of a map in memory, whose lines are measured as detected or after corrections.

    Parameters
    ----------
    maps, view, roi
        The map, the number of the view, and the part of it that is measured.
    thickness, thickness_error, visible_fraction
        Of the foil, as `Thickness` and `ProjectedLines` take them.
    calibration : (float, str)
        The size of a pixel and its unit.
    """

    def __init__(
        self,
        maps: DislocationMap,
        view: int,
        roi: Any,
        thickness: Any,
        thickness_error: Length,
        visible_fraction: float,
        calibration: tuple[float, str],
    ) -> None:
        self.pixel_size, self.units = calibration
        self._visible_fraction = visible_fraction
        self._maps = maps.inav[view] if maps.axes_manager.navigation_dimension else maps
        self._lines = lines_of_view(self._maps, 0, roi)
        images = self._maps.attached("images")
        self.image = 1.0 - self._lines.line if images is None else images[0]
        causes, decisions = self._lines.causes, self._lines.decisions
        self._is_visible = ~is_excluded(causes) | (causes == Cause.OUTSIDE_ROI)
        loops = _find_loops_once(
            fill_missing(self.image), self._is_visible, decisions.scale, decisions.has_dark_lines
        )
        self.start = Corrected.start(Detected(self._lines, self._describe_pieces, loops))
        grid = Grid.of_axes(self._maps.axes_manager.signal_axes)
        self.picture = Picture.of_image(self.image, self.start.area.is_valid, self.pixel_size)
        self.picture = self.picture._replace(
            origin=tuple((grid.origin * self.pixel_size / np.abs(grid.step)).tolist()),
            signs=tuple(np.sign(grid.step).tolist()),
        )
        self._thickness = Thickness(thickness, thickness_error, self.units, self.picture)
        self.picture = self.picture._replace(thickness=self._thickness.map)
        settings: dict[str, Any] = {
            "working_pixel": self.start.detected.working_pixel,
            "pixel_size": self.pixel_size,
            "roi": None if roi is None else describe_roi(roi),
        }
        if maps.n_views > 1:  # like the lines that reconstruct() gives
            settings["axes"] = [list(self.picture.origin), list(self.picture.signs)]
            self.picture = self.picture._replace(origin=(0.0, 0.0), signs=(1.0, 1.0))
        self._record = record_of(self._maps.metadata, settings)

    def _describe_pieces(self) -> Appearances:
        scale, has_dark_lines = self._lines.decisions.scale, self._lines.decisions.has_dark_lines
        view = view_at_scale(fill_missing(self.image), self._is_visible, scale, has_dark_lines)
        return describe_pieces(view, self._lines.pieces, scale)

    @cached_property
    def _stray_contrast(self) -> float:
        step = self.picture.binning

        def in_picture(lines: Sequence[np.ndarray]) -> np.ndarray:
            return (np.vstack([np.zeros((0, 2)), *lines]) - (step - 1) / 2) / step

        return measure_stray_contrast(
            self.picture.grey,
            self.picture.is_valid,
            counted=in_picture(self.start.list_counted()),
            others=in_picture(self.start.list_removed()[0]),
            pixel=self.start.detected.working_pixel / step,
        )

    def check_result(self) -> None:
        """Refuse an image without an area or a possible pixel size; warn of a density in px."""
        check_dislocation_pixel(self.pixel_size, self.units, self._lines.decisions.scale)
        if self.start.area.n_pixels == 0:
            raise ValueError(
                "This image has no valid area: it is NaN, blank or outside the roi everywhere. "
                "plot_overlay() shows the excluded area in green."
            )
        if self.units == "px" and not np.isnan(thickness := self._thickness.over()[0]):
            message = (
                f"The image has no pixel size, so the thickness is taken to be {thickness:g} "
                "px, and the density is in px⁻². Give both with their unit, such as "
                'pixel_size="2.5 nm" and thickness="150 nm".'
            )
            doubt = Doubt(message, CalibrationWarning)
            write_record(self._record["Stereo"], [*doubts_of(self._maps), doubt])
            report_doubts([doubt], name_subject(self._maps))

    def measure(self, state: Corrected, edits: Sequence[str] = ()) -> ProjectedLines:
        """Return the result of a state of the corrections, which some `edits` have led to."""
        removed, causes = state.list_removed()
        step = self.picture.binning
        stereo = self._record["Stereo"] | ({"edits": list(edits)} if edits else {})
        if edits:
            drop_doubts(stereo, DoubtCode.LINES_UNCHECKED)
        counted = state.list_counted()
        unsure = state.list_unsure(is_counted=True), state.list_unsure(is_counted=False)
        sizes = state.area.n_pixels, state.detected.working_pixel, self.pixel_size
        is_valid = state.area.is_valid[::step, ::step]
        thickness, thickness_error = self._thickness.over(is_valid)
        detection = stereo.get("Detection", {})
        is_by_eye = detection.get("method") in BY_EYE  # masks are the work of an eye too
        evidence = Evidence()
        if not is_by_eye:
            # A plain U-Net and the ridge filter give a line no probability of being clutter.
            is_calibrated = {NETWORK, ENCODER} & detection.get("weights", {}).keys()
            doubt = state.measure_doubt(BY_EYE_DOUBT) if is_calibrated else OTHER_DETECTOR_DOUBT
            of_counted, of_removed = (measure_lengths(each).sum() for each in unsure)
            evidence = Evidence(doubt, of_counted, of_removed, self._stray_contrast)
        return ProjectedLines(
            lines=self.picture.to_positions(counted),
            area=state.area.n_pixels * self.pixel_size**2,
            thickness=thickness,
            thickness_error=thickness_error,
            units=self.units,
            removed_lines=self.picture.to_positions(removed),
            removed_causes=causes,
            unsure_lines=self.picture.to_positions([*unsure[0], *unsure[1]]),
            picture=self.picture._replace(is_valid=is_valid),
            visible_fraction=self._visible_fraction,
            loops=self.picture.place_ellipses(state.list_loops()),
            **assess_lines(counted, evidence, *sizes, is_checked=bool(edits) and not is_by_eye),
            provenance=self._record | {"Stereo": stereo},
        )

    def to_map(self, state: Corrected, code: str) -> DislocationMap:
        """Return corrected lines as a map, in which the rejected ones are boundaries."""
        shape, pieces = self.image.shape, self._lines.pieces
        rejected = [pieces.paths[n] for n in np.flatnonzero(~state.is_counted & ~state.is_deleted)]
        line, boundary = (draw_lines(each, shape) for each in (state.list_counted(), rejected))
        causes = self._lines.causes * is_excluded(self._lines.causes)
        causes = np.where(causes, causes, exclude_outside(causes, state.area.is_valid))
        views = self._maps._deepcopy_with_new_data(self.image)
        decisions = self._lines.decisions._replace(area_fraction=state.area.n_pixels / line.size)
        maps: Any = as_map(views, line, boundary, {"method": "edited", "edits": code}, causes)
        write_decisions(maps, np.array([decisions], float))
        calibrate_map(maps, self.pixel_size, self.units)
        return maps
