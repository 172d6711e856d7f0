"""Whether the detector is mirrored against a scan that has a Kikuchi band.

Parallax along the band gives the rotation for either flip. Across the band the two disagree in the
sense of the motion. There the contrast of a dislocation changes from row to row, but dirt and the
faint images far from the band stay, and move by the defocus.
"""

from __future__ import annotations

import numpy as np
from scipy import fft, ndimage

from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.dead_pixels import without_lost_frames
from hyperspy_stereo.scan.detectors import incidence_of
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.light_field import light_field_masks
from hyperspy_stereo.scan.parallax import BLUR_PX, contrast_of_views, part_with_most_contrast
from hyperspy_stereo.scan.projection import project

DEPTH_OFFSETS_PX = (-1.2, 0.0, 1.2)  # at the rim: the two faces of a usual foil, and its middle
MIN_ROW_DISTANCE = 0.3  # disc radii; nearer rows share electrons, and hardly move
CLEAR_OF_BAND_MRAD = 8.0  # beyond it no row shows a line bright, which would reverse the evidence
BLOCK_PX = 12
MIN_BLOCKS = 9
MIN_SIGNIFICANCE = 4.0  # standard errors of the mean over the blocks


def measure_flip(
    patterns: np.ndarray,
    disc: Disc,
    band: tuple[float, float],
    azimuth_in_scan: float,
    depth: float,
    convergence_angle: float,
    descan: np.ndarray | None,
    dead: np.ndarray | None,
) -> bool | None:
    """Return whether the detector is mirrored; None if the scan does not show it.

    `band` is the azimuth of the band on the detector in degrees, and its middle in px. For
    `azimuth_in_scan` and `depth` see `flip_evidence`; the convergence angle is in mrad.
    """
    masks, grid = light_field_masks(disc, patterns.shape[2:], *band, convergence_angle, dead)
    if len(masks) < 2:
        return None
    views = without_lost_frames(np.asarray(project(patterns, masks, descan)))
    cos, sin = np.cos(np.radians(band[0])), np.sin(np.radians(band[0]))
    incidence = incidence_of(masks, disc) @ np.array([[cos, -sin], [sin, cos]]) / disc.radius
    from_band = (incidence[:, 1] - band[1] / disc.radius) * convergence_angle
    evidence = flip_evidence(views, grid[:, 0], incidence, from_band, azimuth_in_scan, depth)
    return evidence < 0 if abs(evidence) > MIN_SIGNIFICANCE else None


def flip_evidence(
    views: np.ndarray,
    rows: np.ndarray,
    incidence: np.ndarray,
    from_band: np.ndarray,
    azimuth: float,
    depth: float,
) -> float:
    """Return by how many standard errors the rows agree better if the detector is not mirrored.

    Parameters
    ----------
    views : (V, Ny, Nx) ndarray
        Counts of a light field.
    rows : (V,) int ndarray
        Row of each view.
    incidence : (V, 2) ndarray
        Position of each view on the detector, along and across the band, in disc radii.
    from_band : (V,) ndarray
        Distance of each view from the middle of the band, mrad.
    azimuth : float
        Direction of the band in the scan, degrees.
    depth : float
        Parallax of the specimen at the rim of the disc, px; positive beyond the focus.
    """
    views = part_with_most_contrast(views)
    shape = views.shape[1:]
    blocks = np.indices(shape) // BLOCK_PX
    blocks = blocks[0] * (blocks[1].max() + 1) + blocks[1]
    if np.prod(np.array(shape) // BLOCK_PX) < MIN_BLOCKS:
        return 0.0

    ky, kx = np.meshgrid(fft.fftfreq(shape[0]), fft.rfftfreq(shape[1]), indexing="ij")
    k = (2 * np.pi * (kx + 1j * ky) * np.exp(-1j * np.radians(azimuth))).astype(np.complex64)
    spectra = fft.rfft2(contrast_of_views(views)) * np.exp(-0.5 * (BLUR_PX * np.abs(k)) ** 2)
    weights = (rows == np.unique(rows)[:, None]) * views.mean(axis=(1, 2), dtype=np.float32)
    weights /= np.maximum(weights.sum(axis=1, keepdims=True), 1e-30)
    along, across = incidence[:, 0].astype(np.float32), weights @ incidence[:, 1]
    is_clear = np.abs(weights @ from_band) > CLEAR_OF_BAND_MRAD
    pairs = (np.abs(across[:, None] - across) > MIN_ROW_DISTANCE) * (
        1.0 + np.outer(is_clear, is_clear)
    )

    def preference_at(offset: float) -> np.ndarray:
        preference = np.zeros(shape)
        shifted = spectra * _phase_ramps(np.float32(depth + offset) * along, k.real)
        by_row = np.tensordot(weights, shifted, 1)
        for sense in (1, -1):
            ramps = _phase_ramps(sense * (depth + offset) * across, k.imag)
            images = fft.irfft2(by_row * ramps, shape)
            images /= np.maximum(images.std(axis=(1, 2), keepdims=True), 1e-30)
            preference += sense * (np.tensordot(pairs, images, 1) * images).sum(axis=0)
        return preference

    preference = np.sum(in_threads(preference_at, DEPTH_OFFSETS_PX), axis=0)
    by_block = ndimage.sum_labels(preference, blocks, np.unique(blocks))
    return float(by_block.mean() / (by_block.std(ddof=1) + 1e-30) * np.sqrt(len(by_block)))


def _phase_ramps(shifts: np.ndarray, k: np.ndarray) -> np.ndarray:
    """Return the factors (n, ky, kx) that move images by `shifts` (n,) along wave numbers `k`."""
    phase = shifts[:, None, None].astype(np.float32) * k
    return np.cos(phase) - 1j * np.sin(phase)  # the complex exponential is not vectorised
