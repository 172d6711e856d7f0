"""What adapting to five images gains on their kind, and loses on real micrographs.

    python -m benchmarks detection adapting FOLDER

The five images are painted pile-ups, and so are the ten on which the gain is scored. FOLDER
contains labelme files of other images, which are only scored. The adapted weights are discarded.
"""

import argparse
import tempfile
import warnings
from pathlib import Path

import numpy as np

from hyperspy_stereo.lines.detection.detector_weights import DetectorWeights, thresholds
from hyperspy_stereo.lines.detection.neural_detector import detector_info, unet_probability
from hyperspy_stereo.training.evaluation.scores import line_scores
from hyperspy_stereo.training.recipe.labels import labelled_pair, labelme_scene
from hyperspy_stereo.training.recipe.scene import BOUNDARY, IGNORE, LINE
from hyperspy_stereo.training.recipe.strained import strained_scene

FIRST_SEED = 5_900_000
N_LABELLED = 5
N_SCORED = 10


def paint_labelled_image(seed):
    scene = strained_scene(seed, subject="pile-up")
    image, label = scene.clean[0], scene.label[0]
    areas = {"boundary": label & BOUNDARY > 0, "ignore": label & IGNORE > 0}
    return labelled_pair(image, image, label & LINE > 0, **areas)


def mean_f1(scenes, weights):
    threshold, _ = thresholds(detector_info(weights)[1])
    scores = []
    for scene in scenes:
        line, _ = unet_probability(scene.clean[0], weights)
        scores.append(line_scores(line, scene.label[0], 3.0, threshold)["f1"])
    return np.nanmean(scores)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    others = [labelme_scene(path) for path in sorted(options.folder.glob("*.json"))]
    if not others:
        parser.error(f"{options.folder} contains no labelme files (.json).")
    painted = [paint_labelled_image(FIRST_SEED + n) for n in range(N_LABELLED + N_SCORED)]
    with tempfile.TemporaryDirectory() as folder:
        to = Path(folder) / "mine.safetensors"
        mine = DetectorWeights.DEFAULT.adapt(painted[:N_LABELLED], to, show_progressbar=False)
        print("F1                  as shipped  adapted")
        for title, scenes in (("painted pile-ups", painted[N_LABELLED:]), ("other images", others)):
            before, after = mean_f1(scenes, None), mean_f1(scenes, mine)
            print(f"{len(scenes):2d} {title:17s}{before:10.3f}{after:9.3f}", flush=True)


if __name__ == "__main__":
    main()
