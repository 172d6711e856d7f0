"""The part of the cleaning that concerns lattice fringes: whether a scan has any, and which."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from scipy import fft, ndimage

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.threads import in_threads, one_blas_thread
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.bands.in_pattern import find_bands
from hyperspy_stereo.scan.cleaning.disc_frames import DiscFrames
from hyperspy_stereo.scan.cleaning.ellipse import disc_radii
from hyperspy_stereo.scan.cleaning.positions import SWITCH_OFF
from hyperspy_stereo.scan.cleaning.record import CleanScan, Fringes
from hyperspy_stereo.scan.dead_pixels import lost_frames
from hyperspy_stereo.scan.fringes.carrier import SLOW_SIGMA_PX, Carrier, find_carrier
from hyperspy_stereo.scan.fringes.separation import (
    fit_quadratures,
    fringes_of_wave,
    separate_fringes,
    tiles_of,
)

MIN_SIDE = 24  # positions; in a smaller scan the specimen fits any wave
MIN_STEP_NM = 0.25  # with finer steps, the lattice is what a scan is meant to show
MIN_BRIGHTNESS = 0.2  # of a bin that is used, relative to the bright part of the disc
SAMPLED_TILES = 3  # along each side of the scan
# A scan has fringes if this fraction of the sampled tiles has a carrier with such a margin, and
# with such a contrast: the rms of a bin, relative to its mean.
MIN_TILE_FRACTION, MIN_MARGIN, MIN_CONTRAST = 0.2, 0.15, 0.015
SLOWNESS_TOLERANCE = 0.2  # by which the carrier of one tile may be slower than that of the scan
MAX_SAFE_SLOWNESS = 0.3  # a slower moire is removed only in part
# Principal components, and the positions that they are taken from.
TO_RECOGNISE, TO_SEPARATE = (32, 2**11), (64, 2**13)
KEPT_POWER = 0.99  # fraction of the fringes that their stored patterns contain
# These were chosen on the development halves of the scans with fringes and of the regular ones.
MAX_JUMPING_COHERENCE = 0.85  # specimens have 0.93 or more
MIN_CYCLES_ACROSS = 2.5  # per disc radius; the dynamical contrast of specimens gives up to 2
# A carrier that is finer than the images of lines needs fewer cycles.
MAX_FINE_SLOWNESS, MIN_CYCLES_IF_FINE = 0.01, 1.5
MAX_WAVE_SLOWNESS = 0.5  # a slower carrier fits any shading of a tile
NOISE_MEDIANS = 4.0  # of a power spectrum, which are subtracted from it


@dataclass(frozen=True, eq=False)
class _Components:
    """The principal components of some patterns, each bin divided by its shot noise."""

    mean: np.ndarray  # (h, w), as read
    noise: np.ndarray  # (h, w); 0 for bins that are not used
    vectors: np.ndarray  # (K, h, w)

    @classmethod
    def of(cls, tiles: np.ndarray, noise: np.ndarray, number: int, n_positions: int) -> _Components:
        """Find them in some of the patterns of tiles (n, ny, nx, h, w)."""
        patterns = tiles.reshape(-1, *noise.shape)
        # Positions on a grid could all have one phase of the fringes.
        rng = np.random.default_rng(0)
        samples = patterns[rng.permutation(len(patterns))[:n_positions]].astype(np.float32)
        mean = samples.mean(axis=0)
        samples -= mean
        samples *= _inverse(noise)
        samples = samples.reshape(len(samples), -1)
        # Subspace iteration: only the space that the vectors span matters.
        vectors = rng.standard_normal((noise.size, number), np.float32)
        for _ in range(3):
            vectors, _ = np.linalg.qr(samples.T @ (samples @ vectors))
        return cls(mean, noise, vectors.T.reshape(-1, *noise.shape))

    @property
    def weights(self) -> np.ndarray:
        """What patterns are multiplied with (h, w, K) to give the components."""
        return np.moveaxis(self.vectors * _inverse(self.noise), 0, 2)


@one_blas_thread()
def find_fringes(frames: DiscFrames, step_nm: float | None) -> Fringes | None:
    """Return the lattice fringes of a scan; None if it has none, or too faint ones to matter."""
    shape = frames.stack.shape[:2]
    resolves_lattice = step_nm is not None and step_nm < MIN_STEP_NM
    if resolves_lattice or min(shape) < MIN_SIDE:
        return None
    frames.keep_in_memory()
    tiles = np.array([frames.raw_tile(tile) for tile in tiles_of(shape, SAMPLED_TILES)])
    noise = _shot_noise(frames)
    max_slowness = _recognise(tiles, noise, frames)
    if max_slowness is None:
        return None

    components = _Components.of(tiles, noise, *TO_SEPARATE)
    sums = frames.raw_sums(np.dstack([components.weights, noise > 0]))
    images = sums[..., :-1] - np.tensordot(components.mean, components.weights)
    dark = frames.scan.cleaning.dark_level * frames.reader.bin_area[noise > 0].sum()
    is_lost = lost_frames(sums[None, ..., -1] - dark)
    images[is_lost] = 0
    rows, columns = frames.scan.cleaning.in_order(np.indices(shape))
    fringes = separate_fringes(images[rows, columns], max_slowness)[rows, columns]
    fringes[is_lost] = 0
    return _compress(fringes, components, frames) if fringes.any() else None


def warn_of_fringes(scan: CleanScan) -> str:
    """Warn that the fringes of a scan are removed, and return the note for its cleaning."""
    assert scan.fringes is not None
    amplitudes, patterns = scan.fringes
    is_inside = disc_radii(scan.pattern.shape, scan.disc, scan.stretch) < 1
    variance = patterns[is_inside] ** 2 @ np.mean(amplitudes**2, axis=(0, 1))
    contrast = np.sqrt(variance.mean()) / scan.pattern[is_inside].mean()
    note = f"Lattice fringes of {contrast:.0%} make a moiré with the scan, and are removed."
    coarse = ndimage.gaussian_filter(amplitudes, (SLOW_SIGMA_PX, SLOW_SIGMA_PX, 0))
    if np.sum(coarse**2) > MAX_SAFE_SLOWNESS * np.sum(amplitudes**2):
        note += (
            " The moiré is as coarse as the lines, so a part of it remains, and may falsify the "
            "signs of g·b."
        )
    advice = "To avoid the fringes, record with more defocus: 100 nm or more from the foil."
    report_doubt(f"{note} {advice} {SWITCH_OFF}", ImageQualityWarning)
    return note


def _recognise(tiles: np.ndarray, noise: np.ndarray, frames: DiscFrames) -> float | None:
    """Return how slow a carrier of a scan may be; None if its sampled tiles have no fringes."""
    weights = _Components.of(tiles, noise, *TO_RECOGNISE).weights

    def evidence_in(tile: np.ndarray) -> Evidence | None:
        images = np.tensordot(tile, weights)
        carrier = find_carrier(images)
        if carrier.margin < MIN_MARGIN:
            return None
        fringes = fringes_of_wave(images, carrier.followed())
        contrast = np.sqrt(np.sum(fringes**2, axis=2).mean() / np.sum(noise**2))
        mean = frames.correction.applied_to(tile.mean(axis=(0, 1), dtype=np.float32))
        bands = find_bands(mean, frames.disc, frames.dead) if contrast > MIN_CONTRAST else []
        if not bands:
            return None
        patterns = tile * _inverse(noise)
        return measure_evidence(patterns, carrier, bands[0].azimuth, frames.disc.radius)

    by_tile = [each for each in in_threads(evidence_in, tiles) if each is not None]
    if len(by_tile) < MIN_TILE_FRACTION * len(tiles):
        return None
    evidence = Evidence(*np.median(by_tile, axis=0).tolist())
    if evidence.proves_fringes:
        return evidence.slowness + SLOWNESS_TOLERANCE
    if evidence.is_wave:
        report_doubt(
            "The scan shows regular stripes, which are taken for the specimen's and left as they "
            "are. If it has no wall or lamellae, they may be a moiré of the lattice, which "
            "changes entirely if you change the scan step by one per cent.",
            ImageQualityWarning,
        )
    return None


def _shot_noise(frames: DiscFrames) -> np.ndarray:
    """Return the root (h, w) of the mean counts of each bin of the disc, and 0 for the others."""
    level = frames.reader.binned(frames.scan.pattern)
    is_used = frames.reader.binned(~frames.is_needed) == 0
    is_used &= level > MIN_BRIGHTNESS * max(np.quantile(level, 0.9), 0)
    return np.sqrt(np.where(is_used, level, 0), dtype=np.float32)


def _inverse(noise: np.ndarray) -> np.ndarray:
    return np.divide(1, noise, out=np.zeros_like(noise), where=noise > 0)


def _compress(fringes: np.ndarray, components: _Components, frames: DiscFrames) -> Fringes:
    """Express the fringes (Ny, Nx, K) of the components by few patterns on the detector."""
    samples = fringes.reshape(-1, fringes.shape[2])
    power, mixtures = np.linalg.eigh(samples.T @ samples)
    mixtures = mixtures[:, np.cumsum(power) > (1 - KEPT_POWER) * power.sum()]
    reader = frames.reader
    per_pixel = components.vectors * components.noise / reader.bin_area
    binned = np.tensordot(per_pixel, mixtures, (0, 0))
    bins = [np.arange(len(side)) // reader.binning for side in (reader.rows, reader.columns)]
    patterns = np.zeros((*frames.stack.shape[2:], mixtures.shape[1]), np.float32)
    patterns[np.ix_(reader.rows, reader.columns)] = binned[np.ix_(*bins)]
    return Fringes(fringes @ mixtures, patterns)


# What tells the carrier of lattice fringes from that of a regular specimen, such as a wall. The
# planes of the lattice are a hundred times closer than anything in the image. So an unsteady probe
# changes the phase of their fringes from row to row, and a small defocus makes that phase advance
# quickly across the Kikuchi band. Its advance along the band proves nothing: a specimen has that by
# parallax, but fringes have it too, by astigmatism.


class Evidence(NamedTuple):
    """How the phase of a carrier runs from row to row, and over the detector."""

    row_coherence: float  # 1 if it advances evenly
    cycles_across: float  # across the Kikuchi band, per disc radius
    slowness: float  # see `Carrier`

    @property
    def is_wave(self) -> bool:
        """Whether the carrier repeats often enough to be anything regular."""
        return self.slowness < MAX_WAVE_SLOWNESS

    @property
    def proves_fringes(self) -> bool:
        """Whether no specimen has such a carrier."""
        jumps = self.is_wave and self.row_coherence < MAX_JUMPING_COHERENCE
        is_fine = self.slowness < MAX_FINE_SLOWNESS
        return jumps or self.cycles_across > (MIN_CYCLES_IF_FINE if is_fine else MIN_CYCLES_ACROSS)


def measure_evidence(
    patterns: np.ndarray, carrier: Carrier, band_azimuth: float, disc_radius: float
) -> Evidence:
    """Measure the carrier of patterns (ny, nx, h, w) with equal noise; units are degrees and px."""
    by_row = carrier.wave[:, 0] * (carrier.signal * carrier.wave.conj()).mean(axis=1)
    advances = by_row[1:] * by_row[:-1].conj()
    row_coherence = abs(advances.sum()) / np.abs(advances).sum()

    cosine, sine = fit_quadratures(patterns.reshape(*carrier.wave.shape, -1), carrier.followed())
    pattern = (cosine + 1j * sine).reshape(patterns.shape[2:])
    side = 2 * max(pattern.shape) + 1
    power = np.abs(fft.fft2(pattern, (side, side))) ** 2
    power = np.maximum(power - NOISE_MEDIANS * np.median(power), 1e-30)
    cycles, azimuth = disc_radius * fft.fftfreq(side), np.radians(band_azimuth)
    across = cycles[:, None] * np.cos(azimuth) - cycles * np.sin(azimuth)
    return Evidence(float(row_coherence), abs(np.average(across, weights=power)), carrier.slowness)
