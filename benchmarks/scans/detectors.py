"""How much of the true lines is found, by where the detectors lie in the disc.

    python -m benchmarks scans detectors --scenes 12

Whole 4D stacks of random specimens, calibrated blind (see ``joint_fit_scenes.py``). Each is seen
through two circles on the Kikuchi line, of 0.3 and of 0.13 disc radii, through slits on it, through
the slits that `calibrate_kikuchi()` finds, and through the band, whose rows must agree. Columns:
share of the length of all true lines that lies within 3 px of a reconstructed one; share of it
that is found at the right depth, within 12 % of the foil; share of the reconstructed points that
lie on a true line at that depth. Lines as matched, without the joint fit.
"""

from __future__ import annotations

import argparse
import sys
from functools import partial
from pathlib import Path

import numpy as np
from scipy.spatial import cKDTree

from benchmarks.lines.joint_fit import match
from benchmarks.lines.scenes import kept, stack
from benchmarks.lines.truth import errors_along, resampled

GROSS = 0.12
REACH = 3.0
"""px"""


def found(network, lines, pixel_size: float, thickness: float, shape) -> tuple[float, ...]:
    """Shares of the true length found, and found at the right depth; of the points, right ones."""
    truth = np.concatenate([resampled(np.asarray(line), pixel_size / 2) for line in lines])
    truth = truth[:, :2] / pixel_size
    truth = truth[((truth > 2) & (truth < np.array(shape)[::-1] - 3)).all(axis=1)]
    if network.n_lines == 0 or len(truth) == 0:
        return 0.0, 0.0, np.nan
    points = network.points_in_scan[:, :2]
    right = np.abs(errors_along(network, lines, pixel_size)) < GROSS * thickness
    near = [
        (cKDTree(points[use]).query(truth)[0] < REACH).mean() if use.any() else 0.0
        for use in (np.ones(len(points), bool), right)
    ]
    return float(near[0]), float(near[1]), float(right.mean())


def pairs(signal) -> dict:
    """The same scan through two detectors of each kind."""
    radius = signal.metadata.Stereo.Disc.radius
    quiet = {"show_progressbar": False}
    return {
        "circles": signal.virtual_stereo(shape="circle", **quiet),
        "small circles": signal.virtual_stereo(radius=0.13 * radius, **quiet),
        "slits on the line": signal.virtual_stereo(radius=0.13 * radius, shape="slit", **quiet),
        "slits found": signal.virtual_stereo(**quiet),
        "band": signal.virtual_stereo("band", **quiet),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--scenes", type=int, default=12)
    parser.add_argument("--folder", type=Path, help="where simulated scenes are kept")
    options = parser.parse_args()
    table: dict[str, list] = {}
    for number in range(options.scenes):
        path = None if options.folder is None else options.folder / f"stack{number}"
        try:
            name, (signal,), lines, pixel_size, _, thickness = kept(path, partial(stack, number))
        except ValueError as refusal:
            print(f"{number:3d} not calibrated: {str(refusal).partition(':')[0]}", flush=True)
            continue
        cells = []
        for kind, pair in pairs(signal).items():
            shares = found(match(pair), lines, pixel_size, thickness, signal.data.shape[:2])
            table.setdefault(kind, []).append(shares)
            cells.append(f"{kind} {shares[0]:4.0%} {shares[1]:4.0%} {shares[2]:4.0%}")
        print(f"{name:14s} " + "; ".join(cells), file=sys.stderr)
    print("\nmean over the scenes: found, at the right depth, points that are right")
    for kind, shares in table.items():
        print(f"{kind:18s} {' '.join(f'{share:6.0%}' for share in np.nanmean(shares, axis=0))}")


if __name__ == "__main__":
    main()
