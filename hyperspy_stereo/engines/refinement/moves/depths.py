"""Finds the likeliest depths, g.b and cuts of a line, from its prior and its table of depths."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.refinement.chain import Posterior, posterior_of
from hyperspy_stereo.engines.refinement.moves.depth_table import DepthTable
from hyperspy_stereo.engines.refinement.prior import N_LEVELS, LinePrior
from hyperspy_stereo.engines.refinement.tracks import MIN_PIECE_NODES, Track

MODE_WIDTH = 0.1  # of the thickness; depths that are further apart are rivals, and not averaged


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
