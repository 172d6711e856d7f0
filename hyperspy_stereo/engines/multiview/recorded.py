"""Images as a reconstruction takes them: binned, masked, and with the operator's notes."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.overlay.marks import Marks
from hyperspy_stereo.engines.multiview.preparing import bin_and_mask, binned, binning_for

if TYPE_CHECKING:
    from hyperspy_stereo.engines.multiview.patterns.indexing import PatternIndexing


@dataclass(frozen=True)
class RecordedImage:
    """One image of a series.

    Attributes
    ----------
    name : str
        How messages call the image.
    intensity : (H, W) float32 ndarray
        The binned image, with its own polarity, gain and offset. Invalid pixels are filled.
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
    mode : str
        The imaging mode, one of ``image.modes.MODES``.
    unfilled : (H, W) float32 ndarray or None
        The `intensity` with the measured values of its invalid pixels, for figures.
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
    unfilled: np.ndarray | None = None

    @property
    def origin(self) -> float:
        """x and y of the first binned pixel, in nm from the first pixel of the given image."""
        return self.step * (1 - 1 / self.binning) / 2

    def inverted(self) -> RecordedImage:
        """Return the positive of a negative, with the same range of values."""
        total = self.intensity.max() + self.intensity.min()
        unfilled = None if self.unfilled is None else total - self.unfilled
        return replace(self, intensity=total - self.intensity, unfilled=unfilled)

    def cropped(self, box: tuple[slice, slice]) -> RecordedImage:
        """Return the pixels in some rows and columns."""
        unfilled = None if self.unfilled is None else self.unfilled[box]
        return replace(
            self, intensity=self.intensity[box], is_valid=self.is_valid[box], unfilled=unfilled
        )

    def binned(self, factor: int | None = None) -> RecordedImage:
        """Return the image binned further, by default to the pixels of the contrast fit."""
        if factor is None:
            factor = binning_for(self.intensity.shape, self.step)
        if factor == 1:
            return self
        intensity, is_valid = bin_and_mask(self.intensity, ~self.is_valid, factor)
        return replace(
            self,
            intensity=intensity,
            is_valid=is_valid,
            step=factor * self.step,
            binning=factor * self.binning,
            unfilled=None if self.unfilled is None else binned(self.unfilled, factor),
        )


@dataclass(frozen=True)
class ImageSet:
    """The images of one area, and all that is known of their recording.

    Attributes
    ----------
    images : list of RecordedImage
        The first one gives the frame of the result.
    notes : Notes
        Reflections, zone axes and angles, as they were typed or stand in the files.
    beam_energy : float
        Energy of the electrons, keV; NaN in a planar series that does not state it.
    convergence_angle, collection_angle : float or None
        Semi-angles of the probe and of the detector in mrad; None without a known probe.
    region : (H, W) bool ndarray
        The part of the binned first image that is to be fitted.
    record : dict
        What was taken from the files or chosen, in values that JSON can write.
    patterns : PatternIndexing or None
        The indexed diffraction patterns, if any were given.
    pattern_rotation : float or None
        The typed degrees, clockwise, that take a direction in a pattern to that in the images.
    hints : list of str
        Sentences on the files that may explain a later refusal.
    is_planar : bool
        Whether the images lack the tilts that give depths.
    is_calibrated : bool
        Whether the pixel size is known. Otherwise all lengths are in pixels as they were given.
    marks : dict of Marks
        Corresponding points by the index of an image, in pixels as they were given.
    """

    images: list[RecordedImage]
    notes: Notes
    beam_energy: float
    convergence_angle: float | None
    collection_angle: float | None
    region: np.ndarray
    record: dict[str, Any]
    patterns: PatternIndexing | None = None
    pattern_rotation: float | None = None
    hints: list[str] = field(default_factory=list)
    is_planar: bool = False
    is_calibrated: bool = True
    marks: dict[int, Marks] = field(default_factory=dict)
