"""Loops in measured micrographs, against ellipses that people have drawn.

    python -m benchmarks specimens measured-loops FOLDER

FOLDER has bright-field images NAME.jpg, and NAME.csv with the columns X, Y, Major, Minor and class;
the class 1 is a black dot. Each image is given twice, as a series without tilts. A loop finds the
ellipse in which its centre lies, if their diameters differ by less than a factor of two. Loops on
black dots count neither way.
"""

from __future__ import annotations

import argparse
import warnings
from collections import Counter
from pathlib import Path

import hyperspy.api as hs
import numpy as np
import pandas as pd
from PIL import Image
from scipy.optimize import linear_sum_assignment
from scipy.spatial.distance import cdist

from hyperspy_stereo import reconstruct_series

BLACK_DOT = 1
MAX_SIZE_RATIO = 2.0


def _compare(loops: pd.DataFrame, labels: pd.DataFrame) -> tuple[np.ndarray, np.ndarray]:
    """Return which loops and labels could be the same, and which loops are only on a dot."""
    is_inside = cdist(loops[["x", "y"]], labels[["X", "Y"]]) < labels.Major.to_numpy() / 2
    ratios = loops.diameter.to_numpy()[:, None] / labels.Major.to_numpy()
    is_dot = (labels["class"] == BLACK_DOT).to_numpy()
    matches = is_inside & (np.abs(np.log(ratios)) < np.log(MAX_SIZE_RATIO)) & ~is_dot
    return matches, is_inside[:, is_dot].any(axis=1) & ~matches.any(axis=1)


def match_loops(loops: pd.DataFrame, labels: pd.DataFrame) -> tuple[np.ndarray, np.ndarray]:
    """Return the rows of the loops that have found a label, and those of their labels."""
    matches, _ = _compare(loops, labels)
    rows, columns = linear_sum_assignment(matches, maximize=True)
    is_match = matches[rows, columns]
    return rows[is_match], columns[is_match]


def count_loops(loops: pd.DataFrame, labels: pd.DataFrame) -> Counter:
    """Return the numbers of labelled, reported and found loops."""
    _, is_on_dot = _compare(loops, labels)
    n_labelled, n_found = (labels["class"] != BLACK_DOT).sum(), len(match_loops(loops, labels)[0])
    return Counter(labelled=n_labelled, reported=(~is_on_dot).sum(), found=n_found)


def describe(name: str, counts: Counter) -> str:
    """Return a row of the output."""
    recall, precision = (counts["found"] / max(counts[key], 1) for key in ("labelled", "reported"))
    figures = f"labelled {counts['labelled']:3d}  recall {recall:.2f}  precision {precision:.2f}"
    return f"{name:42s} {figures}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    total = Counter()
    for path in sorted(parser.parse_args().folder.glob("*.csv")):
        image = np.array(Image.open(path.with_suffix(".jpg")).convert("F"))
        copies = [hs.signals.Signal2D(image + offset) for offset in (0, 1)]
        network = reconstruct_series(copies, "Fe", g=[(1, 1, 0), (1, -1, 0)], mode="BF-STEM")
        counts = count_loops(network.small_loops().table, pd.read_csv(path))
        print(describe(path.stem, counts), flush=True)
        total += counts
    print(describe("all", total))


if __name__ == "__main__":
    main()
