"""In how many pieces true lines come out, and how good their ends are.

    python -m benchmarks lines whole-lines [--scenes 24] [--folder FOLDER]

Pairs of one exposure and of a tilted specimen, from seeds of their own, reconstructed with and
without joining pieces that continue each other. `pieces`: lines found for each true line that was
found at all. `two`: share of the lines that follow more than one true line. `ends`, `inner`: mean
error of the depth in nm over the last 10 px of each line, and over the rest, as matched and as
fitted.
"""

import argparse
import warnings
from functools import partial
from pathlib import Path
from unittest.mock import patch

import numpy as np
from scipy.spatial import cKDTree

from benchmarks.lines.scenes import DEVELOPMENT, kept, recorded
from benchmarks.lines.truth import follows_truth
from hyperspy_stereo.lines import reconstruction
from hyperspy_stereo.simulation import depth_errors

END = 10.0  # px


def pieces(network, lines, pixel_size) -> tuple[int, int, int]:
    """Lines that follow a true one, true lines that they follow, and those that follow two."""
    true = np.concatenate([line[:, :2] for line in lines])
    number = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    far, nearest = cKDTree(true).query(network.points_in_scan[:, :2] * pixel_size)
    own = np.where(far < 4 * pixel_size, number[nearest], -1)
    found, several = [], 0
    for line in range(network.n_lines):
        here = own[(network.line_index == line) & (own >= 0)]
        followed, points = np.unique(here, return_counts=True)
        if len(here) >= 5:
            found.append(followed[points.argmax()])
            several += (np.sort(points)[:-1] > 10).any()
    return len(found), len(set(found)), several


def ends(network) -> np.ndarray:
    """(N,) points within 10 px of an end of their line."""
    out = []
    for line in network.lines:
        steps = np.hypot(*np.diff(line[:, :2] / network.pixel_size, axis=0).T)
        arc = np.concatenate([[0.0], np.cumsum(steps)])
        out.append((arc < END) | (arc > arc[-1] - END))
    return np.concatenate(out)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--scenes", type=int, default=24)
    parser.add_argument("--folder", type=Path, help="where simulated scenes are kept")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    print("pairs          joined | pieces  two % | ends matched fitted | inner matched fitted, nm")
    for name, tilt in (("one exposure", False), ("tilted", True)):
        for joined in (False, True):
            counts, errors = np.zeros(4), []
            for number in range(options.scenes):
                path = (
                    options.folder and options.folder / f"{DEVELOPMENT}_{number}_{'ab'[tilt]}_192"
                )
                _, (pair, _), lines, size, *_ = kept(
                    path, partial(recorded, number, DEVELOPMENT, tilt, 192, 8)
                )
                maps = pair.detect_dislocations(show_progressbar=False)
                join = reconstruction.with_whole_lines if joined else lambda network: network
                with patch.object(reconstruction, "with_whole_lines", join):
                    matched = maps.reconstruct(refine=None)
                if matched.n_lines == 0:
                    continue
                counts += (*pieces(matched, lines, size), matched.n_lines)
                right, end = follows_truth(matched, lines, size), ends(matched)
                fitted = matched.refine(pair.data, pair.incidence)
                for network in (matched, fitted):
                    error = np.abs(depth_errors(network.points_in_scan, lines, size))
                    errors.append([np.nanmean(error[right & part]) for part in (end, ~end)])
            (a, b), (c, d) = np.nanmean(np.reshape(errors, (-1, 2, 2)), axis=0)
            shown = f"{counts[0] / counts[1]:7.2f} {100 * counts[2] / counts[3]:6.1f}"
            print(f"{name:14s} {'yes' if joined else 'no':6s} | {shown} | "
                  f"{a:12.1f} {c:6.1f} | {b:13.1f} {d:6.1f}", flush=True)  # fmt: skip


if __name__ == "__main__":
    main()
