"""The model and the measurement of a plain bright-field image: views with a single row.

The row is the sum over a round detector. Its contrast has an unknown factor, as the operator sets
brightness and offset, and most of its power is in dirt and in slow changes of the foil.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property
from statistics import fmean
from typing import ClassVar, Self

import numpy as np
from scipy import ndimage
from scipy.special import ive, ndtr

from hyperspy_stereo.engines.refinement.beams import Beams, Row, strong_beams
from hyperspy_stereo.engines.refinement.misfit import Background, Measurement
from hyperspy_stereo.engines.refinement.model import PLASMON_SIGMA_RAD, Model
from hyperspy_stereo.engines.refinement.rays import Rays, shift_taps
from hyperspy_stereo.engines.refinement.views import FADE_PX, BandViews, measure_noise

USUAL_W = 0.6  # the deviation s times the extinction distance, from which a fit begins
# While lines are misplaced, the deviation would run off to where the simulation has least detail.
# So it is searched, and then moves only in small steps.
DEVIATION_STEP_MRAD = 0.3
BENDING_MRAD, UNEVEN_BENDING_MRAD = 1.0, 0.2
GAIN_RANGE = (0.85, 1.15)  # relative to the expected gain
APERTURE_RIM_RAD, DETECTOR_RIM_RAD = 0.4e-3, 0.8e-3  # softness of their edges
MAX_NARROW_BLUR_PX2 = 0.35
N_CHORDS = 24  # along the band, over which aperture and detector are integrated
# Directions are sampled finely enough that no fringe of the rocking curve is aliased.
STEP_PER_FRINGE, STEP_LIMITS_RAD = 0.85, (0.55e-3, 1.3e-3)
# The background is a blur of the image, of which a fraction is subtracted. Its standard deviation
# is that of a line's image, which follows the extinction distance.
BACKGROUND_FRACTION, SLOW_NM = 0.9, 25.0  # what is slower than the second goes entirely
WIDTH_PER_EXTINCTION, WIDTH_LIMITS_NM, MIN_WIDTH_PX = 0.14, (6.0, 10.0), 1.7
# Of the pixels over which an image is correlated, this fraction shares one error. With fewer, false
# lines patch the errors of the model; with more, the faint lines of noisy images are missed.
SHARING_FRACTION, MIN_CORRELATED_PX = 0.8, 1.5


@dataclass(frozen=True, eq=False)
class ImageModel(Model):
    """The model of an image; `Foil.bending[0]` moves probe and detector across the band.

    Attributes
    ----------
    detector : float
        Semi-angle of the detector, rad.
    expected_gain : float
        Factor on the simulated contrast, as the darkness of the lines gives it.
    """

    detector: float = 0.0
    expected_gain: float = 1.0

    settings: ClassVar[dict[str, tuple[float, float, float]]] = {
        "elastic": (0.04, 0.85, 1.15),
        "absorptive": (0.15, 0.6, 1.6),
        "blur": (0.3, 0.02, 1.8),
    }

    @property
    def bending_prior(self) -> tuple[np.ndarray, np.ndarray]:
        sigmas = np.where(self.foil.degrees < 2, BENDING_MRAD, UNEVEN_BENDING_MRAD)
        sigmas[0] = DEVIATION_STEP_MRAD
        return self.foil.bending * (self.foil.degrees > 0), sigmas

    @property
    def gain_limits(self) -> tuple[float, float]:
        # A free gain would fall wherever lines are still missing or misplaced.
        return GAIN_RANGE[0] * self.expected_gain, GAIN_RANGE[1] * self.expected_gain

    @property
    def tilt_from_band(self) -> float:
        """Angle from the middle of the band to that of the disc, towards the Bragg angle, rad."""
        return float(1e-3 * self.foil.bending[0] - self.views.across[0])

    def with_tilt_from_band(self, angle: float) -> Self:
        """Return the model with another `tilt_from_band`."""
        change = 1e3 * (angle - self.tilt_from_band) * (self.foil.degrees == 0)
        return self.with_foil(bending=self.foil.bending + change)

    def with_blur(self, blur: float) -> Self:
        """Return the model with another `Foil.blur`; it keeps its tables of the beams."""
        model = self.with_foil(blur=blur)
        vars(model).update(_beams=self._beams, _view_weights=self._view_weights)
        return model

    def images(self, rays: Rays, intensities: np.ndarray, part: Rays | None = None) -> np.ndarray:
        copies = np.repeat(intensities, len(self._taps[0]), axis=2)
        return super().images(rays, copies, part)

    @cached_property
    def _taps(self) -> tuple[np.ndarray, np.ndarray]:
        """A blur over 3 x 3 px; or over 5 x 5 px, as four such blocks with their middles."""
        if self.foil.blur < MAX_NARROW_BLUR_PX2:
            return shift_taps(np.zeros((1, 2)), self.foil.blur)
        profile = np.append(ive(np.arange(-2, 3), self.foil.blur), 0)
        halves = (profile / profile.sum()).reshape(2, 3)
        blocks = np.einsum("aj,bi->abji", halves, halves).reshape(4, 3, 3)
        return np.array([(-1, -1), (-1, 2), (2, -1), (2, 2)]), blocks.astype(np.float32)

    @cached_property
    def _beams(self) -> Beams:
        # The directions stay the same within the crystal, or the misfit would jump with the tilt.
        radius = self.detector + DETECTOR_RIM_RAD
        first, last = (-self.tilt_from_band + np.array([-radius, radius])) / self.direction_step
        directions = self.direction_step * (np.arange(np.floor(first), np.ceil(last)) + 0.5)
        return strong_beams(self.row, directions, self.foil.elastic, self.foil.absorptive)

    @cached_property
    def _view_weights(self) -> tuple[np.ndarray, np.ndarray]:
        """Each beam counts by the chord along which it passes both aperture and detector."""
        beams, aperture = self._beams, self.views.aperture
        along = (np.arange(N_CHORDS) + 0.5) / N_CHORDS * (aperture + 2 * APERTURE_RIM_RAD)

        def passed(across: np.ndarray, radius: float, softness: float) -> np.ndarray:
            distances = np.hypot(across[..., None] + self.tilt_from_band, along)
            return ndtr((radius - distances) / softness)

        sharp = passed(beams.directions, self.detector, DETECTOR_RIM_RAD)
        wide = passed(beams.directions, self.detector, PLASMON_SIGMA_RAD)
        detected = sharp + self.foil.plasmons * (wide - sharp)
        weights = (passed(beams.incidence, aperture, APERTURE_RIM_RAD) * detected[:, None]).mean(2)
        within = self.detector + DETECTOR_RIM_RAD - np.abs(beams.directions + self.tilt_from_band)
        weights *= np.clip(within / self.direction_step, 0, 1)[:, None]
        return np.zeros(1), weights.reshape(-1, 1).astype(np.float32)


class HighPass(Background):
    """Removes most of what is wider than a line: dirt, and the far strain of missing lines."""

    def __init__(self, views: BandViews, width: float) -> None:
        super().__init__(views)
        self._sigma_px = width / views.step
        self._slow_blurs = [
            ndimage.gaussian_filter1d(np.eye(side, dtype=np.float32), SLOW_NM / views.step, axis=0)
            for side in views.shape
        ]

    def removed(self, images: np.ndarray) -> np.ndarray:
        image = images.reshape(self.shape)
        slow = self._slow_blurs[0] @ image @ self._slow_blurs[1].T
        detail = image - slow
        detail -= BACKGROUND_FRACTION * ndimage.gaussian_filter(detail, self._sigma_px)
        return detail.reshape(images.shape)

    def within(self, rays: Rays) -> Callable[[np.ndarray], np.ndarray]:
        rows, columns = (rays.row_column - rays.corner).T
        down, right = (self._blur_matrix(side) for side in rays.index.shape)

        def blur(images: np.ndarray) -> np.ndarray:
            boxes = np.zeros((len(images), *rays.index.shape), np.float32)
            boxes[:, rows, columns] = images[..., 0]
            return (down @ boxes @ right)[:, rows, columns, None]

        # The contrast is taken to go on beside the rays, and the slow blur removes a little more.
        scale = (1 + BACKGROUND_FRACTION) / 2 / blur(np.ones((1, len(rows), 1)))
        return lambda images: scale * blur(images)

    def _blur_matrix(self, size: int) -> np.ndarray:
        distances = np.subtract.outer(np.arange(size), np.arange(size)) / self._sigma_px
        return (np.exp(-(distances**2) / 2) * (np.abs(distances) < 4)).astype(np.float32)


class ImageMeasurement(Measurement):
    """An image without its background; `line_width` is the scale of that background in nm."""

    excess_factor = 0.1  # with one row, a larger one would hide the missing lines

    def __init__(self, views: BandViews, row: Row) -> None:
        width = float(np.clip(WIDTH_PER_EXTINCTION * row.extinction, *WIDTH_LIMITS_NM))
        self.line_width = max(width, MIN_WIDTH_PX * views.step)
        super().__init__(views, HighPass(views, self.line_width))
        self.data = self.data * views.coverage

    def comparable(self, image: np.ndarray) -> np.ndarray:
        return self.views.coverage * self.background.removed(image / image.mean(axis=0) - 1)


def measure_images(views: Sequence[BandViews], rows: Sequence[Row]) -> list[ImageMeasurement]:
    """Return the measurements of the images of one fit, with common `correlated_positions`."""
    measurements = [ImageMeasurement(*each) for each in zip(views, rows, strict=True)]
    areas = [_correlated_area(each.data.reshape(each.views.shape)) for each in measurements]
    for measurement in measurements:
        measurement.correlated_positions = max(SHARING_FRACTION * fmean(areas), MIN_CORRELATED_PX)
    return measurements


def _correlated_area(image: np.ndarray) -> float:
    """Return the sum of an image's autocorrelation over 3 x 3 px, which is 1 for white noise."""
    sums = ndimage.convolve(image, np.ones((3, 3)))
    return float(np.vdot(image, sums) / (np.vdot(image, image) + 1e-12))


