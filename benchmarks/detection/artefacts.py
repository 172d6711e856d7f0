"""Score the lines of measured images without and with the classifier of artefacts.

    python -m benchmarks detection artefacts FOLDER LABELS

LABELS is a file as `detection.labelled_lines` describes it, and FOLDER contains its images.
"Wrong" is the false length plus the lost true length, over the labelled length. "Lost" is the
fraction of the labelled true length that no line covers, which need not be 0 without a classifier.
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from benchmarks.detection.cluttered_scenes import paint_cluttered_scene
from benchmarks.detection.described_lines import (
    detect_by_default,
    read_image,
    score_pieces,
    view_as_detected,
)
from benchmarks.detection.labelled_lines import Score, load_labels
from hyperspy_stereo.lines.detection.marks.dinov2 import check_artefacts, find_artefact_pieces
from hyperspy_stereo.lines.detection.pieces import Pieces

WARM_UP_SEED = 5_949_000
MIN_HARM = 0.01  # rise of "wrong" from which an image counts as worse


class Detection(NamedTuple):
    """The pieces of an image, which are artefacts, and the processor seconds of both steps."""

    pieces: Pieces
    is_artefact: np.ndarray
    default_seconds: float
    classifier_seconds: float


class Result(NamedTuple):
    """The scores of one image without and with the classifier."""

    name: str
    is_trained_on: bool
    before: Score
    after: Score
    detection: Detection


def detect_and_classify(image: np.ndarray, model: str) -> Detection:
    """Return the default detection of an image, and its artefacts."""
    start = time.process_time()
    lines = detect_by_default(image)
    pieces = lines.pieces
    detected = time.process_time()
    view = view_as_detected(image, lines)
    is_artefact = find_artefact_pieces(view, pieces, lines.decisions.scale, model, None)
    return Detection(pieces, is_artefact, detected - start, time.process_time() - detected)


def score_image(folder: Path, name: str, entry: dict[str, Any], model: str) -> Result:
    """Return the result of one labelled image."""
    detection = detect_and_classify(read_image(folder / name), model)
    is_counted = detection.pieces.doubts < 0
    before = score_pieces(detection.pieces, is_counted, entry["lines"])
    after = score_pieces(detection.pieces, is_counted & ~detection.is_artefact, entry["lines"])
    return Result(name, entry["open"], before, after, detection)


def print_summary(title: str, results: Sequence[Result]) -> None:
    """Print the means, the worst images and the cost of some results."""
    print(f"\n{title}, {len(results)} images: without -> with the classifier")
    wrong = np.array([(each.before.wrong, each.after.wrong) for each in results])
    lost = 1 - np.array([(each.before.kept, each.after.kept) for each in results])
    harm = wrong[:, 1] - wrong[:, 0]
    _print_change("mean wrong", wrong.mean(axis=0))
    _print_change("mean true length lost", lost.mean(axis=0))
    for label, values, worst in (
        ("largest wrong", wrong, wrong[:, 1].argmax()),
        ("largest loss", lost, lost[:, 1].argmax()),
        ("largest rise of wrong", wrong, harm.argmax()),
    ):
        _print_change(label, values[worst], results[worst].name)
    n_worse = np.count_nonzero(harm > MIN_HARM)
    n_better = np.count_nonzero(harm < -MIN_HARM)
    print(f"  wrong changes by over {MIN_HARM}: {n_better} images better, {n_worse} worse")

    default_seconds = np.array([each.detection.default_seconds for each in results])
    total_seconds = default_seconds + [each.detection.classifier_seconds for each in results]
    ratio = total_seconds.sum() / default_seconds.sum()
    max_ratio = np.max(total_seconds / default_seconds)
    print(f"  processor time over the default's: {ratio:.2f}, at most {max_ratio:.2f} in one image")


def _print_change(label: str, values: np.ndarray, name: str = "") -> None:
    print(f"  {label:22s} {values[0]:.3f} -> {values[1]:.3f}  {name}".rstrip())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("labels", type=Path)
    options = parser.parse_args()

    entries = load_labels(options.labels)
    model = check_artefacts("dinov2")
    detect_and_classify(paint_cluttered_scene(WARM_UP_SEED).image, model)  # loads all networks
    for half in ("tuning", "test"):
        names = [name for name, entry in entries.items() if entry["half"] == half]
        results = [score_image(options.folder, name, entries[name], model) for name in names]
        unseen = [result for result in results if not result.is_trained_on]
        if results:
            print_summary(f"{half} half", results)
        if 0 < len(unseen) < len(results):
            print_summary(f"{half} half without the images of the training", unseen)


if __name__ == "__main__":
    main()
