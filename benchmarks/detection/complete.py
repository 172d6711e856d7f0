"""The plain call against micrographs whose dislocations are all traced.

    python -m benchmarks detection complete FOLDER ... [--part test] [--weights NAME]

The FOLDERs contain the pictures that `traced/` has labels for. "length" is the reported over the
traced length, and "error" its mean absolute difference from 1. "unsure" is the length of which the
detector is unsure, over the reported one. "F1 agreed" also ignores what a second tracing ignores,
and the last row scores that tracing like a detector.
"""

from __future__ import annotations

import argparse
import warnings
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import numpy as np

from benchmarks.detection.labelled_lines import MAX_DISTANCE_PX
from benchmarks.detection.traced_pictures import Traced, list_traced, read_picture
from hyperspy_stereo import Micrograph

COLUMNS = ("F1", "precision", "recall", "length", "error", "unsure", "F1@3px", "F1 agreed")


def score_picture(
    traced: Traced, second: Traced, lines: list[np.ndarray], unsure: float
) -> list[float]:
    """Return the `COLUMNS` for the lines (n, 2) of a picture."""
    score = traced.score(lines)
    ratio = score.reported / score.true
    strict = traced.score(lines, MAX_DISTANCE_PX)
    ignored = traced.shapes["ignore"] + second.shapes["ignore"]
    agreed = replace(traced, shapes=traced.shapes | {"ignore": ignored}).score(lines)
    lengths = [ratio, abs(ratio - 1), unsure]
    return [score.f1, score.precision, score.recall, *lengths, strict.f1, agreed.f1]


def print_row(name: str, values: Iterable[float]) -> None:
    print(f"{name:34s}", *(f"{value:9.2f}" for value in values), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folders", type=Path, nargs="+")
    parser.add_argument("--part", choices=["validation", "test"], default="test")
    parser.add_argument("--weights")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    print(f"{'picture':34s}", *(f"{name:>9s}" for name in COLUMNS))
    retraced = {each.name: each for each in list_traced("retraced")}
    rows, of_second = [], []
    for traced in list_traced(options.part):
        image = Micrograph(read_picture(traced.name, options.folders))
        result = image.detect_dislocations(
            weights=options.weights, show_progressbar=False
        ).measure()
        unsure = result.unsure_length / max(result.total_length, 1)
        second = retraced.get(traced.name, traced)
        rows.append(score_picture(traced, second, result.lines, unsure))
        of_second.append(score_picture(traced, second, second.shapes["dislocation"], 0.0))
        print_row(traced.name, rows[-1])
    print_row("mean", np.mean(rows, axis=0))
    print_row("median", np.median(rows, axis=0))
    if options.part == "test":
        print_row("second tracing", np.mean(of_second, axis=0))


if __name__ == "__main__":
    main()
