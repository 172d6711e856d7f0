"""Counts in noisy HRTEM films, beside those of single frames and of their sum.

    python -m benchmarks columns films [--films 10] [--doses 16 64]

Each film has 20 frames of a ceria particle. Three in ten of its columns change once, at a random
time: they gain or lose an atom, or one time in five two atoms. A true column that is not found
counts as wrong. A change is found if its column is reported to change in that direction within
three frames. "Bound" is the fraction of the changes that a test would find which is told the
optics, the time and the size of each, and errs on one constant column in twenty; "significance"
is that of the median change in this test.
"""

import argparse
import warnings
from contextlib import suppress
from itertools import count

import numpy as np
import pandas as pd
from scipy import stats
from scipy.spatial import cKDTree

from benchmarks.columns.accuracy import FIELD, NEAR, recorded, simulate_image, truth_of
from hyperspy_stereo import AtomicImage
from hyperspy_stereo.columns import Optics, projected
from hyperspy_stereo.crystal import crystal
from hyperspy_stereo.simulation.crystallite import Crystallite, random_crystallite

FIRST_SEED = 3_000_000  # seeds that no training takes
N_FRAMES = 20
CHANGING_FRACTION, DOUBLE_FRACTION = 0.3, 0.2
#: Times at which columns change; each needs a multislice of its own.
N_EVENTS = 6
MAX_DELAY_FRAMES = 3
SINGLE_FRAME = 10


def draw_particle(number: int) -> Crystallite:
    """A particle that is at least three atoms thick on average."""
    ceria = projected(crystal("CeO2"))
    about = {"most": 10, "whole": True, "carbon": 0.0, "vacancies": 0.0, "steep": number % 2 == 1}
    seeds = count(FIRST_SEED + 100 * number)
    drawn = (random_crystallite(ceria, FIELD, seed, **about) for seed in seeds)
    return next(made for made in drawn if made.columns[:, 2].sum() > 3 * len(made.columns))


def simulate_film(number: int) -> tuple[np.ndarray, pd.DataFrame, np.ndarray]:
    """Frames without noise, the true columns, and their counts (frames, columns)."""
    rng, made = np.random.default_rng([number, 5]), draw_particle(number)
    tilt, optics = tuple(np.radians(rng.normal(0, 0.3, 2))), Optics(defocus=rng.uniform(40, 80))
    events = np.sort(rng.choice(np.arange(1, N_FRAMES), N_EVENTS, replace=False))
    column_of_atom = cKDTree(made.columns[:, :2]).query(made.atoms[:, :2])[1]
    is_heavy = made.elements == "Ce"
    is_present = np.ones((N_FRAMES, len(made.atoms)), bool)
    for column in np.flatnonzero(rng.random(len(made.columns)) < CHANGING_FRACTION):
        own = np.flatnonzero(is_heavy & (column_of_atom == column))
        top = own[np.argsort(made.atoms[own, 2])][: 1 + (rng.random() < DOUBLE_FRACTION)]
        is_later = np.arange(N_FRAMES) >= rng.choice(events)
        is_present[:, top] = (is_later if rng.random() < 0.5 else ~is_later)[:, None]

    states = []
    for first in (0, *events):
        # Absent atoms become weightless, so that all states share their vibrations and focus.
        occupancy = is_present[first].astype(float)
        vibrations = np.random.default_rng([number, 6])
        states.append(simulate_image(made, FIELD, tilt, optics, vibrations, occupancy))
    frames = np.array(states)[np.searchsorted(events, np.arange(N_FRAMES), side="right")]
    n_columns = len(made.columns)
    counts = [np.bincount(column_of_atom[is_heavy & row], None, n_columns) for row in is_present]
    return frames, truth_of(made), np.array(counts)


