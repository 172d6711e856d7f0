"""How long the first `reconstruct` and `refine` after an installation wait for the compiler.

    python -m benchmarks scans first-call

Both run on a part of the demo's scan in a new process with an empty cache of compiled code, and
then in another one that finds that cache. Imports and the loading of the scan are not counted.
"""

from __future__ import annotations

import argparse
import os
import tempfile
import time
import warnings
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context

import numpy as np

PART = np.s_[20:68, 60:108]


def seconds_of_both_calls() -> np.ndarray:
    import torch  # noqa: F401 (so that its import is not timed)

    from hyperspy_stereo.datasets.demo_scan import ORIENTATION, load_demo_scan

    warnings.simplefilter("ignore")
    scan = load_demo_scan()[0].inav[PART]
    times = [time.perf_counter()]
    lines = scan.reconstruct(60, defocus_sign=1, show_progressbar=False)
    times.append(time.perf_counter())
    scan.refine(lines, ORIENTATION, show_progressbar=False)
    return np.diff([*times, time.perf_counter()])


def in_new_process() -> np.ndarray:
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        return pool.submit(seconds_of_both_calls).result()


def main() -> None:
    argparse.ArgumentParser(description=__doc__.splitlines()[0]).parse_args()
    with tempfile.TemporaryDirectory() as cache:
        os.environ["NUMBA_CACHE_DIR"] = cache
        first, later = in_new_process(), in_new_process()
    print(f"{'':12s}  first, s  later, s  compiling, s")
    for name, cold, warm in zip(("reconstruct", "refine"), first, later, strict=True):
        print(f"{name:12s}{cold:10.1f}{warm:10.1f}{cold - warm:14.1f}")


if __name__ == "__main__":
    main()
