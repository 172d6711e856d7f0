"""Which Burgers vector a curve has: each is simulated, whole and dissociated."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property

import networkx as nx
import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.crystal.burgers import dissociate
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystallography.likelihood import Candidate, candidates_of
from hyperspy_stereo.refinement.beams import Row
from hyperspy_stereo.refinement.curves import Curve, Splitting, unit
from hyperspy_stereo.refinement.foil import Foil
from hyperspy_stereo.refinement.misfit import Fit, Trial, Window
from hyperspy_stereo.refinement.moves.relaxation import Linearised

VECTOR_WINDOW_NM = 27.0  # the edge components show beside a line
SPLIT_WIDTHS_NM = (3.0, 5.5, 8.5)
N_LINES_FOR_WIDTH = 5
ARRAY_COSINE, ARRAY_SPACING_NM = 0.96, 60.0  # between neighbours in a pile-up


class Vectors:
    """The perfect Burgers vectors of a crystal that a row of reflections shows, with g.b > 0."""

    def __init__(self, foil: FoilOrientation, row: Row) -> None:
        self.foil, self.row = foil, row
        every = candidates_of([foil], None)
        self.candidates: list[Candidate] = []
        for each in every:
            if sign := np.sign(round(each.uvw @ row.hkl)):
                self.candidates.append(
                    replace(each, uvw=sign * each.uvw, vector=sign * each.vector)
                )
        if not self.candidates:
            raise ValueError(
                f"Every Burgers vector of {foil.crystal.name} has g·b = 0 under g = {foil.g}, so "
                "that no line would show. Give the reflection that the scan was recorded with."
            )
        self.vectors = np.array([each.vector for each in self.candidates])
        self.orders = np.rint(self.vectors @ row.g).astype(int)
        normals = np.vstack([each.glide_normals for each in every])
        is_repeated = np.triu(np.abs(normals @ normals.T) > 0.9999, 1).any(axis=0)
        self.glide_normals = normals[~is_repeated]

    @cached_property
    def means(self) -> list[np.ndarray]:
        """The mean vector for each value of g.b."""
        return [self.vectors[self.orders == k].mean(axis=0) for k in np.unique(self.orders)]

    def like(self, curve: Curve) -> np.ndarray:
        """Return the numbers of the candidates that have the g.b of a curve."""
        return np.flatnonzero(self.orders == round(curve.burgers @ self.row.g))

    def applied(self, curve: Curve, number: int, width: float) -> Curve:
        """Return a curve with a candidate's vector; in a slip plane it is split by `width` nm."""
        candidate = self.candidates[number]
        whole = replace(curve, burgers=candidate.vector, splitting=None)
        if width == 0 or not len(candidate.glide_normals):
            return whole
        tilts = np.sqrt(((curve.tangents @ candidate.glide_normals.T) ** 2).mean(axis=0))
        normal = candidate.glide_normals[tilts.argmin()]
        indices = self.foil.crystal.direct @ self.foil.matrix.T @ normal
        try:
            plane = np.rint(indices / np.abs(indices).max()).astype(int).tolist()
            leading, _ = dissociate(self.foil.crystal, candidate.uvw.tolist(), plane)
        except ValueError:  # only some crystals and vectors have Shockley partials
            return whole
        return replace(whole, splitting=Splitting(normal, self.foil.burgers(leading), width))


@dataclass(frozen=True, eq=False)
class Comparison:
    """How well the candidates `numbers` explain a curve, each after a refit of its nodes."""

    numbers: np.ndarray
    trials: list[Trial]
    costs: np.ndarray  # (candidates, nodes), chi squared

    @property
    def best(self) -> Trial:
        """The trial of the best candidate."""
        return self.trials[self.costs.sum(axis=1).argmin()]