def count_columns(signal: AtomicImage, truth: pd.DataFrame, **options: int) -> np.ndarray:
    """Counts and their stated probabilities, (2, frames, true columns); 0 where none is found."""
    columns = signal.detect_columns("HRTEM", show_progressbar=False, **options)
    result = np.zeros((2, max(columns.axes_manager.navigation_size, 1), len(truth)))
    with suppress(ValueError):  # no lattice: all its counts are missed
        table = columns.count_atoms("CeO2", show_progressbar=False).columns
        gap, nearest = cKDTree(truth[["x", "y"]]).query(table[["x", "y"]])
        table, nearest = table[gap < NEAR], nearest[gap < NEAR]
        result[:, table["frame"], nearest] = table[["atoms", "probability"]].to_numpy().T
    return result


def find_changes(counts: np.ndarray) -> np.ndarray:
    """Rows of frame, column and direction."""
    steps = np.diff(counts, axis=0)
    frame, column = np.nonzero(steps)
    return np.column_stack([frame + 1, column, np.sign(steps[frame, column])])


def bound_significance(frames: np.ndarray, truth: pd.DataFrame, change: np.ndarray) -> float:
    """Standard deviations of a change in the best test; `frames` are in electrons per pixel."""
    frame, column = int(change[0]), int(change[1])
    x, y = truth.loc[column, ["x", "y"]].to_numpy(float) / 0.025
    rows, columns = np.indices(frames.shape[1:])
    is_near = np.hypot(columns - x, rows - y) < 8  # px
    before, after = frames[frame - 1, is_near], frames[frame, is_near]
    information = np.sum((after - before) ** 2 / (before + after) * 2)
    return float(np.sqrt(information * frame * (N_FRAMES - frame) / N_FRAMES))


def score_film(number: int, film: tuple, dose: float) -> dict[str, float]:
    """Sums over the columns and frames of one film."""
    frames, truth, true_counts = film
    electrons = dose * 0.25**2
    signal = recorded(frames, electrons, number)
    counts, stated = count_columns(signal, truth)
    of_sum = count_columns(signal, truth, add=N_FRAMES)[0]
    of_frame = count_columns(signal.inav[SINGLE_FRAME], truth)[0]
    true, reported = find_changes(true_counts), find_changes(counts)
    difference = np.abs(true[:, None] - reported)
    is_match = (difference <= (MAX_DELAY_FRAMES, 0, 0)).all(axis=2)
    significance = np.array([bound_significance(frames * electrons, truth, each) for each in true])
    return {
        "film": np.mean(counts == true_counts),
        "sum": np.mean(of_sum == true_counts),
        "frame": np.mean(of_frame == true_counts[SINGLE_FRAME]),
        "stated": stated[counts > 0].mean(),
        "exact": np.mean((counts == true_counts)[counts > 0]),
        "true": len(true),
        "found": is_match.any(axis=1).sum(),
        "reported": len(reported),
        "false": (~is_match.any(axis=0)).sum(),
        "bound": stats.norm.sf(stats.norm.isf(0.05) - significance).sum(),
        "significance": np.median(significance),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--films", type=int, default=10)
    parser.add_argument("--first", type=int, default=0, help="number of the first film")
    parser.add_argument("--doses", type=float, nargs="+", default=[16, 64], help="per square Å")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    numbers = range(options.first, options.first + options.films)
    films = {number: simulate_film(number) for number in numbers}
    for dose in options.doses:
        scores = pd.DataFrame([score_film(number, film, dose) for number, film in films.items()])
        mean, total = scores.mean(), scores.sum()
        print(
            f"{dose:g} electrons, exact: film {mean['film']:.2f}, sum {mean['sum']:.2f}, "
            f"single frame {mean['frame']:.2f}; better than the sum in "
            f"{np.sum(scores['film'] > scores['sum'])} of {len(scores)} films\n"
            f"{dose:g} electrons, changes: found {total['found'] / total['true']:.2f} of "
            f"{total['true']:.0f}, bound {total['bound'] / total['true']:.2f}; false "
            f"{total['false'] / max(total['reported'], 1):.2f} of {total['reported']:.0f}; "
            f"significance {mean['significance']:.1f}\n"
            f"{dose:g} electrons, counted columns: stated {mean['stated']:.2f}, "
            f"exact {mean['exact']:.2f}",
            flush=True,
        )


if __name__ == "__main__":
    main()
