"""What tells the carrier of lattice fringes from that of a regular specimen, such as a wall.

The planes of the lattice are a hundred times closer than anything in the image. So an unsteady
probe changes the phase of their fringes from row to row, and a small defocus makes that phase
advance quickly across the Kikuchi band. Its advance along the band proves nothing: a specimen has
that by parallax, but fringes have it too, by astigmatism.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import fft

from hyperspy_stereo.scan.fringes.carrier import Carrier
from hyperspy_stereo.scan.fringes.separation import fit_quadratures

# These were chosen on the development halves of the scans with fringes and of the regular ones.
MAX_JUMPING_COHERENCE = 0.85  # specimens have 0.93 or more
MIN_CYCLES_ACROSS = 2.5  # per disc radius; the dynamical contrast of specimens gives up to 2
# A carrier that is finer than the images of lines needs fewer cycles.
MAX_FINE_SLOWNESS, MIN_CYCLES_IF_FINE = 0.01, 1.5
MAX_WAVE_SLOWNESS = 0.5  # a slower carrier fits any shading of a tile
NOISE_MEDIANS = 4.0  # of a power spectrum, which are subtracted from it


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
