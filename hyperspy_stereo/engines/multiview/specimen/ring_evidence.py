"""Whether a ring is a loop, or a particle or a spot of ion damage, by all views together.

In one image these can be alike. But the lobes of a strained sphere turn with g while those of a
loop stay, and a sphere that absorbs is a disc of the same contrast under every g.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage
from scipy.special import expit, logit

from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.specimen.rings import Ring
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detection.features import Features

# A ring is sampled on a polar grid, out to so many radii and pixels more.
PATCH_RADII = 1.5
PATCH_MARGIN_PX = 2.5
POLAR_GRID = np.outer(np.linspace(0.08, 1, 9), np.exp(2j * np.pi * np.arange(24) / 24))
AREAS = np.abs(POLAR_GRID) / np.abs(POLAR_GRID).sum()
SMOOTHING_PX = 0.8
USUAL_QUANTILE = 0.8  # of the contrasts of all rings in a view
MAX_LOOP_SAMENESS = 0.3  # roundness times weakest over strongest contrast
N_ROUNDS = 30  # in which the fraction of loops among the rings is estimated
PRIOR_COUNTS = 1.0, 4.0  # of loops and of other rings, before any was seen
MAX_LOOP_FRACTION = 0.8


class Cues(NamedTuple):
    """What speaks for or against each of n rings; each is (n,).

    Attributes
    ----------
    strength : ndarray
        Log odds of its confidence.
    doubt : ndarray
        Log odds that its outline is no dislocation.
    turning : ndarray
        By how much its lobes follow g better than a direction in the foil, from -1 to 1.
    sameness : ndarray
        By how much more than a loop it is round, and of one contrast in all views.
    depth : ndarray
        Distance from the nearer face, over the thickness.
    size : ndarray
        Logarithm of its radius in px.
    """

    strength: np.ndarray
    doubt: np.ndarray
    turning: np.ndarray
    sameness: np.ndarray
    depth: np.ndarray
    size: np.ndarray


# For as many loops as other rings; fitted by `python -m benchmarks specimens rings`.
CUE_WEIGHTS = np.array([2.0, -0.4, -3.4, -6.8, 4.0, 1.5])
OFFSET = -5.5


def rate_rings(cues: Cues) -> np.ndarray:
    """Return the probability (n,) that each ring is a loop.

    Loops and particles come in populations, so the other rings of the specimen are the prior.
    """
    evidence = CUE_WEIGHTS @ np.array(cues) + OFFSET
    probability = expit(evidence)
    for _ in range(N_ROUNDS):
        fraction = (probability.sum() + PRIOR_COUNTS[0]) / (len(evidence) + sum(PRIOR_COUNTS))
        probability = expit(evidence + logit(min(fraction, MAX_LOOP_FRACTION)))
    return probability


def measure_cues(
    rings: Sequence[Ring], geometry: Geometry, features: Sequence[Features], g_azimuths: np.ndarray
) -> Cues:
    """Return the cues of some rings; the `g_azimuths` (S,) are radians in each view, or NaN."""
    centres = np.array([ring.centre for ring in rings])
    radii = np.array([ring.radius for ring in rings])
    pairs = zip(geometry.views, project(geometry.cameras, centres), strict=True)
    patches = [_measure_patches(view, positions, radii) for view, positions in pairs]
    contrasts, roundness, lobes = map(np.array, zip(*patches, strict=True))
    weights = contrasts / (contrasts.sum(axis=0) + 1e-9)

    of_g = weights * np.isfinite(g_azimuths)[:, None] * lobes
    (xx, xy), (yx, yy) = np.moveaxis(geometry.cameras[:, :, :2], 0, 2)
    in_foil = np.exp(-2j * np.arctan2(yx - xy, xx + yy)) @ of_g
    along_g = np.exp(-2j * np.nan_to_num(g_azimuths)) @ of_g
    weakest = np.where(contrasts > 0, contrasts, contrasts.max(axis=0)).min(axis=0)
    constancy = weakest / (contrasts.max(axis=0) + 1e-9)
    top, bottom = geometry.faces.depths(centres)
    return Cues(
        strength=logit(np.clip([ring.confidence for ring in rings], 0.05, 0.95)),
        doubt=np.array([_measure_doubt(ring, geometry, features) for ring in rings]),
        turning=along_g.real - np.abs(in_foil),
        sameness=(constancy * np.sum(weights * roundness, axis=0) - MAX_LOOP_SAMENESS).clip(0),
        depth=(0.5 - np.abs((centres[:, 2] - top) / (bottom - top) - 0.5)).clip(0),
        size=np.log(radii),
    )


def _measure_patches(
    view: LineView, positions: np.ndarray, radii: np.ndarray
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return the relative contrast, the roundness and the lobes (n,) of patches in one view.

    Lobes are a complex number with twice the angle of the gradients. A patch that is not inside the
    view has no contrast.
    """
    offsets = np.multiply.outer(PATCH_RADII * radii + PATCH_MARGIN_PX, POLAR_GRID)
    grid = (positions @ (1, 1j))[:, None, None] + offsets

    def sample(order: tuple[int, int]) -> np.ndarray:
        smoothed = ndimage.gaussian_filter(view.image, SMOOTHING_PX, order)
        return ndimage.map_coordinates(smoothed, [grid.imag, grid.real], order=1, mode="nearest")

    def average(values: np.ndarray) -> np.ndarray:
        return np.sum(values * AREAS, axis=(1, 2))

    values = sample((0, 0))
    values -= average(values)[:, None, None]
    variances = average(values**2) + 1e-12
    profiles = values.mean(axis=2, keepdims=True)
    gradients = sample((0, 1)) + 1j * sample((1, 0))
    lobes = average(gradients**2) / (average(np.abs(gradients) ** 2) + 1e-12)
    margins = radii[:, None]
    is_inside = view.contains(positions - margins) & view.contains(positions + margins)
    contrasts = np.sqrt(variances / np.quantile(variances, USUAL_QUANTILE))
    return is_inside * contrasts, average(profiles**2) / variances, lobes


def _measure_doubt(ring: Ring, geometry: Geometry, features: Sequence[Features]) -> float:
    """Return the mean doubt along a ring, in the views that show it."""
    pairs = zip(features, project(geometry.cameras, ring.points), strict=True)
    doubts = [nearest_values(each.doubt, path).astype(float).mean() for each, path in pairs]
    return float(np.average(doubts, weights=np.nan_to_num(ring.strengths)))
