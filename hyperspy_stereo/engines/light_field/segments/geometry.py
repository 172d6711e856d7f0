"""How well the images of segments fit a detector, by the likelihood of the `SegmentModel`.

Images and model are both reduced to correlations, so that no gain or offset matters, and an image
can be tried in any segment.
"""

from __future__ import annotations

import numpy as np
import torch

from hyperspy_stereo.engines.light_field.segments.apertures import (
    DIRECTIONS,
    bin_apertures,
    is_in_sectors,
)
from hyperspy_stereo.engines.light_field.segments.field import SegmentField
from hyperspy_stereo.engines.light_field.segments.focusing import CrossSpectra
from hyperspy_stereo.engines.light_field.segments.model import SegmentModel
from hyperspy_stereo.scan.rectified import inside_scan, rectified_frame, rectify_many

N_ROTATIONS = 24
DEFOCUS_TRIALS_PX = (0.0, 0.7, 1.4, 2.1, 3.0, 4.2, 6.0, 8.5, 12.0)
# The gain in log-likelihood, for each image and frequency, that is just significant in images of so
# many pixels. It is larger in smaller images. From the development half of the proving ground.
SIGNIFICANT_GAIN, USUAL_PIXELS = 0.008, 7000


class LineScorer:
    """A `Scorer` for images (S, H, W) of dislocations, which may try several Kikuchi bands.

    Parameters
    ----------
    images, sectors
        The sectors (S, 4) are those of `is_in_sectors`, in the axes of the images.
    convergence_angle : float
        Semi-angle of the disc, mrad.
    band : float
        Azimuth of the Kikuchi band in the images, degrees.
    """

    def __init__(
        self, images: np.ndarray, sectors: np.ndarray, convergence_angle: float, band: float
    ) -> None:
        self._images = images
        self._convergence_angle = convergence_angle
        self._band = band
        self._unit = SIGNIFICANT_GAIN * np.sqrt(max(USUAL_PIXELS / images[0].size, 1))
        angles = np.linspace(0, 360, N_ROTATIONS, endpoint=False) - band
        self._apertures = [
            bin_apertures(is_in_sectors(DIRECTIONS, sectors + np.array([angle, 0, 0, 0])))
            for angle in angles
        ]
        field = self._field_along(band)
        spectra = CrossSpectra(field)
        self._products = {0: _as_correlations(spectra.products.flatten(0, 1))}
        self._precisions, self._log_determinants = self._invert_models(field.model, spectra)

    def try_all_bands(self) -> None:
        """Let the band run in any direction from now on."""
        for step in range(1, N_ROTATIONS // 2):
            spectra = CrossSpectra(self._field_along(self._band + 360 * step / N_ROTATIONS))
            self._products[step] = _as_correlations(spectra.products.flatten(0, 1))

    def __call__(self, order: np.ndarray) -> np.ndarray:
        return self.score_bands(order).max(axis=0)

    def score_bands(self, order: np.ndarray) -> np.ndarray:
        """Return the scores (bands, rotations) of an order; the bands divide 180° evenly."""
        products = torch.stack(list(self._products.values()))
        # The likelihood of independent images makes different bands comparable.
        independent = products.diagonal(dim1=-2, dim2=-1).real.log().mean(dim=(1, 2))
        reordered = torch.view_as_real(products[:, :, order][..., order]).flatten(2)
        power = self._precisions @ reordered.permute(1, 2, 0) / len(order)
        misfit = power.clamp(min=1e-30).log().mean(dim=0) + self._log_determinants[:, None]
        gains = (independent - misfit).T.unflatten(1, (N_ROTATIONS, -1)).amax(dim=2).numpy()
        # The models are made for a detector that is rotated against the band.
        in_images = [np.roll(row, step) for step, row in zip(self._products, gains, strict=True)]
        return np.array(in_images) / self._unit

    def _field_along(self, band: float) -> SegmentField:
        shape = self._images.shape[1:]
        inside = torch.from_numpy(inside_scan(*rectified_frame(shape, band), shape)).float()
        images = torch.from_numpy(rectify_many(self._images, band)).float()
        return SegmentField.from_images(images, inside, self._apertures[0], self._convergence_angle)

    def _invert_models(
        self, model: SegmentModel, spectra: CrossSpectra
    ) -> tuple[torch.Tensor, torch.Tensor]:
        """Return the precisions (frequencies, models, 2 S²) and log-determinants of all trials."""
        noise = np.median(model.noise * np.sqrt(model.areas)) / np.sqrt(model.areas)
        precisions, log_determinants = [], []
        for apertures in self._apertures:
            for defocus in DEFOCUS_TRIALS_PX:
                trial = SegmentModel(apertures, noise, self._convergence_angle, defocus=defocus)
                covariances = torch.from_numpy(trial.covariances(spectra.ky, spectra.kx)[0])
                factor = torch.linalg.cholesky(_as_correlations(covariances.flatten(0, 1)))
                precisions.append(torch.view_as_real(torch.cholesky_inverse(factor)).flatten(1))
                log_determinants.append(2 * factor.diagonal(dim1=-2, dim2=-1).real.log().mean())
        return torch.stack(precisions, dim=1), torch.stack(log_determinants)


def _as_correlations(covariances: torch.Tensor) -> torch.Tensor:
    """Return covariances (frequencies, S, S) with equal power at each frequency, in each image."""
    power = covariances.diagonal(dim1=-2, dim2=-1).real
    total = power.sum(dim=1, keepdim=True).clamp(min=1e-30)
    amplitudes = (total * (power / total).mean(dim=0)).sqrt().clamp(min=1e-15)
    return covariances / amplitudes[:, :, None] / amplitudes[:, None]
