"""The particles of a map as they are kept in its metadata, and where its images are valid."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.geometry.affine import apply_affine, invert_affine
from hyperspy_stereo.geometry.overlap import common_rectangle
from hyperspy_stereo.particles.detection.refocused import SpatialDetections
from hyperspy_stereo.particles.profile import CONTOUR_POINTS, OUTLINE, Detections, ParticleShape
from hyperspy_stereo.signals.view_stack import ViewStack

SHAPE = ("radius", "spread", "exponent", "blur", "sign")
#: Columns in which the particles of all views are stored.
COLUMNS = ("view", "x", "y", "sigma_x", "sigma_y", "radius", "height", "significance")
#: Methods whose particles may have any shape: they are matched as they were outlined.
OUTLINED = ("outlines", "sam", "masks")


def as_table(found: list[Detections]) -> np.ndarray:
    """(N, 8) particles of all views, in `COLUMNS`."""
    view = np.repeat(np.arange(len(found)), [len(own) for own in found])
    values = [np.concatenate([getattr(own, name) for own in found]) for name in Detections.EACH]
    return np.column_stack([view, *values])


def read_detections(maps: ViewStack) -> list[Detections]:
    """Detections of each view, in px of the present images, from the metadata."""
    node = maps.metadata.get_item("Stereo.Detection.Particles")
    before = maps._frame(*maps._frames[1])
    if node is None or before is None:
        raise ValueError(
            "This ParticleMap contains no particles: make one by "
            "StereoPair.from_segments(...).detect_particles()."
        )
    known = maps.metadata.Stereo.Detection
    names = [*COLUMNS, *(name for name in OUTLINE if node.has_item(name))]
    table = np.column_stack([np.atleast_1d(np.asarray(node.get_item(name))) for name in names])
    scale = 1 / abs(before[0, 0])  # present px per px at the time of detection
    table[:, 1:3] = (table[:, 1:3] - before[:, 2]) / np.diag(before)
    table[:, 3:6] *= scale
    table[:, 8:11] *= np.array([scale**2, scale, scale])[: table.shape[1] - 8]
    size = maps.axes_manager.signal_shape
    in_view = ((table[:, 1:3] > -0.5) & (table[:, 1:3] < np.subtract(size, 0.5))).all(axis=1)
    table, contours = table[in_view], known.get_item("contours")
    if contours is not None:
        contours = np.reshape(contours, (-1, CONTOUR_POINTS, 2))[in_view]
        contours = (contours - before[:, 2]) / np.diag(before)

    def shapes(name: str) -> list[ParticleShape | None]:
        # Maps of earlier versions have particles of one size.
        rows = np.asarray(known.get_item(name, default=np.full((1, 5), np.nan)), dtype=float)
        rows = rows.reshape(-1, 5) * (scale, scale, 1, scale, 1)
        return [
            None if np.isnan(radius) else ParticleShape(radius, spread, exponent, blur, int(sign))
            for radius, spread, exponent, blur, sign in rows.tolist()
        ]

    usual, larger, found = shapes("shapes"), shapes("larger"), []
    for number in np.atleast_1d(np.asarray(known.view_numbers)).astype(int):
        own = table[table[:, 0] == number]
        level, noise = (float(np.atleast_1d(n)[number]) for n in (known.thresholds, known.noise))
        positions, sigma, (radius, height, significance) = own[:, 1:3], own[:, 3:5], own[:, 5:8].T
        size = usual[number], larger[number] if len(larger) == len(usual) else None
        outline = own[:, 8:] if own.shape[1] > 8 else None
        shapes_of = outline, None if contours is None else contours[table[:, 0] == number]
        found.append(
            Detections(
                positions, sigma, radius, height, significance, level, noise, *size, *shapes_of
            )
        )
    return found


def read_centres(maps: ViewStack) -> SpatialDetections | None:
    """Return the particles of a refocused volume that a map covers, in its present px, if any."""
    node = maps.metadata.get_item("Stereo.Detection.Centres")
    before = maps._frame(*maps._frames[1])
    if node is None or before is None:
        return None
    found = SpatialDetections(*(np.asarray(node[name]) for name in SpatialDetections._fields))
    scale = 1 / abs(before[0, 0])  # present px per px at the time of detection
    points = found.points.reshape(-1, 3)
    xy = apply_affine(invert_affine(before), points[:, :2])
    found = found._replace(
        points=np.column_stack([xy, scale * points[:, 2]]),
        sigma=scale * found.sigma.reshape(-1, 3),
        radius=scale * found.radius,
        sigma_radius=scale * found.sigma_radius,
    )
    size = np.array(maps.axes_manager.signal_shape)
    return found.take(((xy > -0.5) & (xy < size - 0.5)).all(axis=1))


def read_rows(maps: ViewStack) -> slice:
    """Rows of the present images that show the specimen, without data strips."""
    height, before = maps.axes_manager.signal_shape[1], maps._frame(*maps._frames[1])
    rows = maps.metadata.get_item("Stereo.Detection.picture_rows")
    if rows is None or before is None:  # a map of an earlier version
        return slice(0, height)
    edges = (np.asarray(rows) - 0.5 - before[1, 2]) / before[1, 1] + 0.5
    first, last = np.clip(np.sort(edges), 0, height)
    return slice(int(np.ceil(first - 1e-6)), int(last + 1e-6))


def valid_window(maps: ViewStack) -> tuple[int, int, int, int] | None:
    """Largest upright part of rotated views that is all data: first and last column and row."""
    inside, to_scan = maps._inside_scan(), maps.view_transform
    if inside is None or to_scan is None or inside.all():
        return None
    scan_shape = tuple(int(n) for n in maps.metadata.Stereo.scan_shape)
    to_view = [np.eye(2, 3), invert_affine(to_scan)]
    found = common_rectangle(to_view, [inside.shape, scan_shape])
    if found is None:
        return None
    left, top, right, bottom = found
    return left, right, top, bottom
