"""Views from the segments of an annular detector: their directions, and which of them to use."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import compress

import numpy as np

from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.scan.same_contrast import kikuchi_from_images, sides_alike
from hyperspy_stereo.signals.checks import number_array, stereo_angles
from hyperspy_stereo.signals.steps.detecting import dense_groups, plain
from hyperspy_stereo.signals.steps.few_views.apertures import has_apertures, read_apertures
from hyperspy_stereo.signals.view_stack import INCIDENCE, KIKUCHI, RECORDED, ViewStack

MIN_SAME_LIKENESS = 0.8  # of views whose contrast is the same whatever their direction


def segment_sectors(
    azimuths: Sequence[float],
    convergence_angle: float | None,
    inner: float | Sequence[float] | None,
    outer: float | Sequence[float] | None,
    width: float | Sequence[float] | None,
) -> np.ndarray:
    """Return azimuth and width in degrees, and both radii in disc radii, of each segment (V, 4)."""
    radii = {"convergence_angle": convergence_angle, "inner": inner, "outer": outer}
    missing = [name for name, value in radii.items() if value is None]
    if missing:
        raise TypeError(
            "from_segments needs the directions of the segments: give convergence_angle, inner and "
            f"outer (mrad; missing: {', '.join(missing)}), or their stereo_angle in degrees."
        )
    phi = number_array(azimuths, "azimuths").ravel()
    try:
        rings = [np.broadcast_to(number_array(r, n), phi.size) for n, r in radii.items()]
    except ValueError as error:
        raise ValueError(
            f"inner and outer are one number for all segments or one for each of the {phi.size}."
        ) from error
    widths = number_array(np.nan if width is None else width, "width").ravel()
    if widths.size not in (1, phi.size):
        raise ValueError(f"width is one number for all segments or one for each of the {phi.size}.")
    sectors = []
    for azimuth, span, alpha, start, end in zip(
        phi, np.resize(widths, phi.size), *rings, strict=True
    ):
        own = np.sort(phi[(rings[1] == start) & (rings[2] == end)] % 360)
        if len(own) == 1 and start == 0 and widths.size == 1 and rings[1].max() > 0:
            span = 360.0  # a central disc
        elif width is None:  # neighbours touch
            span = min(np.diff(own, append=own[0] + 360).min(), 180.0)
            if len(own) < 3:
                report_doubt(
                    f"The width of {len(own)} segments of a ring is not known, and {span:g} "
                    "degrees are assumed: give width=90 if they are quadrants.",
                    CalibrationWarning,
                )
        if not (0 <= start < end and alpha > 0 and 0 < span <= 360):
            raise ValueError(
                "a segment needs 0 <= inner < outer and a convergence_angle above 0 (mrad), and a "
                f"width above 0 and up to 360 degrees; got inner={start:g}, outer={end:g}, "
                f"convergence_angle={alpha:g}, width={span:g}."
            )
        if start >= alpha and np.count_nonzero(rings[1] < rings[0]) < 2:
            raise ValueError(
                f"the segment from {start:g} to {end:g} mrad lies outside the bright-field disc of "
                f"{alpha:g} mrad. The incidence of scattered electrons is not known: give the "
                "stereo_angle, found with a specimen of known thickness."
            )
        sectors.append((azimuth, span, start / alpha, end / alpha))
    return np.reshape(sectors, (-1, 4))


def drop_dark_segments(images: list, sectors: np.ndarray) -> tuple[list, np.ndarray]:
    """Return the images and sectors that the disc reaches, and warn of the others."""
    if len(images) != len(sectors):
        raise ValueError(
            f"{len(images)} images need {len(images)} azimuths (degrees), got {len(sectors)}."
        )
    is_lit = sectors[:, 2] < 1
    if not is_lit.all():
        report_doubt(
            f"The segments {np.flatnonzero(~is_lit).tolist()} lie outside the bright-field disc, "
            "and are left out. With a longer camera length, the disc fills the detector.",
            CalibrationWarning,
        )
    return list(compress(images, is_lit)), sectors[is_lit]


def sector_angles(sectors: np.ndarray, convergence_angle: float) -> np.ndarray:
    """Return the stereo angle of each sector in degrees: twice the mean inclination of its rays."""
    _, width, inner, outer = sectors.T
    edge, half_width = outer.clip(max=1), np.radians(width) / 2
    mean_radius = 2 / 3 * (edge**3 - inner**3) / (edge**2 - inner**2)
    centroid = convergence_angle * mean_radius * np.sin(half_width) / half_width
    return np.where(width < 360, np.rad2deg(2 * centroid / 1000), 0.0)


def segment_incidence(
    angles: float | Sequence[float] | np.ndarray, azimuths: Sequence[float], n_views: int
) -> np.ndarray:
    """(V, 2) directions in mrad of segments, no two the same; a central disc has the angle 0."""
    phi = number_array(azimuths, "azimuths").ravel()
    if phi.size != n_views:
        raise ValueError(f"{n_views} images need {n_views} azimuths (degrees), got {phi.size}.")
    if not np.isfinite(phi).all():
        raise ValueError(f"azimuths must be finite (degrees), got {phi.tolist()}.")
    if np.ptp(phi) > 0 and np.abs(phi).max() <= 2 * np.pi:
        raise ValueError(
            f"azimuths are in degrees, and {phi.tolist()} lie nearly in one direction: if they "
            f"were meant in radians, give {np.rad2deg(phi).round(1).tolist()}."
        )
    numbers = angles if isinstance(angles, Iterable) and np.ndim(angles) else [angles] * n_views
    is_central = np.array([number == 0 for number in numbers])
    is_central &= is_central.sum() == 1
    full = np.zeros(len(is_central))
    full[~is_central] = stereo_angles(compress(numbers, ~is_central))
    if full.size != n_views:
        raise ValueError(
            f"stereo_angle is one number for all segments or one for each; {n_views} images and "
            f"{full.size} angles were given."
        )
    half, azimuth = np.deg2rad(full) / 2 * 1000, np.deg2rad(phi)
    incidence = half[:, None] * np.column_stack([np.cos(azimuth), np.sin(azimuth)])
    distance = np.linalg.norm(incidence[:, None] - incidence, axis=2) + np.eye(n_views)
    if distance.min() < 1e-5:
        first, second = np.unravel_index(distance.argmin(), distance.shape)
        raise ValueError(
            f"azimuths {phi.tolist()} name one direction twice (images {first} and {second}): "
            "two views from the same direction contain no depth. If the segments lie in several "
            "rings, give one stereo_angle for each image."
        )
    return incidence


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
