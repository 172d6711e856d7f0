"""Simulates each piece of a line with every Burgers vector of its g.b, whole and dissociated."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np

from hyperspy_stereo.engines.refinement.moves.sideways import PROBE_NM
from hyperspy_stereo.engines.refinement.objective import CORRELATED_POSITIONS, State
from hyperspy_stereo.engines.refinement.prior import sideways_precision
from hyperspy_stereo.runtime.solvers import invert_symmetric

WINDOW_NM = 24.0  # the edge components of a vector show beside a line
SPLIT_WIDTHS_NM = (0.0, 4.0, 8.0)  # finer steps are not resolved; wider partials are traced apart


@dataclass(frozen=True, eq=False)
class Comparison:
    """How well each vector explains a piece of m nodes; in the units of the objective.

    Attributes
    ----------
    piece : slice
        Its nodes.
    numbers : (C,) int ndarray
        The candidates that have its g.b.
    misfits : (widths, C, m) ndarray
        Change of the misfit at each node against no line, after the nodes have adapted.
    energies : (widths, C) ndarray
        Minus that sum, if the scan showed just what is simulated.
    """

    piece: slice
    numbers: np.ndarray
    misfits: np.ndarray
    energies: np.ndarray


def compare_vectors(state: State, number: int, widths: Sequence[float]) -> list[Comparison]:
    """Return a comparison for each visible piece of a track."""
    track, vectors = state.tracks[number], state.problem.vectors
    if not track.orders.any():
        return []
    window, pooling = state.window(number, WINDOW_NM)
    # Another vector moves the image much as a shift does, so each gets its own best shifts.
    probes = track.moved(sideways=PROBE_NM), track.moved(down=PROBE_NM)
    moved = [window.contrast_of(state.curves_of(probe)) for probe in probes]
    responses = (np.array(moved) - window.present) / PROBE_NM
    products = np.einsum("anr,bnr->abn", responses, responses) @ pooling
    stiffness = np.block([[np.diag(values) for values in row] for row in products])
    precision = np.kron(np.eye(2), sideways_precision(len(track.depths)))
    compliance = invert_symmetric(stiffness + CORRELATED_POSITIONS * precision)

    def node_misfits(contrast: np.ndarray) -> np.ndarray:
        forces = np.einsum("anr,nr->an", responses, window.residual - contrast) @ pooling
        regained = (forces.ravel() * (compliance @ forces.ravel())).reshape(2, -1).sum(axis=0) / 2
        return (window.misfits(contrast) @ pooling - regained) / CORRELATED_POSITIONS

    model, comparisons = state.model, []
    pieces = [piece for piece in track.pieces if track.orders[piece.start]]
    present = [model.phase(window.rays, [curve], window.slices) for curve in state.curves_of(track)]
    for piece, piece_phase in zip(pieces, present, strict=True):
        order, path = int(track.orders[piece.start]), track.path_of(piece)
        numbers = np.flatnonzero(vectors.orders == abs(order))
        curves = [
            vectors.curve(path, order, k, width) for width in widths for k in numbers.tolist()
        ]
        phases = np.array([model.phase(window.rays, [curve], window.slices) for curve in curves])
        contrasts = window.contrasts(phases + (sum(present) - piece_phase))
        misfits = np.array([node_misfits(contrast)[piece] for contrast in contrasts])
        energies = (np.square(contrasts).sum(axis=2) @ pooling)[:, piece].sum(axis=1)
        shape = len(widths), len(numbers)
        energies = energies.reshape(shape) / (2 * CORRELATED_POSITIONS)
        comparisons.append(Comparison(piece, numbers, misfits.reshape(*shape, -1), energies))
    return comparisons


def with_best_vectors(
    state: State, comparisons: Sequence[Sequence[Comparison]], widths: Sequence[float]
) -> State:
    """Give all lines the one of the compared `widths` that suits them, and each its best vector."""
    totals = np.zeros(len(widths))
    for comparison in (each for of_track in comparisons for each in of_track):
        totals += comparison.misfits.sum(axis=2).min(axis=1)
    best_width, tracks = int(totals.argmin()), []
    for track, of_track in zip(state.tracks, comparisons, strict=True):
        chosen = track.vectors.copy()
        for each in of_track:
            chosen[each.piece] = each.numbers[each.misfits[best_width].sum(axis=1).argmin()]
        tracks.append(replace(track, vectors=chosen))
    return state.changed(tracks=tracks, split_width=widths[best_width])
