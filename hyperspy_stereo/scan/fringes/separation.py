"""Separates lattice fringes from the images of a scan, tile by tile.

The fringes of an image are its carrier times an envelope. That changes with thickness, height and
strain, and is estimated by a Wiener filter: only what stands out of the noise is taken.
"""

from __future__ import annotations

import numpy as np
from scipy import fft, ndimage

from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.cleaning.blocks import Area
from hyperspy_stereo.scan.fringes.carrier import blur_tile, find_carrier

TILE_PX = 32
# Of the carriers in a tile, once the scan is known to have fringes. The first is that of g. Another
# one, of the second order or of a crossing band, must stand out by itself.
MIN_MARGINS = 0.04, 0.25
PROTECTED_SIGMA_PX = 1.8  # what such a blur leaves is mostly the specimen, and is not fitted
N_ENVELOPES = 16  # complex patterns in one tile
ENVELOPE_SIGMA_PX = 1.5  # of the blur after which these patterns are chosen
MAX_ENVELOPE_FREQUENCY = 0.3  # cycles per px
MIN_POWER = 2.2  # of a frequency of an envelope, relative to its background
# Up to about this frequency in cycles per px, the specimen's own power counts so many times.
SPECIMEN_FREQUENCY, SPECIMEN_FACTOR = 0.3, 1.5
SPECTRUM_SIGMA = 1.2  # frequencies over which a power is averaged
PADDING_PX = 8  # keeps an envelope from wrapping around its tile
N_ITERATIONS = 6


def tiles_of(shape: tuple[int, ...], max_per_side: int | None = None) -> list[Area]:
    """Return tiles that cover a scan and overlap by half, or fewer that are spread over it."""
    sides = []
    for size in shape[:2]:
        last_start = max(size - TILE_PX, 0)
        number = min(int(np.ceil(2 * last_start / TILE_PX)) + 1, max_per_side or size)
        starts = np.linspace(0, last_start, number).round().astype(int).tolist()
        sides.append([slice(start, min(start + TILE_PX, size)) for start in starts])
    return [(rows, columns) for rows in sides[0] for columns in sides[1]]


def separate_fringes(images: np.ndarray, max_slowness: float) -> np.ndarray:
    """Return the fringes in images (Ny, Nx, K) of equal noise; see `Carrier.slowness`."""

    def separate_tile(tile: Area) -> np.ndarray:
        fringes = np.zeros_like(images[tile])
        for min_margin in MIN_MARGINS:
            residual = images[tile] - fringes
            carrier = find_carrier(residual, max_slowness)
            if carrier.margin < min_margin:
                break
            fringes += fringes_of_wave(residual, carrier.followed())
        return fringes

    tiles = tiles_of(images.shape)
    along_y, along_x = (np.hanning(side.stop - side.start + 2)[1:-1] for side in tiles[0])
    window = np.outer(along_y, along_x)[..., None].astype(np.float32)
    total = np.zeros_like(images)
    weight = np.zeros_like(images[..., :1])
    for tile, fringes in zip(tiles, in_threads(separate_tile, tiles), strict=True):
        total[tile] += window * fringes
        weight[tile] += window
    return total / weight


def fringes_of_wave(images: np.ndarray, wave: np.ndarray) -> np.ndarray:
    """Return the part of a tile's images (ny, nx, K) that is a `wave` times an envelope."""
    even_part = np.dstack([wave.real, wave.imag]) @ fit_quadratures(images, wave)
    return even_part + _with_varying_envelope(images - even_part, wave)


def fit_quadratures(images: np.ndarray, wave: np.ndarray) -> np.ndarray:
    """Fit cosine and sine (2, K) to each image, by the detail in which the specimen shows least."""
    design = _detail(np.dstack([wave.real, wave.imag])).reshape(wave.size, 2)
    return np.linalg.pinv(design) @ _detail(images).reshape(wave.size, -1)


def _with_varying_envelope(images: np.ndarray, wave: np.ndarray) -> np.ndarray:
    """Return the wave times those frequencies of its envelopes that exceed the background."""
    n_rows, n_columns = wave.shape
    wave = wave[..., None]
    # A few complex patterns contain all of the envelopes, which then stand out more.
    demodulated = _detail(images) * wave.conj()
    smooth = blur_tile(demodulated, ENVELOPE_SIGMA_PX).reshape(wave.size, -1)
    patterns = np.linalg.eigh(smooth.conj().T @ smooth)[1][:, -N_ENVELOPES:]
    gain = _wiener_gain(demodulated, patterns, wave)
    # Demodulation gives half of an envelope; with this factor, the passes converge to the gain.
    factor = 2 * gain / (1 + gain)

    # Each pass restores more of what the protection of the specimen's contrast has hidden.
    fringes = np.zeros_like(images)
    spectra = np.zeros(gain.shape, np.complex64)
    for _ in range(N_ITERATIONS):
        residual = _detail(images - fringes) @ patterns * wave.conj()
        spectra = factor * (spectra + _padded_spectra(residual))
        envelopes = fft.ifft2(spectra, axes=(0, 1))[:n_rows, :n_columns]
        fringes = ((envelopes * wave) @ patterns.conj().T).real
    return fringes


def _wiener_gain(demodulated: np.ndarray, patterns: np.ndarray, wave: np.ndarray) -> np.ndarray:
    """Return the fraction of each frequency of each envelope that belongs to the fringes."""
    power = _smooth_power(demodulated @ patterns)
    noise = np.median(power, axis=(0, 1))
    frequency = np.hypot(fft.fftfreq(power.shape[0])[:, None], fft.fftfreq(power.shape[1]))

    # Fringes run through a complex pattern in one sense, and the specimen's contrast in both: so
    # the conjugate patterns show the specimen. That counts where the wave has moved its spectrum.
    of_wave = np.abs(_padded_spectra(wave.conj())[..., 0]) ** 2
    of_specimen = np.exp(-0.5 * (frequency / SPECIMEN_FREQUENCY) ** 4)
    overlap = fft.ifft2(fft.fft2(of_wave / of_wave.sum()) * fft.fft2(of_specimen)).real
    specimen = overlap[..., None] ** 2 * _smooth_power(demodulated @ patterns.conj())

    background = np.maximum(noise, SPECIMEN_FACTOR * specimen)
    gain = np.maximum(1 - MIN_POWER * background / (power + 1e-20), 0)
    gain[frequency > MAX_ENVELOPE_FREQUENCY] = 0
    return gain.astype(np.float32)


def _padded_spectra(images: np.ndarray) -> np.ndarray:
    return fft.fft2(images, [side + PADDING_PX for side in images.shape[:2]], axes=(0, 1))


def _smooth_power(images: np.ndarray) -> np.ndarray:
    power = np.abs(_padded_spectra(images)) ** 2
    return ndimage.gaussian_filter(power, (SPECTRUM_SIGMA, SPECTRUM_SIGMA, 0), mode="wrap")


def _detail(images: np.ndarray) -> np.ndarray:
    return images - blur_tile(images, PROTECTED_SIGMA_PX)
