"""Tries every node of a line at all depths and with each g.b, and finds the likeliest chain.

Contrast repeats with the distance from the exit face, so small steps cannot find a depth. A line
that is moved by whole slices has the same phase in other slices: it is worked out once.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
from scipy import ndimage
from scipy.interpolate import CubicSpline

from hyperspy_stereo.refinement.chain import Posterior, posterior_of
from hyperspy_stereo.refinement.model import Slices
from hyperspy_stereo.refinement.objective import CORRELATED_POSITIONS, State
from hyperspy_stereo.refinement.prior import N_LEVELS, LinePrior
from hyperspy_stereo.refinement.tracks import MIN_PIECE_NODES, Track

SLICES_PER_TRIAL = 2  # a quarter of an extinction distance, so that no fringe is missed
TRIALS_PER_CALL = 8  # whose phases fit into the processor's cache
MIN_PROBABILITY = 1e-5  # of a depth or a g.b at any node, below which it is not tried
N_SPARE = 4  # trials beyond the probable depths: one extinction distance, where the next rival is
MODE_WIDTH = 0.1  # of the thickness; depths that are further apart are rivals, and not averaged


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
        index = np.rint(index).astype(int).clip(0, len(self.offsets) - 1)
        return np.take_along_axis(self.log_likelihood, index[:, None], axis=2)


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
    misfits = np.zeros((len(belief), len(prior.orders), len(shifts)))
    sizes = np.abs(prior.orders)
    is_possible = belief.sum(axis=2).max(axis=0) > MIN_PROBABILITY
    tried = np.union1d(sizes[is_possible], [0, sizes[sizes > 0].min()])
    for order in tried[1:]:
        curves = state.problem.vectors.curves([track], state.split_width, order)
        phase = model.phase(window.rays, curves, extended)
        for sign in (1, -1):  # both, as the margin between them is the evidence for the sign
            for start in range(0, len(shifts), TRIALS_PER_CALL):
                trials = slice(start, start + TRIALS_PER_CALL)
                moved = [phase[:, k : k + n_slices] for k in shifts[-1] - shifts[trials]]
                by_node = window.misfits(window.contrasts(sign * np.array(moved))) @ pooling
                misfits[:, prior.orders == sign * order, trials] = by_node.T[:, None]

    offsets = shifts * model.row.slice_height
    fine = np.linspace(offsets[0], offsets[-1], 8 * len(offsets) - 7)
    misfits = CubicSpline(offsets, misfits, axis=2)(fine)
    misfits[:, ~np.isin(sizes, tried)] = np.inf
    misfits[:, sizes > 0, :1] = misfits[:, sizes > 0, -1:] = np.inf  # and all depths beyond
    heights = prior.basis @ model.foil.bottom - track.depths
    return DepthTable(-misfits / CORRELATED_POSITIONS, heights, fine)


def likeliest_track(
    track: Track, prior: LinePrior, table: DepthTable, bottom: np.ndarray
) -> tuple[Track, Posterior]:
    """Return the track that prior and table ask for, above some `Foil.bottom`, and its posterior.

    The states of that posterior hold for the cuts that are made, and its jumps before any is.
    """
    log_density = prior.at_nodes(bottom) + table.at(prior, bottom)
    jumps = posterior_of(log_density, prior.steps).jumps
    is_cut = _cuts(jumps) & ~track.is_joined
    states = posterior_of(log_density, prior.steps._replace(jump=1.0 * is_cut)).states
    depths = _likeliest_depths(states, prior.levels)
    orders = prior.orders[states.sum(axis=2).argmax(axis=1)]
    moved = replace(track, depths=depths, orders=orders, is_cut=is_cut).moved()
    return moved, Posterior(states, jumps)


def _likeliest_depths(states: np.ndarray, levels: np.ndarray) -> np.ndarray:
    """Return the mean depth of each node near its mode."""
    by_level, in_levels = states.sum(axis=1), MODE_WIDTH * N_LEVELS
    mode = ndimage.gaussian_filter1d(by_level, in_levels / 2, axis=1).argmax(axis=1)
    near_mode = by_level * np.exp(-(((np.arange(len(levels)) - mode[:, None]) / in_levels) ** 4))
    return near_mode @ levels / near_mode.sum(axis=1)


def _cuts(jumps: np.ndarray) -> np.ndarray:
    """Return the steps near which a jump is more probable than none."""
    nearby = np.convolve(jumps, np.ones(2 * MIN_PIECE_NODES - 1))
    nearby = nearby[MIN_PIECE_NODES - 1 : 1 - MIN_PIECE_NODES]
    return (nearby > 0.5) & (jumps == ndimage.maximum_filter1d(jumps, 2 * MIN_PIECE_NODES - 1))
