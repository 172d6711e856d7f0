"""The sectors of a segmented detector, and the directions from which they see a specimen."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import compress

import numpy as np

from hyperspy_stereo.geometry.views import check_stereo_angles
from hyperspy_stereo.runtime.arguments import number_array
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning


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
