"""Weights of the families of filtrations: learned, shipped, and fitted to the user's own."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.topology.comparison import compare, mask_topology
from hyperspy_stereo.topology.degradations import DEGRADATIONS, degrade
from hyperspy_stereo.topology.filtrations import FAMILIES


@dataclass(frozen=True)
class ScoreWeights:
    """Weight of each family of filtrations in each dimension.

    Attributes
    ----------
    values : ndarray of shape (4, 2)
        Not negative; rows as `FAMILIES`, columns H0 (pieces) and H1 (rings).
    errors : ndarray of shape (4, 2)
        Standard deviation when other scenes are drawn for the fit; NaN if not known.
    provenance : dict
        What they were fitted to, and how well.

    Raises
    ------
    ValueError
        If the shapes are wrong, or a weight is negative or not finite.
    """

    values: np.ndarray
    errors: np.ndarray
    provenance: Mapping[str, Any] = field(default_factory=dict)

    def __post_init__(self) -> None:
        for name in ("values", "errors"):
            array = np.asarray(getattr(self, name), dtype=float)
            if array.shape != (len(FAMILIES), 2):
                raise ValueError(
                    f"{name} must have the shape ({len(FAMILIES)}, 2), one row for each of "
                    f"{FAMILIES} and one column for H0 and H1; got {array.shape}."
                )
            object.__setattr__(self, name, array)
        if not np.isfinite(self.values).all() or self.values.min() < 0:
            raise ValueError("weights must be finite and not negative, so that 0 means equal.")

    def score(self, families: ArrayLike) -> np.ndarray:
        """Weighted sum of relative distances (..., 4, 2), one score for each."""
        return np.einsum("...fk,fk->...", np.asarray(families, dtype=float), self.values)


@dataclass(frozen=True)
class DegradationTable:
    """Relative distances of degraded masks from their truths.

    Attributes
    ----------
    families : ndarray of shape (N, 4, 2)
        As ``Comparison.families``.
    severity : ndarray of shape (N,)
        0 to 1.
    scene, kind : ndarray of shape (N,)
        Number of the truth, and name of the degradation.
    """

    families: np.ndarray
    severity: np.ndarray
    scene: np.ndarray
    kind: np.ndarray


def degradation_table(
    truths: Sequence[ArrayLike],
    kinds: Sequence[str] = tuple(DEGRADATIONS),
    severities: Sequence[float] = (1 / 6, 1 / 3, 1 / 2, 2 / 3, 5 / 6, 1.0),
    seed: int = 0,
) -> DegradationTable:
    """Degrade truths in all ways and compare each with its truth.

    Parameters
    ----------
    truths : sequence of array_like of bool, each (H, W)
        True lines, for example masks of simulated views.
    kinds : sequence of str
        See `degrade`; all by default.
    severities : sequence of float, default six equal steps up to 1
        0 to 1.
    seed : int
        Seed of the first truth; the others count up from it.

    Raises
    ------
    TypeError, ValueError
        If a truth is not a mask, or a kind or severity does not exist.

    Examples
    --------
    >>> table = degradation_table([np.eye(48)], kinds=["gaps"], severities=[0.5, 1])
    >>> table.families.shape, table.severity.tolist()
    ((2, 4, 2), [0.5, 1.0])
    """
    rows = []
    for scene, truth in enumerate(truths):
        true = mask_topology(truth)
        for kind in kinds:
            for severity in severities:
                worse = mask_topology(degrade(truth, kind, severity, seed + scene))
                rows.append((compare(worse, true).families, severity, scene, kind))
    families, levels, scenes, kinds_ = zip(*rows, strict=True) if rows else ([], [], [], [])
    return DegradationTable(
        np.array(families).reshape(-1, len(FAMILIES), 2),
        np.array(levels, dtype=float),
        np.array(scenes, dtype=int),
        np.array(kinds_, dtype=str),
    )


def fit_weights(
    table: DegradationTable,
    resamples: int = 200,
    seed: int = 0,
    provenance: Mapping[str, Any] | None = None,
) -> ScoreWeights:
    """Fit weights so that the score grows with the severity in every kind of degradation.

    Parameters
    ----------
    table : DegradationTable
        From `degradation_table`, or made by the user: relative distances (``Comparison.families``),
        severities on any scale, and which truth and which kind each row belongs to.
    resamples, seed : int
        Bootstrap samples of the truths, for the errors (200 give them to 5 %), and their seed.
    provenance : mapping, optional
        What is known about the masks, kept with the weights.

    Returns
    -------
    ScoreWeights
        With one truth only, the errors are NaN.

    Raises
    ------
    ValueError
        If the lengths differ, numbers are not finite, or too few severities follow each other.

    Notes
    -----
    Rows of one truth and one kind form a series. Non-negative least squares (no constant) fits
    the *steps* of the severity along each series by the steps of the distances: what is the same
    in a whole series, because this truth or this kind stands out, must not decide, and a score
    that falls while the severity grows costs more than one that grows too little. One more number,
    by least squares, scales the weights so that the score is the severity on average. Solved by
    ``sklearn.linear_model.LinearRegression(positive=True)``, after C. Lawson and R. Hanson,
    Solving Least Squares Problems (1974), chapter 23.

    Examples
    --------
    >>> rng = np.random.default_rng(0)
    >>> families = rng.random((60, 4, 2))
    >>> severity = families[:, 2, 0] / 2
    >>> table = DegradationTable(families, severity, np.arange(60) % 6, np.full(60, "own"))
    >>> fit_weights(table).values.round(3)[2].tolist()
    [0.5, 0.0]
    """
    from sklearn.linear_model import LinearRegression

    y = np.asarray(table.severity, dtype=float)
    x = np.asarray(table.families, dtype=float)
    n = len(y)
    if x.shape != (n, len(FAMILIES), 2) or len(table.scene) != n or len(table.kind) != n:
        raise ValueError(
            f"families must be (N, {len(FAMILIES)}, 2) with one severity, one scene and one kind "
            f"for each row; got {x.shape}, {y.shape}, {len(table.scene)} and {len(table.kind)}."
        )
    if not (np.isfinite(x).all() and np.isfinite(y).all()):
        raise ValueError("families and severity must be finite numbers.")
    x = x.reshape(n, -1)
    # Rows in the order of series, and steps within them.
    truths, scene = np.unique(table.scene, return_inverse=True)
    kind = np.unique(table.kind, return_inverse=True)[1]
    order = np.lexsort([y, kind, scene])
    x, y, scene, kind = x[order], y[order], scene[order], kind[order]
    within = (np.diff(scene) == 0) & (np.diff(kind) == 0)
    steps, rises, of = np.diff(x, axis=0)[within], np.diff(y)[within], scene[1:][within]
    if len(rises) < x.shape[1]:
        raise ValueError(
            f"too few steps of severity to determine {x.shape[1]} weights: give at least two "
            "severities of each kind, and more truths, for example by degradation_table()."
        )

    def solved(drawn: np.ndarray) -> np.ndarray:
        """Weights where each truth counts as often as it was drawn."""
        often = np.bincount(drawn, minlength=len(truths))
        fit = LinearRegression(positive=True, fit_intercept=False)
        shape = fit.fit(steps, rises, often[of]).coef_
        score, count = x @ shape, often[scene]
        return shape * ((count * score) @ y / ((count * score) @ score)) if score.any() else shape

    rng = np.random.default_rng(seed)
    errors = np.full(x.shape[1], np.nan)
    if len(truths) > 1 and resamples > 1:
        draws = rng.choice(len(truths), size=(resamples, len(truths)))
        errors = np.std([solved(drawn) for drawn in draws], axis=0, ddof=1)
    values, shape = solved(np.arange(len(truths))), (len(FAMILIES), 2)
    return ScoreWeights(values.reshape(shape), errors.reshape(shape), dict(provenance or {}))


def save_weights(weights: ScoreWeights, path: str | Path) -> Path:
    """Write weights with their errors and provenance to a JSON file, and return its path."""
    kinds.SCORE_WEIGHTS.check_target(path)
    content = {
        "families": list(FAMILIES),
        "dimensions": ["H0", "H1"],
        "weights": weights.values.round(6).tolist(),
        "errors": [[None if np.isnan(e) else round(e, 6) for e in row] for row in weights.errors],
        "provenance": dict(weights.provenance),
    }
    return write_file(path, json.dumps(content, indent=1) + "\n")


def load_weights(path: str | Path) -> ScoreWeights:
    """Read the weights in a JSON file that `save_weights` wrote.

    Raises
    ------
    FileNotFoundError
        If there is no such file.
    ValueError
        If it holds no weights, or those of other filtrations.
    """
    path = Path(path)
    try:
        content = json.loads(path.read_text(encoding="utf-8"))
        known = tuple(content["families"])
        values = np.array(content["weights"], dtype=float)
        errors = np.array(content["errors"], dtype=float)
    except (KeyError, TypeError, ValueError) as error:
        raise ValueError(
            f"{path} contains no weights of a score: write it with topology.save_weights()."
        ) from error
    if known != FAMILIES:
        raise ValueError(
            f"{path} contains weights of {known}, but the filtrations are {FAMILIES}: fit new ones "
            "with topology.fit_weights()."
        )
    with whole_file(path, "file of weights"):
        return ScoreWeights(values, errors, content.get("provenance", {}))


@cache
def shipped_weights() -> ScoreWeights:
    """Weights fitted to simulated degradations, as shipped.

    Examples
    --------
    >>> bool(shipped_weights().values.max() > 0)
    True
    """
    return load_weights(Path(__file__).with_name("weights.json"))