def compare_vectors(
    window: Window, linear: Linearised, vectors: Vectors, widths: list[float]
) -> list[Comparison]:
    """Compare the vectors with the g.b of the window's curve, for each width of dissociation."""
    (curve,) = window.replacing
    numbers, owner = vectors.like(curve), window.nearest(curve.nodes)
    stiffness, _ = linear.with_shape([curve], window.fit)

    def node_costs(trial: Trial) -> np.ndarray:
        residual = window.residual - trial.contrast
        change = linear.change(np.linalg.solve(stiffness, linear.forces(residual)))
        refit = np.einsum("nv,nv->n", change, change - 2 * residual)
        return np.bincount(owner, trial.costs + refit, len(curve.nodes))

    comparisons = []
    for width in widths:
        trials = window.trials([vectors.applied(curve, number, width)] for number in numbers)
        comparisons.append(Comparison(numbers, trials, np.array([node_costs(t) for t in trials])))
    return comparisons


def choose_vectors(fit: Fit, vectors: Vectors, width: float) -> None:
    """Give every curve the vector that fits best; all at once, so that none sways another."""
    chosen: list[Curve] = []
    for curve in fit.curves:
        if (window := fit.window_of(curve, VECTOR_WINDOW_NM)) is not None:
            linear = Linearised(window, window.current)
            (comparison,) = compare_vectors(window, linear, vectors, [width])
            chosen += comparison.best.curves
    fit.curves = chosen


def choose_vectors_of_arrays(fit: Fit, vectors: Vectors, width: float) -> None:
    """Try each vector for all lines of a pile-up at once.

    Their fields overlap, so that a wrong vector fits each of them while its neighbours have it too.
    """
    for array in _arrays(fit.curves, fit.model.row.g):
        points = np.vstack([curve.sampled(fit.model.views.step) for curve in array])
        if (window := fit.window(points, array, VECTOR_WINDOW_NM)) is None:
            continue
        linear = Linearised(window, window.current)
        stiffness, _ = linear.with_shape(array, fit)
        numbers = vectors.like(array[0])
        trials = window.trials([vectors.applied(c, n, width) for c in array] for n in numbers)
        trials.append(window.current)
        forces = np.array([linear.forces(window.residual - trial.contrast) for trial in trials])
        refits = (forces * np.linalg.solve(stiffness, forces.T).T).sum(axis=1)
        window.accept(trials[np.argmin([trial.cost for trial in trials] - refits)])


def _arrays(curves: list[Curve], g: np.ndarray) -> list[list[Curve]]:
    """Return the groups of curves with one g.b that run side by side."""
    graph = nx.Graph()
    trees = [cKDTree(curve.nodes[:, :2]) for curve in curves]
    chords = unit(np.reshape([curve.nodes[-1] - curve.nodes[0] for curve in curves], (-1, 3)))
    for i, k in np.argwhere(np.triu(chords @ chords.T > ARRAY_COSINE, 1)):
        distance = max(np.median(trees[a].query(trees[b].data)[0]) for a, b in ((i, k), (k, i)))
        is_alike = abs((curves[i].burgers - curves[k].burgers) @ g) < 0.5
        if is_alike and distance < ARRAY_SPACING_NM:
            graph.add_edge(i, k)
    return [[curves[i] for i in sorted(group)] for group in nx.connected_components(graph)]


def choose_width(fit: Fit, vectors: Vectors) -> float:
    """Return the distance of partials that suits the longest curves best; 0 for whole lines."""
    if not vectors.foil.crystal.face_centred:
        return 0.0
    widths = [0.0, *SPLIT_WIDTHS_NM]
    # Blur and a low gain can stand in for the wider and weaker contrast of partials.
    fit = fit.of(model=fit.model.with_foil(blur=Foil.blur))
    overlaps, energies = np.zeros((2, len(widths)))
    for curve in sorted(fit.curves, key=lambda each: -each.length)[:N_LINES_FOR_WIDTH]:
        if (window := fit.window_of(curve)) is not None:
            linear = Linearised(window, window.current)
            for k, comparison in enumerate(compare_vectors(window, linear, vectors, widths)):
                energies[k] += comparison.best.energy
                overlaps[k] += comparison.best.energy - comparison.costs.sum(axis=1).min()
    return widths[np.argmax(overlaps / np.sqrt(energies + 1e-9))]
