"""Whether single images, pairs and whole fields keep their lines when they are sampled finely.

    python -m benchmarks detection oversampling [IMAGE ...] [--foils N] [--pairs N] [--fields N]

Each image is enlarged, and gets white noise that would be a tenth of its contrast after binning
back. Of a given IMAGE, the middle 400 px are used. For single images, `length` and `time` are
ratios to those of the original, and `F1` compares both sets of lines within 3 original px. For
pairs and fields, `depth` is the fraction of the true length at its depth, before and after.
"""

from __future__ import annotations

import argparse
import time
import warnings
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from PIL import Image
from scipy.spatial import KDTree

from benchmarks.detection.own_foils import add_noise, oversample, paint_foil
from benchmarks.fields.ground import field_paths, load_field
from benchmarks.fields.scores import score_points
from benchmarks.lines import tilted_pairs
from hyperspy_stereo import Micrograph, StereoPair, reconstruct_series

FIRST_SEED = 6_390_000
FACTORS = (2, 3, 4)
SERIES_FACTOR = 4
SIDE_PX = 400
TOLERANCE_PX = 3.0
MAX_LENGTH_CHANGE = 0.15
PAIR_ANGLES_DEG = (6, 17)  # the first pair is matched, the second traced


def detect(image: np.ndarray, factor: float) -> tuple[np.ndarray, float, float]:
    """Return points along the lines and their length in original px, and the processor seconds."""
    start = time.process_time()
    measured = Micrograph(image).detect_dislocations().measure()
    points = np.vstack([*measured.lines, [[-np.inf, 0]]]).clip(-99)
    return (points + 0.5) / factor, measured.total_length / factor, time.process_time() - start


def compare_image(image: np.ndarray, factors: tuple[float, ...] = FACTORS) -> np.ndarray:
    """Return for each factor the ratio of lengths, the F1, and the ratio of times."""
    points, length, seconds = detect(image, 1)
    rows = []
    for factor in factors:
        fine_points, fine_length, fine_seconds = detect(oversample(image, factor), factor)
        recall = np.mean(KDTree(fine_points).query(points)[0] <= TOLERANCE_PX)
        precision = np.mean(KDTree(points).query(fine_points)[0] <= TOLERANCE_PX)
        f1 = 2 * recall * precision / max(recall + precision, 1e-9)
        rows.append((fine_length / max(length, 1), f1, fine_seconds / seconds))
    return np.array(rows)


def oversample_signal(signal: hs.signals.Signal2D, factor: int, seed: int) -> hs.signals.Signal2D:
    """Return an image with finer pixels, and the same metadata and field of view."""
    fine = hs.signals.Signal2D(oversample(signal.data, factor, seed))
    fine.metadata.add_dictionary(signal.metadata.as_dictionary())
    axis = signal.axes_manager.signal_axes[0]
    fine.axes_manager.signal_axes.set(scale=axis.scale / factor, units=axis.units)
    return fine


def score_pair(number: int, angle: int, factor: int) -> float:
    """Return the fraction of the visible length that a tilted pair has at its depth."""
    pair, axis, truths, is_first_left = tilted_pairs.load_pair(number, angle)
    if factor > 1:
        images = [oversample(view, factor, seed) for seed, view in enumerate(pair.data)]
        pixel_size = pair.axes_manager.signal_axes[0].scale / factor
        pair = StereoPair.from_images(*images, angle, pixel_size=pixel_size, units="nm")
    maps = pair.align(axis).detect_dislocations()
    lines = maps.reconstruct()
    points = tilted_pairs.points_in_image(lines, maps, 0 if is_first_left else 1)
    return score_points(points, lines.line_index, truths)["depth"]


def score_field(path: Path, factor: int) -> float:
    """Return the fraction of the true length that a series has at its depth."""
    images, given, truths = load_field(path)
    if factor > 1:
        images = [oversample_signal(image, factor, seed) for seed, image in enumerate(images)]
    network = reconstruct_series(images, **given | {"refine": False})
    points = network.points_in_scan * truths[0]["step_nm"] / factor
    return score_points(points, network.line_index, truths)["depth"]


def read_middle(path: Path) -> np.ndarray:
    image = np.array(Image.open(path).convert("F"))
    top, left = (max((side - SIDE_PX) // 2, 0) for side in image.shape)
    return image[top : top + SIDE_PX, left : left + SIDE_PX]


def print_images(label: str, images: dict[str, np.ndarray]) -> None:
    """Print each image's lengths at all factors, and then the means of all."""
    scores = []
    for name, image in images.items():
        scores.append(compare_image(image))
        print(f"{name}: length", *(f"{ratio:.2f}" for ratio in scores[-1][:, 0]), flush=True)
    lengths, f1, times = np.moveaxis(scores, 2, 0)
    n_kept = np.count_nonzero(np.abs(lengths - 1) <= MAX_LENGTH_CHANGE)
    print(
        f"{label}: length kept in {n_kept} of {lengths.size}, from {lengths.min():.2f} to "
        f"{lengths.max():.2f}; F1 {f1.mean():.2f}; "
        f"time {times.mean():.1f}, at most {times.max():.1f}"
    )


def print_depths(label: str, rows: list[tuple[float, float]]) -> None:
    for number, (before, after) in enumerate(rows):
        print(f"{label} {number}: depth {before:.2f} to {after:.2f}")
    print("mean of {}s: depth {:.2f} to {:.2f}".format(label, *np.mean(rows, axis=0)), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("images", nargs="*", type=Path)
    parser.add_argument("--foils", type=int, default=8)
    parser.add_argument("--pairs", type=int, default=3)
    parser.add_argument("--fields", type=int, default=3)
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    detect(paint_foil(FIRST_SEED, 96)[0], 1)  # imports and compilation

    if options.images:
        print_images("measured", {path.stem: read_middle(path) for path in options.images})
    if options.foils:
        foils = {}
        for seed in range(FIRST_SEED, FIRST_SEED + options.foils):
            foil, _ = paint_foil(seed, is_dark_field=seed % 2 == 1)
            foils[f"foil {seed - FIRST_SEED}"] = add_noise(foil, np.random.default_rng(seed))
        print_images("painted", foils)
    if options.pairs:
        pairs = [(number, angle) for number in range(options.pairs) for angle in PAIR_ANGLES_DEG]
        print_depths("pair", [(score_pair(*p, 1), score_pair(*p, SERIES_FACTOR)) for p in pairs])
    if options.fields:
        paths = field_paths("frozen", options.fields)
        print_depths("field", [(score_field(p, 1), score_field(p, SERIES_FACTOR)) for p in paths])


if __name__ == "__main__":
    main()
