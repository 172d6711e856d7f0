"""Refines traced lines against the views of their scan, unless the views contradict them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from tqdm import tqdm

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.lines.contrast_match import Match
from hyperspy_stereo.refinement.assembly import Line, assemble
from hyperspy_stereo.refinement.beams import Row
from hyperspy_stereo.refinement.misfit import Fit
from hyperspy_stereo.refinement.search import N_ROUNDS, Search
from hyperspy_stereo.refinement.vectors import Vectors
from hyperspy_stereo.refinement.views import BandViews

# Below either of these, after the first steps, the lines are not those of the scan.
MIN_EXPLAINED, MIN_GAIN = 0.15, 0.13
MIRRORED_RATIO = 1.1  # by which the mirror image of the lines must fit better to refute them
SURE_RATIO = 0.75  # a mirror image that begins worse than this is not followed further


@dataclass(frozen=True, eq=False)
class Refinement:
    """The outcome of `refine_lines`.

    Attributes
    ----------
    lines : list of Line
        The refined lines; those of the start if the fit was not `applied`.
    match : Match
        The images, and the evidence for each point of `lines`.
    burgers : (N, 3) ndarray
        Vector [uvw] at each point; NaN where it is unsure.
    fit : Fit
        The last state of the search.
    split_width : float
        Distance of the partials, nm; 0 if the lines are not dissociated.
    applied : bool
        Whether the fit was good enough to change the lines.
    mirrored_explained : float or None
        What the mirror image of the lines explains, if that is clearly more.
    """

    lines: list[Line]
    match: Match
    burgers: np.ndarray
    fit: Fit
    split_width: float
    applied: bool
    mirrored_explained: float | None


def refine_lines(
    views: BandViews,
    start: Sequence[Line],
    foil: FoilOrientation,
    row: Row,
    show_progressbar: bool = False,
) -> Refinement:
    """Fit lines to the views, in whose frame and nm they are, like the `foil` and its `row`."""
    vectors = Vectors(foil, row)
    with tqdm(total=N_ROUNDS + 3, desc="refining", disable=not show_progressbar) as progress:
        search = Search(views, [line.points for line in start], vectors)
        mirror = Search(views, [line.points * (1, 1, -1) for line in start], vectors)
        search.begin()
        mirror.begin()
        progress.update()
        is_open = mirror.fit.gained > SURE_RATIO * search.fit.gained
        for each in (search, mirror) if is_open else (search,):
            each.settle()
        progress.update()

        is_mirrored = (
            _is_there(mirror.fit) and mirror.fit.gained > MIRRORED_RATIO * search.fit.gained
        )
        applied = _is_there(search.fit) and not is_mirrored
        lines = list(start)
        if applied:
            for number in range(N_ROUNDS):
                search.improve(number)
                progress.update()
            verdicts = search.conclude()
            lines = assemble(search.fit, verdicts, start, vectors)
        progress.update(progress.total - progress.n)

    match, burgers = _match(search.fit, lines, vectors)
    mirrored_explained = mirror.fit.explained if is_mirrored else None
    return Refinement(
        lines, match, burgers, search.fit, search.split_width, applied, mirrored_explained
    )


def _is_there(fit: Fit) -> bool:
    return bool(fit.curves) and fit.explained > MIN_EXPLAINED and fit.gain > MIN_GAIN


def _match(fit: Fit, lines: list[Line], vectors: Vectors) -> tuple[Match, np.ndarray]:
    """Return the match of some lines, and the Burgers vectors of their points."""
    views = fit.model.views
    uvw = np.array([candidate.uvw for candidate in vectors.candidates])
    signed = np.vstack([uvw, -uvw])
    sizes = [len(line.points) for line in lines]

    def per_point(values: list[np.ndarray], width: int) -> np.ndarray:
        return np.repeat(np.reshape(values, (len(lines), width)), sizes, axis=0)

    def by_row(images: np.ndarray) -> np.ndarray:
        relative = (images * views.noise).reshape(*views.shape, *views.across.shape)
        return np.moveaxis(relative.mean(axis=2), -1, 0).astype(np.float32)

    even = np.full(len(signed), 1 / len(signed))
    likelihoods = [even if line.likelihood is None else line.likelihood for line in lines]
    g_dot_b = np.round(signed @ vectors.foil.g, 6)
    order = np.argsort(views.across.mean(axis=0))
    match = Match(
        explained=float(np.clip(fit.explained, 0, 1)),
        measured=by_row(fit.measurement.data)[order],
        simulated=by_row(fit.simulated / fit.boost)[order],
        angles=(1e3 * views.across.mean(axis=0) - fit.model.foil.bending[0])[order],
        step=views.step,
        support=np.concatenate([np.zeros(0), *(line.support for line in lines)]),
        g_dot_b=per_point([line.determined(g_dot_b) for line in lines], 1)[:, 0],
        likelihood=per_point(likelihoods, len(signed)).astype(np.float32),
        candidates=signed + 0.0,
    )
    return match, per_point([line.determined(signed) for line in lines], 3)
