"""How often the junctions of single scans are true, by their stated probability.

    python -m benchmarks scans junctions [--areas N] [--fit]

It traces each scan of the first areas of the frozen `series_ground`, which are rich in junctions,
and twelve of the `proving_ground`. With --fit it takes the development halves, and prints the
`SCAN_WEIGHTS` of `crystallography.structure.nodes`.
"""

from __future__ import annotations

import argparse
import warnings
from itertools import chain

import numpy as np
from sklearn.linear_model import LogisticRegression

from benchmarks.scans.line_scores import aligned_points, is_at_node
from benchmarks.scans.proving_ground import load_scan, scan_paths
from benchmarks.scans.series_ground import series_paths
from benchmarks.scans.series_scores import describe_verdicts
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton

INVERSE_RIDGE = 3.0
N_OTHERS = 12


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--areas", type=int, default=18, help="number of areas")
    parser.add_argument("--fit", action="store_true", help="fit the regression")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    features, verdicts = [], []
    half = "development" if options.fit else "frozen"
    paths = chain(*series_paths(half, n_areas=options.areas), scan_paths(half, n_scans=N_OTHERS))
    for scan, truth in map(load_scan, paths):
        lines = scan.reconstruct(truth["alpha_mrad"], truth["defocus_sign"], show_progressbar=False)
        skeleton = find_skeleton(lines, min_probability=0)
        points, _ = aligned_points(lines, truth)
        for node, values in skeleton.features.items():
            features.append(values[1:])
            is_true = is_at_node(points[[node]], truth)[0]
            verdicts.append((skeleton.probability[node], is_true))
    print(describe_verdicts("junctions", verdicts))
    if options.fit:
        fit = LogisticRegression(alpha=1 / INVERSE_RIDGE).fit(features, np.array(verdicts)[:, 1])
        print("weights", np.append(fit.intercept_, fit.coef_).round(2))


if __name__ == "__main__":
    main()
