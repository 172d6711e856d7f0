"""What the images of segments have in common, as a Gaussian model of the light field.

At each spatial frequency, the contrast in a row of the disc is a mean plus a slope along the
Kikuchi band; the slope contains the parallax. A segment adds up parts of many rows, each displaced
by the defocus. The covariance of the rows then gives the likelihood of a defocus, and the Wiener
filter from the segments to the rows. That filter spares the U-Net from learning each detector.

The constants are rounded from the covariance of simulated foils. They only shape the input of the
U-Net, which has to be trained again if they change.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property

import numpy as np

from hyperspy_stereo.engines.light_field.segments.apertures import CELL_CENTRES, aperture_centroids
from hyperspy_stereo.scan.light_field import ROW_KNOTS, row_pitch

# Lines show most strongly just beyond both edges of the band.
EDGE_MRAD, EDGE_SIGMA_MRAD, CORRELATION_MRAD = 8.0, 5.0, 3.0
# Relative variances: at these edges, in any row, and of amorphous texture, which all rows share.
EDGE_VARIANCE, ROW_VARIANCE, TEXTURE_VARIANCE = 0.4, 0.04, 0.025
# The power of the contrast falls with the square of the frequency, in cycles per px.
POWER_SCALE, MIN_FREQUENCY = 1.2e-3, 0.08
# Variance of a slope relative to that of the mean: by bands that cross, and by the parallax.
MIN_SLOPE_VARIANCE, DEPTH_SIGMA_PX = 0.35, 0.7
MODEL_ERROR = 0.03  # fraction of a segment's power that counts as noise


@dataclass(frozen=True, eq=False)
class SegmentModel:
    """Some detectors in a disc whose Kikuchi band runs along x.

    Attributes
    ----------
    apertures : (S, N_CELLS, N_CELLS) ndarray
        Fraction of the probe that each detector collects in each cell of the disc.
    noise : (S,) ndarray
        Standard deviation of the noise in the contrast of each image.
    convergence_angle : float
        Semi-angle of the disc, mrad.
    band_centre : float
        y of the middle of the band, disc radii.
    defocus : float
        Depth of the specimen below the focus, px of parallax at the rim of the disc.
    """

    apertures: np.ndarray
    noise: np.ndarray
    convergence_angle: float
    band_centre: float = 0.0
    defocus: float = 0.0

    @cached_property
    def areas(self) -> np.ndarray:
        """Fraction (S,) of the probe that each detector collects."""
        return self.apertures.sum(axis=(1, 2))

    @cached_property
    def centroids(self) -> np.ndarray:
        """Mean direction (S, 2) of each detector, disc radii."""
        return aperture_centroids(self.apertures)

    @property
    def row_positions(self) -> np.ndarray:
        """y of the rows that the U-Net reads, disc radii."""
        return self.band_centre + row_pitch(self.convergence_angle) * ROW_KNOTS[1:-1]

    def mirrored(self, x: bool, y: bool) -> SegmentModel:
        """Return the model of the disc mirrored along x, y or both."""
        apertures = np.flip(self.apertures, (2,) * x + (1,) * y)
        return replace(self, apertures=apertures, band_centre=(-1) ** y * self.band_centre)

    def row_covariance(self, first: np.ndarray, second: np.ndarray) -> np.ndarray:
        """Return the relative covariance (m, n) of the contrast in rows at m and at n positions."""

        def amplitude(positions: np.ndarray) -> np.ndarray:
            from_edge = np.abs(positions - self.band_centre) * self.convergence_angle - EDGE_MRAD
            at_edge = np.exp(-0.5 * (from_edge / EDGE_SIGMA_MRAD) ** 2)
            return np.sqrt(ROW_VARIANCE + EDGE_VARIANCE * at_edge)

        distance = np.abs(first[:, None] - second) * self.convergence_angle
        covariance = np.outer(amplitude(first), amplitude(second))
        covariance *= np.exp(-distance / CORRELATION_MRAD)
        return (covariance + TEXTURE_VARIANCE).astype(np.float32)

    def relative_variances(self) -> np.ndarray:
        """Return the relative variance (S,) of each detector's contrast, in focus."""
        by_row = self.apertures.sum(axis=2) / self.areas[:, None]
        return (by_row @ self.row_covariance(CELL_CENTRES, CELL_CENTRES) * by_row).sum(axis=1)

    def covariances(self, ky: np.ndarray, kx: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Return relative covariances of the spectra of the images, at frequencies in cycles/px.

        Returns
        -------
        of_images : (len(ky), len(kx), S, S) ndarray
            Covariance among the images as they were recorded, with their noise.
        with_rows : (len(ky), len(kx), S, 2 * N_ROWS) ndarray
            Their covariance with the means, and then with the slopes, of the refocused rows.
        """
        response = self._response(ky, kx)
        slope_variance = MIN_SLOPE_VARIANCE + np.tanh(2 * np.pi * DEPTH_SIGMA_PX * kx) ** 2
        weighted = response.copy()
        weighted[:, :, :, 1] *= slope_variance[:, None, None].astype(np.float32)

        def covariance_with(positions: np.ndarray) -> np.ndarray:
            of_rows = self.row_covariance(CELL_CENTRES, positions)
            return (weighted.reshape(-1, len(of_rows)) @ of_rows).reshape(*response.shape[:3], -1)

        adjoint = response.reshape(*response.shape[:3], -1).conj().swapaxes(-1, -2)
        of_images = covariance_with(CELL_CENTRES) @ adjoint
        power = POWER_SCALE / (ky[:, None] ** 2 + kx**2 + MIN_FREQUENCY**2)
        unexplained = self.noise**2 / power[..., None] + MODEL_ERROR * self.relative_variances()
        diagonal = np.arange(len(self.noise))
        of_images[..., diagonal, diagonal] += unexplained
        return of_images, covariance_with(self.row_positions)

    def _response(self, ky: np.ndarray, kx: np.ndarray) -> np.ndarray:
        """Return how each image responds to mean and slope of each row, (ky, kx, S, 2, N_CELLS)."""
        phases = 2j * np.pi * self.defocus * CELL_CENTRES
        along = np.exp(np.outer(kx, phases))
        across = np.exp(np.outer(ky, phases)).astype(np.complex64)
        moments = np.stack([along, along * CELL_CENTRES], axis=1).astype(np.complex64)
        weights = self.apertures / self.areas[:, None, None]
        by_row = np.tensordot(moments, weights, (2, 2)).swapaxes(1, 2)
        return across[:, None, None, None] * np.ascontiguousarray(by_row)
