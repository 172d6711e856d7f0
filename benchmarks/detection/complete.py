"""The plain call against micrographs whose dislocations are all traced.

    python -m benchmarks detection complete FOLDER ... [--part test] [--weights NAME]

The FOLDERs contain the pictures that `traced/` has labels for. "length" is the reported over the
traced length, and "error" its mean absolute difference from 1. "unsure" is the length of which the
detector is unsure, over the reported one.
"""

from __future__ import annotations

import argparse
import warnings
from pathlib import Path

import numpy as np

from benchmarks.detection.labelled_lines import MAX_DISTANCE_PX
from benchmarks.detection.traced_pictures import list_traced, read_picture
from hyperspy_stereo import Micrograph

COLUMNS = ("F1", "precision", "recall", "length", "error", "unsure", "F1@3px")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folders", type=Path, nargs="+")
    parser.add_argument("--part", choices=["validation", "test"], default="test")
    parser.add_argument("--weights")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    print(f"{'picture':34s}", *(f"{name:>9s}" for name in COLUMNS))
    rows = []
    for traced in list_traced(options.part):
        image = Micrograph(read_picture(traced.name, options.folders))
        result = image.detect_dislocations(
            weights=options.weights, show_progressbar=False
        ).measure()
        score = traced.score(result.lines)
        ratio = score.reported / score.true
        unsure = result.unsure_length / max(result.total_length, 1)
        strict = traced.score(result.lines, MAX_DISTANCE_PX)
        rows.append(
            [score.f1, score.precision, score.recall, ratio, abs(ratio - 1), unsure, strict.f1]
        )
        print(f"{traced.name:34s}", *(f"{value:9.2f}" for value in rows[-1]), flush=True)
    for name, summarise in (("mean", np.mean), ("median", np.median)):
        print(f"{name:34s}", *(f"{value:9.2f}" for value in summarise(rows, axis=0)))


if __name__ == "__main__":
    main()