def image_views(
    intensity: np.ndarray, is_fitted: np.ndarray, step: float, aperture: float, row: Row
) -> BandViews:
    """Return an image (H, W) as views, at the usual deviation; the `aperture` is in rad."""
    values = intensity[is_fitted]
    # With an offset the mean may be anything, and only the gain gives the contrast its scale.
    contrast = (intensity - values.mean()) / max(values.mean(), 3 * values.std())
    noise = measure_noise(contrast[None])
    coverage = np.ones(intensity.shape)
    if not is_fitted.all():
        nearest = ndimage.distance_transform_edt(~is_fitted, None, False, True)
        contrast = np.where(
            is_fitted, contrast, ndimage.gaussian_filter(contrast[*nearest], FADE_PX)
        )
        coverage = np.clip(ndimage.distance_transform_edt(is_fitted) / FADE_PX, 0, 1)
    tilt_from_band = row.band_width / 2 + USUAL_W / (row.extinction * row.g_length)
    return BandViews(
        contrast=contrast.reshape(-1, 1).astype(np.float32),
        noise=noise / 2,  # the noise of an amplifier is not white, and this is only its floor
        coverage=coverage.reshape(-1, 1).astype(np.float32),
        shape=intensity.shape,
        step=step,
        normal=row.g[:2] / np.linalg.norm(row.g[:2]),
        slope=np.zeros(2),
        across=np.array([-tilt_from_band]),
        resolution=aperture,
        defocus=0.0,
        aperture=aperture,
    )


def choose_direction_step(row: Row, thickness: float) -> float:
    """Return the `Model.direction_step` for a path of some nm through the foil."""
    fringe = 1 / (row.strong_order * row.g_length * thickness)
    return float(np.clip(STEP_PER_FRINGE * fringe, *STEP_LIMITS_RAD))
