"""Bright-field images as the fit takes them: binned, masked, and with the operator's notes."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import numpy as np

from hyperspy_stereo.multiview.notes.notes import Notes


@dataclass(frozen=True)
class RecordedImage:
    """One image of a series.

    Attributes
    ----------
    name : str
        How messages call the image.
    intensity : (H, W) float32 ndarray
        The binned image, with its own brightness and offset. Invalid pixels are filled smoothly.
    is_valid : (H, W) bool ndarray
        False on a scale bar, text, a data strip, a blank margin or a hole.
    step : float
        Size of a binned pixel, nm.
    binning : int
        Pixel (i, j) is the mean of the original rows ``i * binning`` to ``(i + 1) * binning`` and
        the like columns. What remains at the right and at the bottom is dropped.
    original_shape : (int, int)
        Rows and columns of the image as it was given.
    fingerprint : str
        Fingerprint of the image as it was given.
    sources : list of str
        Names of its files.
    """

    name: str
    intensity: np.ndarray
    is_valid: np.ndarray
    step: float
    binning: int
    original_shape: tuple[int, int]
    fingerprint: str
    sources: list[str]
    mode: str = "BF-STEM"


@dataclass(frozen=True)
class ImageSet:
    """The images of one area, and all that is known of their recording.

    Attributes
    ----------
    images : list of RecordedImage
        The first one gives the frame of the result.
    notes : Notes
        Reflections, zone axes and angles.
    beam_energy : float
        Energy of the electrons, keV.
    convergence_angle, collection_angle : float
        Semi-angles of the probe and of the detector, mrad.
    region : (H, W) bool ndarray
        The part of the binned first image that is to be fitted.
    record : dict
        What was taken from the files or chosen, in values that JSON can write.
    """

    images: list[RecordedImage]
    notes: Notes
    beam_energy: float
    convergence_angle: float
    collection_angle: float
    region: np.ndarray
    record: dict[str, Any]
