"""The score without a reference on measured tilted pairs, as noise is added to them.

    python -m benchmarks lines noisy-pairs FOLDER

FOLDER is that of the study real-pairs. The noise is white, and is given as a fraction of the
standard deviation of each image. The pairs are aligned before it is added.
"""

from __future__ import annotations

import argparse
import time
import warnings
from pathlib import Path

import hyperspy.api as hs
import numpy as np

from benchmarks.lines.real_pairs import ANGLE, TILTED_ANGLE, read
from hyperspy_stereo import StereoPair

PAIRS = {"annotated": ANGLE, "tilted": TILTED_ANGLE, "lamellae": ANGLE}
NOISE_FRACTIONS = 0.0, 0.25, 0.5, 1.0, 2.0


def add_noise(pair: StereoPair, fraction: float) -> StereoPair:
    """Return a noisier copy of a pair."""
    noise = np.random.default_rng(1).standard_normal(pair.data.shape, np.float32)
    noisy = pair.deepcopy()
    noisy.data = pair.data + fraction * pair.data.std(axis=(1, 2), keepdims=True) * noise
    return noisy


def measure_cost(pair: StereoPair) -> float:
    """Return the time of the score over that of one reconstruction."""
    start = time.process_time()
    pair.detect_dislocations().reconstruct()
    middle = time.process_time()
    pair.topology_score()
    return (time.process_time() - middle) / (middle - start)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    folder = parser.parse_args().folder
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    print("noise:", *NOISE_FRACTIONS)
    for name, angle in PAIRS.items():
        images = (read(folder / f"real_pair_{name}" / f"{side}.png") for side in ("left", "right"))
        pair = StereoPair.from_images(*images, stereo_angle=angle)
        pair = pair if name == "annotated" else pair.align()
        scores = [add_noise(pair, fraction).topology_score() for fraction in NOISE_FRACTIONS]
        print(f"{name}, score:", *(f"{score.similarity:.2f}" for score in scores))
        print(f"{name}, F1:", *(f"{score.f1:.2f}" for score in scores))
        print(f"{name}, time over one reconstruction: {measure_cost(pair):.2f}", flush=True)


if __name__ == "__main__":
    main()
