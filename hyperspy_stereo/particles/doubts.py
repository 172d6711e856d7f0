"""Doubts about the particles that were found in some views, and about their depths."""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.geometry.views import slopes
from hyperspy_stereo.particles.profile import Detections
from hyperspy_stereo.particles.statistics import count_row_partners, lie_in_rods
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning

MIN_COUNT_RATIO, MIN_COMPARED = 0.6, 30  # of the particles in the poorest and the richest view
MAX_POSITION_ERROR = 0.2  # radii; irregular shapes do not move a centre further
# Of the quarter of the particles that is farthest from the focus, over that of the nearest quarter.
MIN_FAR_CONTRAST, MIN_PARTICLES_FOR_BLUR = 0.7, 40


def are_unequal(counts: np.ndarray) -> bool:
    """Return whether some views show far fewer particles than others; empty ones are left out."""
    counts = counts[counts > 0]
    return counts.max(initial=0) >= MIN_COMPARED and counts.min() < MIN_COUNT_RATIO * counts.max()


def warn_of_counts(found: list[Detections]) -> None:
    """Warn if the views have very unequal numbers of particles."""
    counts = [len(own) for own in found]
    if are_unequal(np.array(counts)):
        report_doubt(
            f"The views show very unequal numbers of particles, from {min(counts)} to "
            f"{max(counts)}, so that many may be missing from the cloud. Look at them by "
            "plot_particles(view=...), and give detect_particles(diameter=...).",
            ImageQualityWarning,
        )


def warn_of_size(
    found: list[Detections], diameter: float | None, pixel_size: float, units: str
) -> None:
    """Warn if the particles are not of the `diameter` (px) that was given."""
    radii = np.concatenate([own.radius for own in found])
    if diameter is None or len(radii) < 10:  # fewer do not determine the typical size
        return
    sizes = [2 * np.median(radii), *(2 * own.larger.radius for own in found if own.larger)]
    if not any(2 / 3 < size / diameter < 1.5 for size in sizes):
        report_doubt(
            f"The particles found are {sizes[0] * pixel_size:.3g} {units} across, not "
            f"{diameter * pixel_size:.3g} {units} as given, and others may be missing. Leave "
            "the diameter out to find it from the images.",
            ImageQualityWarning,
        )


def warn_of_shapes(found: Detections) -> None:
    """Warn if long particles were searched for as round ones: each is found several times."""
    if len(found) >= 10 and lie_in_rods(found.positions, float(np.median(found.radius))):
        report_doubt(
            f"The {len(found)} round particles found form short rows, as parts of long ones do. "
            'Find particles of any shape by detect_particles(method="outlines").',
            ImageQualityWarning,
        )


def choose_views(detections: list[Detections]) -> np.ndarray:
    """(V,) mask of the views to match: an empty one would contradict all the others."""
    count = np.array([len(found) for found in detections])
    blank = count == 0
    # With fewer than five particles in the others, a view may be empty by chance.
    if not blank.any() or blank.all() or np.median(count[~blank]) < 5:
        return np.ones(len(count), dtype=bool)
    numbers = ", ".join(map(str, np.flatnonzero(blank)))
    enough = np.count_nonzero(~blank) > 1
    report_doubt(
        f"No particle was found in view {numbers}, where the others show about "
        f"{np.median(count[~blank]):.0f}: "
        + ("it is left out." if enough else "there is no second view to match them with.")
        + " Look at it by plot_particles(view=...): is it empty, or of another area?",
        ImageQualityWarning,
    )
    return ~blank if enough else np.ones(len(count), dtype=bool)


