"""Columns and their atoms in HRTEM images of ceria that another program has simulated.

    python -m benchmarks columns recorded FOLDER [--seeds 3]

FOLDER has files hrtem_*.npz without noise: `image` (1 in vacuum), `pixel` (0.25 Angstrom), and
`columns`, whose rows are Z, x and y in Angstrom from the corner of the image, and atoms.
"Constant" is the fraction of the columns of an image that have its commonest true count.
"""

import argparse
import warnings
from contextlib import suppress
from pathlib import Path

import numpy as np
import pandas as pd

from benchmarks.columns.accuracy import recorded, scores

CERIUM = 58


def score_file(path: Path, dose: float, seed: int) -> dict[str, float]:
    """Sums over the columns of one noisy image."""
    with np.load(path) as file:
        image, pixel, columns = file["image"], float(file["pixel"]), file["columns"]
    is_inside = ((columns[:, 1:3] > 0) & (columns[:, 1:3] < pixel * len(image))).all(axis=1)
    x, y, atoms = columns[is_inside & (columns[:, 0] == CERIUM), 1:].T
    truth = pd.DataFrame({"x": (x - pixel / 2) / 10, "y": (y - pixel / 2) / 10, "atoms": atoms})
    found = recorded(image, dose * pixel**2, seed).detect_columns("HRTEM")
    with suppress(ValueError):  # no lattice: all its counts are missed
        found = found.count_atoms("CeO2", show_progressbar=False)
    return scores(found.columns, truth) | {"constant": truth["atoms"].value_counts().max()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--seeds", type=int, default=3)
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    paths = sorted(options.folder.glob("hrtem_*.npz"))
    print("electrons  found  false  exact  stated  constant")
    for dose in (16, 64, 256):
        rows = [score_file(path, dose, seed) for path in paths for seed in range(options.seeds)]
        total = pd.DataFrame(rows).sum()
        fractions = (
            total["hit"] / total["true"],
            total["false"] / (total["hit"] + total["false"]),
            total["exact"] / total["hit"],
            total["stated"] / total["hit"],
            total["constant"] / total["true"],
        )
        print(f"dose {dose:<4}", *(f"{fraction:6.2f}" for fraction in fractions), flush=True)


if __name__ == "__main__":
    main()
