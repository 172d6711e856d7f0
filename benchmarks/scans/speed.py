"""Time, readings and memory of the main job and of `refocus()` on a large Merlin file.

    python -m benchmarks scans speed [--side 256] [--detector 256] [--file scan.mib] [--faults]

The scan is that of the demo, repeated and spread over more pixels. Times are also given in plain
readings of the file, on all cores and into buffers that stay in their caches. The steps follow each
other on one lazy scan in a new process, after a small file has compiled the kernels; imports are
not counted. GB is the most memory so far. Bytes are counted on Linux only. In one more process, the
scan is reconstructed with the calibration of a part of it.
"""

from __future__ import annotations

import argparse
import tempfile
import time
import timeit
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from multiprocessing import get_context
from pathlib import Path

import numpy as np
from dask.system import CPU_COUNT

from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import load
from hyperspy_stereo.datasets.demo_scan import ORIENTATION, load_demo_scan
from hyperspy_stereo.simulation.files import write_mib

STEP_NM, ANGLE_MRAD = 3.0, 60.0
DESCAN, FULL_SCALE = 0.025, 4095  # fraction of the detector across the scan; counts
PLAIN_BUFFER_BYTES = 2**18
EARLIER_SIDE = 96  # positions, of the scan whose calibration is reused


def add_faults(patterns: np.ndarray, row: int, side: int) -> None:
    """Give a row of patterns a descan, some spikes, and dead and hot pixels."""
    size = patterns.shape[1]
    for column, pattern in enumerate(patterns):
        shift = np.rint(DESCAN * size * (np.array([row, column]) / (side - 1) - 0.5)).astype(int)
        pattern[:] = np.roll(pattern, shift, axis=(0, 1))
    dead, hot = np.random.default_rng(1).integers(size, size=(2, 2, size // 10))
    patterns[:, *dead], patterns[:, *hot] = 0, FULL_SCALE
    column, y, x = np.random.default_rng(row).integers((side, size, size))
    patterns[column, y, x] = FULL_SCALE


def record(path: Path, side: int, detector: int, has_faults: bool = False) -> None:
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
            if has_faults:
                add_faults(patterns, row, side)
            yield patterns

    write_mib(path, rows(), scan=(side, side))


def opened(path: Path):
    scan = load(path)
    scan.metadata.set_item("Acquisition_instrument.TEM.beam_energy", 200)
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = STEP_NM, "nm"
    return scan


def plain_reading_seconds(path: Path) -> float:
    """Return the time of the best of three readings, after which the system has cached the file."""

    def read_part(start: int, stop: int) -> None:
        buffer = bytearray(PLAIN_BUFFER_BYTES)
        with path.open("rb", buffering=0) as file:
            file.seek(start)
            for _ in range(start, stop, len(buffer)):
                file.readinto(buffer)

    edges = np.linspace(0, path.stat().st_size, CPU_COUNT + 1).astype(int)
    with ThreadPoolExecutor(CPU_COUNT) as pool:
        return best_seconds(lambda: list(pool.map(read_part, edges[:-1], edges[1:])))


def best_seconds(job: Callable[[], object], repeats: int = 3) -> float:
    return min(timeit.repeat(job, number=1, repeat=repeats))


def bytes_read() -> float:
    counters = Path("/proc/self/io")
    return float(counters.read_text().split()[1]) if counters.exists() else np.nan


def measured_steps(path: Path, refines: bool, reuses: bool) -> list[str]:
    """Return a row of the table for each step of the main job, or that of a reused calibration."""
    import hyperspy.api as hs
    import torch  # noqa: F401 (so that its import is not timed)

    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    scan, plain = opened(path), plain_reading_seconds(path)
    rows = [f"{'plain reading':14s}{plain:6.1f}"]

    def measured[Result](name: str, step: Callable[[], Result]) -> Result:
        start, before = time.perf_counter(), bytes_read()
        result = step()
        seconds = time.perf_counter() - start
        readings = (bytes_read() - before) / path.stat().st_size
        figures = f"{seconds:6.1f}{seconds / plain:19.1f}{readings:11.2f}{peak_gigabytes():4.1f}"
        rows.append(f"{name:14s}{figures}")
        return result

    if reuses:
        earlier = opened(path).inav[:EARLIER_SIDE, :EARLIER_SIDE]
        earlier.calibrate_disc(ANGLE_MRAD).calibrate_kikuchi().calibrate_rotation(defocus_sign=1)
        measured("reused", lambda: scan.calibrate_like(earlier).reconstruct())
        return rows[1:]
    lines = measured("reconstruct", lambda: scan.reconstruct(ANGLE_MRAD, defocus_sign=1))
    image = measured("refocus", scan.refocus)
    measured("refocus again", scan.refocus)
    measured("other depth", lambda: scan.refocus(150))
    if refines:
        measured("refine", lambda: scan.refine(lines, ORIENTATION))
    depth = image.metadata.Stereo.Refocus.depth
    return [*rows, f"{lines.n_lines} lines, sharpest at {depth:.0f} nm"]


def in_new_process(path: Path, refines: bool, reuses: bool = False) -> list[str]:
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        return pool.submit(measured_steps, path, refines, reuses).result()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--side", type=int, default=256, help="positions along a side of the scan")
    parser.add_argument("--detector", type=int, default=256, help="pixels along a side")
    parser.add_argument("--file", type=Path, help="where the scan is kept for the next run")
    parser.add_argument("--faults", action="store_true", help="add descan, spikes and bad pixels")
    parser.add_argument("--refine", action="store_true", help="also refine, which takes long")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        small, path = Path(folder, "small.mib"), options.file or Path(folder, "scan.mib")
        record(small, 80, 64, options.faults)
        in_new_process(small, refines=False)
        if not path.exists():
            record(path, options.side, options.detector, options.faults)
        print(f"{opened(path).data.shape}, {path.stat().st_size / 1e9:.1f} GB")
        print(f"{'':14s}     s  in plain readings  file read  GB")
        print(*in_new_process(path, options.refine), sep="\n")
        print(*in_new_process(path, refines=False, reuses=True))


if __name__ == "__main__":
    main()
