"""Orients a series by what was typed, what its patterns show, and what its parallax gives."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from hyperspy_stereo.crystal.extinction import electron_wavelength
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.notes import readings
from hyperspy_stereo.engines.multiview.notes.from_patterns import IndexedNotes, orient_by_patterns
from hyperspy_stereo.engines.multiview.notes.holder import Axis, axis_difference
from hyperspy_stereo.engines.multiview.notes.mistakes import MisfitError, holder_argument
from hyperspy_stereo.engines.multiview.notes.notes import TYPED_AXIS_SIGMA_DEG, Notes
from hyperspy_stereo.engines.multiview.notes.orienting import (
    Orientations,
    group_images,
    orient_images,
    refuse_without_parallax,
)
from hyperspy_stereo.engines.multiview.posing.axis import (
    AxisFit,
    choose_holder_axis,
    fit_holder_axis,
)
from hyperspy_stereo.engines.multiview.reconstruction import DetectedViews
from hyperspy_stereo.engines.multiview.recorded import ImageSet
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.remarks import Remarks

MAX_ROTATION_SIGMAS = 2.5  # of the two axes, within which a typed rotation is kept
MAX_AXES_BY_ARROWS = 4  # with more, the arrows allow a whole range
SAME_FIT_CHI2 = 4.0  # within which the more common mistake is assumed
MANUAL_PAGE = "see 'The mirror image and the sign of g' in the manual"
OPEN_MIRROR = (
    "The network may be the mirror image of the true one, with top and bottom exchanged: "
    "the images fit {} and {} alike."
)
OPEN_SIGN = "The sign of every g is open: the images fit {} alike."
UNAFFECTED = f"±b, planes, character and densities do not depend on that; {MANUAL_PAGE}."
ASK_FOR_AXIS = (
    "Give holder_axis: the direction of the holder's rod in the images, in degrees clockwise from "
    "the right. The specimen moves at a right angle to it when α changes."
)


@dataclass(frozen=True)
class Directions:
    """The completed notes of a series, and how far they can be trusted.

    Attributes
    ----------
    notes : Notes
        With a known axis, in the frame of the images.
    orientations : Orientations
        The crystal in each image.
    axis_source : {"given", "arrows", "parallax"}
        What gave the direction of the holder's axis.
    knows_holder_sense, knows_arrow_sense : bool
        Whether the mirror image is excluded, and whether the opposite of every g is.
    pattern_rotation : float or None
        From the patterns to the images, in degrees clockwise.
    are_patterns_flipped : bool
        Whether the rows of the patterns are reversed before that rotation.
    remarks : tuple of str
        What was corrected or is unsure, for warnings.
    """

    notes: Notes
    orientations: Orientations
    axis_source: str = "given"
    knows_holder_sense: bool = True
    knows_arrow_sense: bool = True
    pattern_rotation: float | None = None
    are_patterns_flipped: bool = False
    remarks: tuple[str, ...] = ()

    @property
    def open_questions(self) -> list[str]:
        """A sentence for each thing that no image or pattern can tell."""
        sentences = []
        if not self.knows_holder_sense:
            arguments = [holder_argument(self.notes, sense, sense) for sense in (1, -1)]
            sentences.append(OPEN_MIRROR.format(*arguments))
        if not self.knows_arrow_sense:
            choices = "the arrows and their opposites"
            if (rotation := self.pattern_rotation) is not None:
                choices = f"pattern_rotation={rotation:.0f} and {(rotation + 180) % 360:.0f}"
            sentences.append(OPEN_SIGN.format(choices))
        return sentences

    def with_remark(self, remark: str) -> Directions:
        """Return the directions with a further remark, unless that is empty."""
        return replace(self, remarks=(*self.remarks, remark)) if remark else self

    def describe(self) -> dict[str, Any]:
        """Return the entries of ``metadata.Stereo.Series``."""
        record = {
            "holder_axis": self.notes.holder_axis,
            "beta_sign": self.notes.beta_sign,
            "holder_axis_source": self.axis_source,
            "g_azimuth": np.where(self.notes.has_g, self.notes.g_azimuth, np.nan).tolist(),
            "indexed_by": "notes" if self.pattern_rotation is None else "patterns",
            "reindexed": list(self.orientations.reindexed),
            "is_holder_checked": self.orientations.is_holder_checked,
            "open": self.open_questions,
        }
        if self.pattern_rotation is not None:
            record["pattern_rotation"] = self.pattern_rotation
            record["are_patterns_flipped"] = self.are_patterns_flipped
        return record

    def warn(self) -> None:
        """Warn of the corrections, and of what stays open."""
        messages = list(self.remarks)
        if self.open_questions:
            messages.append(" ".join([*self.open_questions, UNAFFECTED]))
        for message in messages:
            report_doubt(message, CalibrationWarning)


@dataclass(frozen=True)
class DirectionFinder:
    """Finds the `Directions` of a series; `detect` is called only if the parallax is needed."""

    recorded: ImageSet
    crystal: Crystal
    detect: Callable[[], DetectedViews]

    def find(self) -> Directions:
        """Return the directions as they were typed, with those that are missing fitted."""
        typed = self.recorded.notes
        refuse_without_parallax(typed)
        if self.recorded.patterns is not None:
            return self._find_with_patterns()
        if not typed.has_axis:
            return self._find_without_axis()
        try:
            return self._orient(typed)
        except MisfitError as misfit:
            corrected = None if misfit.blames_one_image else self._reread(typed)
            if corrected is None:
                raise
            return corrected

    def fit_axis(self, notes: Notes, keeps_beta_sign: bool = False) -> AxisFit:
        """Return the axis that the parallax of the images gives for some tilts."""
        views, pixel_size, *_ = self.detect()
        groups = group_images(notes.g @ self.crystal.reciprocal)
        return fit_holder_axis(views, pixel_size, notes, groups, keeps_beta_sign)

    def reconsider(self, directions: Directions, fit: AxisFit) -> Directions | None:
        """Return other directions if the parallax clearly refutes these, and else None."""
        notes = directions.notes
        if not fit.is_sure or fit.axis.is_near(notes.axis, readings.SAME_AXIS_DEG):
            return None
        if self.recorded.patterns is None:
            return self._reread(notes, fit)
        if not self.recorded.notes.has_axis:
            return self._carry_patterns(fit.axis, "parallax", knows_holder_sense=False)
        # Mirrored patterns give the wrong sense of beta, for which the typed axis is not to blame.
        typed = replace(self.recorded.notes, beta_sign=fit.axis.beta_sign)
        if fit.axis.is_near(typed.axis, readings.SAME_AXIS_DEG):
            return self._carry_patterns(typed.axis, "given", knows_holder_sense=True)
        reading = next(readings.list_readings(typed, fit.axis))
        corrected = self._carry_patterns(reading.notes.axis, "parallax", reading.keeps_holder_sense)
        return corrected.with_remark(_describe_reading(reading))

    def count_anticlockwise(self, directions: Directions) -> Directions | None:
        """Return what typed directions mean in the other sense, if that gives another parallax."""
        notes = directions.notes
        if directions.axis_source != "given" or self.recorded.patterns is not None:
            return None
        mirrored = notes.anticlockwise(-notes.beta_sign if notes.has_two_tilts else notes.beta_sign)
        if mirrored.axis.is_near(notes.axis, readings.SAME_AXIS_DEG):
            return None
        reading = readings.Reading(mirrored, readings.ANTICLOCKWISE)
        try:
            return self._orient(mirrored, "parallax").with_remark(_describe_reading(reading))
        except MisfitError:
            return None

    def adjust(self, directions: Directions, angle: float) -> Directions:
        """Return directions whose fitted axis the traced lines have rotated by a small angle."""
        notes = directions.notes
        axis = notes.axis._replace(azimuth=notes.holder_axis + angle)
        if self.recorded.patterns is not None:
            adjusted = self._carry_patterns(
                axis, directions.axis_source, directions.knows_holder_sense
            )
            return replace(adjusted, remarks=directions.remarks)
        orientations = directions.orientations.rotated(angle)
        return replace(directions, notes=notes.with_axis(axis), orientations=orientations)

    def _orient(self, notes: Notes, source: str = "given", knows_sense: bool = True) -> Directions:
        energy = self.recorded.beam_energy
        if not knows_sense:
            notes = readings.choose_sense(notes, self.crystal, electron_wavelength(energy))
        held_back = Remarks()  # the images may yet refute these notes
        with held_back.of():
            orientations = orient_images(notes, self.crystal, energy, knows_sense)
        if source != "given":
            notes = replace(notes, holder_axis=orientations.holder_axis)
        remarks = tuple(doubt.text for doubt in held_back.doubts)
        return Directions(notes, orientations, source, knows_sense, remarks=remarks)

    def _find_without_axis(self) -> Directions:
        typed = self.recorded.notes
        wavelength = electron_wavelength(self.recorded.beam_energy)
        by_arrows = readings.fit_axes_to_arrows(typed, self.crystal, wavelength)
        if len(by_arrows) == 1:
            return self._orient(typed.with_axis(by_arrows[0]), "arrows", knows_sense=False)
        fit = self.fit_axis(typed)
        if not fit.is_sure and (axis := self._choose_axis(by_arrows)):
            directions = self._orient(typed.with_axis(axis), "arrows", knows_sense=False)
            return directions.with_remark(_describe_doubt(fit))
        _require_axis(fit)
        try:
            directions = self._orient(typed.with_axis(fit.axis), "parallax", knows_sense=False)
        except MisfitError as misfit:
            mirrored = typed.with_axis(fit.axis._replace(azimuth=-fit.axis.azimuth))
            if corrected := self._reread(mirrored, fit, n_readings=1):
                return corrected
            raise ValueError(
                f"{misfit} The axis was fitted to the images. {ASK_FOR_AXIS}"
            ) from None
        return directions.with_remark(_describe_doubt(fit))

    def _reread(
        self, notes: Notes, fit: AxisFit | None = None, n_readings: int | None = None
    ) -> Directions | None:
        """Return the likeliest reading of the notes that fits both the parallax and the crystal."""
        fit = fit or self.fit_axis(notes)
        if not fit.is_sure:
            return None
        fitting = []
        for reading in list(readings.list_readings(notes, fit.axis))[:n_readings]:
            knows_sense = reading.keeps_holder_sense and self.recorded.notes.has_axis
            try:
                directions = self._orient(reading.notes, "parallax", knows_sense)
            except MisfitError:
                continue
            directions = replace(directions, knows_arrow_sense=reading.keeps_arrow_sense)
            fitting.append(directions.with_remark(_describe_reading(reading)))
        max_chi2 = min((each.orientations.chi2 for each in fitting), default=0) + SAME_FIT_CHI2
        return next((each for each in fitting if each.orientations.chi2 < max_chi2), None)

    def _find_with_patterns(self) -> Directions:
        assert self.recorded.patterns is not None
        typed = self.recorded.notes
        in_patterns = self.recorded.patterns.notes
        if typed.has_axis:
            # A single typed angle stands for either sense of beta, which the patterns tell.
            axis = Axis(typed.holder_axis, min(typed.beta_sign, in_patterns.beta_sign))
            return self._carry_patterns(axis, "given", knows_holder_sense=True)
        fit = self.fit_axis(in_patterns, keeps_beta_sign=True)
        if not fit.is_sure and self.recorded.pattern_rotation is not None:
            axis = in_patterns.rotated(self.recorded.pattern_rotation).axis
            return self._carry_patterns(axis, "arrows", knows_holder_sense=False)
        if not fit.is_sure:
            fit = max(fit, self.fit_axis(in_patterns), key=lambda each: each.margin)
        axis = _require_axis(fit).axis
        directions = self._carry_patterns(axis, "parallax", knows_holder_sense=False)
        return directions.with_remark(_describe_doubt(fit))

    def _carry_patterns(self, axis: Axis, source: str, knows_holder_sense: bool) -> Directions:
        """Return the indexing of the patterns in the frame of images with some axis."""
        patterns = self.recorded.patterns
        assert patterns is not None
        indexings = [IndexedNotes(patterns.notes, patterns.crystal_to_cradle)]
        indexings += [IndexedNotes(*rival) for rival in patterns.rivals]
        has_same_beta = [each for each in indexings if each.notes.beta_sign == axis.beta_sign]
        is_flipped = patterns.notes.has_two_tilts and not has_same_beta
        if is_flipped:
            indexings = [each.flipped() for each in indexings]
        best, *rivals = has_same_beta or indexings

        typed = self.recorded.pattern_rotation

        def fit_rotation(indexing: IndexedNotes) -> float:
            of_axes = axis.azimuth - indexing.notes.holder_axis
            return of_axes if typed is None else typed + axis_difference(of_axes, typed)

        rotation = fit_rotation(best)
        error = np.inf if typed is None else abs(rotation - typed)
        remarks = ["The patterns are mirrored against the images, and were flipped."] * is_flipped
        if typed is not None:
            if error < MAX_ROTATION_SIGMAS * np.hypot(patterns.axis_sigma, TYPED_AXIS_SIGMA_DEG):
                rotation = typed
            else:
                remarks.append(
                    f"pattern_rotation={typed:g} was given, but the holder's axis in patterns and "
                    f"images gives {rotation % 360:.0f}°, which is used. It counts clockwise, from "
                    "pattern to image, and can change with magnification and camera length."
                )
        in_images = [best.in_images(axis, rotation)]
        in_images += [rival.in_images(axis, fit_rotation(rival)) for rival in rivals]
        return Directions(
            notes=in_images[0].notes,
            orientations=orient_by_patterns(in_images, self.crystal),
            axis_source=source,
            knows_holder_sense=knows_holder_sense,
            knows_arrow_sense=error < readings.MAX_ROUGH_AXIS_DEG,
            pattern_rotation=rotation % 360,
            are_patterns_flipped=is_flipped,
            remarks=tuple(remarks),
        )

    def _choose_axis(self, axes: list[Axis]) -> Axis | None:
        """Return the one of a few axes that the lines prefer, if they do."""
        if not 2 <= len(axes) <= MAX_AXES_BY_ARROWS:
            return None
        typed = self.recorded.notes
        views, pixel_size, _, marks = self.detect()
        groups = group_images(typed.g @ self.crystal.reciprocal)
        return choose_holder_axis(
            views, pixel_size, list(map(typed.with_axis, axes)), groups, marks
        )


def _require_axis(fit: AxisFit) -> AxisFit:
    if not fit.is_usable:
        raise ValueError(
            "The parallax of these images does not tell the direction of the holder's axis: that "
            f"takes many lines, or tilts about two axes. {ASK_FOR_AXIS}"
        )
    return fit


def _describe_doubt(fit: AxisFit) -> str:
    if fit.is_sure:
        return ""
    return (
        "The direction of the holder's axis was fitted to the parallax, and is uncertain; so are "
        f"the depths. {ASK_FOR_AXIS}"
    )


def _describe_reading(reading: readings.Reading) -> str:
    return (
        f"The given directions do not fit the parallax of the images. They fit if {reading.cause}, "
        f"and were corrected for that, with {holder_argument(reading.notes)}. Directions count "
        "clockwise from the right of the image."
    )
