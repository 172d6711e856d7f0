"""Scans that are focused on their lines: the chain beside the same scan with its true rotation.

    python -m benchmarks scans in-focus [frozen-in-focus] [--scenes N]
    python -m benchmarks scans in-focus --recorded FOLDER
    python -m benchmarks scans in-focus --time

The figures are the visible length at its depth, as in ``scans light-field``. The chain is run with
the side of the focus on which most of the foil lies, without it, and with the wrong one. A result
is scored as its mirror image only if it says that it may be one, and then counts as `open`. It is
`worse` if it loses more than 0.15, and `silent` if it does not then doubt its rotation.

With --time, one large foil is recorded in focus and defocused, and read lazily.
"""

from __future__ import annotations

import argparse
import time
import warnings
from dataclasses import replace
from pathlib import Path

import dask.array as da
import numpy as np
import pandas as pd

from benchmarks.scans.line_scores import line_scores
from benchmarks.scans.proving_ground import (
    FOLDER,
    Kind,
    as_signal,
    load_scan,
    scan_paths,
    simulated_scan,
)
from hyperspy_stereo import Diffraction4DStereo, DislocationNetwork
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of
from hyperspy_stereo.runtime.doubts import DoubtCode

MAX_LOSS = 0.15
SIDES = {"side given": 1, "side left out": None, "side wrong": -1}
OF_MIRROR = {DoubtCode.FOCUS_SIDE_UNKNOWN, DoubtCode.DEPTHS_MIRRORED}
OF_ROTATION = {*OF_MIRROR, DoubtCode.ROTATION_UNCERTAIN}
TIMED_SEED, TIMED_SHAPE, N_REPEATS = 69_500, (128, 128), 3


def run_chain(scan: Diffraction4DStereo, truth: dict, sign: int | None) -> DislocationNetwork:
    """Return the lines by the calls of the README."""
    scan.set_microscope_parameters(convergence_angle=truth["alpha_mrad"], defocus_sign=sign)
    return scan.virtual_stereo().detect_dislocations().reconstruct()


def score_chain(path: Path, factor: int | None) -> dict[str, float]:
    """Return the scores of the chain, whose side of the focus is the true one times a factor."""
    scan, truth = load_scan(path)
    try:
        lines = run_chain(scan, truth, factor and factor * truth["defocus_sign"])
    except ValueError:
        return {"depth": 0.0, "refused": 1, "doubts": 1}
    stereo, doubts = scan.metadata.Stereo, doubt_codes_of(lines)
    error = (stereo.scan_rotation - truth["rotation_deg"] + 180) % 360 - 180
    is_mirrored, is_open = abs(error) > 90, bool(doubts & OF_MIRROR)
    if is_mirrored and is_open:
        lines = lines.replaced(points=lines.points * (1, 1, -1))
    return {
        "depth": line_scores(lines, truth)["depth"],
        "refused": 0,
        "mirrored": is_mirrored,
        "open": is_open,
        "doubts": bool(doubts & OF_ROTATION),
        "degrees": abs((error + 90) % 180 - 90),
        "sigma": stereo.scan_rotation_sigma,
    }


def score_true_rotation(path: Path) -> dict[str, float]:
    """Return the score with the true rotation, and whether that is said to be wrong."""
    scan, truth = load_scan(path)
    scan.calibrate_disc(truth["alpha_mrad"]).calibrate_rotation(truth["rotation_deg"])
    lines = scan.reconstruct()
    is_contradicted = DoubtCode.ROTATION_CONTRADICTED in doubt_codes_of(lines)
    return {"depth": line_scores(lines, truth)["depth"], "contradicted": is_contradicted}


def print_scores(paths: list[Path], each: bool) -> None:
    """Print a row for the true rotation, and one for each way to give the side of the focus."""
    true = pd.DataFrame({path.stem: score_true_rotation(path) for path in paths}).T.astype(float)
    print(
        f"true rotation: scans {len(true)}, depth {true.depth.mean():.2f}, "
        f"contradicted {true.contradicted.sum():.0f}"
    )
    for name, factor in SIDES.items():
        rows = pd.DataFrame({path.stem: score_chain(path, factor) for path in paths}).T
        rows = rows.astype(float).assign(true=true.depth)
        is_worse = rows.depth < true.depth - MAX_LOSS
        if each:
            print(rows.round(2).to_string())
        print(
            f"{name}: depth {rows.depth.mean():.2f}, refused {rows.refused.sum():.0f}, "
            f"open {rows.open.sum():.0f}, mirrored {rows.mirrored.sum():.0f} "
            f"({(rows.mirrored > rows.open).sum()} unsaid), worse {is_worse.sum()}, "
            f"silent {(is_worse & (rows.doubts == 0)).sum()}, degrees {rows.degrees.median():.0f} "
            f"(worst {rows.degrees.max():.0f}), 2sig {(rows.degrees < 2 * rows.sigma).mean():.2f}",
            flush=True,
        )


def time_chain(counts: np.ndarray, truth: dict, sign: int | None) -> tuple[float, float]:
    """Return the least processor time of the lazy chain in s, and how often it reads the scan."""
    sizes: list[int] = []

    def read(block: np.ndarray) -> np.ndarray:
        sizes.append(block.size)
        return block

    seconds = []
    for repeat in range(N_REPEATS):
        scan = as_signal(counts, truth).as_lazy()
        blocks = da.from_array(counts, chunks=(16, -1, -1, -1), name=f"{sign}-{repeat}")
        scan.data = blocks.map_blocks(read, meta=blocks._meta)
        start = time.process_time()
        run_chain(scan, truth, sign)
        seconds.append(time.process_time() - start)
    return min(seconds), sum(sizes) / counts.size / N_REPEATS


def print_times() -> None:
    """Print the time of a scan in focus over that of a defocused one, and the readings of both."""
    defocused = Kind(focus_above=(100, 100))
    in_focus = replace(defocused, focus_above=(-75, -75))
    far_time, far_readings = time_chain(*simulated_scan(TIMED_SEED, defocused, TIMED_SHAPE), 1)
    near_time, readings = time_chain(*simulated_scan(TIMED_SEED, in_focus, TIMED_SHAPE), None)
    print(
        f"in focus: time {near_time / far_time:.2f}, readings {readings:.1f}, "
        f"defocused {far_readings:.1f}"
    )


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("half", nargs="?", default="frozen-in-focus")
    parser.add_argument("--scenes", type=int, help="take only the first scans")
    parser.add_argument("--each", action="store_true", help="print a row for each scan")
    parser.add_argument("--recorded", type=Path, help="score the scans in this folder")
    parser.add_argument("--time", action="store_true", help="compare the time with a defocus")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    if options.time:
        print_times()
    elif options.recorded:
        print_scores(sorted(options.recorded.glob("*.json")), options.each)
    else:
        print_scores(scan_paths(options.half, FOLDER, options.scenes), options.each)


if __name__ == "__main__":
    main()
