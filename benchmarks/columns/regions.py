"""Regions of equal lattice in a drawn polycrystal, and in a real image of a grain boundary.

    python -m benchmarks columns regions [folder with iron_grain_boundary.png]

The drawn image has five grains of two phases, and noise as strong as the lattice. The real one is a
HAADF image of bcc iron (A. Leitherer et al., npj Comput. Mater. 9 (2023) 179), whose boundary lies
within 12 px of row 255; these rows are not scored.
"""

from __future__ import annotations

import sys
import time
import warnings
from pathlib import Path

import numpy as np
from PIL import Image
from scipy.optimize import linear_sum_assignment
from skimage.metrics import contingency_table

from hyperspy_stereo import Micrograph

# x and y of each grain's middle as fractions of the image, its rotation in degrees, and its phase.
GRAINS = np.array(
    [
        (0.2, 0.2, 0, 0),
        (0.8, 0.15, 30, 0),
        (0.5, 0.55, 10, 1),
        (0.15, 0.8, 60, 0),
        (0.9, 0.8, 40, 1),
    ]
)
PHASES = ((7.0, (0, 90)), (9.0, (0, 60, 120)))  # period in px, and directions of the fringes
BOUNDARY_ROW, BOUNDARY_HALF_WIDTH = 255, 12


def polycrystal(side: int) -> tuple[Micrograph, np.ndarray]:
    """Return an image, and the number of the grain at each pixel."""
    y, x = np.indices((side, side))
    grain = np.argmin([np.hypot(x - side * a, y - side * b) for a, b in GRAINS[:, :2]], axis=0)
    image = np.random.default_rng(0).normal(size=x.shape)
    for number, (_, _, rotation, phase) in enumerate(GRAINS):
        period, directions = PHASES[int(phase)]
        inside = grain == number
        for angle in np.radians(rotation + np.array(directions)):
            along = x[inside] * np.cos(angle) + y[inside] * np.sin(angle)
            image[inside] += np.cos(2 * np.pi * along / period)
    return Micrograph(image), grain


def fraction_right(labels: np.ndarray, truth: np.ndarray) -> float:
    """Return the fraction of pixels that agree, with the best naming of the regions."""
    table = contingency_table(truth.astype(int), labels).toarray()
    return table[linear_sum_assignment(table, maximize=True)].sum() / table.sum()


def main(arguments: list[str]) -> None:
    for side in (512, 2048):
        image, grain = polycrystal(side)
        start = time.process_time()
        grains = fraction_right(image.regions(len(GRAINS)).labels, grain)
        seconds = time.process_time() - start
        phases = fraction_right(image.regions(2, ignore_rotation=True).labels, GRAINS[grain, 3])
        print(
            f"drawn, {side} px: {grains:.1%} in the right grain, {phases:.1%} in the right phase; "
            f"{seconds:.1f} s of processor"
        )
    if not arguments:
        return
    path = next(Path(arguments[0]).rglob("iron_grain_boundary.png"))
    image = Micrograph(np.asarray(Image.open(path).convert("L")))
    rows = np.indices(image.data.shape)[0]
    is_scored = np.abs(rows - BOUNDARY_ROW) > BOUNDARY_HALF_WIDTH
    grains = fraction_right(image.regions(2).labels[is_scored], rows[is_scored] > BOUNDARY_ROW)
    with warnings.catch_warnings(action="ignore"):  # that the second region is empty
        largest = image.regions(2, ignore_rotation=True)[0].mean()
    print(f"iron: {grains:.1%} in the right grain; ignoring rotation, {largest:.1%} in one region")


if __name__ == "__main__":
    main(sys.argv[1:])
