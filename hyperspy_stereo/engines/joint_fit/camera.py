"""How the camera lay against each scan of a series, as far as their Kikuchi bands tell.

The flip is the same for all scans. The rotation mostly is, but operators rotate the scan to keep an
area in the field, and another camera length rotates the pattern. The bands alone cannot tell that
from a mirrored camera or from the other side of the focus, so `camera_check.py` asks the lines.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np

from hyperspy_stereo.scan.bands.shared_camera import (
    MODEL_ERROR_DEG,
    BandDirections,
    fit_camera,
    wrapped,
)

GIVEN_SIGMA_DEG = 0.1  # of a rotation that the user has calibrated
# A measured rotation may be wrong by so many degrees, or by so many of its sigmas.
MAX_MEASURING_ERROR_DEG = 20.0
MAX_MEASURING_SIGMAS = 3.0
MIN_OFFSET_DEG = 3.0  # rotations that differ by less count as one


@dataclass(frozen=True)
class OwnCamera:
    """What one scan has measured alone, or was given; angles are in degrees.

    Attributes
    ----------
    rotation, sigma : float or None
        The scan rotation, None without parallax; and its error, None if it was given.
    band_azimuth : float
        Direction of the Kikuchi band on the detector.
    flip : bool
        Whether the detector is mirrored against the scan.
    flip_source : {"given", "measured", "assumed"}
        How the flip is known.
    """

    rotation: float | None
    sigma: float | None
    band_azimuth: float
    flip: bool
    flip_source: str

    @property
    def is_given(self) -> bool:
        """Whether the user has given the rotation, which then never changes."""
        return self.rotation is not None and self.sigma is None

    @property
    def band(self) -> BandDirections:
        """The directions of the Kikuchi band, for a scan that has a rotation."""
        assert self.rotation is not None
        azimuth = 0.0 if self.is_given else self.band_azimuth  # a given rotation ignores the flip
        return BandDirections(
            in_scan=self.rotation + (-azimuth if self.flip else azimuth),
            on_detector=azimuth,
            sigma=self.sigma or GIVEN_SIGMA_DEG,
            flip=None if self.flip_source == "assumed" else self.flip,
        )

    def rotation_for(self, flip: bool, is_reversed: bool = False) -> float:
        """Return the rotation for a flip, and for either side of the focus; NaN without any."""
        if self.rotation is None:
            return np.nan
        return wrapped(self.band.rotation(flip) + 180 * is_reversed)


@dataclass(frozen=True, eq=False)
class Setup:
    """The camera of the S scans of a series.

    Attributes
    ----------
    cameras : sequence of OwnCamera
        What each scan says alone.
    flip : bool
        Whether the detector is mirrored against the scans.
    offsets : (S,) ndarray
        Rotation of each scan minus that of the first, in degrees; 0 for the same rotation.
    is_reversed : (S,) bool ndarray
        Whether a scan was on the other side of the focus than it has assumed.
    shows_flip : bool
        Whether the scans together measure the flip.
    """

    cameras: Sequence[OwnCamera]
    flip: bool
    offsets: np.ndarray
    is_reversed: np.ndarray
    shows_flip: bool = False

    @property
    def flip_source(self) -> str:
        """Whether the flip is "given", "measured" or "assumed"."""
        sources = {camera.flip_source for camera in self.cameras if camera.flip == self.flip}
        if "given" in sources:
            return "given"
        return "measured" if self.shows_flip or "measured" in sources else "assumed"

    @property
    def own_rotations(self) -> np.ndarray:
        """The rotation (S,) of each scan by itself, for this flip and its side of the focus."""
        sides = zip(self.cameras, self.is_reversed.tolist(), strict=True)
        return np.array([camera.rotation_for(self.flip, side) for camera, side in sides])

    def fit_rotations(self, is_signed: bool = True) -> tuple[np.ndarray, float]:
        """Return the rotation (S,) of each scan as all of them measure it, and its sigma."""
        estimates = zip(self.cameras, self.own_rotations - self.offsets, strict=True)
        bands = [
            BandDirections(rotation, 0.0, camera.band.sigma, None)
            for camera, rotation in estimates
            if camera.rotation is not None
        ]
        first = fit_camera(bands, is_signed)
        return np.array([wrapped(first.rotation + offset) for offset in self.offsets]), first.sigma

    def contradicts(self, index: int) -> bool:
        """Return whether a scan's own rotation, against the first, is far from its offset."""
        rotations = self.own_rotations
        error = abs(wrapped(rotations[index] - rotations[0] - self.offsets[index]))
        sigmas = [self.cameras[number].sigma or 0.0 for number in (0, index)]
        return bool(error > MAX_MEASURING_SIGMAS * np.linalg.norm([*sigmas, MODEL_ERROR_DEG]))

    def with_likelier_sides(self) -> Setup:
        """Return this setup or its mirror image in depth, which the lines cannot tell apart.

        A given rotation decides; else most scans, and then the first, have assumed the right side.
        """
        is_given = np.array([camera.is_given for camera in self.cameras])
        votes = self.is_reversed[is_given] if is_given.any() else self.is_reversed
        is_mirrored = votes[0] if votes.mean() == 0.5 else votes.mean() > 0.5
        return replace(self, is_reversed=self.is_reversed ^ is_mirrored)


def guess_setup(cameras: Sequence[OwnCamera], is_signed: bool) -> Setup:
    """Return the likeliest setup; `is_signed` says that the side of the focus was given."""
    bands = [camera.band for camera in cameras if camera.rotation is not None]
    if not bands:
        raise ValueError(
            "None of the scans shows the parallax from which the scan rotation is measured. Give "
            "it to one of them, by calibrate_rotation(rotation=...)."
        )
    given = [camera.flip for camera in cameras if camera.flip_source == "given"]
    given += [camera.flip for camera in cameras if camera.is_given]
    by_bands = fit_camera(bands, is_signed)
    setup = guess_setup_for_flip(cameras, given[0] if given else by_bands.flip, is_signed)
    if not setup.offsets.any():
        return replace(setup, shows_flip=by_bands.shows_flip and by_bands.flip == setup.flip)
    # Bands under different rotations say nothing of the flip.
    measured = [camera.flip for camera in cameras if camera.flip_source == "measured"]
    return guess_setup_for_flip(cameras, next(iter(given + measured), False), is_signed)


def guess_setup_for_flip(cameras: Sequence[OwnCamera], flip: bool, is_signed: bool) -> Setup:
    """Return the setup with a flip in which the most scans have one rotation."""
    offsets = np.zeros(len(cameras))
    is_reversed = np.zeros(len(cameras), bool)
    fitted, _ = Setup(cameras, flip, offsets, is_reversed).fit_rotations(is_signed)
    common = next((camera.rotation_for(flip) for camera in cameras if camera.is_given), fitted[0])
    for index, camera in enumerate(cameras):
        offset = wrapped(camera.rotation_for(flip) - common)
        tolerance = MIN_OFFSET_DEG
        if camera.sigma is not None:
            tolerance = max(MAX_MEASURING_ERROR_DEG, MAX_MEASURING_SIGMAS * camera.sigma)
        if not camera.is_given and abs(offset) > 180 - MAX_MEASURING_ERROR_DEG:
            is_reversed[index] = True
        elif abs(offset) > tolerance:
            offsets[index] = offset
    return Setup(cameras, flip, offsets - offsets[0], is_reversed).with_likelier_sides()
