"""From what a user says of a segmented detector to the sector of each image."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import compress
from typing import Any, NamedTuple

import numpy as np

from hyperspy_stereo.files.stated.segment_titles import find_quadrants, find_segments, sort_by_title
from hyperspy_stereo.geometry.views import check_stereo_angles
from hyperspy_stereo.runtime.arguments import number_array, real_number
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

MAX_UNEVEN_STEP_DEG = 10.0


class Detector(NamedTuple):
    """The arguments of `StereoPair.from_segments` that say where each segment lies."""

    stereo_angle: Any
    azimuths: Any
    convergence_angle: Any
    inner: Any
    outer: Any
    width: Any


def locate_segments(
    detector: Detector, images: list[Any]
) -> tuple[list[Any], np.ndarray, np.ndarray | None]:
    """Return the images within the disc, their incidences (V, 2), and their sectors if known."""
    stereo_angle, azimuths, *radii = detector
    if stereo_angle is not None:
        if any(radius is not None for radius in radii):
            raise ValueError(
                "give either stereo_angle or convergence_angle, inner and outer: it follows from "
                "them."
            )
        return images, segment_incidence(stereo_angle, azimuths, len(images)), None
    images, sectors = drop_dark_segments(images, segment_sectors(azimuths, *radii))
    angles = sector_angles(sectors, float(np.mean(detector.convergence_angle)))
    return images, segment_incidence(angles, sectors[:, 0].tolist(), len(images)), sectors


def warn_of_unsorted_quadrants(titles: Sequence[str], azimuths: Sequence[float]) -> None:
    """Warn if azimuths go round the detector in even steps, and the titles of quadrants do not."""
    quadrants = find_quadrants(titles)
    if len(quadrants) != len(titles) or np.size(azimuths) != len(titles):
        return
    steps = np.diff(number_array(azimuths, "azimuths").ravel()[quadrants]) % 360
    is_listed_in_order = quadrants == sorted(quadrants)
    if not is_listed_in_order and not np.allclose(steps, 90):
        report_doubt(
            f"The images are listed as {', '.join(titles)}, and get the azimuths in that order. If "
            "these are meant for A, B, C and D, sort the images, or give sectors=4 with them.",
            CalibrationWarning,
        )


def sort_images(
    images: list[Any], titles: Sequence[str], azimuths: Any, rings: Any, sectors: Any
) -> tuple[list[Any], Any]:
    """Return images in the order of the letters or numbers in their titles, and their azimuths.

    Azimuths that go round the detector in even steps describe it, and stay in their order. Others
    were given for the images as these are listed, and move with them.
    """
    counts = _count_sectors(len(images), rings, sectors)
    order = sort_by_title(titles, len(counts))
    if order != sorted(order) and np.size(azimuths) == len(images):
        given = number_array(azimuths, "azimuths").ravel()
        is_even, is_even_if_moved = (_go_round(each, counts) for each in (given, given[order]))
        azimuths = azimuths if is_even else given[order]
        if is_even == is_even_if_moved or (is_even and not find_segments(titles)):
            fate = "are taken in that order" if is_even else "stay with their images"
            report_doubt(
                f"The images are sorted by their titles, as {', '.join(titles[n] for n in order)}, "
                f"and the azimuths {fate}. To keep the order of your list, give the images' data.",
                CalibrationWarning,
            )
    return [images[number] for number in order], azimuths


def _go_round(azimuths: np.ndarray, counts: np.ndarray) -> bool:
    """Return whether the azimuths of each ring follow each other in even steps, in either sense."""
    for ring in np.split(azimuths, np.cumsum(counts)[:-1]):
        steps = np.abs((np.diff(ring) + 180) % 360 - 180)
        if not np.allclose(steps, 360 / len(ring), atol=MAX_UNEVEN_STEP_DEG):
            return False
    return True


def lay_out(
    detector: Detector,
    n_images: int,
    rings: int | Sequence[float] | None,
    sectors: int | Sequence[int] | None,
) -> Detector:
    """Return a detector with a value for each image; these are listed ring by ring."""
    counts = _count_sectors(n_images, rings, sectors)
    ring = np.repeat(np.arange(len(counts)), counts)
    sector = np.concatenate([np.arange(count) for count in counts])
    width = 360 / counts[ring]
    given = number_array(detector.azimuths, "azimuths").ravel()
    if given.size == 0:
        angles = (sector + 0.5) * width
    elif given.size == n_images:
        angles = given
    elif set(counts.tolist()) - {1} == {given.size}:
        angles = given[sector]
    else:
        raise ValueError(
            f"{given.size} azimuths were given for rings of {counts.tolist()} sectors. Give one "
            "for each sector of a ring, or for each image; or none, to measure the rotation."
        )
    if detector.stereo_angle is not None:
        is_by_ring = np.size(detector.stereo_angle) == len(counts)
        stereo_angle = (
            np.ravel(detector.stereo_angle)[ring] if is_by_ring else detector.stereo_angle
        )
        return detector._replace(stereo_angle=stereo_angle, azimuths=angles)
    edges = _find_edges(detector, rings, len(counts))
    if detector.width is not None:
        width = np.where(counts[ring] == 1, width, detector.width)
    return detector._replace(azimuths=angles, inner=edges[ring], outer=edges[ring + 1], width=width)


def _find_edges(detector: Detector, rings: Any, n_rings: int) -> np.ndarray:
    """Return the radii in mrad at which the rings begin, and at which the last one ends."""
    if detector.convergence_angle is None:
        raise TypeError(
            "from_segments needs the semi-angle of the probe: give convergence_angle=... in mrad. "
            "If the disc does not just fill the detector, give its inner and outer radius too."
        )
    if np.ndim(rings):
        if detector.inner is not None or detector.outer is not None:
            raise ValueError("give either the radii of all edges as rings, or inner and outer.")
        return number_array(rings, "rings")
    inner = 0.0 if detector.inner is None else detector.inner
    outer = detector.convergence_angle if detector.outer is None else detector.outer
    unit = "mrad, of the whole detector if rings or sectors are given"
    first, last = real_number(inner, "inner", unit), real_number(outer, "outer", unit)
    return np.linspace(first, last, n_rings + 1)


def _count_sectors(n_images: int, rings: Any, sectors: Any) -> np.ndarray:
    """Return the number of sectors in each ring, from the centre."""
    n_rings = None if rings is None else np.size(rings) - 1 if np.ndim(rings) else rings
    numbers = [*np.ravel([] if sectors is None else sectors), *([n_rings] * (rings is not None))]
    if not all(isinstance(number, int | np.integer) and number > 0 for number in numbers):
        raise ValueError(
            f"rings={rings!r} and sectors={sectors!r} were given. Give the number of rings, or the "
            "radii of their edges in mrad; and the number of sectors in a ring, or in each ring."
        )
    if np.ndim(sectors):
        counts = np.array(sectors)
    else:
        per_ring = sectors or max(n_images // (n_rings or 1), 1)
        counts = np.full(n_rings or max(n_images // per_ring, 1), per_ring)
    if counts.sum() != n_images or n_rings not in (None, len(counts)):
        raise ValueError(
            f"rings={rings!r} and sectors={sectors!r} do not describe {n_images} images. Give for "
            "example rings=4, sectors=4 for 16, or sectors=[1, 4] for a disc within quadrants."
        )
    return counts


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
    full[~is_central] = check_stereo_angles(compress(numbers, ~is_central))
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
