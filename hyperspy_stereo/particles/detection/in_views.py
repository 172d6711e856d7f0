"""The particles of one view, without what its frame or its lettering covers."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, NamedTuple

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.image.burnt_in import (
    burnt_in,
    distinct_strips,
    may_bear_drawings,
    painted_over,
    picture_rows,
)
from hyperspy_stereo.image.inputs.checks import finite_image, image_array, warn_if_constant
from hyperspy_stereo.image.ridge_detector import dead_area
from hyperspy_stereo.image.sampling import values_at
from hyperspy_stereo.particles.detection.classical import contour_particles, hough_particles
from hyperspy_stereo.particles.detection.ground import bright_particles, correlate, noise_level
from hyperspy_stereo.particles.detection.matched import detect_particles
from hyperspy_stereo.particles.detection.outlines import outlined_particles
from hyperspy_stereo.particles.detection.sam import MODEL, sam_particles
from hyperspy_stereo.particles.detection.scale import CROWD
from hyperspy_stereo.particles.detection.unet import KIND, WEIGHTS
from hyperspy_stereo.particles.doubts import are_unequal
from hyperspy_stereo.particles.profile import Detections, ParticleShape, matched_filter
from hyperspy_stereo.particles.reconstruction import reconstruct_particles
from hyperspy_stereo.weights.weight_files import read_info

DETECTORS: dict[str, Callable[..., Detections]] = {
    "hough": hough_particles,
    "contours": contour_particles,
    "outlines": outlined_particles,
    "sam": sam_particles,
}
SMALL_DIAMETER_PX = 5.0  # a single view can confuse smaller particles with texture
MIN_MATCHED_FRACTION = 0.75  # of the detections of all views


class SearchedView(NamedTuple):
    """A view as it is searched, with background in place of all but specimen; and its drawings."""

    image: np.ndarray
    drawn: np.ndarray


def prepare_view(view, other, inside, window, is_exported: bool) -> SearchedView:
    """One view as float32, with empty background outside the scan and in place of a frame."""
    image_array(view, "a view")
    finite_image(view, "a view")
    warn_if_constant(view)
    drawn = np.zeros(view.shape, bool)
    if other is not None and may_bear_drawings(view, other):
        drawn = burnt_in(view, other, saturated=False)
    elif other is None and is_exported:
        drawn = distinct_strips(view)
    rows, image, outside = picture_rows(drawn), view.astype(np.float32), np.ones(view.shape, bool)
    image[rows] = painted_over(image[rows], drawn[rows])
    # A frame is whole rows and columns of black or white; sparse counts are also locally flat.
    dead = dead_area(image[rows])
    outside[rows] = np.all(dead, axis=1)[:, None] | np.all(dead, axis=0)
    if inside is not None:
        outside |= ~inside
    if outside.any() and not outside.all():
        height, width = image.shape
        middle = (width // 4, 3 * width // 4, height // 4, 3 * height // 4)
        left, right, top, bottom = window or middle
        noise = noise_level(image[top : bottom + 1, left : right + 1])
        empty = noise * np.random.default_rng(0).standard_normal(np.count_nonzero(outside))
        image[outside] = np.median(image[~outside]) + empty
    return SearchedView(image, drawn)


def match_round(view, polarity: str, shape: ParticleShape | None, **options) -> Detections:
    """Particles of a view, which may show dark what the first one shows bright."""
    found = detect_particles(view, polarity=polarity, shape=shape, **options)
    if len(found) or shape is None or polarity != "auto":
        return found
    other = replace(shape, sign=-shape.sign)
    return detect_particles(view, polarity=polarity, shape=other, **options)


def find_in_view(detector, picture: SearchedView, inside, *labels: np.ndarray) -> Detections:
    """Particles of a view, except those outside the scan or under a drawing."""
    rows = picture_rows(picture.drawn)
    drawn = picture.drawn[rows]
    found = detector(picture.image[rows], *(own[rows] for own in labels))
    if drawn.any() and len(found):
        # A particle that is partly under a drawing is detected at a wrong position.
        away = values_at(ndi.distance_transform_edt(~drawn), found.positions)
        found = found.take(away > found.radius)
    found = found.shifted(rows.start)
    return found if inside is None else found.take(values_at(inside, found.positions))


def compute_response(image: np.ndarray, found: Detections) -> np.ndarray:
    """Response of the matched filter in standard deviations; zero if nothing was found."""
    if found.shape is None:
        return np.zeros_like(image)
    if found.contours is not None:  # no filter fits all shapes and sizes
        return _painted_significance(found.contours, found.significance, image.shape)
    kernel = matched_filter(found.shape, max(found.noise, 1e-30))
    return correlate(bright_particles(image, found.shape), kernel)


def _painted_significance(
    contours: np.ndarray, significance: np.ndarray, shape: tuple[int, ...]
) -> np.ndarray:
    """Return an image in which each outline is filled with its particle's significance."""
    from skimage.draw import polygon

    image = np.zeros(shape, np.float32)
    for contour, value in zip(contours, significance, strict=True):
        image[polygon(contour[:, 1], contour[:, 0], shape)] = value
    return image


def describe_model(method: str, settings: dict) -> dict[str, Any]:
    """Return what to record of the trained model behind a method; unusable weights are refused."""
    if method == "sam":
        return {"model": str(settings.get("model", MODEL))}
    if method == "outlines":
        info = read_info(settings.get("weights", WEIGHTS), KIND)
        return {"weights": {key: info[key] for key in ("name", "version", "sha256")}}
    return {}


def needs_refocusing(
    images: Any, incidence: np.ndarray, found: list[Detections], diameter: float | None
) -> bool:
    """Return whether particles cannot be found in each of some segments alone."""
    counts = np.array([len(own) for own in found])
    if not counts.any() or are_unequal(counts):
        return True
    size = diameter or 2 * np.median(np.concatenate([own.radius for own in found]))
    if size >= SMALL_DIAMETER_PX:
        return False
    match = reconstruct_particles(np.asarray(images), found, incidence)
    matched = match.rejected["used"] / counts.sum()
    is_crowd = len(match) >= CROWD and matched > MIN_MATCHED_FRACTION / 2
    return matched < MIN_MATCHED_FRACTION and not is_crowd  # refocused, a crowd looks like texture
