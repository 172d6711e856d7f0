"""The defocus and the place of the Kikuchi band, from the images of segments alone.

Segments on different sides of the band show a line differently, so that a plain correlation
mistakes contrast for parallax. The likelihood of the `SegmentModel` allows for that.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

import numpy as np
import torch
from scipy import fft
from scipy.signal.windows import tukey
from torch.nn import functional

from hyperspy_stereo.engines.light_field.segments.field import SegmentField
from hyperspy_stereo.engines.light_field.segments.model import SegmentModel
from hyperspy_stereo.scan.refocusing.lens import Lens

WINDOW_PX, MAX_WINDOWS_PER_SIDE = 48, 12
MAX_FREQUENCY = 0.17  # cycles per px; finer detail has little but noise
DEFOCUS_TRIALS_PX = np.linspace(-24, 24, 97)
DEFOCUS_CHANGES_PX = np.linspace(-1, 1, 9)
BAND_TRIALS = np.linspace(-0.6, 0.6, 25)  # disc radii
BAND_PRIOR = 0.03  # cost for each disc radius from the centre, where most operators put the band


@dataclass(frozen=True, eq=False)
class Segments:
    """The images of a few large detectors, rotated so that the Kikuchi band runs along x."""

    counts: np.ndarray  # (S, H, W), with any gains and offsets
    apertures: np.ndarray  # (S, N_CELLS, N_CELLS), fractions of the probe
    inside: np.ndarray  # (H, W) bool, within the scan
    convergence_angle: float  # mrad
    band_centre: float | None = None  # y in disc radii, if a pattern has shown it


def focus_segments(segments: Segments, binning: int) -> tuple[SegmentField, Lens]:
    """Return the field of some segments, refocused on its likeliest depth, and that defocus."""
    images = functional.avg_pool2d(torch.from_numpy(segments.counts).float(), binning)
    inside = functional.avg_pool2d(torch.from_numpy(segments.inside).float()[None], binning)
    field = SegmentField.from_images(
        images, inside[0].floor(), segments.apertures, segments.convergence_angle
    )
    model = fit_model(field, segments.band_centre)
    return field.with_model(model), Lens(defocus=model.defocus)


def fit_model(field: SegmentField, band_centre: float | None) -> SegmentModel:
    """Return the model of a field that is not yet refocused, with its defocus and its band."""
    spectra = CrossSpectra(field)
    model = replace(field.model, band_centre=band_centre or 0.0)
    model = replace(model, defocus=spectra.find_rough_defocus(model))
    if band_centre is None:
        model = spectra.choose(replace(model, band_centre=trial) for trial in BAND_TRIALS.tolist())
    nearby = (model.defocus + DEFOCUS_CHANGES_PX).tolist()
    return spectra.choose(replace(model, defocus=trial) for trial in nearby)


class CrossSpectra:
    """The products of the spectra of all images, summed over windows that cover the field."""

    def __init__(self, field: SegmentField) -> None:
        tops, lefts = (_window_starts(size) for size in field.shape)
        windows = [
            field.window(top, left, WINDOW_PX, WINDOW_PX).contrast.numpy()
            for top in tops
            for left in lefts
        ]
        taper = tukey(WINDOW_PX, 0.5).astype(np.float32)
        spectra = fft.rfft2(np.array(windows) * np.outer(taper, taper))
        ky, kx = fft.fftfreq(WINDOW_PX), fft.rfftfreq(WINDOW_PX)
        rows, columns = np.abs(ky) < MAX_FREQUENCY, kx < MAX_FREQUENCY
        self.ky, self.kx = ky[rows], kx[columns]
        by_frequency = torch.from_numpy(spectra[:, :, rows][..., columns]).permute(2, 3, 1, 0)
        self.products = by_frequency @ by_frequency.mH

    def find_rough_defocus(self, model: SegmentModel) -> float:
        """Return the defocus at which the images correlate best that see the same rows.

        The likelihood is no use for a wide search: it explains faint contrast by a large defocus.
        """
        expected = model.covariances(np.zeros(1), np.zeros(1))[0][0, 0].real
        first, second = np.triu_indices(len(expected), 1)
        weights = expected[first, second] / np.sqrt(
            expected[first, first] * expected[second, second]
        )
        products = self.products.numpy()
        amplitudes = np.sqrt(products.diagonal(axis1=2, axis2=3).real) + 1e-15
        coherence = products[..., first, second] / amplitudes[..., first] / amplitudes[..., second]
        baselines = model.centroids[first] - model.centroids[second]
        x, y = -2j * np.pi * DEFOCUS_TRIALS_PX[:, None, None] * baselines.T[:, None, None]
        ramps = np.exp(y * self.ky[:, None]), np.exp(x * self.kx[:, None])
        agreement = np.einsum("yxp,dyp,dxp->d", weights**2 * coherence, *ramps).real
        return float(DEFOCUS_TRIALS_PX[agreement.argmax()])

    def misfit(self, model: SegmentModel) -> float:
        """Return minus the log-likelihood of a model, for each image and frequency.

        The power at each frequency is left free, or broad lines would be taken for a defocus.
        """
        factor = torch.linalg.cholesky(torch.from_numpy(model.covariances(self.ky, self.kx)[0]))
        whitened = torch.cholesky_solve(self.products, factor)
        power = whitened.diagonal(dim1=-2, dim2=-1).real.mean(dim=-1).clamp(min=1e-30)
        return float(power.log().mean() + 2 * factor.diagonal(dim1=-2, dim2=-1).real.log().mean())

    def choose(self, models: Iterable[SegmentModel]) -> SegmentModel:
        """Return the most probable of some models."""
        return min(models, key=lambda each: self.misfit(each) + BAND_PRIOR * abs(each.band_centre))


def _window_starts(size: int) -> list[int]:
    """Return where the windows begin along one side; they overlap by half, unless too many."""
    n_windows = int(np.clip(2 * size // WINDOW_PX, 1, MAX_WINDOWS_PER_SIDE))
    centres = (np.arange(n_windows) + 1) * size / (n_windows + 1)
    return (centres - WINDOW_PX / 2).round().astype(int).tolist()
