"""Refines traced lines against the views of their scan, unless the views contradict them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystallography.further_reflections import FurtherReflections
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.checks.refuting import is_refuted
from hyperspy_stereo.engines.refinement.lines import Line, refined_pieces, trusted_moves
from hyperspy_stereo.engines.refinement.misfit import Fit
from hyperspy_stereo.engines.refinement.objective import State
from hyperspy_stereo.engines.refinement.search import Search
from hyperspy_stereo.engines.refinement.vectors import Vectors
from hyperspy_stereo.engines.refinement.views import BandViews
from hyperspy_stereo.lines.contrast_match import Match
from hyperspy_stereo.runtime.progress import counted
from hyperspy_stereo.runtime.solvers import skip_if_solver_fails
from hyperspy_stereo.runtime.threads import one_blas_thread

POOR_MATCH = 0.25  # explained fraction of the contrast, below which the fit changes nothing
# Of a g.b and of a whole vector that are given. On the development half, about 0.9 are right.
MIN_PROBABILITY, MIN_VECTOR_PROBABILITY = 0.75, 0.75


@dataclass(frozen=True, eq=False)
class Refinement:
    """The outcome of `refine_lines`.

    Attributes
    ----------
    lines : list of Line
        Those of the start in their order, and then the pieces that were cut off them.
    origins : list of int
        For each of these pieces, the number of the line that it was part of.
    doubted_joins : list of int
        Lines in which the scan contradicts a join that was made by hand.
    match : Match
        The images, and the evidence for each point of `lines`.
    burgers : (N, 3) ndarray
        Vector [uvw] at each point; NaN where it is unsure.
    state : State
        The last one of the search.
    applied : bool
        Whether the fit was good enough to change the lines.
    """

    lines: list[Line]
    origins: list[int]
    doubted_joins: list[int]
    match: Match
    burgers: np.ndarray
    state: State
    applied: bool

    @property
    def thickness(self) -> float:
        """Along the beam by the U-Net, nm, if none was given. Fitted lines lock that value in."""
        problem = self.state.problem
        return problem.calibration.thickness_factor * problem.traced_foil.thickness


@one_blas_thread()
def refine_lines(
    views: BandViews,
    start: Sequence[Line],
    joins: np.ndarray,
    cores: ScanCores,
    foil: FoilOrientation,
    row: Row,
    thickness: float | None = None,
) -> Refinement:
    """Fit lines to the views, in whose frame and nm they are, like all other arguments.

    Lines are not cut near `joins` (k, 2), the positions at which a user has joined two. A
    measured `thickness` along the beam sets the slab.
    """
    vectors = Vectors(foil, row)
    numbers = [number for number, line in enumerate(start) if np.ptp(line.points, axis=0).any()]
    fitted = [start[number].densified(views.step) for number in numbers]
    points, sigmas = [line.points for line in fitted], [line.sigma for line in fitted]
    search = Search(views, points, sigmas, joins, cores, vectors, thickness)
    for stage in counted(search.stages if fitted else [], "Refining", show=False):
        with skip_if_solver_fails(stage.__name__):
            stage()

    state = search.state
    applied = bool(fitted) and state.fit.explained >= POOR_MATCH
    lines, origins, doubted_joins = list(start), [], []
    returned = [replace(track, sideways=0 * track.sideways) for track in state.tracks]
    moves = [0 * track.depths for track in state.tracks]
    if applied:
        returned = list(state.tracks)
        moves = trusted_moves(fitted, state, search.posteriors)
        for index, comparisons in enumerate(search.compare_vectors()):
            number, posterior = numbers[index], search.posteriors[index]
            pieces = refined_pieces(
                fitted[index], state, index, posterior, comparisons, moves[index]
            )
            lines[number], *cut_off = sorted(pieces, key=lambda piece: -len(piece.points))
            lines += cut_off
            origins += [number] * len(cut_off)
            if posterior.jumps[state.tracks[index].is_joined].sum() > 0.5:
                doubted_joins.append(number)
    # The match is that of the lines that are returned: a poor fit moves them only in part.
    returned = [
        replace(track, depths=track.traced[:, 2] + move)
        for track, move in zip(returned, moves, strict=True)
    ]
    refuted = [applied and is_refuted(line, cores) for line in lines]
    match, burgers = _match(state.changed(tracks=returned), lines, vectors, refuted)
    return Refinement(lines, origins, doubted_joins, match, burgers, state, applied)


def match_of_fit(fit: Fit, candidates: np.ndarray) -> Match:
    """Return the images of a fit as a match, which has no values for any points yet."""
    views = fit.model.views

    def by_row(images: np.ndarray) -> np.ndarray:
        return images.T.reshape(-1, *views.shape)[np.argsort(views.across)].astype(np.float32)

    return Match(
        explained=float(np.clip(fit.explained, 0, 1)) if fit.measurement.has_contrast else np.nan,
        measured=by_row(fit.measurement.data),
        simulated=by_row(fit.simulated),
        angles=1e3 * np.sort(views.across) - fit.model.foil.bending[0],
        step=views.step,
        support=np.zeros(0),
        g_dot_b=np.zeros(0),
        likelihood=np.zeros((0, len(candidates)), np.float32),
        candidates=candidates,
    )


def _match(
    state: State, lines: list[Line], vectors: Vectors, refuted: list[bool]
) -> tuple[Match, np.ndarray]:
    """Return the match of some lines, and the Burgers vectors of their points."""
    uvw = np.array([candidate.uvw for candidate in vectors.candidates])
    signed = np.vstack([uvw, -uvw]) + 0.0
    g_dot_b = np.round(signed @ vectors.foil.g, 6)[:, None]
    even = np.full(len(signed), 1 / len(signed))
    lines = [
        replace(line, likelihood=even, probability=even) if line.probability is None else line
        for line in lines
    ]
    further = FurtherReflections([vectors.foil], vectors.candidates)

    def per_point(name: str, width: int) -> np.ndarray:
        values = np.reshape([getattr(line, name) for line in lines], (len(lines), width))
        return np.repeat(values, [len(line.points) for line in lines], axis=0)

    probability = per_point("probability", len(signed))
    distinct, index = np.unique(probability, axis=0, return_inverse=True)
    unsigned = distinct.reshape(len(distinct), 2, len(uvw)).sum(axis=1)
    deciding = [further.deciding_indices(each / each.sum()) for each in unsigned]
    given_g_dot_b, of_g_dot_b = _determined(probability, g_dot_b, MIN_PROBABILITY)
    is_point_refuted = np.repeat(np.array(refuted, bool), [len(line.points) for line in lines])
    given_g_dot_b[is_point_refuted] = np.nan
    of_g_dot_b[is_point_refuted | (per_point("support", 1)[:, 0] == 0)] = np.nan
    burgers, _ = _determined(probability, signed, MIN_VECTOR_PROBABILITY)
    of_images = match_of_fit(state.fit, signed)
    match = replace(
        of_images,
        explained=of_images.explained if lines else 0.0,
        support=per_point("support", 1)[:, 0],
        g_dot_b=given_g_dot_b[:, 0],
        likelihood=per_point("likelihood", len(signed)).astype(np.float32),
        probability=probability.astype(np.float32),
        next_g=np.reshape(deciding, (-1, 3))[index.ravel()].astype(float),
        refuted=is_point_refuted,
        g_dot_b_probability=of_g_dot_b.astype(np.float32),
    )
    return match, np.where(np.isnan(given_g_dot_b), np.nan, burgers)


def _determined(
    probability: np.ndarray, values: np.ndarray, minimum: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return for each point the likeliest of the candidates' `values` (K, m), and its probability.

    The value is NaN where that probability is below the `minimum`.
    """
    is_same = (values[:, None] == values).all(axis=2)
    of_values = probability @ is_same
    highest = of_values.max(axis=1)
    return np.where(highest[:, None] >= minimum, values[of_values.argmax(axis=1)], np.nan), highest
