"""The order of the moves: from traced lines to those that explain the views."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.engines.refinement.chain import Posterior, posterior_of
from hyperspy_stereo.engines.refinement.foil import Foil
from hyperspy_stereo.engines.refinement.misfit import Measurement
from hyperspy_stereo.engines.refinement.model import Model
from hyperspy_stereo.engines.refinement.moves import burgers, exit_face
from hyperspy_stereo.engines.refinement.moves.depth_table import depth_table
from hyperspy_stereo.engines.refinement.moves.depths import likeliest_track
from hyperspy_stereo.engines.refinement.moves.foil_fit import with_centred_band, with_fitted_foil
from hyperspy_stereo.engines.refinement.moves.sideways import moved_sideways
from hyperspy_stereo.engines.refinement.objective import Problem, State
from hyperspy_stereo.engines.refinement.prior import LinePrior
from hyperspy_stereo.engines.refinement.tracks import NODE_SPACING_NM, Track
from hyperspy_stereo.engines.refinement.vectors import Vectors
from hyperspy_stereo.engines.refinement.views import BandViews, scan_positions
from hyperspy_stereo.runtime.threads import in_threads


class Search:
    """Lowers the objective step by step; `state` is the best so far.

    All lines are tried against the same state, side by side, so that the result depends neither on
    their order nor on the number of threads. A measured `thickness` in nm replaces the U-Net's.
    """

    def __init__(
        self,
        views: BandViews,
        lines: Sequence[np.ndarray],
        sigmas: Sequence[np.ndarray],
        joins: np.ndarray,
        cores: ScanCores,
        vectors: Vectors,
        thickness: float | None = None,
    ) -> None:
        positions = scan_positions(views.shape, views.step)[views.is_fitted]
        foil = Foil.through(views.size, positions, cores.faces(positions))
        if thickness is not None:
            foil = foil.with_thickness(thickness)
        tracks = _tracks_along(lines, views.slope, joins)
        priors = []
        for points, sigma, track in zip(lines, sigmas, tracks, strict=True):
            others = [each for each in tracks if each is not track and track.is_near(each)]
            priors.append(LinePrior.of(points, sigma, track, others, cores, foil, vectors))
        #: What is known of the nodes of each track; at first by its prior alone.
        self.posteriors = [
            posterior_of(prior.at_nodes(foil.bottom), prior.steps) for prior in priors
        ]
        tracks = list(map(_with_likeliest_order, tracks, priors, self.posteriors, strict=True))
        model = Model(views, vectors.row, foil, vectors.foil.crystal.poisson_ratio)
        problem = Problem(Measurement(views), vectors, priors, foil, cores.cores.calibration)
        self.state = State(problem, model, tracks)

    @property
    def stages(self) -> list[Callable[[], None]]:
        """The stages of a search in their order."""
        return [self.begin, self.settle, self.choose_vectors, self.settle]

    def accept(self, proposal: State) -> bool:
        """Go on with a proposal if its objective is lower; return whether it is."""
        is_better = proposal.objective < self.state.objective
        self.state = proposal if is_better else self.state
        return is_better

    def begin(self) -> None:
        """Find the middle of the band, the exit face, and the first depths."""
        self.accept(with_centred_band(self.state))
        self.search_depths(is_first=True)

    def settle(self) -> None:
        """Move the lines sideways, fit the foil, and search the depths again."""
        moved = self.for_each_track(partial(moved_sideways, self.state))
        self.accept(self.state.changed(tracks=moved))
        self.accept(with_fitted_foil(self.state))
        self.search_depths(is_first=False)

    def choose_vectors(self) -> None:
        """Replace the mean vectors of each g.b by the best ones."""
        widths = self.split_widths
        self.accept(burgers.with_best_vectors(self.state, self.compare_vectors(), widths))

    @property
    def split_widths(self) -> tuple[float, ...]:
        """The distances of partials that are compared, nm."""
        return burgers.SPLIT_WIDTHS_NM if self.state.problem.vectors.can_split else (0.0,)

    def compare_vectors(self) -> list[list[burgers.Comparison]]:
        """Return the comparisons for the visible pieces of each track."""
        state, widths = self.state, self.split_widths
        return self.for_each_track(lambda number: burgers.compare_vectors(state, number, widths))

    def search_depths(self, is_first: bool) -> None:
        """Try all depths of all lines, together with the geometry that they share."""
        state, problem = self.state, self.state.problem
        beliefs = [posterior.states for posterior in self.posteriors]
        allowed = [np.ones_like(belief) for belief in beliefs] if is_first else beliefs
        tables = self.for_each_track(lambda number: depth_table(state, number, allowed[number]))
        bottom = exit_face.tuned_plane(problem, tables, state.model.foil.bottom)

        def likeliest(number: int) -> tuple[Track, Posterior]:
            track, prior = state.tracks[number], problem.priors[number]
            return likeliest_track(track, prior, tables[number], bottom)

        tracks, posteriors = zip(*self.for_each_track(likeliest), strict=True)
        proposal = state.changed(model=exit_face.with_exit_face(state.model, bottom), tracks=tracks)
        if self.accept(proposal):
            self.posteriors = list(posteriors)

    def for_each_track[Result](self, function: Callable[[int], Result]) -> list[Result]:
        """Apply a function to the numbers of all tracks, side by side and the longest first."""
        _ = self.state.fit  # before the threads ask for it
        order = np.argsort([-len(track.depths) for track in self.state.tracks], kind="stable")
        results = in_threads(function, order.tolist())
        return [results[rank] for rank in np.argsort(order)]


def _tracks_along(lines: Sequence[np.ndarray], ray: np.ndarray, joins: np.ndarray) -> list[Track]:
    owner = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    tree = cKDTree(np.vstack([np.zeros((0, 3)), *lines]))
    tracks = []
    for number, line in enumerate(lines):
        near = tree.query_ball_point(line[[0, -1]], NODE_SPACING_NM)
        first, last = (bool((owner[each] == number).all()) for each in near)
        tracks.append(Track.along(line, ray, (first, last), joins))
    return tracks


def _with_likeliest_order(track: Track, prior: LinePrior, posterior: Posterior) -> Track:
    """Return a track with the likeliest g.b other than 0, so that its contrast can be judged."""
    by_order = posterior.states.sum(axis=(0, 2)) * (prior.orders != 0)
    is_weakest = np.abs(prior.orders) == np.abs(prior.orders[prior.orders != 0]).min()
    return replace(track, orders=track.orders + prior.orders[(by_order * is_weakest).argmax()])
