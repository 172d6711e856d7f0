"""The loops of single images against people's labels, false loops among lines, and their cost.

    python -m benchmarks detection loops [--ellipses FOLDER] [--outlines FOLDER] [--lines FILE ...]

--ellipses  NAME.jpg and NAME.csv, as for `specimens measured-loops`, which also says what matches
--outlines  images with ``val.json`` (COCO); oxides are no loops
--lines     measured images that have lines, but no loops

Painted foils with and without loops are always scored. A loop on a black dot counts neither way in
F1, and is false in the strict F1. The count is that of all reported loops over the labelled ones.
The time is that of finding the loops, over that of the rest of the plain call.
"""

from __future__ import annotations

import argparse
import json
import time
import warnings
from collections.abc import Iterable, Iterator
from pathlib import Path

import hyperspy.api as hs
import numpy as np
import pandas as pd
from PIL import Image
from scipy.spatial.distance import pdist

from benchmarks.detection.loop_scenes import painted
from benchmarks.detection.own_foils import add_noise, paint_foil
from benchmarks.specimens.measured_loops import BLACK_DOT, count_loops, match_loops
from hyperspy_stereo import Micrograph
from hyperspy_stereo.lines.projected.loop_finder import find_loops
from hyperspy_stereo.lines.projected.loops import remove_loops
from hyperspy_stereo.signals.results.projected import ProjectedLines

SEEDS = range(5_960_000, 5_960_012)
COLUMNS = ["X", "Y", "Major", "class"]

Labelled = tuple[np.ndarray, pd.DataFrame]


def read_image(path: Path) -> np.ndarray:
    return np.array(Image.open(path).convert("F"))


def read_ellipses(folder: Path) -> Iterator[Labelled]:
    for path in sorted(folder.glob("*.csv")):
        yield read_image(path.with_suffix(".jpg")), pd.read_csv(path)


def read_outlines(folder: Path) -> Iterator[Labelled]:
    record = json.loads((folder / "val.json").read_text(encoding="utf-8"))
    names = {each["id"]: each["name"] for each in record["categories"]}
    for image in record["images"]:
        rows = []
        for label in record["annotations"]:
            name, points = (
                names[label["category_id"]],
                np.reshape(label["segmentation"][0], (-1, 2)),
            )
            if label["image_id"] == image["id"] and name != "SiMnO":
                centre = (points.min(axis=0) + points.max(axis=0)) / 2
                rows.append((*centre, pdist(points).max(), BLACK_DOT * (name == "Black-spot")))
        yield read_image(folder / image["file_name"]), pd.DataFrame(rows, columns=COLUMNS)


def paint_loops(seed: int) -> Labelled:
    rng = np.random.default_rng(seed)
    scene = painted.add_defects(painted.paint_foil(seed), rng, coverage=0.15)
    labels = pd.DataFrame(scene.defects[:, [0, 1, 2, 5]] * (1, 1, 2, 1), columns=COLUMNS)
    return painted.expose(scene.image, rng, 0.3), labels


def measure(image: np.ndarray, seconds: list[tuple[float, float]]) -> ProjectedLines:
    """Return the result of the plain call; note its time, and that of the loops."""
    start = time.process_time()
    maps = Micrograph(image).detect_dislocations()
    result = maps.measure()
    whole = time.process_time() - start
    decisions = maps._measurement().start.detected.lines.decisions
    start = time.process_time()
    find_loops(image, np.ones(image.shape, bool), decisions.scale, decisions.has_dark_lines)
    seconds.append((time.process_time() - start, whole))
    return result


def score_loops(name: str, examples: Iterable[Labelled], seconds: list) -> None:
    rows, ratios, lengths = [], [], []
    for image, labels in examples:
        result = measure(image, seconds)
        loops = result.small_loops().table
        if "Minor" in labels:
            lengths.append(measure_other_lines(result, labels))
        true = labels.Major[labels["class"] != BLACK_DOT]
        means = {"mean": loops.diameter.mean(), "true_mean": true.mean()}
        rows.append({**count_loops(loops, labels), "all": len(loops), **means})
        found, labelled = match_loops(loops, labels)
        ratios += list(loops.diameter.to_numpy()[found] / labels.Major.to_numpy()[labelled])
    table = pd.DataFrame(rows)
    total = table.sum()
    print(
        f"{name}: labelled {total.labelled:.0f}, recall {total.found / total.labelled:.2f}, "
        f"precision {total.found / total.reported:.2f}, "
        f"F1 {2 * total.found / (total.labelled + total.reported):.2f}, "
        f"strict {2 * total.found / (total.labelled + total['all']):.2f}, "
        f"count {total['all'] / total.labelled:.2f}"
    )
    counts = " ".join(f"{row['all']:.0f}/{row.labelled:.0f}" for _, row in table.iterrows())
    print(f"  counts by image: {counts}")
    errors = np.subtract(ratios, 1), table["mean"] / table.true_mean - 1
    of_loop, of_mean = (np.sqrt(np.nanmean(each**2)) for each in errors)
    print(
        f"  diameter over the labelled one: median {np.median(ratios):.2f}, "
        f"rms error {of_loop:.2f}, of the mean of an image {of_mean:.2f}",
        flush=True,
    )
    if lengths:
        whole, other, true_other = np.transpose(lengths)
        error = np.sqrt(np.mean((other - true_other) ** 2) / np.mean((whole - other) ** 2))
        print(f"  length of the other lines: rms error {error:.2f} of the length along loops")


def measure_other_lines(result: ProjectedLines, labels: pd.DataFrame) -> list[float]:
    """Return the whole length, and that without the reported and without the labelled loops."""
    loops = labels[labels["class"] != BLACK_DOT]
    true = loops[["X", "Y", "Major", "Minor", "Angle"]].to_numpy() * (1, 1, 1, 1, -1)
    return [remove_loops(result, each).total_length for each in (true[:0], result.loops, true)]


def score_lines(name: str, images: Iterable[np.ndarray], seconds: list) -> None:
    results = (measure(image, seconds) for image in images)
    counts = [(len(result.loops), len(result.lines)) for result in results]
    n_loops, n_lines = np.sum(counts, axis=0)
    print(
        f"{name}: images {len(counts)}, lines {n_lines}, false loops {n_loops}, "
        f"in a hundred lines {100 * n_loops / n_lines:.1f}",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    readers = {"ellipses": read_ellipses, "outlines": read_outlines}
    for name in readers:
        parser.add_argument(f"--{name}", type=Path)
    parser.add_argument("--lines", type=Path, nargs="+")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    measure(paint_loops(0)[0], [])  # loads the networks
    seconds: list[tuple[float, float]] = []
    for name, read in readers.items():
        if folder := getattr(options, name):
            score_loops(name, read(folder), seconds)
    score_loops("painted loops", map(paint_loops, SEEDS), seconds)
    if options.lines:
        score_lines("measured lines", map(read_image, options.lines), seconds)
    foils = (add_noise(paint_foil(seed)[0], np.random.default_rng(seed)) for seed in SEEDS)
    score_lines("painted lines", foils, seconds)
    of_loops, whole = np.transpose(seconds)
    added = of_loops / (whole - of_loops)
    print(f"time added: median {np.median(added):.2f}, most {added.max():.2f}")


if __name__ == "__main__":
    main()
