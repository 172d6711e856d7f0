"""Compares the stated geometry of a segmented detector with its images, and corrects it."""

from __future__ import annotations

from enum import StrEnum, auto

import numpy as np

from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, report_doubt, report_doubts
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.scan.same_contrast import kikuchi_from_images
from hyperspy_stereo.scan.segments import amplifiers
from hyperspy_stereo.scan.segments.orders import (
    Arrangement,
    find_arrangement,
    has_order,
    locate_peak,
)
from hyperspy_stereo.scan.segments.parallax import ParallaxScorer
from hyperspy_stereo.signals.steps.few_views.apertures import has_apertures, read_sectors
from hyperspy_stereo.signals.steps.segments import MIN_SAME_LIKENESS, stated_kikuchi_azimuth
from hyperspy_stereo.signals.view_stack import (
    APERTURES,
    INCIDENCE,
    OUTLINES,
    SEGMENT_GEOMETRY,
    ViewStack,
)

MIN_SIDE_PX, MAX_SIDE_PX = 32, 256  # of the part of the images that is compared
MAX_PARTICLE_SIDE_PX = 384
FINEST_STEP_NM = 2.0  # finer images of dislocations are binned to about this
# Rotations that change the depths too little to overrule the operator, degrees.
LINE_TOLERANCE_DEG, PARTICLE_TOLERANCE_DEG = 20.0, 10.0
MAX_ADJUSTMENT_DEG = 45.0  # after a larger correction, the given azimuths tell no side
MIN_SEGMENTS_FOR_BAND = 8  # with fewer, the likeness of opposite segments tells the band better
MAX_DEAD_FRACTION = 0.25  # of the segments
MAX_BLANK_CORRELATION, MIN_CLEAR_CORRELATION = 0.03, 0.2  # of neighbouring rows of an image
MIN_LEAD = 2.0  # in significant differences, to overrule a rotation or to tell the focus's side
SIDE_UNKNOWN = Doubt(
    "The depth may be mirrored: the images fit this rotation of the detector and the opposite one "
    "alike. Give from_segments(defocus_sign=1) if the specimen lies beyond the focus of the probe "
    "(overfocus), and -1 if it lies before it.",
    CalibrationWarning,
    DoubtCode.FOCUS_SIDE_UNKNOWN,
)
SEEMS_UNDERFOCUSED = Doubt(
    "The depth may be mirrored: with the given azimuths, the specimen lies before the focus. If it "
    "does (underfocus), give from_segments(defocus_sign=-1); otherwise the azimuths are off by "
    "180°, which defocus_sign=1 corrects.",
    CalibrationWarning,
    DoubtCode.FOCUS_SIDE_UNKNOWN,
)
OF_SEGMENTS = INCIDENCE, OUTLINES  # the metadata that say where each segment lies


class Source(StrEnum):
    """Where the azimuths of segments come from, as ``Stereo.SegmentGeometry.source`` says."""

    OPEN = auto()  # only the layout was given, and the rotation is still to be measured
    GIVEN = auto()  # and not compared with the images, or these could not tell
    CONFIRMED = auto()
    CORRECTED = auto()
    MEASURED = auto()


def write_source(views: ViewStack, source: Source, defocus_sign: int | None = None) -> None:
    """Note where the azimuths of some segments come from."""
    views.metadata.set_item(f"{SEGMENT_GEOMETRY}.source", source.value)
    if defocus_sign is not None:
        views.metadata.set_item(f"{SEGMENT_GEOMETRY}.defocus_sign", int(defocus_sign))


def is_open(views: ViewStack) -> bool:
    """Return whether the rotation of some segments has yet to be measured."""
    return views.metadata.get_item(f"{SEGMENT_GEOMETRY}.source") == Source.OPEN


