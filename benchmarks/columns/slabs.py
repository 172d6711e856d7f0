"""Columns of soft, tilted slabs that carry a particle, in the whole image and in a crop.

    python -m benchmarks columns slabs [--slabs 10]

Ceria of 3 to 14 atoms fills the lower half of the field, and platinum stands on it. The tilt is up
to 3 degrees, the blur 0.2 to 0.5 Angstrom, and the contrast 0.7 to 1. "Plain" takes the peaks of a
blurred image. Atoms are counted at 200 electrons per square Angstrom.
"""

import argparse
import warnings
from itertools import count

import numpy as np
import pandas as pd
from scipy import ndimage as ndi
from scipy.spatial import cKDTree
from skimage.feature import peak_local_max

from benchmarks.columns.accuracy import FIELD, NEAR, recorded, simulate_image, truth_of
from benchmarks.training.columns.specimens import place_on_slab
from hyperspy_stereo import ColumnMap
from hyperspy_stereo.columns import Optics, projected
from hyperspy_stereo.crystal import crystal
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.simulation.crystallite import Crystallite, random_crystallite

FIRST_SEED = 4_000_000  # seeds that no training takes
SURFACE_ROW, BORDER_PX, PIXEL_NM = 72, 12, 0.025
COUNTING_DOSE = 200


def draw_slab(number: int) -> Crystallite:
    """A slab of ceria below `SURFACE_ROW`, with a particle above it."""
    ceria, platinum = projected(crystal("CeO2")), projected(crystal("Pt"))
    about = {"carbon": 0.0, "vacancies": 0.0}
    seeds = count(FIRST_SEED + 100 * number)
    drawn = (random_crystallite(ceria, FIELD, seed, most=14, slab=True, **about) for seed in seeds)
    slab = next(made for made in drawn if made.columns[:, 2].mean() > 3)
    particle = random_crystallite(platinum, FIELD, next(seeds), most=8, whole=True, **about)
    return place_on_slab(particle, slab, np.array([0.0, -1.0]), -SURFACE_ROW * 0.25)


def simulate_slab(number: int) -> tuple[np.ndarray, pd.DataFrame]:
    """The image without noise, and all its columns."""
    rng, made = np.random.default_rng([number, 7]), draw_slab(number)
    azimuth, tilt = rng.uniform(0, 2 * np.pi), np.radians(rng.uniform(0, 3))
    tilts = (tilt * np.cos(azimuth), tilt * np.sin(azimuth))
    image = simulate_image(made, FIELD, tilts, Optics(defocus=rng.uniform(40, 100)), rng)
    blurred = ndi.gaussian_filter(image, rng.uniform(0.2, 0.5) / 0.25, mode="wrap")
    return 1 + rng.uniform(0.7, 1) * (blurred - 1), truth_of(made)


def in_slab(table: pd.DataFrame) -> pd.DataFrame:
    """The rows that lie in the slab, away from its borders."""
    x, y = table["x"] / PIXEL_NM, table["y"] / PIXEL_NM
    far = FIELD / 0.25 - BORDER_PX
    return table[x.between(BORDER_PX, far) & y.between(SURFACE_ROW + 3, far)]


def find_plain_peaks(image: np.ndarray) -> pd.DataFrame:
    """The peaks of the image after a blur of 0.6 Angstrom."""
    smooth = ndi.gaussian_filter(image, 0.6 / 0.25)
    peaks = peak_local_max(smooth, 6, threshold_abs=smooth.mean(), exclude_border=False)
    return pd.DataFrame(peaks * PIXEL_NM, columns=["y", "x"])


def score_positions(found: pd.DataFrame, truth: pd.DataFrame) -> tuple[int, int, int, int]:
    """Numbers of found and of all true columns, and of false and of all reported ones."""
    true, reported = in_slab(truth)[["x", "y"]], in_slab(found)[["x", "y"]]
    n_found = np.sum(cKDTree(found[["x", "y"]]).query(true)[0] < NEAR)
    n_false = np.sum(cKDTree(truth[["x", "y"]]).query(reported)[0] >= NEAR)
    return n_found, len(true), n_false, len(reported)


def score_counts(columns: ColumnMap, truth: pd.DataFrame) -> dict[str, float]:
    """How the counts in the slab compare with the truth; empty if they are refused."""
    try:
        counted = columns.count_atoms("CeO2", show_progressbar=False)
    except ValueError:
        return {}
    table = in_slab(counted.columns)
    true = truth["atoms"].to_numpy()[cKDTree(truth[["x", "y"]]).query(table[["x", "y"]])[1]]
    return {
        "error": np.mean(table["atoms"] - true),
        "exact": np.mean(table["atoms"] == true),
        "stated": table["probability"].mean(),
        "covered": np.mean((table["lowest"] <= true) & (true <= table["highest"])),
        "open": float(any("thickness is open" in message for message in warnings_of(counted))),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--slabs", type=int, default=10)
    parser.add_argument("--first", type=int, default=0, help="number of the first slab")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    numbers = range(options.first, options.first + options.slabs)
    slabs = {number: simulate_slab(number) for number in numbers}
    for dose in (16, COUNTING_DOSE):
        totals = {"ours": np.zeros(4), "plain": np.zeros(4)}
        for number, (image, truth) in slabs.items():
            signal = recorded(image, dose * 0.25**2, number)
            totals["ours"] += score_positions(signal.detect_columns("HRTEM").columns, truth)
            totals["plain"] += score_positions(find_plain_peaks(signal.data), truth)
        for name, (n_found, n_true, n_false, n_reported) in totals.items():
            found, false = n_found / n_true, n_false / max(n_reported, 1)
            print(f"{dose} electrons, {name}: found {found:.2f}, false {false:.2f}", flush=True)

    rows = {}
    for number, (image, truth) in slabs.items():
        whole = recorded(image, COUNTING_DOSE * 0.25**2, number)
        for name, signal in (("whole", whole), ("crop", whole.isig[:, SURFACE_ROW:])):
            rows[name, number] = score_counts(signal.detect_columns("HRTEM"), truth)
    scores = pd.DataFrame(rows.values(), pd.MultiIndex.from_tuples(rows))
    print(scores.round(2).to_string())
    whole, crop = scores.loc["whole"], scores.loc["crop"]
    is_close = (whole["error"] - crop["error"]).abs() <= 1
    is_open = (whole["open"] == 1) & (crop["open"] == 1)
    is_silent = (scores["error"].abs() > 1) & (scores["open"] == 0)
    mean = scores.mean()
    n_open = np.sum(is_open & ~is_close)
    print(f"crop and whole: within one atom {is_close.sum()}, else both open {n_open}")
    print(f"counted {scores['error'].count()} of {len(scores)}, silently off {is_silent.sum()}")
    print(f"exact {mean['exact']:.2f}, stated {mean['stated']:.2f}, in range {mean['covered']:.2f}")


if __name__ == "__main__":
    main()
