"""Are probabilities and sigmas right? Measured on scenes that nothing was fitted to."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.files.writing import replacing
from hyperspy_stereo.lines.matches import MatchedLines
from hyperspy_stereo.training.evaluation.crude import crude_pair
from hyperspy_stereo.training.evaluation.detection import CRUDE_SEEDS, SIDE
from hyperspy_stereo.training.evaluation.frozen import FOLDER, PairRecipe, make_pairs
from hyperspy_stereo.training.evaluation.report import in_processes, table
from hyperspy_stereo.training.evaluation.scores import Reliability, point_errors, reliability_of
from hyperspy_stereo.training.evaluation.systems import (
    Weights,
    best_detector,
    best_matcher,
    detect,
    matchers,
)
from hyperspy_stereo.training.recipe.scene import AMBIGUOUS, BOUNDARY, IGNORE, LINE

RIGHT = 3.0  # px, error up to which a match is right
SETS = ("frozen", "crude")


def _sigma_reliability(sigma: np.ndarray, error: np.ndarray, bins: int = 10) -> Reliability:
    """Stated sigma against the deviation met in bins of equal size, of right matches."""
    keep = np.abs(error) <= RIGHT
    order = np.argsort(sigma[keep], kind="stable")
    said, true, count = [], [], []
    for part in np.array_split(order, bins):
        if part.size == 0:
            continue
        e = error[keep][part]
        robust, plain = 1.4826 * np.median(np.abs(e)), np.sqrt(np.mean(e**2))
        said.append(float(np.mean(sigma[keep][part])))
        true.append(float(robust**0.7 * plain**0.3))
        count.append(float(part.size))
    return Reliability(np.array(said), np.array(true), np.array(count))


@dataclass(frozen=True)
class _Job:
    source: PairRecipe | int
    folder: Path
    weights: Weights


def reliability(
    recipes: Sequence[PairRecipe],
    weights: Weights,
    picture: Path | None = None,
    folder: Path = FOLDER,
    workers: int = 2,
    crude_seeds: Sequence[int] = CRUDE_SEEDS,
) -> str:
    """Measure P(line), P(wrong match) and sigma, draw them, and lay them out."""
    sources: list[PairRecipe | int] = [*recipes, *crude_seeds]
    jobs = [_Job(source, folder, weights) for source in sources]
    results = in_processes(_collect, jobs, workers)
    sets = {"frozen": results[: len(recipes)], "crude": results[len(recipes) :]}
    found = {}
    for name, parts in sets.items():
        if not parts:
            continue
        said, right, confidence, sigma, error = (
            np.concatenate([part[k] for part in parts]) for k in range(5)
        )
        found[name] = (
            reliability_of(said, right),
            reliability_of(1 - confidence, np.abs(error) > RIGHT),
            _sigma_reliability(sigma, error),
        )
    if picture is not None:
        _draw(found, picture)
    texts = [
        f"reliability: {best_detector(weights)} and {best_matcher(weights)}, on scenes that "
        "no probability was calibrated on\nsaid: mean in the bin; true: share of pixels that are "
        f"line, of matches wrong by more than {RIGHT:g} px, deviation of the right ones in px\n"
    ]
    for name, kinds in found.items():
        titles = ("P(line)", "P(wrong match)", "sigma, px")
        for title, curve in zip(titles, kinds, strict=True):
            rows = {
                f"bin {k}": {"said": s, "true": t, "count": c}
                for k, (s, t, c) in enumerate(
                    zip(curve.said, curve.true, curve.count, strict=True), start=1
                )
                if c > 0
            }
            columns = {"said": ("said", ".3f"), "true": ("true", ".3f"), "count": ("count", ".0f")}
            head = f"{title}, {name}; mean difference {curve.error:.3f}"
            texts.append(table(head, rows, columns))
    return "\n".join(texts)


def _collect(job: _Job) -> tuple[np.ndarray, ...]:
    """P(line), line or not, confidence, sigma and error of one pair; pixels thinned to 1 in 4."""
    if isinstance(job.source, PairRecipe):
        pair = make_pairs([job.source], job.folder, workers=1)[0]
        images, scene = pair.images, pair.scene
    else:
        images, scene = crude_pair(job.source, SIDE)
    name = best_detector(job.weights)
    probability = np.stack([detect(name, image, job.weights)[0] for image in images])
    label = scene.label[0]
    left_out = ndi.binary_dilation((label & (IGNORE | AMBIGUOUS | BOUNDARY)) > 0, iterations=2)
    use = ~left_out
    use[1::2] = use[:, 1::2] = False  # neighbours say the same
    said, right = probability[0][use], (label[use] & LINE) > 0
    answer = matchers(job.weights)[best_matcher(job.weights)](images, probability, scene)
    match = answer.disparity
    if not isinstance(match, MatchedLines) or len(match.points) == 0:
        return said, right, *np.zeros((3, 0))
    error, index = point_errors(match, scene)
    known = index >= 0
    index = index[known]
    return said, right, match.confidence[index], match.sigma[index], error[known]


def _draw(found: dict, picture: Path) -> None:
    from matplotlib.figure import Figure

    figure = Figure(figsize=(12, 4), layout="constrained")
    titles = ("probability of a line", "probability of a wrong match", "sigma, px")
    for k, (ax, title) in enumerate(zip(figure.subplots(1, 3), titles, strict=True)):
        top = 1.0
        for name, colour in zip(SETS, ("#0072b2", "#d55e00"), strict=True):
            if name not in found:
                continue
            curve = found[name][k]
            known = curve.count > 0
            label = f"{name}, mean difference {curve.error:.3f}"
            ax.plot(curve.said[known], curve.true[known], "o-", ms=4, color=colour, label=label)
            if k == 2 and known.any():
                top = max(top, float(curve.said[known].max()))
        ax.plot([0, top], [0, top], color="0.6", lw=0.8, ls="--")
        ax.set_xlabel(f"{title}: said")
        ax.set_ylabel("true")
        ax.grid(alpha=0.3)
        ax.legend(fontsize=8)
    picture.parent.mkdir(parents=True, exist_ok=True)
    with replacing(picture) as temporary:
        figure.savefig(temporary, dpi=110)
