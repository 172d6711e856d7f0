"""Times one series in a process of its own, for `series speed`, and prints the figures as JSON.

    python -m benchmarks.scans.series_timing FOLDER SIDE [--refine]

It takes the middle SIDE x SIDE positions of the scans in the folder. It can time an earlier
version too.
"""

from __future__ import annotations

import json
import sys
import time
import warnings
from pathlib import Path

import hyperspy.api as hs
import numpy as np

from benchmarks.scans.speed import bytes_read
from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import load, reconstruct_series
from hyperspy_stereo.runtime.progress import watched_by

WARM_UP_SIDE, DRAG_NM = 48, 5.0


def load_middle(file: Path, truth: dict, side: int):
    """Return the middle of a lazy scan, with its step and energy."""
    scan = load(file, lazy=True, navigation_shape=truth["shape"])
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = truth["step_nm"], "nm"
    scan.metadata.set_item("Acquisition_instrument.TEM.beam_energy", truth["setup"]["kv"])
    first = (truth["shape"][0] - side) // 2
    return scan.inav[first : first + side, first : first + side] if first else scan


def time_refinement(network, scans) -> float:
    """Return the seconds of the first Refine, after the longest line was dragged."""
    point = network.view_geometry.upright(network.lines[0])[len(network.lines[0]) // 2]
    editor = network.inspect(scans).drag(point, np.add(point, (0, 0, DRAG_NM)))
    start = time.perf_counter()
    editor.refine()
    return time.perf_counter() - start


def main() -> None:
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    files, side = sorted(Path(sys.argv[1]).glob("*.mib")), int(sys.argv[2])
    truth = json.loads(files[0].with_suffix(".json").read_text(encoding="utf-8"))
    crystal, known = truth["setup"]["material"], (truth["alpha_mrad"], truth["defocus_sign"])
    small = load_middle(files[0], truth, WARM_UP_SIDE)  # it imports and compiles the code
    lines = small.reconstruct(*known)
    small.calibrate_crystal(crystal).refine(lines)

    scans = [load_middle(file, truth, side) for file in files]
    n_bytes, start, cpu_start = bytes_read(), time.perf_counter(), time.process_time()
    shown = []
    with watched_by(lambda _, fraction: shown.append((time.perf_counter() - start, fraction))):
        network = reconstruct_series(scans, crystal, *known)
    seconds, fractions = np.transpose(shown)
    figures = {
        "seconds": time.perf_counter() - start,
        "cpu_seconds": time.process_time() - cpu_start,
        "reads": (bytes_read() - n_bytes) / sum(file.stat().st_size for file in files),
        "bar_error": np.abs(seconds / seconds[-1] - fractions).max(),
        "gigabytes": peak_gigabytes(),
    }
    if "--refine" in sys.argv:
        figures["refining_seconds"] = time_refinement(network, scans)
    print(json.dumps(figures))


if __name__ == "__main__":
    main()