def check_for_lines(views: ViewStack) -> ViewStack:
    """Return segments with the geometry that their dislocations show; other views as they are.

    Lazy images are read, in part, only if their rotation or their band is unknown.
    """
    band = stated_kikuchi_azimuth(views)
    if not _can_be_checked(views):
        return _refuse_open(views)
    if not has_apertures(views):  # without radii, only the parallax tells
        return check_for_particles(views) if is_open(views) else views
    if views._lazy and not is_open(views) and band is not None:
        return views
    from hyperspy_stereo.engines.light_field.segments.geometry import LineScorer

    pixel_size, units = views._image_axes()
    step_nm = pixel_size * METRES[units] / METRES["nm"] if units in METRES else FINEST_STEP_NM
    images = _middle_of(views, MAX_SIDE_PX, max(round(FINEST_STEP_NM / step_nm), 1))
    if images is None:
        return _refuse_open(views)
    angle = float(views.metadata.get_item(APERTURES).convergence_angle)
    with one_blas_thread():
        scorer = LineScorer(images, read_sectors(views), angle, band or 0.0)
        if band is None:
            scorer.try_all_bands()
        arrangement = find_arrangement(views.incidence, scorer, images)
    checked = _apply(views, arrangement, LINE_TOLERANCE_DEG, expects_overfocus=True)
    if band is None:
        scores = scorer.score_bands(arrangement.order).max(axis=1)
        is_shown = arrangement.significance > 1
        _guess_band(checked, images, 180 * locate_peak(scores) / len(scores) if is_shown else None)
    return checked


def check_for_particles(views: ViewStack) -> ViewStack:
    """Return segments with the geometry that their particles show; other views as they are."""
    images = _middle_of(views, MAX_PARTICLE_SIDE_PX, 1) if _can_be_checked(views) else None
    if images is None:
        return _refuse_open(views)
    # Noise fits any direction badly, and would push the other segments out of their places.
    is_blank = _find_blank(images)
    if is_blank.mean() <= MAX_DEAD_FRACTION:
        images[is_blank] = _draw_stand_ins(images[~is_blank], is_blank.sum())
    with one_blas_thread():
        scorer = ParallaxScorer(images, views.incidence)
        arrangement = find_arrangement(views.incidence, scorer, images)
    return _apply(views, arrangement, PARTICLE_TOLERANCE_DEG, expects_overfocus=False)


def with_true_polarity(views: ViewStack) -> ViewStack:
    """Return recorded segments in memory so that they rise with the electrons."""
    if not views.metadata.has_item(SEGMENT_GEOMETRY):
        return views
    if not amplifiers.are_inverted(views.data[:, : 2 * MAX_SIDE_PX, : 2 * MAX_SIDE_PX]):
        return views
    report_doubt(
        "The images of the segments are inverted: their noise is larger where they are darker. "
        "Their negatives are used. Check the polarity of the amplifiers, or of the export.",
        ImageQualityWarning,
    )
    values = views.data.astype(np.float32)
    upright = views._deepcopy_with_new_data(values.max() + values.min() - values)
    upright.metadata.set_item(f"{SEGMENT_GEOMETRY}.is_inverted", True)
    return upright


def _can_be_checked(views: ViewStack) -> bool:
    source = views.metadata.get_item(f"{SEGMENT_GEOMETRY}.source")
    if source not in (Source.OPEN, Source.GIVEN) or views.metadata.has_item("Stereo.Alignment"):
        return False
    return min(views.axes_manager.signal_shape) >= MIN_SIDE_PX and has_order(views.incidence)


def _refuse_open(views: ViewStack) -> ViewStack:
    if is_open(views):
        raise ValueError(
            "The rotation of the detector is not known, and can be measured only in three or more "
            f"sectors of one ring, whose images have {MIN_SIDE_PX} px a side, vary, and were not "
            "aligned. Give from_segments(azimuths=...), in degrees in the axes of the images."
        )
    return views


