"""How the time and the memory of a film grow with ten times its lines, particles or area.

    python -m benchmarks particles linking

The field grows with the number of objects. The figures are ratios of processor time, and of the
peak of the memory that NumPy and Python allocate.
"""

from __future__ import annotations

import time
import tracemalloc
import warnings
from collections.abc import Callable

import numpy as np

from hyperspy_stereo import AtomicImage, DislocationNetwork, ParticleCloud
from hyperspy_stereo.datasets import example_atoms
from hyperspy_stereo.tracking.time_series import TimeSeries

N_FRAMES, DRIFT_PX = 5, np.array([3.0, -2.0, 0.0])
Job = Callable[[], object]


def draw_lines(count: int) -> Job:
    """Return the linking of some straight lines that drift."""
    rng = np.random.default_rng(0)
    starts = rng.uniform(0, 80 * np.sqrt(count), (count, 3)) * (1, 1, 0)
    points = np.linspace(starts, starts + rng.normal(0, 40, (count, 3)), 30, axis=1).reshape(-1, 3)
    index = np.repeat(np.arange(count), 30)
    frames = [DislocationNetwork(points + frame * DRIFT_PX, index) for frame in range(N_FRAMES)]
    return TimeSeries(frames).link


def draw_particles(count: int) -> Job:
    """Return the linking of some particles that drift and jitter."""
    rng = np.random.default_rng(0)
    points = rng.uniform(0, 30 * np.sqrt(count), (count, 3)) * (1, 1, 0)
    frames = [
        ParticleCloud(rng.normal(points + frame * DRIFT_PX, 0.5)) for frame in range(N_FRAMES)
    ]
    return TimeSeries(frames).link


def draw_columns(count: int) -> Job:
    """Return the counting of an HRTEM film with some particles in a row."""
    film, _ = example_atoms("HRTEM", frames=N_FRAMES)
    wide = AtomicImage(np.tile(film.data, count), metadata=film.metadata.as_dictionary())
    wide.axes_manager.signal_axes.set(scale=film.axes_manager[-1].scale, units="nm")
    return lambda: wide.detect_columns(show_progressbar=False).count_atoms("CeO2")


def measure(job: Job) -> np.ndarray:
    """Return the processor time and the peak memory of a job."""
    tracemalloc.start()
    job()
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    start = time.process_time()
    job()
    return np.array([time.process_time() - start, peak])


def main() -> None:
    warnings.simplefilter("ignore")
    jobs = ("lines", draw_lines, 30), ("particles", draw_particles, 500), ("area", draw_columns, 1)
    for name, draw, count in jobs:
        draw(count)()  # which loads what all runs need
        seconds, memory = measure(draw(10 * count)) / measure(draw(count))
        print(f"{name}: time {seconds:.1f}, memory {memory:.1f}", flush=True)


if __name__ == "__main__":
    main()
