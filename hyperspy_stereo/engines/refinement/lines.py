"""Lines as they enter the refinement and leave it: the points that were traced, moved."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np
from scipy.interpolate import PchipInterpolator

from hyperspy_stereo.engines.refinement.calibration import (
    Evidence,
    calibrated_sigma,
    probabilities,
    weigh_move,
)
from hyperspy_stereo.engines.refinement.chain import Posterior, posterior_of
from hyperspy_stereo.engines.refinement.moves.burgers import Comparison
from hyperspy_stereo.engines.refinement.objective import State
from hyperspy_stereo.engines.refinement.tracks import stations_of
from hyperspy_stereo.geometry.polyline import arc_length

MAX_STEP_PX = 2.0  # in the image; traced lines have about 1, and the volume is read at each point


@dataclass(frozen=True, eq=False)
class Line:
    """A line with values for each of its points (n, 3); lengths are in nm.

    `likelihood` (2 K,) is that of the `Vectors.candidates` and then of their opposites by the
    contrast, and `probability` what follows with all other `evidence`. They are None if unknown.
    """

    points: np.ndarray
    sigma: np.ndarray
    confidence: np.ndarray
    support: float = 0.0
    likelihood: np.ndarray | None = None
    probability: np.ndarray | None = None
    evidence: Evidence | None = None

    def densified(self, step: float) -> Line:
        """Return the line with points a scan `step` apart, unless it has about that many."""
        if np.hypot(*np.diff(self.points, axis=0).T[:2]).max() <= MAX_STEP_PX * step:
            return self
        arc = arc_length(self.points)
        stations = np.linspace(0, arc[-1], int(arc[-1] / step) + 2)
        columns = *self.points.T, self.sigma, self.confidence
        *xyz, sigma, confidence = (np.interp(stations, arc, values) for values in columns)
        return Line(np.column_stack(xyz), sigma, confidence)


def trusted_moves(
    lines: Sequence[Line], state: State, posteriors: Sequence[Posterior]
) -> list[np.ndarray]:
    """Return the moves in depth (n,) of each track, as far as they improve on the traced depths.

    A move that all lines share is kept, as it is one of the plane from which depths count.
    """
    moves = [track.depths - track.traced[:, 2] for track in state.tracks]
    shared = np.median(np.concatenate(moves))
    trusted = []
    for number, move in enumerate(moves):
        sigmas = _node_sigmas(lines[number], state, number, posteriors[number])
        fraction = weigh_move(*sigmas, state.model.foil.thickness, state.fit.explained)
        trusted.append(shared + fraction * (move - shared))
    return trusted


def _node_sigmas(
    line: Line, state: State, number: int, posterior: Posterior
) -> tuple[np.ndarray, np.ndarray]:
    """Return the sigmas (n,) of the nodes of a track: by its posterior, and as it was traced."""
    track, prior = state.tracks[number], state.problem.priors[number]
    squares = (prior.levels - track.depths[:, None]) ** 2
    of_posterior = np.sqrt(np.sum(posterior.states.sum(axis=1) * squares, axis=1))
    return of_posterior, np.interp(np.arange(len(squares)), stations_of(line.points), line.sigma)


def refined_pieces(
    line: Line,
    state: State,
    number: int,
    posterior: Posterior,
    comparisons: Sequence[Comparison],
    down: np.ndarray,
) -> list[Line]:
    """Return a traced line as its track has cut it and moved it sideways, and `down` (n,) nm."""
    track, prior = state.tracks[number], state.problem.priors[number]
    stations, numbers = stations_of(line.points), np.arange(len(track.depths))
    of_posterior, as_traced = _node_sigmas(line, state, number, posterior)
    as_traced = np.maximum(as_traced, prior.spacing)
    sigma = calibrated_sigma(of_posterior, as_traced, state.problem.calibration)
    by_start = {comparison.piece.start: comparison for comparison in comparisons}
    foil = state.model.foil
    by_prior = posterior_of(prior.at_nodes(foil.bottom), prior.steps).states
    reported = replace(track, depths=track.traced[:, 2] + down)

    pieces = []
    for piece in track.pieces:
        in_piece = (stations >= piece.start - 0.5) & (stations < piece.stop - 0.5)
        at, nodes = stations[in_piece], track.nodes[piece]
        moves = PchipInterpolator(numbers[piece], (reported.nodes - track.traced)[piece])
        points = line.points[in_piece] + moves(at.clip(piece.start, piece.stop - 1))
        if track.is_loop and not track.is_cut.any():
            points[-1] = points[0]
        verdict: tuple = ()
        if piece.start in by_start:
            order = int(track.orders[piece.start])
            by_sign = by_prior[piece].sum(axis=(0, 2))
            same_sign = by_sign[np.sign(prior.orders) == np.sign(order)].sum()
            evidence = Evidence(
                comparison=by_start[piece.start],
                nodes=nodes,
                sigma=sigma[piece],
                move=np.abs(nodes - track.traced[piece])[:, 2].mean(),
                height=np.mean(foil.faces(nodes)[1] - nodes[:, 2]),
                order=order,
                sign_probability=same_sign / (by_sign[prior.orders != 0].sum() + 1e-30),
                thickness=foil.thickness,
                explained=state.fit.explained,
                spherical_shift=state.model.views.spherical_shift,
            )
            judged = probabilities(evidence, state.problem.vectors, state.problem.calibration)
            verdict = evidence.support, *judged, evidence
        point_sigma = np.interp(at, numbers[piece], sigma[piece])
        pieces.append(Line(points, point_sigma, line.confidence[in_piece], *verdict))
    return [piece for piece in pieces if len(piece.points) > 1]
