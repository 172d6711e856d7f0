"""How well the detector finds labelled lines in real pictures.

    python -m benchmarks detection real-pictures FOLDER [--weights FILE]

FOLDER holds pictures and labelme files of their lines, NAME.json; NAME begins with the source.
Centre lines within 3 px are right. What a picture calls "ignore" does not count.
"""

import argparse
import time
import warnings
from pathlib import Path

import numpy as np

from benchmarks.training.evaluation.scores import line_scores
from hyperspy_stereo import Micrograph
from hyperspy_stereo.training.recipe.labels import labelme_scene


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--weights")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    rows = []
    print(f"{'picture':32s}    F1  precision  recall  s per megapixel")
    for path in sorted(options.folder.glob("*.json")):
        scene = labelme_scene(path)
        start = time.perf_counter()
        maps = Micrograph(scene.clean[0]).detect_dislocations(
            weights=options.weights, show_progressbar=False
        )
        took = (time.perf_counter() - start) / scene.clean[0].size * 1e6
        found = line_scores(maps.mask()[0], scene.label[0], tolerance=3.0)
        rows.append([found[key] for key in ("f1", "precision", "recall")])
        print("{:32s} {:5.2f} {:10.2f} {:7.2f}".format(path.stem, *rows[-1]), f"{took:14.1f}")
    if not rows:
        parser.error(f"{options.folder} holds no labelme files (.json).")
    print("{:32s} {:5.2f} {:10.2f} {:7.2f}".format("mean", *np.mean(rows, axis=0)))


if __name__ == "__main__":
    main()
