"""Views from the segments of an annular detector: their directions, and which of them to use."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.view_entries import INCIDENCE, KIKUCHI, RECORDED
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.same_contrast import MIN_SAME_LIKENESS, kikuchi_from_images, sides_alike
from hyperspy_stereo.signals.steps.detecting import dense_groups, plain
from hyperspy_stereo.signals.steps.few_views.apertures import has_apertures, read_apertures
from hyperspy_stereo.signals.view_stack import ViewStack


def with_same_contrast(views: ViewStack) -> ViewStack:
    """Two views from the ends of the Kikuchi line in place of the segments; else `views`."""
    azimuth = _kikuchi_azimuth(views)
    if azimuth is None:
        return views
    sides = sides_alike(views.incidence, azimuth)
    if not sides.any():
        report_doubt(
            f"These views lie across the Kikuchi line, which runs at {azimuth:.0f} degrees in "
            "the images, and show dislocations in different contrast: do not trust their "
            "depths. Take segments that lie along the line.",
            ImageQualityWarning,
            DoubtCode.VIEWS_UNFIT,
        )
        return views
    if views.n_views == 2:
        return views
    used = _numbers_by_side(sides)
    left, right, *left_out = (", ".join(map(str, own)) for own in used.values())
    report_doubt(
        "Dislocations show the same contrast along the Kikuchi line only, which runs at "
        f"{azimuth:.0f} degrees in the images: they are detected in views {left} from one side "
        f"and {right} from the other"
        + (f"; views {left_out[0]} are left out." if left_out else "."),
        ImageQualityWarning,
    )
    return average_sides(views, azimuth)


def _numbers_by_side(sides: np.ndarray) -> dict[str, list[int]]:
    members = {"left": sides[0], "right": sides[1], "left_out": ~sides.any(axis=0)}
    return {name: np.flatnonzero(mask).tolist() for name, mask in members.items() if mask.any()}


def average_sides(views: ViewStack, azimuth: float) -> ViewStack:
    """Return the means of the views at either end of a Kikuchi line of this azimuth, degrees."""
    if views.n_views == 2:
        return views
    sides = sides_alike(views.incidence, azimuth)
    means, recorded = (
        np.stack([images[np.flatnonzero(own)].mean(axis=0) for own in sides])
        for images in (views._views_array(), views._recorded())
    )
    pair = views._deepcopy_with_new_data(means)
    pair.get_dimensions_from_data()
    if pair.metadata.has_item(RECORDED):
        axes = list(pair.axes_manager.as_dictionary().values())
        pair.metadata.set_item(RECORDED, plain(recorded, axes))
    # A larger segment adds more electrons to a mean, and so more of its direction.
    areas = read_apertures(views, 0.0)[0].sum(axis=(1, 2)) if has_apertures(views) else 1.0
    weights = sides * areas
    pair._write_incidence(weights @ views.incidence / weights.sum(axis=1, keepdims=True))
    pair._write_kikuchi(azimuth)
    pair.metadata.set_item("Stereo.Segments", _numbers_by_side(sides))
    return pair


def stated_kikuchi_azimuth(views: ViewStack) -> float | None:
    """Return the azimuth of the Kikuchi line in some images in degrees, if it was given."""
    direction = views.metadata.get_item(KIKUCHI)
    if direction is None:
        return None
    x, y = np.asarray(direction)[0]
    return float(np.degrees(np.arctan2(y, x)) % 180)


def _kikuchi_azimuth(views: ViewStack) -> float | None:
    """Azimuth of the Kikuchi line in the images of a segmented detector, degrees."""
    shape = views.metadata.get_item("Stereo.Detector.shape", default="segment")
    unknown = views.metadata.get_item(INCIDENCE) is None
    if unknown or views.geometry == "tilt" or shape != "segment" or dense_groups(views) is not None:
        return None
    if (stated := stated_kikuchi_azimuth(views)) is not None:
        return stated
    theta = views.incidence
    spread = np.linalg.svd(theta - theta.mean(axis=0), compute_uv=False)
    if len(theta) < 3 or spread[1] <= 0.1 * spread[0]:
        return None
    azimuth, likeness = None, 0.0
    if not views._lazy:
        azimuth, likeness = kikuchi_from_images(views._views_array(), theta)
    if azimuth is None and likeness < MIN_SAME_LIKENESS:
        why = "these images do not show where it runs"
        if views._lazy:
            why = "lazy images are not searched for it (compute() them first)"
        report_doubt(
            "All views are used, but those that do not lie along the Kikuchi line show "
            f"dislocations in different contrast, which spoils depths, and {why}. Give its "
            "azimuth, that of g plus 90 degrees: StereoPair.from_segments(..., kikuchi=...).",
            ImageQualityWarning,
        )
    return azimuth
