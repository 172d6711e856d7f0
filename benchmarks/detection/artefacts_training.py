"""Fit the classifier that tells artefacts from dislocations by the tokens of DINOv2.

    python -m benchmarks detection artefacts-training FOLDER LABELS [--cache FOLDER] [--out FILE]

LABELS is a file as `detection.labelled_lines` describes it, and FOLDER contains its images. Only
the images that it calls open are read. The study also scores each of those images by a classifier
that was fitted without the source of that image.
"""

from __future__ import annotations

import argparse
import json
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from scipy import ndimage
from sklearn.linear_model import LogisticRegression

from benchmarks.detection.cluttered_scenes import (
    ClutteredScene,
    paint_cluttered_scene,
    paint_specimen_scene,
)
from benchmarks.detection.described_lines import (
    Described,
    describe_file,
    describe_lines,
    describe_once,
    score_pieces,
)
from benchmarks.detection.labelled_lines import load_labels, verdicts_at
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detection.finding import Known, UNetSettings, find_lines
from hyperspy_stereo.lines.detection.marks import dinov2

CLUTTERED_SEEDS, SPECIMEN_SEEDS = range(5_940_000, 5_940_420), range(5_941_000, 5_941_320)
MAX_TRUE_DISTANCE_PX = 2.0  # from a painted line
MIN_FALSE_DISTANCE_PX = 4.0
PAINTED_WEIGHT = 0.8  # of all painted scenes together; the measured images have the remainder
PENALTY = 0.1  # on the squared weights of standardised features, against the mean loss


class Example(NamedTuple):
    """An image, and the true and the false length (P,) of each of its pieces, in px."""

    described: Described
    true_lengths: np.ndarray
    false_lengths: np.ndarray

    @property
    def sure_length(self) -> float:
        return float(self.true_lengths.sum() + self.false_lengths.sum())


def describe_scene(scene: ClutteredScene) -> Described:
    """Return the lines of a scene before the rules, which would leave few artefacts to learn."""
    known = Known(is_valid=np.ones(scene.image.shape, bool), scales=1.0, polarity="dark")
    lines = find_lines(scene.image, known, UNetSettings(straight_boundaries=False))
    return describe_lines(scene.image, lines)


def make_painted_example(seed: int, cache: Path | None) -> Example:
    """Return the example of one painted scene."""
    scene = paint_specimen_scene(seed) if seed in SPECIMEN_SEEDS else paint_cluttered_scene(seed)
    described = describe_once(cache, str(seed), partial(describe_scene, scene))
    is_true = _dilate(scene.is_line, MAX_TRUE_DISTANCE_PX)
    is_false = ~_dilate(scene.is_line | scene.is_unsure, MIN_FALSE_DISTANCE_PX)
    paths = described.pieces.paths
    true_fractions = [nearest_values(is_true, path).mean() for path in paths]
    false_fractions = [nearest_values(is_false, path).mean() for path in paths]
    lengths = described.pieces.lengths
    return Example(described, lengths * true_fractions, lengths * false_fractions)


def make_measured_example(
    folder: Path, name: str, entry: dict[str, Any], cache: Path | None
) -> Example:
    """Return the example of one labelled image."""
    described = describe_once(cache, name, partial(describe_file, folder / name))
    paths = described.pieces.paths
    ends = np.cumsum([len(path) for path in paths])
    verdicts = np.split(verdicts_at(np.vstack(paths), entry["lines"]), ends[:-1])
    true_fractions = [np.mean(each == "true") for each in verdicts]
    false_fractions = [np.mean(each == "false") for each in verdicts]
    lengths = described.pieces.lengths
    return Example(described, lengths * true_fractions, lengths * false_fractions)


