"""Compares the stated geometry of a segmented detector with its images, and corrects it."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.view_entries import APERTURES, INCIDENCE, OUTLINES, SEGMENT_GEOMETRY
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.segments import amplifiers
from hyperspy_stereo.scan.segments.correction import (
    Source,
    choose_correction,
    choose_measured,
    guess_band,
)
from hyperspy_stereo.scan.segments.orders import (
    Arrangement,
    find_arrangement,
    has_order,
    locate_peak,
)
from hyperspy_stereo.scan.segments.parallax import ParallaxScorer
from hyperspy_stereo.scan.segments.samples import (
    MAX_SIDE_PX,
    MIN_SIDE_PX,
    replace_blank,
    sample_middle,
)
from hyperspy_stereo.signals.steps.few_views.apertures import has_apertures, read_sectors
from hyperspy_stereo.signals.steps.segments import stated_kikuchi_azimuth
from hyperspy_stereo.signals.view_stack import ViewStack

MAX_PARTICLE_SIDE_PX = 384
FINEST_STEP_NM = 2.0  # finer images of dislocations are binned to about this
# Rotations that change the depths too little to overrule the operator, degrees.
LINE_TOLERANCE_DEG, PARTICLE_TOLERANCE_DEG = 20.0, 10.0
OF_SEGMENTS = INCIDENCE, OUTLINES  # the metadata that say where each segment lies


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
    images = sample_middle(views._recorded(), MAX_SIDE_PX, max(round(FINEST_STEP_NM / step_nm), 1))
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
        likeliest = 180 * locate_peak(scores) / len(scores) if is_shown else None
        if (band := guess_band(images, checked.incidence, likeliest)) is not None:
            checked._write_kikuchi(band)
            checked.metadata.set_item(f"{SEGMENT_GEOMETRY}.guessed_band", band)
    return checked


def check_for_particles(views: ViewStack) -> ViewStack:
    """Return segments with the geometry that their particles show; other views as they are."""
    images = (
        sample_middle(views._recorded(), MAX_PARTICLE_SIDE_PX, 1)
        if _can_be_checked(views)
        else None
    )
    if images is None:
        return _refuse_open(views)
    replace_blank(images)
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


def _apply(
    views: ViewStack, arrangement: Arrangement, tolerance: float, expects_overfocus: bool
) -> ViewStack:
    """Return a copy of some views with as much of an arrangement as their images are sure of."""
    sign = views.metadata.get_item(f"{SEGMENT_GEOMETRY}.defocus_sign")
    if is_open(views):
        return _rearranged(views, *choose_measured(arrangement, views.incidence, sign))
    if arrangement.significance < 1:
        return views._deepcopy_with_new_data(views.data)
    correction = choose_correction(arrangement, views.incidence, sign, tolerance, expects_overfocus)
    return _rearranged(views, *correction)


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
