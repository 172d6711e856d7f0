"""F1 of a detector adapted with five labelled pictures, with and without unlabelled ones.

    python -m benchmarks detection unlabelled FOLDER SOURCE [--steps 240]

FOLDER contains .png pictures, six or more of them with labelme files. The last labelled pictures
whose names begin with SOURCE are kept back, so that five are left to learn from. The unlabelled
pictures of SOURCE are the further ones. The adapted weights are discarded.
"""

import argparse
import tempfile
import warnings
from pathlib import Path

from benchmarks.training.evaluation.scores import line_scores
from hyperspy_stereo.lines.detection.detector_weights import DetectorWeights, thresholds
from hyperspy_stereo.lines.detection.neural_detector import detector_info, unet_probability
from hyperspy_stereo.training.recipe.labels import labelme_scene

N_LABELLED = 5


def print_scores(title, weights, files):
    strict, _ = thresholds(detector_info(weights)[1])
    scores = []
    for scene in map(labelme_scene, files):
        line, _ = unet_probability(scene.clean[0], weights)
        scores.append(line_scores(line, scene.label[0], tolerance=3.0, threshold=strict)["f1"])
    each = "".join(f"{score:7.3f}" for score in scores)
    print(f"{title:34s}{each}   mean {sum(scores) / len(scores):.3f}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("source")
    parser.add_argument("--steps", type=int, default=240)
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    labels = sorted(options.folder.glob("*.json"))
    labels.sort(key=lambda file: file.name.startswith(options.source))
    pictures = sorted(options.folder.glob(f"{options.source}*.png"))
    unlabelled = [file for file in pictures if file.with_suffix(".json") not in labels]
    learned, kept_back = labels[:N_LABELLED], labels[N_LABELLED:]
    if not kept_back or not unlabelled:
        parser.error(f"there are {len(labels)} labelled and {len(unlabelled)} unlabelled pictures.")
    print("F1 on", ", ".join(file.stem for file in kept_back))
    print_scores("as shipped", None, kept_back)
    for images in (None, unlabelled):
        with tempfile.TemporaryDirectory() as folder:
            to = Path(folder) / "mine.safetensors"
            mine = DetectorWeights.DEFAULT.adapt(
                learned, to, steps=options.steps, show_progressbar=False, unlabelled=images
            )
            title = f"{N_LABELLED} labelled, {len(images or [])} unlabelled"
            print_scores(title, mine, kept_back)


if __name__ == "__main__":
    main()
