"""Simulate the six images of the demo, which come with the package.

python -m benchmarks scans demo-images hyperspy_stereo/datasets/nickel_images
"""

from __future__ import annotations

import sys
from pathlib import Path

import numpy as np
import pandas as pd

from hyperspy_stereo.datasets import simulate_image_trial
from hyperspy_stereo.datasets.demo_images import IMAGES, NOTES, TRUTH
from hyperspy_stereo.simulation.files import write_dm4
from hyperspy_stereo.simulation.scoring import TrueFoil

SEED = 4  # of a foil with clear lines and a junction; it is an easy one


def write_demo_images(folder: Path) -> None:
    """Write the images, the table of notes and the true lines, and print the other notes."""
    images, notes, truth = simulate_image_trial(
        "Ni", thickness=100, step=4, density=1.3e14, scan_shape=(56, 56), seed=SEED, converged=False
    )
    folder.mkdir(exist_ok=True)
    alphas, betas = np.transpose(notes["holder_angles"])
    for name, image, alpha, beta in zip(IMAGES, images, alphas, betas, strict=True):
        write_dm4(folder / name, image.data, truth.step, tilt=(alpha, beta))
    table = {
        "file": IMAGES,
        "g": [" ".join(map(str, indices)) for indices in notes["g"]],
        "zone axis": [" ".join(map(str, indices)) for indices in notes["zone_axis"]],
        "g azimuth": notes["g_azimuth"],
        "alpha": alphas,
        "beta": betas,
    }
    pd.DataFrame(table).to_csv(folder / NOTES, index=False, lineterminator="\n")
    save_truth(folder, truth)
    print(f"--alpha {notes['convergence_angle']:g} --holder-axis {notes['holder_axis']}")


def save_truth(folder: Path, truth: TrueFoil) -> None:
    """Write the true lines beside the images of a demo."""
    np.savez_compressed(
        folder / TRUTH,
        points=np.concatenate(truth.lines).astype(np.float32),
        line_starts=np.cumsum([len(line) for line in truth.lines[:-1]]),
        is_visible=truth.is_visible,
        burgers=truth.burgers,
        thickness=truth.thickness,
        step=truth.step,
        shape=truth.scan_shape,
    )


if __name__ == "__main__":
    write_demo_images(Path(sys.argv[1]))
