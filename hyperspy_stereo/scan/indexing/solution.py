"""The indexing of a pattern from end to end: search, fits, and how clearly one of them wins."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import partial

import numpy as np

from hyperspy_stereo.crystal.reflectors import Reflectors
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.bands.in_pattern import Band
from hyperspy_stereo.scan.indexing.fit import Fit, cauchy_losses, fit_orientation
from hyperspy_stereo.scan.indexing.hints import Hints
from hyperspy_stereo.scan.indexing.pattern import Background, Pattern
from hyperspy_stereo.scan.indexing.search import (
    Candidate,
    LineIntegrals,
    is_usual_scale,
    search_along_band,
)

MAX_BANDS = 2
DISTINCT_DEG = 3.0  # orientations that differ by more are rivals
SAME_START_DEG = 0.5  # the fit finds one minimum from starts that are nearer
# Candidates that are fitted roughly: those that hints and convergence angle admit, and any others.
N_EXPECTED, N_UNEXPECTED = 16, 8
# So many of each are fitted first. They decide if the misfit of their median is this factor above
# that of the best, which a wrong lattice does not reach.
N_FIRST_EXPECTED, N_FIRST_UNEXPECTED, DECISIVE_PROMINENCE = 5, 2, 2.0
N_OTHER_LATTICE = 6  # candidates of each lattice with which the given one is compared
N_FINALISTS = 3  # of the admitted ones; the best of the others joins them
# Directions of Bloch waves, steps of the fit, and whether it moves the disc.
ROUGH, FINE = (2200, 2, False), (6000, 5, True)
BLOCK_PX = 4  # pixels of the pattern that err together
ERROR_RANGE_PX, VARIANCE_FLOOR = 2.5, 0.3  # of the local error of the model; the floor is relative
OUTLIER_MEDIANS = 5.0  # of the absolute residual
# The grid of directions samples narrow lines unevenly, which changes a misfit by some per cent.
CLOSE_MISFIT_RATIO = 1.12
# Both were chosen on the development half of the proving ground.
MIN_SIGNIFICANCE = 2.3  # standard errors by which a fit must beat a rival
MIN_PROMINENCE = 1.2  # misfit of the median candidate over that of the best
# Below this prominence a pattern has few lines. If it also lacks their bright partners around the
# disc, a wrong orientation can beat the right one by `MIN_SIGNIFICANCE`.
CLEAR_PROMINENCE, MIN_SIGNIFICANCE_OF_FEW_LINES = 1.5, 4.0


@dataclass(frozen=True, eq=False)
class Solution:
    """The orientation of a pattern, and how sure it is.

    Attributes
    ----------
    pattern, reflectors
        What was indexed, and by what.
    bands : sequence of Band
        The bands from which the search started, strongest first.
    best : Fit
        The best fit that the hints admit, unless another is clearly better.
    others : list of (Fit, float)
        The next orientations, each with the standard errors by which `best` beats it.
    prominence : float
        Misfit of a usual wrong orientation over that of the best.
    contradicts_hints : bool
        Whether the hints do not admit `best`.
    line_shifts : (Ny, Nx, 2) ndarray or None
        `Bending.shifts` of the scan; None if it is uniform.
    is_as_noted : bool
        Whether `best` is where the hints, the holder and a sure pattern of its series put it.
    is_decisive : bool
        Whether `best` stood so far out of the first candidates that no others were fitted.
    """

    pattern: Pattern
    reflectors: Reflectors
    bands: Sequence[Band]
    best: Fit
    others: list[tuple[Fit, float]]
    prominence: float
    contradicts_hints: bool
    line_shifts: np.ndarray | None = None
    is_as_noted: bool = False
    is_decisive: bool = False

    @property
    def rivals(self) -> list[Fit]:
        """Other orientations that the pattern does not exclude."""
        min_margin = MIN_SIGNIFICANCE_OF_FEW_LINES if self.has_few_lines else MIN_SIGNIFICANCE
        return [fit for fit, margin in self.others if margin < min_margin]

    @property
    def has_few_lines(self) -> bool:
        """Whether only the inside of the disc was indexed, and many orientations fit it."""
        return self.pattern.whole_scan is not None and self.prominence < CLEAR_PROMINENCE

    @property
    def is_clear(self) -> bool:
        """Whether the best fit stands far out, without a rival, at the given convergence angle."""
        is_prominent = self.prominence >= CLEAR_PROMINENCE
        return bool(is_prominent and not self.rivals and is_usual_scale(self.best.scale))

    @property
    def significance(self) -> float:
        """Standard errors by which `best` beats the nearest other orientation."""
        return min((margin for _, margin in self.others), default=np.inf)

    @property
    def band_azimuth(self) -> float:
        """Direction of the strongest band, degrees."""
        return self.bands[0].azimuth

    @property
    def explained(self) -> float:
        """Fraction of the contrast above the background that the best fit accounts for."""
        return self.best.explained

    @property
    def is_explained(self) -> bool:
        """Whether the best fit stands out from the wrong ones, or the notes vouch for it."""
        return self.prominence >= MIN_PROMINENCE or self.is_as_noted

    @property
    def images(self) -> np.ndarray:
        """The pattern, and its contrast as measured and as fitted (3, H, W); NaN where unused."""
        pattern, simulated = self.pattern, self.best.simulated
        images = np.full((3, *pattern.used.shape), np.nan)
        measured = simulated + self.best.residual
        images[:, pattern.used] = pattern.image[pattern.used], measured, simulated
        return images


def search_orientations(
    pattern: Pattern, reflectors: Reflectors, bands: Sequence[Band], hints: Hints
) -> list[Candidate]:
    """Return the orientations whose lines correlate with the pattern, best first."""
    leaders = reflectors.row_leaders(hints.g)
    candidates: list[Candidate] = []
    for band in bands[:MAX_BANDS]:
        background = Background.of(pattern, band.azimuth, band.centre)
        integrals = LineIntegrals.of(pattern, background, reflectors)
        search = partial(search_along_band, pattern, integrals, reflectors, band)
        for peaks in in_threads(search, leaders):
            candidates += peaks
    return sorted(candidates, key=lambda candidate: -candidate.score)


def index_pattern(
    pattern: Pattern, reflectors: Reflectors, bands: Sequence[Band], hints: Hints
) -> Solution:
    """Find the orientation of a pattern that shows `bands`, strongest first."""
    background = Background.of(pattern, bands[0].azimuth, bands[0].centre)

    def is_admitted(oriented: Candidate | Fit) -> bool:
        return hints.admit(reflectors.crystal, oriented.matrix, pattern.cone)

    def is_expected(oriented: Candidate | Fit) -> bool:
        return bool(is_usual_scale(oriented.scale)) and is_admitted(oriented)

    fitted = partial(fit_starts, pattern, background, reflectors)
    candidates = search_orientations(pattern, reflectors, bands, hints)
    usual = (each for each in candidates if is_expected(each))
    expected = add_distinct([], usual, N_EXPECTED, reflectors, SAME_START_DEG)
    starts = add_distinct(expected, candidates, N_UNEXPECTED, reflectors, SAME_START_DEG)
    first = expected[:N_FIRST_EXPECTED] + starts[len(expected) :][:N_FIRST_UNEXPECTED]
    rough = fitted(first, ROUGH)
    is_decisive = is_expected(rough[0]) and _prominence(rough) >= DECISIVE_PROMINENCE
    if not is_decisive:
        rough += fitted([each for each in starts if each not in first], ROUGH)
        rough.sort(key=lambda each: each.misfit)

    finalists = add_distinct([], filter(is_admitted, rough), N_FINALISTS, reflectors)
    finalists = add_distinct(finalists, rough, 1, reflectors)
    max_misfit = DECISIVE_PROMINENCE * rough[0].misfit if is_decisive else np.inf
    beaten = [each for each in finalists if each.misfit > max_misfit]
    fine = fitted([each for each in finalists if each not in beaten], FINE)
    fits = add_distinct([], [*fine, *beaten], len(finalists), reflectors)

    admitted = [fit for fit in fits if is_admitted(fit)]
    if admitted and admitted[0] is not fits[0]:
        is_beaten = significance(pattern, fits[0], admitted[0]) > MIN_SIGNIFICANCE
        admitted = [] if is_beaten else admitted
    best, *others = admitted or fits
    return Solution(
        pattern,
        reflectors,
        bands,
        best,
        judge_rivals(pattern, background, reflectors, best, others),
        _prominence(rough),
        not admitted,
        is_decisive=is_decisive,
    )


def _prominence(fits: Sequence[Fit]) -> float:
    """Return the misfit of the median of some sorted fits over that of the best."""
    return fits[len(fits) // 2].misfit / fits[0].misfit


def better_lattice(
    solution: Solution, lattices: Iterable[Reflectors]
) -> tuple[Reflectors, Fit] | None:
    """Return the lattice that explains the pattern best, if it clearly beats that of a solution.

    A wrong lattice with the right band always has some orientation that stands out from the others.
    """
    pattern, bands = solution.pattern, solution.bands
    background = Background.of(pattern, bands[0].azimuth, bands[0].centre)
    winner, to_beat = None, solution.best
    for reflectors in lattices:
        candidates = search_orientations(pattern, reflectors, bands, Hints())
        starts = add_distinct([], candidates, N_OTHER_LATTICE, reflectors, SAME_START_DEG)
        rough = fit_starts(pattern, background, reflectors, starts, ROUGH)
        for fit in fit_starts(pattern, background, reflectors, rough[:1], FINE):
            if significance(pattern, fit, to_beat) > MIN_SIGNIFICANCE:
                winner, to_beat = (reflectors, fit), fit
    return winner


def fit_starts(
    pattern: Pattern,
    background: Background,
    reflectors: Reflectors,
    starts: Sequence[Candidate | Fit],
    effort: tuple[int, int, bool],
) -> list[Fit]:
    """Return the fits from some starts, best first."""

    def fit(start: Candidate | Fit) -> Fit:
        return fit_orientation(pattern, background, reflectors, start, *effort)

    return sorted(in_threads(fit, starts), key=lambda each: each.misfit)


def judge_rivals(
    pattern: Pattern,
    background: Background,
    reflectors: Reflectors,
    best: Fit,
    others: Sequence[Fit],
) -> list[tuple[Fit, float]]:
    """Return each of the other fits with the standard errors by which the best one beats it.

    A close win, as over a twin with nearly the same lines, must hold on a second grid.
    """
    judged = []
    for other in others:
        margin = significance(pattern, best, other)
        if margin >= MIN_SIGNIFICANCE and other.misfit < CLOSE_MISFIT_RATIO * best.misfit:
            best_again = fit_orientation(pattern, background, reflectors, best, *FINE)
            other_again = fit_orientation(pattern, background, reflectors, other, *FINE)
            margin = min(margin, max(significance(pattern, best_again, other_again), 0.0))
        judged.append((other, margin))
    return judged


def significance(pattern: Pattern, better: Fit, worse: Fit) -> float:
    """Return by how many standard errors one fit beats another.

    Orientations that share most of their lines share the errors of the model too. So the fits are
    compared only where they differ, and the error is what the better one leaves there, in blocks.
    A part of the pattern that both fit badly counts less.
    """
    shared = (better.residual + worse.residual) / 2
    variance = pattern.local_mean(shared**2, ERROR_RANGE_PX)
    noise = np.sqrt(variance + VARIANCE_FLOOR * np.median(variance))
    outlier_level = OUTLIER_MEDIANS * float(np.median(np.abs(shared / noise)))
    residual, other = better.residual / noise, worse.residual / noise
    gain = cauchy_losses(other, outlier_level) - cauchy_losses(residual, outlier_level)

    influence = residual / (1 + (residual / outlier_level) ** 2)
    rows, columns = (np.argwhere(pattern.used) // BLOCK_PX).T
    errors = np.bincount(rows * (columns.max() + 1) + columns, influence * (other - residual))
    return float(gain.sum() / (2 * np.linalg.norm(errors) + 1e-30))


def add_distinct[Oriented: (Candidate, Fit)](
    chosen: list[Oriented],
    offered: Iterable[Oriented],
    count: int,
    reflectors: Reflectors,
    min_degrees: float = DISTINCT_DEG,
) -> list[Oriented]:
    """Return `chosen` and the first `count` of `offered` that differ from all before them."""
    chosen, wanted = list(chosen), len(chosen) + count
    for each in offered:
        if len(chosen) == wanted:
            break
        angles = (nearest_setting(reflectors.crystal, each.matrix, c.matrix)[1] for c in chosen)
        if all(angle > min_degrees for angle in angles):
            chosen.append(each)
    return chosen