def warn_of_match(
    match: Any,
    images: np.ndarray,
    detections: list[Detections],
    incidence: np.ndarray,
    geometry: str,
    all_depths: bool,
) -> None:
    """Warn if matched particles are opaque, fade, or contradict the directions of their views."""
    if match.shape and match.shape.sign < 0 < len(match) and images[0].min() >= 0:
        taken = float(np.median(match.height) / max(np.median(images[0]), 1e-30))
        if 0.5 < taken <= 1:
            report_doubt(
                f"The particles take away {taken:.0%} of the intensity, so the contrast of "
                "overlapping particles does not add up, and their depths can be wrong. If the "
                "images count intensity from zero, use -np.log(images + 1) instead.",
                ImageQualityWarning,
            )
    if geometry != "tilt" or _check_tilt_axis(detections, incidence, max(images.shape[1:])):
        _check_directions(match, incidence, geometry, all_depths)
    if geometry == "tiltless":
        _warn_of_blur(match.points[:, 2], match.height)


def _warn_of_blur(depths: np.ndarray, heights: np.ndarray) -> None:
    """Warn if particles fade with their distance from the focus, as wide segments blur them."""
    if len(depths) < MIN_PARTICLES_FOR_BLUR:
        return
    nearest, *_, farthest = np.array_split(heights[np.argsort(np.abs(depths))], 4)
    ratio = np.median(farthest) / np.median(nearest)
    if ratio < MIN_FAR_CONTRAST:
        report_doubt(
            f"The particles far from the focus have only {ratio:.0%} of the contrast of those near "
            "it, and still further ones are likely to be missing. Call "
            'detect_particles(method="refocused"), or focus on the middle of the specimen.',
            ImageQualityWarning,
        )


def _check_tilt_axis(detections: list[Detections], incidence: np.ndarray, side: int) -> bool:
    """Return whether particles move across the stated tilt axis; warn if they move along it."""
    steps = incidence - incidence[0]
    far = int(np.hypot(*steps.T).argmax())
    angle = float(np.hypot(*steps[far]))  # mrad
    across = steps[far] / angle
    positions = detections[0].positions, detections[far].positions
    stated, rotated = (
        count_row_partners(*positions, direction, 2 + 0.25 * side * angle / 1000)
        for direction in (across, np.array([-across[1], across[0]]))
    )
    if rotated <= 1.5 * stated + 3:
        return True
    report_doubt(
        f"The tilt axis seems to be at a right angle to the stated one: {rotated} particles "
        f"have a partner that way, and {stated} as stated, so that depths are wrong. For a "
        "horizontal axis call align(tilt_axis=90) before detect_particles().",
        CalibrationWarning,
        DoubtCode.VIEWS_UNFIT,
    )
    return False


def _check_directions(match, incidence: np.ndarray, geometry: str, all_depths: bool) -> None:
    """Warn where particles contradict the directions of the views."""
    off = float(np.sqrt((match.errors.slopes**2).mean()))
    given = float(np.sqrt(((slopes(incidence) - slopes(incidence).mean(axis=0)) ** 2).mean()))
    rotated = off > max(0.3 * given, 5 * match.errors.slopes_error)
    used = match.rejected["used"]
    found = used + match.rejected["unmatched"]
    # With correct directions, more than a third of the detections become part of a particle.
    unmatched = all_depths and found >= 60 and used < 0.33 * found
    is_loose = found >= 60 and match.position_error > MAX_POSITION_ERROR
    where = (
        "the views are in another order, go round the other way, or are rotated: see azimuths=... "
        "of StereoPair.from_segments(), or set_incidence()."
        if geometry == "tiltless"
        else "the images are shifted against each other: call align() before detect_particles(), "
        "or register them otherwise if it finds too little. Else the tilts are in another order, "
        "or about another axis: see set_incidence()."
    )
    if rotated:
        symptom = f", which seem {off / given:.0%} off"
    elif unmatched:
        symptom = ": hardly any match"
    else:
        symptom = f": their positions disagree by {match.position_error:.0%} of a radius"
    if rotated or unmatched or is_loose:
        report_doubt(
            f"The particles do not fit the directions of the views{symptom}. "
            f"Depths are wrong if {where}",
            CalibrationWarning,
            DoubtCode.VIEWS_UNFIT,
        )
