"""Brings images to the scale at which the detector sees their lines best, and detects the lines."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.views.line_view import MIN_SIDE_PX, LineView
from hyperspy_stereo.image.inputs.modes import has_dark_lines
from hyperspy_stereo.lines.detection.detector import detector_info
from hyperspy_stereo.lines.detection.finding import Known, UNetSettings, find_lines
from hyperspy_stereo.lines.detection.polarity import DARK
from hyperspy_stereo.lines.detection.scale import choose_common_pixel
from hyperspy_stereo.runtime.threads import in_threads

TRIAL_SIDE_PX = 320
MAX_TRIAL_IMAGES = 4
ANTIALIAS_SIGMA_PX = 0.4


def whole_box(image: RecordedImage) -> np.ndarray:
    """Return x and y (2, 2) of the first and the last binned pixel, in nm of the given image."""
    first = image.step * (1 - 1 / image.binning) / 2
    return first + image.step * np.outer([0, 1], np.array(image.intensity.shape[::-1]) - 1)


def choose_pixel_size(
    images: Sequence[RecordedImage],
    boxes: np.ndarray,
    device: str | None = None,
    resolves_loops: bool = False,
) -> float:
    """Return the working pixel in nm that suits the lines within boxes (S, 2, 2) of the images.

    A pixel that `resolves_loops` bins a small image only as far as its narrow lines allow.
    """
    detector_info()  # the weights are read once, before any thread asks for them
    sides = np.ptp(boxes, axis=1)
    # Chosen by their contrast, so that the order of the images does not matter.
    by_contrast = np.argsort([image.intensity.std() for image in images])
    ranks = np.linspace(0, len(images) - 1, MAX_TRIAL_IMAGES).round().astype(int)
    chosen = np.unique(by_contrast[ranks])

    def try_pixel(pixel_size: float, pixel_of_field: float) -> list[tuple[np.ndarray, np.ndarray]]:
        def detect_middle(index: int) -> tuple[np.ndarray, np.ndarray]:
            half_side = np.minimum(sides[index], TRIAL_SIDE_PX * pixel_of_field) / 2
            middle = boxes[index].mean(axis=0) + np.outer([-1, 1], half_side)
            return _detect(images[index], middle, pixel_size, device)[:2]

        return in_threads(detect_middle, chosen)

    recorded_pixel = float(np.median([image.step for image in images]))
    return choose_common_pixel(try_pixel, recorded_pixel, sides, resolves_loops)


def detect_views(
    images: Sequence[RecordedImage], boxes: np.ndarray, pixel_size: float, device: str | None = None
) -> list[LineView]:
    """Return the views of boxes (S, 2, 2) of some images; lengths are in nm."""
    detector_info()

    def detect_view(index: int) -> LineView:
        image, probability, is_valid = _detect(images[index], boxes[index], pixel_size, device)
        return LineView(-image, probability, is_valid, boxes[index, 0] / pixel_size)

    return in_threads(detect_view, range(len(images)))


def _detect(
    recorded: RecordedImage, box: np.ndarray, pixel_size: float, device: str | None
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return a box of an image with dark lines, its probability of a line, and its valid pixels."""
    ratio = pixel_size / recorded.step
    first, last = (box - whole_box(recorded)[0]).clip(0)[:, ::-1] / recorded.step
    top, left = first.astype(int)
    window = np.s_[top : int(last[0]) + 2, left : int(last[1]) + 2]
    shape = np.maximum((last - first) // ratio + 1, MIN_SIDE_PX).astype(int)
    grid = {
        "matrix": ratio * np.eye(2),
        "offset": first - (top, left),
        "output_shape": tuple(shape),
    }

    intensity = recorded.intensity[window].astype(np.float32)
    if ratio > 1:
        intensity = ndimage.gaussian_filter(intensity, ANTIALIAS_SIGMA_PX * np.sqrt(ratio**2 - 1))
    image = ndimage.affine_transform(intensity, order=2, mode="nearest", **grid)
    if not has_dark_lines(recorded.mode):
        image = -image
    is_valid = ndimage.affine_transform(recorded.is_valid[window], order=0, **grid)
    known = Known(is_valid, scales=1.0, polarity=DARK)
    lines = find_lines(image, known, UNetSettings(device=device, as_evidence=True))
    return image, lines.line, is_valid
