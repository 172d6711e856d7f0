"""How fast the inspector answers, how often it reads a file, and where drawn lines come back.

    python -m benchmarks scans inspector [--side 256]

The timed scan is that of the demo, repeated, and opened lazily from a Merlin file. An answer is the
work of the kernel up to the compressed picture. Bytes are counted on Linux only. Then each open
line of the demo is deleted, and drawn again between its ends.
"""

from __future__ import annotations

import argparse
import tempfile
import time
import warnings
from collections.abc import Callable, Iterable
from pathlib import Path

import numpy as np
from scipy.spatial import cKDTree

from benchmarks.scans.speed import ANGLE_MRAD, bytes_read, opened, record
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.engines.light_field.by_hand.corrections import traces_of
from hyperspy_stereo.widgets.inspector.inspector import Inspector

DETECTOR_PX = 64
N_SEEDS = 3


def answer_seconds(inspector: Inspector, move: Callable[[int], object], steps: Iterable) -> str:
    """Return the median and the longest time from a move to the picture that is sent."""
    canvas, seconds = inspector._panel.image.figure.canvas, []
    for step in steps:
        start = time.perf_counter()
        move(step)
        canvas.draw()  # which also compresses and sends it
        seconds.append(time.perf_counter() - start)
    return f"{np.median(seconds):.3f} s in the median, {max(seconds):.3f} s at most"


def print_speed(side: int) -> None:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "scan.mib"
        record(path, side, DETECTOR_PX)
        lines = opened(path).reconstruct(ANGLE_MRAD, 1)
        before = bytes_read()  # the scan is opened anew, and keeps nothing of that reading
        inspector = opened(path).inspect(lines)
        assert inspector.widget is not None  # builds the panes
        panel = inspector._panel
        panel.image.figure.canvas.draw()
        print(f"{side} x {side} positions, {lines.n_lines} lines")
        for name, slider in (("row", panel.controls.row), ("focus", panel.controls.depth)):
            steps = range(1, len(slider.options))
            times = answer_seconds(inspector, lambda i, s=slider: setattr(s, "index", i), steps)
            slider.index = 0
            print(f"  slider of the {name}: {times}")
        print(f"  selecting a line: {answer_seconds(inspector, inspector.select, range(10))}")
        print(f"  readings of the file: {(bytes_read() - before) / path.stat().st_size:.1f}")


def print_redrawn() -> None:
    outcomes = {"within two sigma": 0, "elsewhere, with a warning": 0, "elsewhere, in silence": 0}
    for seed in range(N_SEEDS):
        scan, _ = load_demo_scan(seed)
        inspector = scan.inspect(scan.reconstruct(defocus_sign=1))
        for trace in traces_of(inspector.lines):
            if trace.is_loop:  # it has no two ends
                continue
            inspector.delete(trace.points[len(trace) // 2])
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                inspector.draw(trace.points[0, :2], trace.points[-1, :2])
            drawn = traces_of(inspector.lines)[-1]
            _, nearest = cKDTree(trace.points[:, :2]).query(drawn.points[:, :2])
            errors = np.linalg.norm(drawn.points - trace.points[nearest], axis=1)
            elsewhere = f"elsewhere, {'with a warning' if caught else 'in silence'}"
            outcomes["within two sigma" if (errors <= 2 * drawn.sigma).all() else elsewhere] += 1
            inspector.undo().undo()
    print(f"{sum(outcomes.values())} lines, deleted and drawn again")
    for outcome, count in outcomes.items():
        print(f"  {outcome}: {count}")


def main() -> None:
    from hyperspy.defaults_parser import preferences

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--side", type=int, default=256, help="positions along the timed scan")
    preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    print_speed(parser.parse_args().side)
    print_redrawn()


if __name__ == "__main__":
    main()
