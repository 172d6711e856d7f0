"""Two versions of the detector on the same simulated views.

    python -m benchmarks detection versions [--folder FOLDER] [--pairs 12]

The first frozen pairs (12 have each arrangement once) and the crude scenes of the evaluation: F1 of
the centre lines within 2 px, and the share of all boundary pixels that come out as a line. FOLDER
keeps the pairs, which take an hour to simulate.
"""

import argparse
from pathlib import Path

import numpy as np

from benchmarks.evaluation.detection import CRUDE_SEEDS, SIDE
from hyperspy_stereo.lines.detection.detector_weights import DetectorWeights, thresholds
from hyperspy_stereo.lines.detection.neural_detector import unet_probability
from hyperspy_stereo.training.evaluation.crude import crude_pair
from hyperspy_stereo.training.evaluation.frozen import FOLDER, FROZEN_PAIRS, make_pairs
from hyperspy_stereo.training.evaluation.scores import line_scores


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--folder", type=Path, default=FOLDER)
    parser.add_argument("--pairs", type=int, default=12)
    options = parser.parse_args()
    pairs = make_pairs(FROZEN_PAIRS[: options.pairs], options.folder, 1)
    frozen = [view for pair in pairs for view in zip(pair.images, pair.scene.label, strict=True)]
    crude = []
    for seed in CRUDE_SEEDS:
        images, scene = crude_pair(seed, SIDE)
        crude.append((images[0], scene.label[0]))
    print("weights    frozen: F1  boundary as line %   crude: F1  boundary as line %")
    for weights in (DetectorWeights.LINES_1, DetectorWeights.LINES_2):
        level, row = thresholds(weights.info)[0], []
        for views in (frozen, crude):
            found = [
                line_scores(unet_probability(image, weights)[0], label, threshold=level)
                for image, label in views
            ]
            f1, wrong, pixels = (
                [one[key] for one in found] for key in ("f1", "boundary_as_line", "boundary_pixels")
            )
            row += [np.nanmean(f1), np.average(np.nan_to_num(wrong), weights=pixels)]
        print(f"{weights.name:10s} {row[0]:10.3f} {100 * row[1]:19.1f} "
              f"{row[2]:12.3f} {100 * row[3]:19.1f}", flush=True)  # fmt: skip


if __name__ == "__main__":
    main()