def fit_classifier(painted: Sequence[Example], measured: Sequence[Example]) -> dinov2.Classifier:
    """Return the logistic regression in which all measured images weigh the same."""
    painted_length = sum(example.sure_length for example in painted)
    weights_per_px = [PAINTED_WEIGHT / painted_length] * len(painted)
    weights_per_px += [(1 - PAINTED_WEIGHT) / len(measured) / each.sure_length for each in measured]
    examples = [*painted, *measured]
    weight_per_px = np.repeat(weights_per_px, [len(each.true_lengths) for each in examples])
    true_weights = weight_per_px * np.concatenate([each.true_lengths for each in examples])
    false_weights = weight_per_px * np.concatenate([each.false_lengths for each in examples])

    # Each piece enters twice: as a dislocation with its true length, and as an artefact.
    features = np.vstack([each.described.features for each in examples] * 2).astype(float)
    is_artefact = np.repeat([False, True], len(true_weights))
    weights = np.concatenate([true_weights, false_weights])
    weights /= weights.sum()

    mean = weights @ features
    std = np.sqrt(weights @ (features - mean) ** 2)
    regression = LogisticRegression(C=1 / PENALTY, tol=1e-6, max_iter=1000)
    regression.fit((features - mean) / std, is_artefact, sample_weight=weights)
    slopes = regression.coef_[0] / std
    return dinov2.Classifier(slopes, float(regression.intercept_[0] - slopes @ mean))


def classify(classifier: dinov2.Classifier, described: Described) -> np.ndarray:
    """Return which pieces a classifier calls artefacts."""
    pieces, features, appearances = described
    log_odds = dinov2.predict_log_odds(classifier, features, appearances, pieces.lengths)
    return log_odds > dinov2.MIN_LOG_ODDS


def print_unseen_scores(
    painted: Sequence[Example], measured: dict[str, Example], entries: dict[str, dict[str, Any]]
) -> None:
    """Print the scores of the measured images without a classifier, and with two classifiers."""
    fitted_to_all = fit_classifier(painted, list(measured.values()))
    print("wrong (true length lost): no classifier, fitted to all, fitted without the source")
    rows = []
    for name, example in measured.items():
        source = entries[name]["source"]
        others = [measured[other] for other in measured if entries[other]["source"] != source]
        pieces = example.described.pieces
        choices = [
            np.ones(len(pieces.paths), bool),
            ~classify(fitted_to_all, example.described),
            ~classify(fit_classifier(painted, others), example.described),
        ]
        scores = [score_pieces(pieces, is_kept, entries[name]["lines"]) for is_kept in choices]
        rows.append([(score.wrong, 1 - score.kept) for score in scores])
        _print_row(rows[-1], name)
    _print_row(np.mean(rows, axis=0), f"mean of {len(rows)}")


def _print_row(row: Sequence[Sequence[float]], name: str) -> None:
    print(*(f"{wrong:.3f} ({lost:.3f})" for wrong, lost in row), name, sep="  ")


def _dilate(mask: np.ndarray, radius: float) -> np.ndarray:
    return ndimage.distance_transform_edt(~mask) <= radius if mask.any() else mask


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("labels", type=Path)
    parser.add_argument("--cache", type=Path, help="folder that keeps the features between runs")
    parser.add_argument("--out", type=Path, default=dinov2.CLASSIFIER_FILE)
    options = parser.parse_args()

    entries = {name: entry for name, entry in load_labels(options.labels).items() if entry["open"]}
    if not entries:
        parser.error(f"{options.labels} calls no image open")
    measured = {
        name: make_measured_example(options.folder, name, entry, options.cache)
        for name, entry in entries.items()
    }
    painted = [
        make_painted_example(seed, options.cache) for seed in (*CLUTTERED_SEEDS, *SPECIMEN_SEEDS)
    ]
    classifier = fit_classifier(painted, list(measured.values()))
    stored = {
        "model": dinov2.MODEL,
        "layer": dinov2.N_LAYERS,
        "offset": round(classifier.offset, 5),
        "weights": classifier.weights.round(5).tolist(),
    }
    options.out.write_text(json.dumps(stored) + "\n", encoding="utf-8")
    print(f"fitted to {len(painted)} painted scenes and {len(measured)} measured images")
    print_unseen_scores(painted, measured, entries)


if __name__ == "__main__":
    main()
