"""Seconds for each job of the README's table: first ever, in a new process, and again.

    python -m benchmarks waiting calls [JOB ...] [--small] [--against CHECKOUT] [--beside]

"First ever" has an empty cache of numba, as after an installation; models are downloaded already.
The first cell of a job includes the start of Python and the imports. Figures are drawn, as a
notebook would. Each run has a folder of its own, so that no result is reused. With CHECKOUT,
another version of this repository runs the same cells, and the last columns are the ratios to its
seconds. With --beside, a job is instead repeated alone, and beside two other processes that do the
same. Run it on an idle machine.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import warnings
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import numpy as np

from benchmarks.waiting.jobs import JOBS, Job

ROOT = Path(__file__).parents[2]
N_NEIGHBOURS, N_SHARED_RUNS = 2, 5
# Runs the cells in each folder, and writes the clock after each cell.
RUNNER = """
import io, json, os, sys, time
cells, *folders = sys.argv[1:]
clocks = []
for folder in folders:
    os.chdir(folder)
    names = {}
    for cell in json.loads(cells):
        exec(cell, names)
        if pyplot := sys.modules.get("matplotlib.pyplot"):
            for number in pyplot.get_fignums():
                pyplot.figure(number).savefig(io.BytesIO())
            pyplot.close("all")
        clocks.append(time.time())
with open("clocks.json", "w") as file:
    json.dump(clocks, file)
"""


def time_process(job: Job, files: Path, checkout: Path, kernels: Path, n_runs: int) -> np.ndarray:
    """Return the seconds (runs, cells) of a job in one new process."""
    with tempfile.TemporaryDirectory() as scratch:
        folders = [Path(scratch, str(run)) for run in range(n_runs)]
        for folder in folders:
            shutil.copytree(files, folder, copy_function=os.link)
        environment = os.environ | {
            "NUMBA_CACHE_DIR": str(kernels),
            "MPLBACKEND": "agg",
            "PYTHONPATH": str(checkout),
        }
        environment.pop("GOMP_SPINCOUNT", None)  # set by the import here; each checkout decides
        cells = json.dumps(list(job.cells.values()))
        command = [sys.executable, "-c", RUNNER, cells, *map(str, folders)]
        start = time.time()
        process = subprocess.run(command, cwd=scratch, env=environment, capture_output=True)
        if process.returncode:
            sys.exit(f"The job failed in {checkout}:\n{process.stderr.decode()[-2000:]}")
        clocks = json.loads((folders[-1] / "clocks.json").read_text())
    return np.diff([start, *clocks]).reshape(n_runs, -1)


def time_job(job: Job, files: Path, checkout: Path) -> np.ndarray:
    """Return the seconds (cells, 3) first ever, in a new process, and again."""
    with tempfile.TemporaryDirectory() as kernels:
        runs = [time_process(job, files, checkout, Path(kernels), n_runs) for n_runs in (1, 2)]
    return np.concatenate(runs).T


def measure_slowdown(job: Job, files: Path) -> float:
    """Return the median time of a job's later runs beside its neighbours, over that alone."""
    with tempfile.TemporaryDirectory() as kernels, ThreadPoolExecutor(1 + N_NEIGHBOURS) as pool:
        arguments = job, files, ROOT, Path(kernels), N_SHARED_RUNS
        alone = time_process(*arguments)
        together = [pool.submit(time_process, *arguments) for _ in range(1 + N_NEIGHBOURS)]
        beside = np.array([process.result() for process in together])
    return float(np.median(beside[:, 1:, 0]) / np.median(alone[1:, 0]))


def print_times(job: Job, files: Path, suffix: str, against: Path | None) -> None:
    seconds = time_job(job, files, ROOT)
    ratios = None if against is None else seconds / time_job(job, files, against.resolve())
    for row, name in enumerate(job.cells):
        figures = [f"{each:10.1f}" for each in seconds[row]]
        if ratios is not None:
            figures += [f"{each:6.2f}" for each in ratios[row]]
        print(f"{name + suffix:42}", *figures, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("jobs", nargs="*", choices=JOBS, metavar="JOB", help=", ".join(JOBS))
    parser.add_argument("--against", type=Path, help="a checkout to compare with")
    parser.add_argument("--small", action="store_true", help="only the first size of each job")
    parser.add_argument("--beside", action="store_true", help="the slowdown by other jobs")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    if not options.beside:
        print(f"{'':42}first ever  new process   again", flush=True)
    for job in (JOBS[name] for name in options.jobs or JOBS):
        for size in job.sizes[:1] if options.small else job.sizes:
            suffix = f", {size} {job.unit}" if size else ""
            with tempfile.TemporaryDirectory() as folder:
                job.write(Path(folder), size)
                if options.beside:
                    slowdown = measure_slowdown(job, Path(folder))
                    print(f"{next(iter(job.cells))}{suffix}: {slowdown:.1f} times as long")
                else:
                    print_times(job, Path(folder), suffix, options.against)


if __name__ == "__main__":
    main()
