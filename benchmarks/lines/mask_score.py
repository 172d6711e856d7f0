"""Whether the score of a mask tells a detection from its shifted and its mirrored copy.

    python -m benchmarks lines mask-score FOLDER

FOLDER holds pictures and labelme files of their lines. What a picture calls "ignore" does not
count. Prints the similarity and the distance `final` of the three masks of each picture.
"""

from __future__ import annotations

import argparse
import warnings
from pathlib import Path

import numpy as np

from hyperspy_stereo import DislocationMap, Micrograph
from hyperspy_stereo.topology import ScoreSettings
from hyperspy_stereo.training.recipe.labels import labelme_scene
from hyperspy_stereo.training.recipe.scene import IGNORE, LINE

SHIFT_PX = 10  # along x and y


def score_picture(path: Path) -> np.ndarray:
    """Return the similarities, and then the distances, of a detection and its two copies."""
    scene = labelme_scene(path)
    mask = Micrograph(scene.clean[0]).detect_dislocations(show_progressbar=False).mask()[0]
    is_scored = scene.label[0] & IGNORE == 0
    truth = (scene.label[0] & LINE > 0) & is_scored
    masks = np.array([mask, np.roll(mask, SHIFT_PX, (0, 1)), mask[:, ::-1]]) & is_scored
    score = DislocationMap(masks.astype(float)).topology_score(truth, settings=ScoreSettings(1))
    return np.concatenate([score.similarity, score.final])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    paths = sorted(parser.parse_args().folder.glob("*.json"))
    if not paths:
        parser.error("The folder holds no labelme files (.json).")
    warnings.simplefilter("ignore")
    print(f"{'':26s}similarity: detected, shifted, mirrored; distance: the same")
    rows = []
    for path in paths:
        rows.append(score_picture(path))
        print(f"{path.stem:26s}", *(f"{value:8.2f}" for value in rows[-1]), flush=True)
    table = np.array(rows)
    print(f"{'mean':26s}", *(f"{value:8.2f}" for value in table.mean(axis=0)))
    leads = table[:, 0] - table[:, 1:3].max(axis=1)
    print(f"least lead of a detection in similarity: {leads.min():.2f}")


if __name__ == "__main__":
    main()
