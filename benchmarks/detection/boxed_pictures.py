"""How much of the lines that people have boxed is found, and how the presentation changes them.

    python -m benchmarks detection boxed-pictures FOLDER [--changes]

FOLDER contains NAME.jpg and NAME.txt, with a box in YOLO's form around each dislocation. "missed"
is the part of the boxes' long sides along which no line runs inside the box, and "outside" the part
of the reported length in no box. With --changes, the middle of each picture is also presented in
other ways; the figure is the F1 of those lines against the unchanged ones, within 3 px.
"""

from __future__ import annotations

import argparse
import warnings
from pathlib import Path

import numpy as np
from PIL import Image
from scipy.spatial import KDTree
from skimage.transform import resize

from hyperspy_stereo import Micrograph
from hyperspy_stereo.engines.multiview.polylines import resample

TOLERANCE_PX = 3
STRETCH_PX = 2  # of a box, each of which is found or missed
MIDDLE_PX = 512


def trace(image: np.ndarray) -> np.ndarray:
    """Return points (n, 2) along the detected lines of an image, 1 px apart."""
    maps = Micrograph(np.ascontiguousarray(image)).detect_dislocations(show_progressbar=False)
    lines = [resample(line, 1.0) for line in maps.measure().lines]
    return np.vstack([np.empty((0, 2)), *lines])


def score_boxes(points: np.ndarray, boxes: np.ndarray) -> np.ndarray:
    """Return the missed, boxed, outside and reported lengths; a box is x, y, width and height."""
    is_boxed, missed = np.zeros(len(points), bool), 0.0
    for centre, sides in boxes.reshape(-1, 2, 2):
        offsets = points + 0.5 - centre
        excess = (np.abs(offsets) - sides / 2).max(axis=1)
        is_boxed |= excess <= TOLERANCE_PX
        stretches = np.unique(offsets[excess <= 1, sides.argmax()] // STRETCH_PX)
        missed += max(sides.max() - STRETCH_PX * len(stretches), 0)
    return np.array([missed, boxes[:, 2:].max(axis=1).sum(), np.sum(~is_boxed), len(points)])


def score_changes(image: np.ndarray) -> dict[str, float]:
    """Return how well the lines of each other presentation agree with those of an image."""
    margins = [max(side - MIDDLE_PX, 0) // 2 for side in image.shape]
    image = image[tuple(slice(margin, margin + MIDDLE_PX) for margin in margins)]
    enlarged = resize(image, np.round(1.5 * np.array(image.shape)), order=3)
    pixel_sizes = np.divide(image.shape, enlarged.shape)[::-1]
    changed = {
        "inverted": trace(255 - image),
        "transposed": trace(image.T)[:, ::-1],
        "cropped": trace(image[4:, 7:]) + np.array([7, 4]),
        "enlarged": (trace(enlarged) + 0.5) * pixel_sizes - 0.5,
    }
    unchanged = trace(image)
    return {name: _agreement(points, unchanged) for name, points in changed.items()}


def _agreement(first: np.ndarray, second: np.ndarray) -> float:
    distances = np.r_[KDTree(first).query(second)[0], KDTree(second).query(first)[0]]
    return float(np.mean(distances <= TOLERANCE_PX))


def _describe(lengths: np.ndarray) -> str:
    return f"missed {lengths[0] / lengths[1]:.2f}, outside {lengths[2] / lengths[3]:.2f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--changes", action="store_true")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    lengths, agreements = [], []
    for path in sorted(options.folder.glob("*.jpg")):
        picture = Image.open(path).convert("F")
        boxes = np.loadtxt(path.with_suffix(".txt"), ndmin=2)[:, 1:] * np.tile(picture.size, 2)
        lengths.append(score_boxes(trace(np.array(picture)), boxes))
        print(f"{path.stem}: {_describe(lengths[-1])}", flush=True)
        if options.changes:
            agreements.append(score_changes(np.array(picture)))
    if not lengths:
        parser.error(f"{options.folder} contains no .jpg files.")
    print(f"all: {_describe(np.sum(lengths, axis=0))}")
    if agreements:
        means = {name: np.mean([each[name] for each in agreements]) for name in agreements[0]}
        print("agreement:", ", ".join(f"{name} {mean:.2f}" for name, mean in means.items()))


if __name__ == "__main__":
    main()
