"""The direction of the Kikuchi band in a scan, from how its lines look at trial rotations.

In focus, the parallax of a foil averages to nothing. But the contrast of a line still tells which
face it is near, and the U-Net judges whether that agrees with the line's parallax. Its preference
for one of two opposite rotations follows the cosine of their error. At the right rotation, the
lines also get the most distinct depths. A few trials give the phases of both.
"""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any, NamedTuple

import numpy as np
import torch
from numpy.typing import ArrayLike
from scipy.special import softmax

from hyperspy_stereo.engines.light_field.features import Optics
from hyperspy_stereo.engines.light_field.line_net import LineNet, Mixture
from hyperspy_stereo.engines.light_field.views import Views
from hyperspy_stereo.engines.light_field.volume import read_both_ways
from hyperspy_stereo.scan.rectified import inside_scan, rectified_frame, rectify_many

TRIALS_DEG = np.arange(0.0, 180.0, 36.0)  # each is also read upside down, which adds 180°
MIN_CORE_PIXELS = 30  # in the best trial; with fewer, the scan shows no line
MIN_PRESENCE = 0.05  # of the pixels whose depths count
DEPTH_EDGES_PX = torch.linspace(-4.0, 4.0, 65)
# Weights in the log-likelihood, of the logit that a reading is upright and of the logarithm of its
# information. They make the true rotations of the development scans in focus likeliest.
WEIGHTS_OF_SIDE = 0.65, 7.0  # between two opposite rotations
WEIGHTS_OF_AXIS = 1.8, 9.4  # of what both have in common
LOGIT_SCALE = 3.0  # over which the more upright reading comes to stand for both
LINE_OUTLIERS, PARALLAX_OUTLIERS = 0.03, 0.15  # fractions of arbitrary results
MAX_LOG_RATIO = 4.5  # of the likelihood, which is that of three sigmas
AZIMUTHS_DEG = np.arange(0.0, 360.0, 0.5)


class Azimuth(NamedTuple):
    """A direction in the scan and its standard deviation, in degrees."""

    angle: float
    sigma: float


class LineEvidence(NamedTuple):
    """Two harmonics of the azimuth, whose phases are once and twice the likeliest one.

    `lead` is that of the logit by which an azimuth is preferred to its opposite, and `axis` that of
    the log-likelihood which both have in common.
    """

    lead: complex
    axis: complex

    def rotated(self, degrees: float) -> LineEvidence:
        """Return the evidence for azimuths that are larger by some degrees."""
        return LineEvidence(self.lead * _phase(degrees), self.axis * _phase(2 * degrees))

    def lead_at(self, azimuth: float) -> float:
        """Return the logit by which the lines prefer an azimuth to its opposite."""
        return float(np.real(self.lead / _phase(azimuth)))

    def log_likelihood(self, azimuths: np.ndarray) -> np.ndarray:
        """Return the log-likelihood of some azimuths in degrees, up to a constant."""
        phases = _phase(azimuths)
        return np.real(self.lead / (2 * phases) + self.axis / phases**2)

    def allows(self, azimuth: float) -> bool:
        """Return whether the lines allow an azimuth, or its opposite."""
        of_azimuth = self.log_likelihood(np.array([azimuth, azimuth + 180])).max()
        return bool(self.log_likelihood(AZIMUTHS_DEG).max() - of_azimuth < MAX_LOG_RATIO)


def try_rotations(
    views: Views, network: LineNet, optics: Optics, binning: int
) -> LineEvidence | None:
    """Return where the band runs in some views that are not rectified; None if they show no line.

    Their incidences are given along the band and across it.
    """
    shape = views.inside.shape
    leads, merits, n_core_pixels = [], [], 0
    for azimuth in TRIALS_DEG:
        inside = inside_scan(*rectified_frame(shape, azimuth), shape)
        rectified = replace(views, counts=rectify_many(views.counts, azimuth), inside=inside)
        mixtures, inversions = read_both_ways(rectified, network, optics, binning)
        n_core_pixels = max(n_core_pixels, *(int((each.presence > 0).sum()) for each in mixtures))
        information = [_measure_information(each) for each in mixtures]
        features = np.column_stack([-inversions, np.log(information)])
        leads.append((features[0] - features[1]) @ WEIGHTS_OF_SIDE)
        merits.append(softmax(-inversions / LOGIT_SCALE) @ features @ WEIGHTS_OF_AXIS)
    if n_core_pixels < MIN_CORE_PIXELS:
        return None
    phases = _phase(TRIALS_DEG)
    return LineEvidence(2 * np.mean(leads * phases), 2 * np.mean(merits * phases**2))


def _measure_information(mixture: Mixture) -> float:
    """Return the mutual information of the position on some lines and their depth, in nats."""
    presence = mixture.presence.sigmoid()
    lines = Mixture(*(part[presence > MIN_PRESENCE] for part in mixture))
    below = torch.sigmoid((DEPTH_EDGES_PX - lines.depth[..., None]) / lines.scale[..., None])
    of_pixels = (lines.log_weight.exp()[..., None] * below.diff()).sum(dim=1) + 1e-9
    weights = lines.presence.sigmoid() ** 2
    weights /= weights.sum()
    divergences = (of_pixels * (of_pixels / (weights @ of_pixels)).log()).sum(dim=1)
    return max(float(weights @ divergences), 1e-3)


def combine_azimuths(lines: LineEvidence, parallax: Azimuth | None) -> Azimuth:
    """Return the likeliest azimuth, on the side that the lines prefer.

    The parallax does not tell opposite azimuths apart. Near the focus it can be far off, since
    contrast that shifts across the band passes for it.
    """
    posterior = _with_outliers(lines.log_likelihood(AZIMUTHS_DEG), LINE_OUTLIERS)
    if parallax is not None:
        residuals = _from_axis(parallax.angle) / parallax.sigma
        posterior *= _with_outliers(-0.5 * residuals**2, PARALLAX_OUTLIERS)
    angle = float(AZIMUTHS_DEG[posterior.argmax()])
    variance = np.average(_from_axis(angle) ** 2, weights=posterior)
    return Azimuth(angle, math.sqrt(variance))


def _with_outliers(log_likelihood: np.ndarray, fraction: float) -> np.ndarray:
    """Return the probabilities of `AZIMUTHS_DEG` by a measurement that is at times arbitrary."""
    return np.asarray((1 - fraction) * softmax(log_likelihood) + fraction / len(log_likelihood))


def _from_axis(azimuth: float) -> np.ndarray:
    """Return how far `AZIMUTHS_DEG` are from an azimuth or its opposite."""
    return (AZIMUTHS_DEG - azimuth + 90) % 180 - 90


def _phase(degrees: ArrayLike) -> Any:
    return np.exp(1j * np.radians(degrees))
