"""The diffraction pattern that an operator keeps beside an image: spots or discs on a camera."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from PIL import Image, ImageDraw
from scipy import ndimage

from hyperspy_stereo.crystal.reflectors import Reflectors

N_BEAMS = 40
BEND_MRAD = 1.0  # by which the selected area tilts to either side
RELATIVE_THICKNESSES = np.array([0.86, 0.95, 1.04, 1.15])  # within the selected area
DIRECTIONS_PER_SPOT, DIRECTIONS_PER_DISC = 3, 7  # along each side of a square grid
N_HALOS = 5  # the strongest beams have one
HALO_WIDTH = 0.7  # 1/nm, of the plasmon scattering around a beam
DIFFUSE_WIDTH = 7.0  # 1/nm, of the thermal scattering
N_KIKUCHI_LINES = 16
KIKUCHI_WIDTH = 0.2  # 1/nm
STOP_RADIUS = 1.3  # 1/nm, of the tip; the rod is half as wide
MAX_SATURATED = 0.015  # fraction of the pixels, beyond which the operator exposes less
WHITE = 4095


@dataclass(frozen=True)
class Exposure:
    """How a pattern is recorded."""

    shape: tuple[int, int] = (320, 320)
    pixel_size: float = 0.11  # 1/nm
    offset: tuple[float, float] = (0.0, 0.0)  # of the direct beam from the middle, px
    convergence_mrad: float = 0.5
    blur_px: float = 1.0
    ellipticity: float = 0.0  # relative, of the projector lens
    thickness_nm: float = 150.0
    diffuse_fraction: float = 0.5  # of the electrons
    electrons: float = 3e6
    overexposure: float = 1.0  # the brightest pixel over the level of saturation
    gamma: float = 1.0
    stop_azimuth_deg: float | None = None  # of the rod of a beam stop
    is_negative: bool = False
    has_scale_bar: bool = False

    @property
    def direct_beam(self) -> np.ndarray:
        """Column and row of the direct beam."""
        return (np.array(self.shape[::-1]) - 1) / 2 + self.offset


def simulate_spot_pattern(
    reflectors: Reflectors, matrix: np.ndarray, exposure: Exposure, rng: np.random.Generator
) -> np.ndarray:
    """Return the pattern of a crystal that `matrix` (3, 3) takes to the frame of the camera.

    The beams are dynamical. The diffuse background and its Kikuchi lines are only drawn.
    """
    rows, columns = np.indices(exposure.shape)
    x = (columns - exposure.direct_beam[0]) * exposure.pixel_size * (1 + exposure.ellipticity)
    y = (rows - exposure.direct_beam[1]) * exposure.pixel_size
    x, y = x.astype(np.float32), y.astype(np.float32)

    centres, intensities = _diffract(reflectors, matrix, exposure)
    radius = max(1e-3 * exposure.convergence_mrad / reflectors.wavelength, exposure.pixel_size)
    elastic = _draw_discs(x, y, centres, intensities, radius, exposure.pixel_size)
    diffuse = _draw_halos(x, y, centres, intensities.mean(axis=(1, 2)), radius)
    diffuse *= _draw_kikuchi_lines(x, y, reflectors, matrix)
    pattern = (1 - exposure.diffuse_fraction) * elastic / elastic.sum()
    pattern += exposure.diffuse_fraction * diffuse / diffuse.sum()
    if exposure.stop_azimuth_deg is not None:
        miss_x, miss_y = rng.uniform(-0.3, 0.3, 2) * STOP_RADIUS
        pattern[_is_behind_stop(x - miss_x, y - miss_y, exposure.stop_azimuth_deg)] = 0
    return _record(pattern, exposure, rng)


def _diffract(
    reflectors: Reflectors, matrix: np.ndarray, exposure: Exposure
) -> tuple[np.ndarray, np.ndarray]:
    """Return the beams (n, 2) in 1/nm, and their intensities (n, m, m) over the incident cone."""
    excitation_errors = reflectors.line_offsets(matrix) * reflectors.lengths
    strongest = np.argsort(np.abs(excitation_errors) / reflectors.elastic)[: N_BEAMS - 1]
    hkl = np.vstack([(0, 0, 0), reflectors.hkl[strongest]])
    vectors = hkl @ reflectors.crystal.reciprocal @ matrix.T

    is_disc = exposure.convergence_mrad > BEND_MRAD
    side = DIRECTIONS_PER_DISC if is_disc else DIRECTIONS_PER_SPOT
    tilts = 1e-3 * max(exposure.convergence_mrad, BEND_MRAD) * np.linspace(-1, 1, side)
    directions = np.reshape(np.meshgrid(tilts, tilts), (2, -1)).T
    errors = np.append(0, excitation_errors[strongest]) - directions @ vectors[:, :2].T

    differences = tuple(np.moveaxis(hkl[:, None] - hkl, -1, 0))
    structure = reflectors.elastic_table[differences] / 2 + errors[..., None] * np.eye(len(hkl))
    levels, waves = np.linalg.eigh(structure)
    absorption = (waves.conj() * (reflectors.absorptive_table[differences] @ waves)).sum(axis=1)
    rates = 2j * np.pi * levels - np.pi * absorption.real
    propagated = np.exp(rates[..., None] * exposure.thickness_nm * RELATIVE_THICKNESSES)
    amplitudes = waves @ (waves[:, 0, :, None].conj() * propagated)
    intensities = (np.abs(amplitudes) ** 2).mean(axis=2).T.reshape(-1, side, side)
    return vectors[:, :2], intensities if is_disc else intensities.mean((1, 2), keepdims=True)


def _draw_discs(
    x: np.ndarray,
    y: np.ndarray,
    centres: np.ndarray,
    intensities: np.ndarray,
    radius: float,
    pixel_size: float,
) -> np.ndarray:
    pattern = np.zeros(x.shape)
    for (centre_x, centre_y), rocking in zip(centres, intensities, strict=True):
        extent = radius + pixel_size
        box = np.ix_(np.abs(y[:, 0] - centre_y) < extent, np.abs(x[0] - centre_x) < extent)
        offsets = np.array([y[box] - centre_y, x[box] - centre_x])
        aperture = np.clip((radius - np.hypot(*offsets)) / pixel_size + 0.5, 0, 1)
        on_grid = (offsets / radius + 1) * (len(rocking) - 1) / 2
        inside = ndimage.map_coordinates(rocking, on_grid, order=1, mode="nearest")
        pattern[box] += aperture * inside
    return pattern


def _draw_halos(
    x: np.ndarray, y: np.ndarray, centres: np.ndarray, intensities: np.ndarray, radius: float
) -> np.ndarray:
    pattern = np.zeros(x.shape, np.float32)
    for beam in np.argsort(-intensities)[:N_HALOS]:
        centre_x, centre_y = centres[beam].tolist()
        squared = (x - centre_x) ** 2 + (y - centre_y) ** 2
        for width in (HALO_WIDTH + radius, DIFFUSE_WIDTH):
            pattern += float(intensities[beam]) * (width / (width**2 + squared)) ** 2
    return pattern


def _draw_kikuchi_lines(
    x: np.ndarray, y: np.ndarray, reflectors: Reflectors, matrix: np.ndarray
) -> np.ndarray:
    """Return a factor for the background; the nearer line of each pair is the dark one."""
    offsets = reflectors.line_offsets(matrix) / reflectors.wavelength
    strengths = reflectors.elastic / reflectors.elastic.max() * (np.abs(offsets) < x.max())
    factor = np.ones(x.shape, np.float32)
    for line in np.argsort(-strengths)[:N_KIKUCHI_LINES]:
        cosine, sine, lean = (matrix @ reflectors.vectors[line] / reflectors.lengths[line]).tolist()
        distance = (x * cosine + y * sine - float(offsets[line])) / KIKUCHI_WIDTH
        contrast = float(strengths[line]) * (1.5 if lean > 0 else -0.5)
        factor *= 1 + contrast / (1 + distance**2)
    return factor


def _is_behind_stop(x: np.ndarray, y: np.ndarray, azimuth_deg: float) -> np.ndarray:
    along_rod = (x + 1j * y) * np.exp(-1j * np.radians(azimuth_deg))
    is_rod = (along_rod.real > 0) & (np.abs(along_rod.imag) < STOP_RADIUS / 2)
    return is_rod | (np.abs(along_rod) < STOP_RADIUS)


def _record(pattern: np.ndarray, exposure: Exposure, rng: np.random.Generator) -> np.ndarray:
    counts = rng.poisson(exposure.electrons * ndimage.gaussian_filter(pattern, exposure.blur_px))
    white = max(counts.max() / exposure.overexposure, np.quantile(counts, 1 - MAX_SATURATED))
    grey = np.minimum(counts / white, 1) ** exposure.gamma
    if exposure.has_scale_bar:
        height, width = exposure.shape
        overlay = Image.new("L", (width, height))
        pen = ImageDraw.Draw(overlay)
        pen.rectangle((12, height - 16, 12 + 5 / exposure.pixel_size, height - 12), fill=255)
        pen.text((12, height - 30), "5.0 1/nm", fill=255)
        grey = np.maximum(grey, np.asarray(overlay) / 255)
    return np.rint(WHITE * (1 - grey if exposure.is_negative else grey)).astype(np.uint16)
