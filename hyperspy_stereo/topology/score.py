"""The score: how far segmentations are from the truth, one number for each."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise, product

import numpy as np
from joblib import Parallel, delayed
from numpy.typing import ArrayLike
from scipy import stats

from hyperspy_stereo.topology.comparison import Comparison, MaskTopology, compare, mask_topology
from hyperspy_stereo.topology.diagrams import betti_difference
from hyperspy_stereo.topology.masks import (
    TOLERANCE,
    as_mask,
    centre_line_scores,
    connectivity,
    same_shape,
)
from hyperspy_stereo.topology.weights import ScoreWeights, shipped_weights


def sub_images(shape: tuple[int, ...], parts: int) -> list[tuple[slice, ...]]:
    """Cut a frame into equal sub-images, of several line spacings (32 px) a side at least."""
    edges = [np.linspace(0, n, max(min(parts, n // 32), 1) + 1).astype(int) for n in shape]
    return list(product(*([slice(int(a), int(b)) for a, b in pairwise(e)] for e in edges)))


def resampled_scores(
    comparisons: Sequence[Sequence[Comparison]],
    weights: ScoreWeights,
    resamples: int = 1000,
    seed: int = 0,
) -> np.ndarray:
    """(1 + resamples, V) scores over all sub-images, and over some drawn with replacement."""
    rng = np.random.default_rng(seed)
    n = len(comparisons[0])
    draws = np.vstack([np.ones(n), rng.multinomial(n, np.full(n, 1 / n), size=resamples)])
    scores = []
    for parts in comparisons:
        distance = np.stack([part.by_family(part.distance) for part in parts])
        content = np.stack([part.by_family(part.content) for part in parts])
        top = np.einsum("rn,nfk->rfk", draws, 2 * distance)
        bottom = (draws @ (distance + content).sum(axis=-1))[..., None]
        share = np.divide(top, bottom, out=np.zeros_like(top), where=bottom > 0)
        scores.append(weights.score(share))
    return np.stack(scores, axis=1)


@dataclass(frozen=True)
class ScoreSettings:
    """How scores are computed.

    Attributes
    ----------
    parts : int
        Sub-images along each axis for the confidence interval; 1 gives none. Three make nine of
        them, enough to draw from and large enough to hold several lines.
    resamples, seed : int
        Number of bootstrap samples of the sub-images, and their seed.
    confidence : float
        Level of the interval, between 0 and 1.
    tolerance : float
        How far (px) a line may miss the true one, for F1, connectivity and spurious signal.
    n_jobs : int
        Threads; -1 takes one for each core.

    Raises
    ------
    ValueError
        If the confidence does not lie between 0 and 1, or a number is below what makes sense.
    """

    parts: int = 3
    resamples: int = 1000
    confidence: float = 0.95
    tolerance: float = TOLERANCE
    seed: int = 0
    n_jobs: int = -1

    def __post_init__(self) -> None:
        if not 0 < self.confidence < 1:
            raise ValueError(f"confidence must lie between 0 and 1, got {self.confidence!r}.")
        for name in ("parts", "resamples", "seed", "n_jobs"):
            if not isinstance(getattr(self, name), int | np.integer):
                raise TypeError(f"{name} must be a whole number, got {getattr(self, name)!r}.")
        if self.parts < 1 or self.resamples < 2:
            raise ValueError(
                f"parts must be 1 or more and resamples 2 or more, got {self.parts!r} and "
                f"{self.resamples!r}."
            )
        if self.tolerance < 0:
            raise ValueError(f"tolerance must be 0 px or more, got {self.tolerance!r}.")


@dataclass(frozen=True)
class MaskScores:
    """Scores of V masks.

    Attributes
    ----------
    names : tuple of str
        The F filtrations.
    matrix : ndarray of shape (2, F, V)
        Relative distance in H0 and H1, each filtration, each mask.
    families : ndarray of shape (V, 4, 2)
        Its mean over each family of filtrations.
    final : ndarray of shape (V,)
        Weighted sum: 0 for the truth itself.
    low, high : ndarray of shape (V,)
        Ends of the confidence interval; NaN where there is one sub-image only.
    best_share : ndarray of shape (V,)
        Share of the resamples in which the mask is the best of all; NaN likewise.
    error : ndarray of shape (V,)
        Greatest change of `final` that leaving out short-lived classes can have made.
    numbers : tuple of dict
        For each mask the plain numbers of `connectivity` and `centre_line_scores`, and
        ``betti0``, ``betti1``: difference of the Betti curves of the dilation filtration.
    weights, settings : ScoreWeights, ScoreSettings
        Those that were used.
    """

    names: tuple[str, ...]
    matrix: np.ndarray
    families: np.ndarray
    final: np.ndarray
    low: np.ndarray
    high: np.ndarray
    best_share: np.ndarray
    error: np.ndarray
    numbers: tuple[dict[str, float], ...]
    weights: ScoreWeights
    settings: ScoreSettings


def score_masks(
    masks: Sequence[ArrayLike],
    truths: Sequence[ArrayLike],
    pixel_size: ArrayLike = 1.0,
    weights: ScoreWeights | None = None,
    settings: ScoreSettings | None = None,
) -> MaskScores:
    """Score masks against the truth.

    Parameters
    ----------
    masks : sequence of V array_like of bool, each (H, W) or (D, H, W)
        What was detected, for example under V imaging conditions.
    truths : sequence of 1 or V array_like of bool
        The truth of all of them, or of each.
    pixel_size : float or sequence of float
        Size of a pixel along each axis, rows first. The score depends on ratios only.
    weights, settings : ScoreWeights, ScoreSettings, optional
        By default the shipped weights and ``ScoreSettings()``.

    Raises
    ------
    TypeError, ValueError
        If one is not a mask, shapes differ, or there is neither one truth nor one for each mask.

    Notes
    -----
    In each family of filtrations (dilation, density, height, radial) the sliced Wasserstein
    distances of the diagrams, added up, are divided by what both masks hold
    (`relative`): neither the size of the picture nor the number of its lines decides.
    Classes of heights and radii live at most `filtrations.REACH` px, so that it does not matter how
    far from the edge of the frame a line lies.
    The weighted sum over families and dimensions is the score. With fixed weights it is symmetric
    in mask and truth. A quarter turn or a flip of both changes nothing; a translation of both
    within the frame changes only the radial family, whose centres stay behind, and the death of
    the whole under dilation.

    Examples
    --------
    >>> truth, broken = np.eye(32), np.diag(np.arange(32) != 16)
    >>> scores = score_masks([truth, broken], [truth])
    >>> float(scores.final[0]), bool(scores.final[1] > 0), scores.numbers[1]["breaks"]
    (0.0, True, 1)
    """
    settings = ScoreSettings() if settings is None else settings
    weights = shipped_weights() if weights is None else weights
    for given, kind, how in (
        (settings, ScoreSettings, "ScoreSettings(parts=..., ...)"),
        (weights, ScoreWeights, "fit_weights(...), or leave it out"),
    ):
        if not isinstance(given, kind):
            raise TypeError(f"a {kind.__name__} is needed, got {type(given).__name__}: give {how}.")
    found = [as_mask(m, f"mask {i}") for i, m in enumerate(masks)]
    true = [as_mask(t, f"truth {i}") for i, t in enumerate(truths)]
    if not found or not true:
        raise ValueError("at least one mask and one truth are needed.")
    if len(true) not in (1, len(found)):
        raise ValueError(
            f"{len(found)} masks and {len(true)} truths: give one truth for all masks, or one for "
            "each of them."
        )
    for mask in [*found, *true]:
        same_shape(mask, true[0])
    frames = sub_images(true[0].shape, settings.parts)
    whole = (slice(None),) * true[0].ndim
    frames = [whole, *frames] if len(frames) > 1 else [whole]

    def topologies(mask: np.ndarray) -> list[MaskTopology]:
        return [mask_topology(mask[frame], pixel_size) for frame in frames]

    def against_truth(k: int) -> tuple[list[Comparison], dict[str, float]]:
        mask, truth = found[k], true[k % len(true)]
        own, other = known[k], known[len(found) + k % len(true)]
        dilation = zip(own[0].diagrams[0], other[0].diagrams[0], strict=True)
        return list(map(compare, own, other, strict=True)), {
            **connectivity(mask, truth, pixel_size, settings.tolerance),
            **centre_line_scores(mask, truth, tolerance=settings.tolerance),
            **{f"betti{n}": betti_difference(a, b) for n, (a, b) in enumerate(dilation)},
        }

    # gudhi and the distance transform let other threads run meanwhile.
    threads = Parallel(n_jobs=settings.n_jobs, prefer="threads")
    known = threads(delayed(topologies)(mask) for mask in [*found, *true])
    results = threads(delayed(against_truth)(k) for k in range(len(found)))
    compared, numbers = zip(*results, strict=True)
    comparisons = [parts[0] for parts in compared]
    families = np.stack([c.families for c in comparisons])
    final = weights.score(families)
    low, high, best = _interval([parts[1:] for parts in compared], final, weights, settings)
    return MaskScores(
        names=comparisons[0].names,
        matrix=np.stack([c.matrix for c in comparisons], axis=-1).transpose(1, 0, 2),
        families=families,
        final=final,
        low=low,
        high=high,
        best_share=best,
        error=weights.score(np.stack([c.family_errors for c in comparisons])),
        numbers=numbers,
        weights=weights,
        settings=settings,
    )


def _interval(
    parts: list[list[Comparison]], final: np.ndarray, weights: ScoreWeights, settings: ScoreSettings
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Confidence interval of each score, and how often each is the best."""
    if not parts[0]:
        low, high, first = np.full((3, len(final)), np.nan)
        return low, high, first
    scores = resampled_scores(parts, weights, settings.resamples, settings.seed)
    spread = np.divide(scores, scores[0], out=np.ones_like(scores), where=scores[0] > 0)
    drawn = spread[1:] * final
    tail = 50 * (1 - settings.confidence)
    low, high = np.percentile(drawn, [tail, 100 - tail], axis=0)
    n, top = len(parts[0]), 1 - tail / 100
    wider = np.sqrt(n / (n - 1)) * stats.t.ppf(top, n - 1) / stats.norm.ppf(top)
    low, high = np.maximum(final + wider * (low - final), 0), final + wider * (high - final)
    first = drawn == drawn.min(axis=1, keepdims=True)
    return low, high, (first / first.sum(axis=1, keepdims=True)).mean(axis=0)


def list_true_masks(array: np.ndarray, shape: tuple[int, int, int]) -> list[np.ndarray]:
    """Return the one mask (H, W) of a ground truth, or one for each view of `shape` (V, H, W)."""
    stack = array[None] if array.ndim == 2 else array
    if stack.ndim != 3 or stack.shape[1:] != shape[1:] or len(stack) not in (1, shape[0]):
        each = "" if shape[0] == 1 else f", or {shape[0]} of them, one for each view"
        raise ValueError(
            f"ground_truth has the shape {array.shape}, but the map {shape} (views, H, W): give "
            f"one mask {shape[1:]}{each}, on the map's own pixels."
        )
    return list(stack)
