"""Whether the ratio of two specimens is within its interval, and what a large study costs.

    python -m benchmarks detection studies [--cost]

Foils of 120 nm are simulated at four densities, each of which varies by 20 % between areas. A study
draws four foils for each specimen. The true ratio is that of the mean lengths of the lines with
g·b ≠ 0 in all foils of each density. With --cost, painted images are measured in new processes.
"""

from __future__ import annotations

import argparse
import multiprocessing
import resource
import time
import warnings
from concurrent.futures import ProcessPoolExecutor
from contextlib import nullcontext
from pathlib import Path
from tempfile import TemporaryDirectory

import hyperspy.api as hs
import numpy as np
import pandas as pd

from benchmarks.detection.labelled_lines import sample_line
from hyperspy_stereo import Micrograph, datasets, measure_study
from hyperspy_stereo.datasets.study_images import paint_foil

DENSITIES = 1e14, 2e14, 4e14, 8e14  # 1/m²
PAIRS = {1: [(0, 0), (2, 2), (3, 3)], 2: [(1, 0), (2, 1), (3, 2)], 4: [(2, 0), (3, 1)]}
FIRST_SEED, N_FOILS, N_AREAS, N_STUDIES = 7_630_000, 16, 4, 40
SIDE_PX, STEP_NM, THICKNESS_NM, SCATTER = 224, 2.5, 120.0, 0.2


def simulate_foil(path: Path, density: float, seed: int) -> float:
    """Write an image, and return the projected length of its visible lines in px."""
    images, _, truth = datasets.simulate_image_trial(
        "Ni",
        THICKNESS_NM,
        step=STEP_NM,
        dose=2000,
        converged=False,
        mode="BF-TEM",
        reflections=[((0, 1, 1), (1, 1, -1))],
        density=density * np.exp(np.random.default_rng(seed).normal(0, SCATTER)),
        scan_shape=(SIDE_PX, SIDE_PX),
        seed=seed,
    )
    Micrograph(images[0].data, pixel_size=STEP_NM).save(path)
    visible = [line for line, shows in zip(truth.lines, truth.is_visible, strict=True) if shows]
    points = np.vstack([np.zeros((0, 2)), *(sample_line(e[:, :2] / STEP_NM) for e in visible)])
    return float(((points >= 0) & (points < SIDE_PX)).all(axis=1).sum())


def score_ratios(folder: Path) -> None:
    seeds = FIRST_SEED + np.arange(len(DENSITIES) * N_FOILS).reshape(-1, N_FOILS)
    lengths = [
        np.mean([simulate_foil(folder / f"{seed}.hspy", density, int(seed)) for seed in row])
        for density, row in zip(DENSITIES, seeds, strict=True)
    ]
    rng = np.random.default_rng(FIRST_SEED)
    for nominal, pairs in PAIRS.items():
        outcomes = []
        for first, second in pairs * N_STUDIES:
            order = rng.permutation(N_FOILS)  # so that equal specimens share no foil
            chosen = [*seeds[first, order[:N_AREAS]], *seeds[second, order[-N_AREAS:]]]
            files = [folder / f"{seed}.hspy" for seed in chosen]
            notes = pd.DataFrame({"file": files, "specimen": np.repeat(["a", "b"], N_AREAS)})
            study = measure_study(notes, thickness=THICKNESS_NM, cache=folder / "cache")
            estimate = study.compare("a", "b")
            outcomes.append(np.array([estimate.ratio, estimate.low, estimate.high]))
            outcomes[-1] /= lengths[first] / lengths[second]
        ratio, low, high = np.transpose(outcomes)
        covered = np.mean((low < 1) & (high > 1))
        print(
            f"ratio {nominal}: {len(ratio)} studies, covered {covered:.0%}, "
            f"withheld {np.isnan(low).mean():.0%}, median {np.nanmedian(ratio):.2f} of the truth, "
            f"factor {np.nanmedian(high / ratio):.2f}"
        )


def time_study(folder: Path, n_images: int, n_workers: int = 0) -> tuple[float, float, float]:
    """Return the seconds of a study and of its rerun, and the peak memory of this process."""
    from hyperspy_stereo.command.workers import client_of

    def run(first: int, count: int) -> float:
        files = [folder / f"{number}.hspy" for number in range(first, first + count)]
        notes = pd.DataFrame({"file": files, "specimen": np.arange(count) % 2})
        start = time.perf_counter()
        cache = folder / f"cache {n_images} {n_workers}"
        measure_study(notes, thickness=150, cache=cache, show_progressbar=False).specimens()
        return time.perf_counter() - start

    with client_of(None, n_workers) if n_workers else nullcontext():
        run(200, 6)  # loads the networks
        seconds = run(0, n_images), run(0, n_images)
    return *seconds, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss


def measure_cost(folder: Path) -> None:
    rng = np.random.default_rng(FIRST_SEED)
    for number in range(206):
        Micrograph(paint_foil(20, rng), pixel_size=STEP_NM).save(folder / f"{number}.hspy")
    costs = []
    for arguments in ((20,), (200,), (40, 1), (40, 2)):
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
            costs.append(process.submit(time_study, folder, *arguments).result())
    few, many, one, two = costs
    print(f"200 over 20 images: time {many[0] / few[0]:.1f}, memory {many[2] / few[2]:.2f}")
    print(f"rerun over first run: of 20 {few[1] / few[0]:.3f}, of 200 {many[1] / many[0]:.3f}")
    print(f"two workers over one: speed {one[0] / two[0]:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--cost", action="store_true")
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    with TemporaryDirectory() as folder:
        (measure_cost if parser.parse_args().cost else score_ratios)(Path(folder))


if __name__ == "__main__":
    from benchmarks.detection import studies  # under its own name, for the new processes

    studies.main()
