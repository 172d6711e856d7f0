"""Time, readings and memory of the main job and of `refocus()` on a large Merlin file.

    python -m benchmarks scans speed [--side 256] [--detector 256] [--file scan.mib]

The scan is that of the demo, repeated and spread over more pixels. Times are also given in plain
readings of the file by one thread. Each job runs in a new process, after one on a small file has
compiled the kernels; imports are not counted. Bytes are counted on Linux only.
"""

from __future__ import annotations

import argparse
import tempfile
import time
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

import numpy as np

from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import load
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.simulation.files import write_mib

STEP_NM, ANGLE_MRAD = 3.0, 60.0


def record(path: Path, side: int, detector: int) -> None:
    """Write the file; the counts of each pixel of the demo go to one of those that it covers."""
    tile = load_demo_scan()[0].data
    n_rows, n_columns, size, _ = tile.shape
    zoom = detector // size
    margin = (detector - zoom * size) // 2
    rng = np.random.default_rng(0)

    def rows() -> Iterator[np.ndarray]:
        frame, y, x = np.indices((side, size, size))
        for row in range(side):
            patterns = np.zeros((side, detector, detector), np.uint16)
            counts = tile[row % n_rows, np.arange(side) % n_columns]
            for part in range(zoom):  # in portions, so that no pixel gets many electrons
                dy, dx = rng.integers(zoom, size=(2, *counts.shape)) + margin
                patterns[frame, zoom * y + dy, zoom * x + dx] += (counts + part) // zoom
            yield patterns

    write_mib(path, rows(), scan=(side, side))


def opened(path: Path):
    scan = load(path)
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = STEP_NM, "nm"
    return scan


def read_plainly(path: Path) -> Callable[[], object]:
    def job() -> None:
        buffer = bytearray(2**24)
        with path.open("rb", buffering=0) as file:
            while file.readinto(buffer):
                pass

    return job


def file_to_lines(path: Path) -> Callable[[], object]:
    return lambda: f"{opened(path).reconstruct(ANGLE_MRAD, defocus_sign=1).n_lines} lines"


def refocus(path: Path) -> Callable[[], object]:
    scan = opened(path).calibrate_disc(ANGLE_MRAD).calibrate_rotation(defocus_sign=1)
    return lambda: f"at {scan.refocus().metadata.Stereo.Refocus.depth:.0f} nm"


def bytes_read() -> float:
    counters = Path("/proc/self/io")
    return float(counters.read_text().split()[1]) if counters.exists() else np.nan


def measured(prepare: Callable, path: Path) -> tuple[float, float, float, object]:
    """Return the seconds, readings and GB of memory of a job, and what it gave."""
    import hyperspy.api as hs
    import torch  # noqa: F401 (so that its import is not timed)

    import hyperspy_stereo.signals.scan  # noqa: F401

    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    job = prepare(path)
    start, before = time.perf_counter(), bytes_read()
    result = job()
    readings = (bytes_read() - before) / path.stat().st_size
    return time.perf_counter() - start, readings, peak_gigabytes(), result or ""


def in_new_process(prepare: Callable, path: Path) -> tuple[float, float, float, object]:
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        return pool.submit(measured, prepare, path).result()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--side", type=int, default=256, help="positions along a side of the scan")
    parser.add_argument("--detector", type=int, default=256, help="pixels along a side")
    parser.add_argument("--file", type=Path, help="where the scan is kept for the next run")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        small, path = Path(folder, "small.mib"), options.file or Path(folder, "scan.mib")
        record(small, 48, 64)
        in_new_process(file_to_lines, small)
        if not path.exists():
            record(path, options.side, options.detector)
        print(f"{opened(path).data.shape}, {path.stat().st_size / 1e9:.1f} GB")
        print(f"{'':14s}     s  in plain readings  file read  GB")
        in_new_process(read_plainly, path)  # so that all jobs find the same in the system's cache
        plain = in_new_process(read_plainly, path)[0]
        print(f"{'read_plainly':14s}{plain:6.1f}")
        for prepare in (file_to_lines, refocus):
            seconds, readings, memory, result = in_new_process(prepare, path)
            figures = f"{seconds:6.1f}{seconds / plain:19.1f}{readings:11.2f}{memory:4.1f}"
            print(f"{prepare.__name__:14s}{figures}  {result}", flush=True)


if __name__ == "__main__":
    main()