def _middle_of(views: ViewStack, side: int, binning: int) -> np.ndarray | None:
    """Return the binned middle (S, h, w) of the recorded images; None if one of them is unfit."""
    images = views._recorded()
    binning = max(min(binning, min(images.shape[1:]) // MIN_SIDE_PX), 1)
    height, width = (min(size // binning, side) for size in images.shape[1:])
    top, left = (np.array(images.shape[1:]) - (binning * height, binning * width)) // 2
    part = images[:, top : top + binning * height, left : left + binning * width]
    part = np.asarray(part, np.float32).reshape(-1, height, binning, width, binning)
    part = part.mean(axis=(2, 4))
    is_dead = np.ptp(part, axis=(1, 2)) == 0
    if not np.isfinite(part).all() or is_dead.mean() > MAX_DEAD_FRACTION:
        return None  # the detection says what is wrong
    part[is_dead] = _draw_stand_ins(part[~is_dead], is_dead.sum())
    if (opposite := amplifiers.find_opposite_images(part)) is not None:
        raise ValueError(
            f"Images {opposite[0]} and {opposite[1]} are each other's negatives, as differences "
            "of segments such as A-C and C-A are. Depths need the intensity of each segment: save "
            "and give those."
        )
    return part


def _find_blank(images: np.ndarray) -> np.ndarray:
    """Return which images show only noise, where most of them clearly show something."""
    centred = images - images.mean(axis=(1, 2), keepdims=True)
    covariance = np.mean(centred[:, 1:] * centred[:, :-1], axis=(1, 2))
    correlation = covariance / centred.var(axis=(1, 2))
    return (correlation < MAX_BLANK_CORRELATION) & (np.median(correlation) > MIN_CLEAR_CORRELATION)


def _draw_stand_ins(images: np.ndarray, count: int) -> np.ndarray:
    """Return images for dead segments that favour no direction: the others' mean, in noise."""
    noise = np.median(np.abs(np.diff(images, axis=2)))
    shape = count, *images.shape[1:]
    return images.mean(axis=0) + noise * np.random.default_rng(0).standard_normal(shape)


def _apply(
    views: ViewStack, arrangement: Arrangement, tolerance: float, expects_overfocus: bool
) -> ViewStack:
    """Return a copy of some views with as much of an arrangement as their images are sure of."""
    sign = views.metadata.get_item(f"{SEGMENT_GEOMETRY}.defocus_sign")
    rotation = arrangement.rotation + (180 if sign == -1 else 0)
    if is_open(views):
        measured = _rearranged(views, arrangement.order, rotation, Source.MEASURED)
        _warn_of_measurement(measured, arrangement, sign)
        return measured
    if arrangement.significance < 1:
        return views._deepcopy_with_new_data(views.data)

    changes = _name_new_orders(arrangement)
    offset = (rotation + 90) % 180 - 90
    lead = min(arrangement.lead_over(0), arrangement.lead_over(180))
    # Positive if the given azimuths put the specimen beyond the focus.
    side = arrangement.lead_over(180) - arrangement.lead_over(0)
    if arrangement.are_sectors_reordered:
        needs_side = True
    elif abs(offset) > tolerance and lead > MIN_LEAD:
        needs_side = True
        if not _shows_side(arrangement) or (sign is None and not expects_overfocus):
            needs_side, rotation = abs(offset) > MAX_ADJUSTMENT_DEG, offset
        changes.append(f"the rotation is off by {(rotation + 180) % 360 - 180:.0f}°")
    elif sign is not None and sign * side < -MIN_LEAD:
        needs_side, rotation = False, 180.0
        changes.append(f"the rotation is off by 180°, if defocus_sign={sign} is true")
    else:
        needs_side, rotation = False, 0.0
        if sign is None and expects_overfocus and side < -MIN_LEAD:
            report_doubts([SEEMS_UNDERFOCUSED])
    if not changes:
        return _rearranged(views, np.arange(views.n_views), 0.0, Source.CONFIRMED)
    corrected = _rearranged(views, arrangement.order, rotation, Source.CORRECTED)
    report_doubt(
        f"The images do not fit the given azimuths and radii: {' and '.join(changes)}. "
        f"{_describe(corrected)} To keep yours, give from_segments(check_geometry=False).",
        CalibrationWarning,
    )
    if needs_side:
        _warn_of_side(arrangement, sign)
    return corrected


def _rearranged(views: ViewStack, order: np.ndarray, rotation: float, source: Source) -> ViewStack:
    """Return a copy in which image ``order[n]`` has the rotated direction of segment n."""
    result = views._deepcopy_with_new_data(views.data)
    rows = {name: each for name, each in views._directions().items() if name in OF_SEGMENTS}
    for name, of_segments in rows.items():
        of_segments[:, :2] = rotate_incidence(of_segments[:, :2], rotation)
        rows[name] = of_segments[np.argsort(order)]
    result._write_directions(rows)
    write_source(result, source)
    x, y = result.incidence.T
    result.metadata.set_item(f"{SEGMENT_GEOMETRY}.azimuths", np.degrees(np.arctan2(y, x)) % 360)
    return result


def _name_new_orders(arrangement: Arrangement) -> list[str]:
    changes = []
    if arrangement.are_sectors_reordered:
        changes.append("the order of the segments is different")
    if arrangement.are_rings_reordered:
        changes.append("the order of the rings is different")
    return changes


def _describe(views: ViewStack) -> str:
    """Return the directions that some images are given, as a sentence."""
    azimuths = views.metadata.get_item(f"{SEGMENT_GEOMETRY}.azimuths")
    text = f"They are taken to lie at the azimuths {np.rint(azimuths).astype(int).tolist()}"
    radii = np.rint(np.hypot(*views.incidence.T)).astype(int)
    if np.ptp(radii):
        text += f", and {radii.tolist()} mrad from the axis"
    return f"{text}."


def _warn_of_measurement(views: ViewStack, arrangement: Arrangement, sign: int | None) -> None:
    if min(arrangement.significance, arrangement.rotation_lead) < 1 or arrangement.lead < 0.5:
        report_doubt(
            "The images hardly tell the rotation and the order of the segments, and the depths "
            f"may be wrong. {_describe(views)} Focus further from the specimen, or give "
            "from_segments(azimuths=...) from such a recording.",
            CalibrationWarning,
            DoubtCode.ROTATION_UNCERTAIN,
        )
    elif changes := _name_new_orders(arrangement):
        report_doubt(
            "The images are not listed ring by ring from the centre, and from x towards y: "
            f"{' and '.join(changes)}. {_describe(views)}",
            CalibrationWarning,
        )
    _warn_of_side(arrangement, sign)


def _shows_side(arrangement: Arrangement) -> bool:
    """Return whether the specimen lies clearly on one side of the focus."""
    return arrangement.lead_over(arrangement.rotation + 180) >= 1


def _warn_of_side(arrangement: Arrangement, sign: int | None) -> None:
    if sign is None:
        report_doubts([SIDE_UNKNOWN])
    elif not _shows_side(arrangement):
        report_doubt(
            "The depth may be mirrored: the specimen lies too near the focus for defocus_sign "
            "to decide the rotation of the detector. Give from_segments(azimuths=...) from a "
            "recording with more defocus.",
            CalibrationWarning,
            DoubtCode.FOCUS_SIDE_UNKNOWN,
        )


def _guess_band(views: ViewStack, images: np.ndarray, likeliest: float | None) -> None:
    """Give some views the Kikuchi band that their `images` show, if these show one."""
    by_likeness, likeness = kikuchi_from_images(images, views.incidence)
    if by_likeness is None and likeness >= MIN_SAME_LIKENESS:  # all directions show the same
        return
    guesses = [likeliest, by_likeness]
    if views.n_views < MIN_SEGMENTS_FOR_BAND:
        guesses.reverse()
    band = next((guess % 180 for guess in guesses if guess is not None), None)
    if band is not None:
        views._write_kikuchi(band)
        views.metadata.set_item(f"{SEGMENT_GEOMETRY}.guessed_band", band)
        warn_of_guessed_band(band)


def warn_of_guessed_band(azimuth: float) -> None:
    """Say that the direction of the Kikuchi band was not given."""
    report_doubt(
        f"The Kikuchi band is taken to run at {azimuth:.0f}° in the images. That guess can be far "
        "off, which spoils the depths: give from_segments(kikuchi=...), the azimuth of g plus 90°, "
        "or call calibrate_kikuchi() on the scan.",
        CalibrationWarning,
    )
