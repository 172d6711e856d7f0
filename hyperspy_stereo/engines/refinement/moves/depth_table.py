"""Tries every node of a line at all depths and with each g.b.

Contrast repeats with the distance from the exit face, so small steps cannot find a depth. A line
that is moved by whole slices has the same phase in other slices: it is worked out once.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from functools import partial

import numpy as np
from scipy import ndimage
from scipy.interpolate import CubicSpline

from hyperspy_stereo.engines.refinement.chain import MIN_LOG_LIKELIHOOD
from hyperspy_stereo.engines.refinement.model import Slices
from hyperspy_stereo.engines.refinement.objective import CORRELATED_POSITIONS, State
from hyperspy_stereo.engines.refinement.prior import LinePrior
from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.runtime.threads import in_threads

SLICES_PER_TRIAL = 2  # a quarter of an extinction distance, so that no fringe is missed
TRIALS_PER_CALL = 8  # whose phases fit into the processor's cache
MIN_PROBABILITY = 1e-5  # of a depth or a g.b at any node, below which it is not tried
N_SPARE = 4  # trials beyond the probable depths: one extinction distance, where the next rival is
LEVEL_SIGMA = 0.6  # levels; with a sharper peak, evidence would depend on where the levels lie


@dataclass(frozen=True, eq=False)
class DepthTable:
    """The log likelihood (n, O, K) of each node and g.b, at `offsets` (K,) from its `heights`.

    Heights (n,) are counted upwards from the exit face, and offsets downwards; both in nm.
    """

    log_likelihood: np.ndarray
    heights: np.ndarray
    offsets: np.ndarray

    def at(self, prior: LinePrior, bottom: np.ndarray) -> np.ndarray:
        """Return the values (n, O, Z) at the levels of a prior, for some `Foil.bottom`."""
        offsets = (self.heights - prior.basis @ bottom)[:, None] + prior.levels
        index = (offsets - self.offsets[0]) / (self.offsets[1] - self.offsets[0])
        return _interpolated(self.log_likelihood, index)


def _interpolated(values: np.ndarray, index: np.ndarray) -> np.ndarray:
    """Return values (n, O, K) at fractions (n, Z) of their last index; the ends go on."""
    out = np.empty((*values.shape[:2], index.shape[1]))
    _interpolate(values, index, out)
    return out


@compiled(nogil=True, _nrt=False)
def _interpolate(values, index, out):
    for node in range(len(out)):
        for level in range(out.shape[2]):
            position = min(max(index[node, level], 0.0), values.shape[2] - 1.0)
            first = min(int(position), values.shape[2] - 2)
            for order in range(out.shape[1]):
                before, after = values[node, order, first], values[node, order, first + 1]
                out[node, order, level] = before + (position - first) * (after - before)


def depth_table(state: State, number: int, belief: np.ndarray) -> DepthTable:
    """Simulate a track wherever the `belief` (n, O, Z) in the states of its nodes allows it."""
    track, prior, model = state.tracks[number], state.problem.priors[number], state.model
    window, pooling = state.window(number)
    moves = (prior.levels - track.depths[:, None])[belief.sum(axis=1) > MIN_PROBABILITY]
    moves /= SLICES_PER_TRIAL * model.row.slice_height
    highest, lowest = int(moves.min()) - N_SPARE, int(moves.max()) + N_SPARE
    shifts = SLICES_PER_TRIAL * np.arange(highest, lowest + 1)

    first, n_slices = window.slices
    extended = Slices(first - shifts[-1], n_slices + shifts[-1] - shifts[0])
    offsets = shifts * model.row.slice_height
    fine = np.linspace(offsets[0], offsets[-1], 8 * len(offsets) - 7)
    spline = CubicSpline(offsets, np.eye(len(offsets)))(fine).astype(np.float32)

    def contrasts_of(phase: np.ndarray, starts: np.ndarray) -> np.ndarray:
        return window.contrasts(np.array([phase[:, k : k + n_slices] for k in starts]))

    batches = np.array_split(shifts[-1] - shifts, math.ceil(len(shifts) / TRIALS_PER_CALL))
    misfits = np.zeros((len(belief), len(prior.orders), len(fine)))
    sizes = np.abs(prior.orders)
    is_possible = belief.sum(axis=2).max(axis=0) > MIN_PROBABILITY
    tried = np.union1d(sizes[is_possible], [0, sizes[sizes > 0].min()])
    for order in tried[1:]:
        curves = state.problem.vectors.curves([track], state.split_width, order)
        phase = model.phase(window.rays, curves, extended)
        for sign in (1, -1):  # both, as the margin between them is the evidence for the sign
            contrasts = np.concatenate(in_threads(partial(contrasts_of, sign * phase), batches))
            by_node = _interpolated_misfits(contrasts, window.residual, pooling, spline)
            misfits[:, prior.orders == sign * order] = by_node[:, None]

    misfits[:, ~np.isin(sizes, tried)] = np.inf
    misfits[:, sizes > 0, :1] = misfits[:, sizes > 0, -1:] = np.inf  # and all depths beyond
    heights = prior.basis @ model.foil.bottom - track.depths
    width = LEVEL_SIGMA * prior.spacing / (fine[1] - fine[0])
    return DepthTable(_blurred(-misfits / CORRELATED_POSITIONS, width), heights, fine)


def _blurred(log_likelihood: np.ndarray, sigma: float) -> np.ndarray:
    """Return a log likelihood (n, O, K), averaged as a likelihood along its last axis."""
    peak = log_likelihood.max(axis=(1, 2), keepdims=True)
    likelihood = np.exp(np.maximum(log_likelihood - peak, MIN_LOG_LIKELIHOOD))
    blurred = ndimage.gaussian_filter1d(likelihood, sigma, mode="nearest")
    blurred[..., [0, -1]] = likelihood[..., [0, -1]]  # these stand for all depths beyond
    return np.log(blurred) + peak


def _interpolated_misfits(
    contrasts: np.ndarray, residual: np.ndarray, pooling: np.ndarray, weights: np.ndarray
) -> np.ndarray:
    """Return the misfits (nodes, F) of sums of contrasts (K, n, R) with some `weights` (F, K).

    The misfit itself changes twice as fast with depth, and a spline through it has false minima.
    """
    by_position = contrasts.swapaxes(0, 1)
    products = (by_position @ by_position.swapaxes(1, 2)).reshape(len(residual), -1)
    products = (pooling.T @ products).reshape(-1, len(contrasts), len(contrasts))
    overlaps = pooling.T @ np.einsum("knr,nr->nk", contrasts, residual)
    return np.sum((weights @ products) * weights, axis=2) / 2 - overlaps @ weights.T
