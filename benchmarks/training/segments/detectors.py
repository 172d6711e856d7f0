"""Random segmented detectors and pairs of slits: as their user states them, and as they are."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import numpy as np

from benchmarks.training.segments.scenes import DISC_SCENE_RADIUS, Scene
from hyperspy_stereo.engines.light_field.segments.apertures import (
    DIRECTIONS,
    bin_apertures,
    is_in_ellipses,
    is_in_sectors,
)
from hyperspy_stereo.scan.slit import SETTINGS as SLITS

SLIT_FRACTION = 0.15
SLIT_FROM_BAND_MRAD = 9.5, 3.5  # mean and standard deviation, from the middle of the band
# Rings and sectors in each ring, and their probabilities.
LAYOUTS = {
    (4, 4): 0.32,
    (3, 4): 0.06,
    (2, 4): 0.1,
    (1, 4): 0.22,
    (2, 8): 0.22,
    (1, 8): 0.04,
    (1, 6): 0.01,
    (3, 8): 0.01,
    (1, 2): 0.02,
}
HOLE_FRACTION, HOLE_RADII = 0.25, (0.1, 0.5)  # relative to the detector
UNMATCHED_FRACTION, DETECTOR_RADII = 0.35, (0.7, 1.35)  # relative to the disc
OFF_CENTRE_FRACTION, OFF_CENTRE_SIGMA = 0.3, 0.06  # disc radii
RADIUS_ERROR = 0.02  # relative
BAND_ERRORS_DEG = 2.5, 7.0  # standard deviations: of most users, and of one in five
MIN_AREA = 0.004  # fraction of the probe; a segment with less is left out


@dataclass(frozen=True)
class Detector:
    """A detector in the frame in which its user takes the band to run along x."""

    collects: Callable[[np.ndarray], np.ndarray]  # which complex directions each segment has
    is_virtual: bool
    rotation: complex = 1 + 0j  # from the user's frame to that of the scene, with a wrong radius
    centre: complex = 0j  # in the disc

    def sum_images(self, scene: Scene, row_gains: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Return the images (S, H, W) of a disc scene, and the apertures that the user states.

        The images are fractions of the electrons in the disc. Each row of the scene has a gain.
        """
        apertures = bin_apertures(self.collects(DIRECTIONS))
        directions = DISC_SCENE_RADIUS * DIRECTIONS
        is_collected = self.collects((directions - self.centre) / self.rotation)
        along = _interpolation(directions.real[0], scene.incidence[0, :, 0])
        across = _interpolation(directions.imag[:, 0], scene.incidence[:, 0, 1])

        # The rim is sharp, so directions are interpolated only on their own side of it.
        is_in_disc, is_lit = np.abs(directions) < 1, scene.area > 0.5
        is_beyond = ~is_in_disc & (np.abs(directions.real) < 1)
        weights = np.zeros((len(apertures), *is_lit.shape), np.float32)
        for has_side, is_source in ((is_in_disc, is_lit), (is_beyond, scene.area == 0)):
            coverage = np.maximum(across @ is_source @ along.T, 1e-3)
            weights += across.T @ (is_collected * (has_side / coverage)) @ along * is_source
        weights *= row_gains[:, None] / is_in_disc.sum()
        areas = np.minimum(apertures.sum(axis=(1, 2)), (weights * is_lit).sum(axis=(1, 2)))
        is_used = areas > MIN_AREA
        return np.tensordot(weights[is_used], scene.views), apertures[is_used]


def random_detector(rng: np.random.Generator, scene: Scene) -> Detector:
    """Draw a detector for the disc of a scene."""
    if rng.random() < SLIT_FRACTION:
        return Detector(partial(is_in_ellipses, ellipses=_random_slits(rng, scene)), True)
    band_error = rng.normal(0, rng.choice(BAND_ERRORS_DEG, p=[0.8, 0.2]))
    rotation = np.exp(rng.normal(0, RADIUS_ERROR) + 1j * np.deg2rad(band_error))
    centre = complex(*rng.normal(0, OFF_CENTRE_SIGMA, 2))
    centre *= 1.0 if rng.random() < OFF_CENTRE_FRACTION else 0.2
    collects = partial(is_in_sectors, sectors=_random_sectors(rng))
    return Detector(collects, False, complex(rotation), centre)


def _random_sectors(rng: np.random.Generator) -> np.ndarray:
    n_rings, n_sectors = list(LAYOUTS)[rng.choice(len(LAYOUTS), p=list(LAYOUTS.values()))]
    hole = rng.uniform(*HOLE_RADII) if rng.random() < HOLE_FRACTION else 0.0
    radii = np.linspace(hole, 1, n_rings + 1)
    if rng.random() < UNMATCHED_FRACTION:
        radii = rng.uniform(*DETECTOR_RADII) * radii ** rng.uniform(0.75, 1.15)
    width, first = 360 / n_sectors, rng.uniform(0, 360)
    ring, sector = np.divmod(np.arange(n_rings * n_sectors), n_sectors)
    widths = np.full(len(ring), width)
    if n_sectors == 2:  # halves or opposite quadrants, roughly along the band
        first = rng.normal(0, 20)
        widths /= rng.choice([1, 2])
    return np.column_stack([first + sector * width, widths, radii[ring], radii[ring + 1]])


def _random_slits(rng: np.random.Generator, scene: Scene) -> np.ndarray:
    """Draw the pair of `virtual_stereo`, mostly beside the band, where lines show best."""
    half_length = SLITS.half_length if rng.random() < 0.85 else rng.uniform(0.18, 0.42)
    half_width = rng.choice([*SLITS.half_widths, half_length], p=[0.3, 0.45, 0.25])
    from_band = rng.choice([-1, 1]) * rng.normal(*SLIT_FROM_BAND_MRAD) / scene.convergence_angle
    y = np.clip(scene.band_centre + from_band, half_length - 0.9, 0.9 - half_length)
    x = np.sqrt((1 - half_length) ** 2 - y**2)
    return np.array([[x, y, half_length, half_width], [-x, y, half_length, half_width]])


def _interpolation(positions: np.ndarray, knots: np.ndarray) -> np.ndarray:
    """Return the linear weights (positions, knots) of even knots."""
    distance = np.abs(positions[:, None] - knots) / (knots[1] - knots[0])
    return np.maximum(1 - distance, 0).astype(np.float32)
