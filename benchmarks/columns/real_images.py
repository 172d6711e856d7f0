"""Columns and counts of public dark-field images, against the fits of StatSTEM and Atomap.

    python -m benchmarks columns real-images FOLDER

FOLDER contains .npz files with `image`, `pixel_A`, `xy_A` and, where atoms were counted, `counts`.
Columns within 3 Angstrom of the border are left out on both sides. Missing files are skipped.
`python -m benchmarks fetch perovskite` provides one of the files.
"""

import argparse
import warnings
from pathlib import Path

import numpy as np
from scipy.optimize import linear_sum_assignment
from scipy.spatial.distance import cdist

from hyperspy_stereo import AtomicImage

NEAR, BORDER = 0.7, 3.0  # Angstrom
NAMES = {
    "statstem_ptir": "Pt/Ir particle",
    "statstem_pb": "Pb in a matrix",
    "statstem_pt_series": "Pt, first of 5 frames",
    "atomap_perovskite": "perovskite",
}


def matched(table, published):
    distance = cdist(table[["x", "y"]], published)
    found, true = linear_sum_assignment(np.minimum(distance, NEAR))
    is_near = distance[found, true] < NEAR
    return found[is_near], true[is_near]


def print_counts(title, counted, published, counts):
    found, true = matched(counted.columns, published)
    error = counted.columns.atoms.to_numpy()[found] - counts[true].astype(int)
    total = counted.total_atoms()
    print(
        f"{title:44s} {np.mean(error == 0):5.0%} {np.mean(abs(error) <= 1):6.0%}"
        f"   {total.atoms:.0f} ({total.lowest:.0f} to {total.highest:.0f}) of {counts.sum()}"
    )


def read_images(folder: Path) -> dict[str, dict[str, np.ndarray]]:
    """Return the arrays of each file that can be scored, and print which files are skipped."""
    images = {}
    for name in NAMES:
        path = folder / f"{name}.npz"
        if not path.is_file():
            print(f"skipped: {path.name} is missing")
            continue
        with np.load(path) as data:
            if "xy_A" in data:
                images[name] = dict(data)
            else:
                print(f"skipped: {path.name} has no reference positions")
    return images


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    folder = parser.parse_args().folder
    images = read_images(folder)
    if not images:
        parser.error(f"{folder} contains no image to score. See `python -m benchmarks fetch`.")
    warnings.simplefilter("ignore")
    print("image                   published  recall  precision  pm per axis")
    maps = {}
    for name, data in images.items():
        image, pixel, published = data["image"].astype("f4"), float(data["pixel_A"]), data["xy_A"]
        if image.ndim == 3:
            image, published = image[0], published[0]
        # Their first pixel is at one step.
        axes = [{"size": n, "scale": pixel, "offset": pixel, "units": "Å"} for n in image.shape]
        columns = AtomicImage(image, axes=axes).detect_columns()
        maps[name] = columns, data
        positions, size = columns.columns[["x", "y"]].to_numpy(), pixel * np.r_[image.shape[::-1]]
        ours, theirs = (((p > BORDER) & (p < size - BORDER)).all(1) for p in (positions, published))
        found, true = matched(columns.columns, published)
        print(
            f"{NAMES[name]:23s} {theirs.sum():9d} {theirs[true].sum() / theirs.sum():7.2f}"
            f" {ours[found].sum() / ours.sum():10.2f}"
            f" {100 * (positions[found] - published[true]).std():12.1f}"
        )

    if "statstem_ptir" in maps or "statstem_pb" in maps:
        print(f"\n{'counts':44s} equal   +-1    total")
    if "statstem_ptir" in maps:
        columns, data = maps["statstem_ptir"]
        counted = columns.count_atoms("Pt", curve=np.r_[0, data["library"]])
        print_counts("Pt/Ir, with its authors' curve", counted, data["xy_A"], data["counts"])
    if "statstem_pb" in maps:
        columns, data = maps["statstem_pb"]
        counted = columns.count_atoms("Pb", components=11)
        title = "Pb, histogram, 11 components as published"
        print_counts(title, counted, data["counted_xy_A"], data["counts"])


if __name__ == "__main__":
    main()
