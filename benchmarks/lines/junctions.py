"""How often junctions are true, by the probability that they are given.

    python -m benchmarks lines junctions [--foils 10] [--first 2000] [--folder FOLDER] [--fit]

Each foil gives three networks of one reflection. A junction is true if three simulated lines meet
within 16 nm of it in the image.
"""

import argparse
import warnings
from functools import partial
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from scipy.optimize import minimize
from scipy.spatial import cKDTree
from scipy.special import expit

from benchmarks.lines.reflection_scenes import kept, simulated
from hyperspy_stereo.crystallography.structure.nodes import WEIGHTS, find_skeleton

JUNCTION_NM = 16.0
EDGES = (0.0, 0.2, 0.5, 0.8, 1.0)
# The depths enter as a log likelihood ratio, whose weight is 1 if their errors are right.
PRIOR_WEIGHTS, PRIOR_SIGMA = np.array([0.0, 1.0, 0.0]), np.array([10, 0.3, 3])


def labelled_junctions(network, lines):
    """Return a row for each possible junction: its features, and whether it is true."""
    ends = np.array([line[end] for line in lines for end in (0, -1)])
    nodes = ends[cKDTree(ends).query_ball_point(ends, 0.5, return_length=True) >= 3, :2]
    xy = network.points_in_scan[:, :2] * network.pixel_size
    return [
        [*features, (np.linalg.norm(nodes - xy[node], axis=1) < JUNCTION_NM).any()]
        for node, features in find_skeleton(network, 0.0).features.items()
        if len(features) == len(WEIGHTS)  # light fields have `scans junctions`
    ]


def fitted_weights(rows):
    """Return the weights of a logistic regression with a weak prior."""

    def cost(weights):
        log_odds = rows[:, :-1] @ weights
        misfit = np.logaddexp(0, log_odds) - rows[:, -1] * log_odds
        return misfit.sum() + (((weights - PRIOR_WEIGHTS) / PRIOR_SIGMA) ** 2).sum() / 2

    return minimize(cost, PRIOR_WEIGHTS).x


def print_table(rows, weights=WEIGHTS):
    bins = np.digitize(expit(rows[:, :-1] @ weights), EDGES[1:-1])
    print("probability   junctions   true")
    for number in range(len(EDGES) - 1):
        is_true = rows[bins == number, -1]
        print(
            f"{EDGES[number]:.1f} to {EDGES[number + 1]:.1f}{len(is_true):13d}{is_true.sum():7.0f}"
        )


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--foils", type=int, default=10, help="of each kind of recording")
    parser.add_argument("--only-pairs", action="store_true", help="scans take five times as long")
    parser.add_argument("--first", type=int, default=2000, help="seed")
    parser.add_argument("--folder", type=Path, help="where simulated scenes are kept")
    parser.add_argument("--fit", action="store_true", help="print the weights that fit best")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    hs.preferences.General.show_progressbar = False
    rows = []
    for number, name in enumerate(("pairs",) if options.only_pairs else ("pairs", "scans")):
        first = options.first + number * options.foils
        for seed in range(first, first + options.foils):
            scene = kept(
                options.folder, f"{name}_{seed}", partial(simulated, seed, name == "scans")
            )
            for network, lines in zip(scene.networks, scene.lines_of_each, strict=True):
                rows += labelled_junctions(network, lines)
    print_table(np.array(rows))
    if options.fit:
        print("weights:", fitted_weights(np.array(rows)).round(2).tolist())


if __name__ == "__main__":
    main()
