"""Time and memory of the chain against `s.reconstruct()`, and of sixteen large segments.

    python -m benchmarks scans few-views-cost [--side 256] [--detector 128] [--sides 512 1024]

Each job runs in a new process, after a small scan has loaded all that it needs. The scan is a lazy
Merlin file, calibrated beforehand. The segments repeat those of the demo's scan, with the band
on their diagonal, which costs most: along it they have twice the pixels. GB is a process's peak.
"""

from __future__ import annotations

import argparse
import tempfile
import time
import warnings
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

import numpy as np
from scipy.ndimage import affine_transform

from benchmarks.scans.speed import ANGLE_MRAD, STEP_NM, best_seconds, bytes_read, opened, record
from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import Diffraction4DStereo, StereoPair
from hyperspy_stereo.engines.light_field.segments.apertures import even_sectors
from hyperspy_stereo.signals.steps.segments import stated_kikuchi_azimuth

DIAGONAL_DEG = 45.0
JOBS = {
    "scan": lambda scan: scan.reconstruct(),
    "chain": lambda scan: scan.virtual_stereo().detect_dislocations().reconstruct(),
}


def open_calibrated(path: Path) -> Diffraction4DStereo:
    """Return the lazy scan of a file, with disc, band and rotation; and silence this process."""
    import hyperspy.api as hs

    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    scan = opened(path).calibrate_disc(ANGLE_MRAD)
    return scan.calibrate_kikuchi().calibrate_rotation(defocus_sign=1)


def measure_job(name: str, small: Path, large: Path) -> tuple[float, float, float]:
    """Return the seconds and gigabytes of one of the `JOBS`, and how often it reads the file."""
    JOBS[name](open_calibrated(small))
    scan = open_calibrated(large)
    start, before = time.perf_counter(), bytes_read()
    JOBS[name](scan)
    seconds = time.perf_counter() - start
    return seconds, peak_gigabytes(), (bytes_read() - before) / large.stat().st_size


def measure_pair(large: Path) -> float:
    """Return the time for the default views, over that for a pair without its scan."""
    scan = open_calibrated(large)
    with_scan = best_seconds(lambda: scan.virtual_stereo().compute(), 7)
    return with_scan / best_seconds(lambda: scan.virtual_stereo("pair").compute(), 7)


def measure_segments(small: Path, side: int) -> tuple[float, float]:
    """Return the seconds and gigabytes for four rings of quadrants, of `side` pixels squared."""
    tile = open_calibrated(small).virtual_stereo(segments=16)
    tile.compute()
    tile.detect_dislocations().reconstruct()
    azimuths, _, inner, outer = even_sectors(16).T
    rotation = DIAGONAL_DEG - stated_kikuchi_azimuth(tile)
    cos, sin = np.cos(np.deg2rad(rotation)), np.sin(np.deg2rad(rotation))
    to_tile = [[cos, -sin], [sin, cos]]  # of rows and columns
    views = StereoPair.from_segments(
        [
            affine_transform(image, to_tile, 0, (side, side), mode="grid-wrap")
            for image in tile.data
        ],
        azimuths=azimuths + tile.metadata.Stereo.scan_rotation + rotation,
        pixel_size=STEP_NM,
        units="nm",
        convergence_angle=ANGLE_MRAD,
        inner=ANGLE_MRAD * inner,
        outer=ANGLE_MRAD * outer,
        kikuchi=DIAGONAL_DEG,
    )
    start = time.perf_counter()
    views.detect_dislocations().reconstruct()
    return time.perf_counter() - start, peak_gigabytes()


def in_new_process(function: Callable, *arguments: object):
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        return pool.submit(function, *arguments).result()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--side", type=int, default=256, help="positions along a side of the scan")
    parser.add_argument("--detector", type=int, default=128, help="pixels along a side")
    parser.add_argument("--sides", type=int, nargs="*", default=[512, 1024], help="of segments")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        small, large = Path(folder, "small.mib"), Path(folder, "large.mib")
        record(small, 96, 64)
        record(large, options.side, options.detector)
        costs = {name: in_new_process(measure_job, name, small, large) for name in JOBS}
        for name, (seconds, gigabytes, readings) in costs.items():
            print(f"{name}: {seconds:.1f} s, {gigabytes:.1f} GB, file read {readings:.2f} times")
        time_ratio, memory_ratio = np.divide(costs["chain"][:2], costs["scan"][:2])
        print(f"chain over scan: time {time_ratio:.2f}, memory {memory_ratio:.2f}")
        print(f"default views over a plain pair: time {in_new_process(measure_pair, large):.2f}")
        for side in options.sides:
            seconds, gigabytes = in_new_process(measure_segments, small, side)
            per_pixel = f"{1e6 * seconds / side**2:.0f} s per million pixels"
            print(f"segments of {side} px: {seconds:.0f} s, {per_pixel}, {gigabytes:.1f} GB")


if __name__ == "__main__":
    main()
