"""Images under different scan rotations, brought to the orientation of the first.

Makers differ in the sense in which they count the rotation, so the images have to tell it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import combinations
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage as ndi
from scipy.signal import correlate
from skimage.filters import difference_of_gaussians
from skimage.transform import rescale

from hyperspy_stereo.engines.multiview.preparing import bin_and_mask, binned
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.files.stated.microscope_tags import NOTED_IMAGE_ROTATION, read_scan_rotation
from hyperspy_stereo.files.stated.stage_tilts import read_number
from hyperspy_stereo.image.inputs.modes import has_dark_lines
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.reading.sheets.notes_columns import COLUMNS

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

MIN_ROTATION_DEG = 1.0  # the poses take up a smaller one
COMPARED_SIDE_PX = 128
DETAIL_SIGMAS_PX = (0.7, 2.0)
CONTRAST_SIGMA_PX = 2.0  # over which the contrast is made even
MAX_PAIRS = 6
MIN_CORRELATION_RATIO = 1.15  # of the best sense to the next
MIN_VALID_WEIGHT = 0.99  # of a pixel that is interpolated


def find_image_rotations(
    signals: Sequence[Signal2D], images: Sequence[RecordedImage], stereo_angles: np.ndarray
) -> tuple[np.ndarray, list[str]]:
    """Return the degrees (S,) by which the specimen is rotated clockwise against the first image.

    Rotations that were not typed give a warning, which is returned too.
    """
    noted = [read_number(signal, NOTED_IMAGE_ROTATION) for signal in signals]
    if any(angle is not None for angle in noted):
        return relative_rotations([angle or 0.0 for angle in noted]), []
    rotations = relative_rotations([read_scan_rotation(signal) for signal in signals])
    if not rotations.any():
        return rotations, []

    sense = find_sense(images, rotations, stereo_angles)
    changes = [
        f"{rotations[i]:.4g}° in {images[i].name}" for i in np.flatnonzero(rotations).tolist()
    ]
    message = f"The scan rotation changes by {', '.join(changes)}. "
    if sense is None:
        message += (
            "The images do not tell in which sense, so it is not undone. In the column 'image "
            f"rotation' of the acquisition table, give {COLUMNS['image rotation'].contents}."
        )
    elif sense == 0:
        message += "The images match best as they are, so they seem to have been rotated back."
    else:
        message += (
            "These images are rotated back, with their arrows of g. A g_azimuth refers to its own "
            "image as it was recorded, and holder_axis to the first image."
        )
    report_doubt(message, CalibrationWarning)
    return (sense or 0) * rotations, [message]


def relative_rotations(rotations: Sequence[float | None]) -> np.ndarray:
    """Return angles from the first known one, within ±180°; unknown and small ones are 0."""
    angles = np.array(rotations, float)
    first = next((angle for angle in rotations if angle is not None), 0.0)
    angles = 180 - (180 - angles + first) % 360
    return np.where(np.abs(angles) >= MIN_ROTATION_DEG, angles, 0.0)


def find_sense(
    images: Sequence[RecordedImage], rotations: np.ndarray, stereo_angles: np.ndarray
) -> int | None:
    """Return the sense in which the specimen follows some scan rotations (S,), in degrees.

    That is 1 for clockwise, -1 for anticlockwise, and 0 if the images have been rotated back
    already. It is None if no sense makes the images clearly more alike than the others do.
    """
    correlations = _correlate_senses(images, rotations, stereo_angles)
    best, second = sorted(correlations, key=correlations.__getitem__, reverse=True)[:2]
    return best if correlations[best] > MIN_CORRELATION_RATIO * correlations[second] else None


def _correlate_senses(
    images: Sequence[RecordedImage], rotations: np.ndarray, stereo_angles: np.ndarray
) -> dict[int, float]:
    """Return for each sense how well the images of different rotations and like tilts match."""
    pairs = [
        (one, other)
        for one, other in combinations(range(len(images)), 2)
        if abs(rotations[one] - rotations[other]) >= MIN_ROTATION_DEG
    ]
    pairs = sorted(pairs, key=stereo_angles.__getitem__)[:MAX_PAIRS]
    step = max(
        image.step * max(1, max(image.is_valid.shape) / COMPARED_SIDE_PX) for image in images
    )
    details = {index: _extract_details(images[index], step) for index in np.unique(pairs).tolist()}
    are_half_turns = not relative_rotations([0, *(2 * rotations)]).any()

    correlations = {}
    for sense in (0, 1) if are_half_turns else (0, 1, -1):
        peaks = []
        for one, other in pairs:
            rotated = ndi.rotate(details[other], sense * (rotations[other] - rotations[one]))
            peaks.append(correlate(details[one], rotated, method="fft").max())
        correlations[sense] = float(np.mean(peaks))
    return correlations


def rotate_back(image: RecordedImage, rotation: float) -> RecordedImage:
    """Undo a clockwise rotation of the specimen, in degrees; the new corners are masked."""
    if rotation == 0:
        return image
    intensity = ndi.rotate(image.intensity, rotation, mode="nearest")
    weight = ndi.rotate(image.is_valid.astype(np.float32), rotation, order=1, mode="grid-constant")
    intensity, is_valid = bin_and_mask(intensity, weight < MIN_VALID_WEIGHT, 1)
    height, width = is_valid.shape
    shape = height * image.binning, width * image.binning
    measured = image.intensity if image.unfilled is None else image.unfilled
    return replace(
        image,
        intensity=intensity,
        is_valid=is_valid,
        original_shape=shape,
        unfilled=ndi.rotate(measured, rotation, order=1, cval=np.nan),
    )


def _extract_details(image: RecordedImage, step: float) -> np.ndarray:
    """Return the fine details on pixels of `step` nm, with bright lines and a norm of 1."""
    binning = max(1, int(step / image.step))
    scale = binning * image.step / step
    intensity = rescale(binned(image.intensity, binning), scale)
    is_valid = rescale(binned(image.is_valid, binning), scale) > MIN_VALID_WEIGHT
    details = difference_of_gaussians(intensity.astype(float), *DETAIL_SIGMAS_PX) * is_valid
    power = ndi.gaussian_filter(details**2, CONTRAST_SIGMA_PX)
    details /= np.sqrt(power + np.median(power[is_valid]))
    polarity = -1 if has_dark_lines(image.mode) else 1
    return polarity * details / np.linalg.norm(details)
