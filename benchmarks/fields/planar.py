"""Sets and classes of Burgers vectors from two to four images of one zone, without any angle.

    python -m benchmarks fields planar [--half development] [--fields N]

The images of a field are 5 to 20° apart, and the series is told only their g and their mode. A line
is *narrowed* if its set says more than one image that shows it. The set is right if it contains the
vector of most of the line's length; that of a false line is wrong. Last, the first image of each
field is given with one of the next field, which must not be placed.
"""

from __future__ import annotations

import argparse
import warnings
from itertools import pairwise
from pathlib import Path

import hyperspy.api as hs
import numpy as np
import pandas as pd
from scipy.spatial import cKDTree

from benchmarks.fields.figures import in_given_pixels
from benchmarks.fields.ground import Plan, field_paths, load_field
from benchmarks.fields.scores import TruePoints
from hyperspy_stereo import DislocationNetwork, reconstruct_series
from hyperspy_stereo.lines.series.answers import list_answers, name_classes
from hyperspy_stereo.lines.series.open_signs import match_up_to_sign
from hyperspy_stereo.lines.series.poses import measure_offsets, moved_points
from hyperspy_stereo.lines.series.unplaced import find_placed_images
from hyperspy_stereo.lines.series.verdicts import MIN_VISIBLE_G_DOT_B, SHOWN, undoubted_verdicts

IMAGE_OF_REFLECTION = 0, 1, 2, 6
MAX_DISTANCE_PX = 4.0  # between the image of a line and its core
MIN_TRUE_FRACTION = 0.5
PROBABILITY_BINS = 0, 0.85, 0.92, 1


def choose_images(number: int) -> list[tuple[int, ...]]:
    """Return two series of a field: two images of its first zone, and one for each of its g."""
    zones = [zone for zone, _ in Plan.of_field(number).route]
    images = zip(IMAGE_OF_REFLECTION, zones, strict=True)
    return [(3, 4), tuple(image for image, zone in images if zone == zones[0])]


def reconstruct(path: Path, chosen: tuple[int, ...]) -> tuple[DislocationNetwork, list[dict]]:
    images, given, truths = load_field(path, chosen)
    g = [truths[index]["g_hkl"] for index in chosen]
    return reconstruct_series(images, given["crystal"], g=g, mode=given["mode"]), truths


def judge_answers(network: DislocationNetwork, truths: list[dict], chosen: tuple) -> list[dict]:
    """Return a row for each line, by the true lines in the image from which it was taken."""
    series, frame, true = network.series, network.crystal_frame, TruePoints.of(truths)
    placed = [truths[chosen[index]] for index in network.metadata.Stereo.Series.image_indices]
    trees = [cKDTree(moved_points(np.array(each["a_to_pixels"]), true.points)) for each in placed]
    paths = network.split_by_line(in_given_pixels(network, series.positions))
    offsets = network.split_by_line(np.abs(measure_offsets(network)))
    is_shown = np.isin(undoubted_verdicts(network), SHOWN)
    shows = np.abs(series.reflections @ series.candidates.T) > MIN_VISIBLE_G_DOT_B
    classes = name_classes(series.candidates, frame)

    rows = []
    for line, answer in enumerate(list_answers(network)):
        source = np.where(is_shown[line], offsets[line].sum(axis=(0, 2)), np.inf).argmin()
        distances, nearest = trees[source].query(paths[line][:, source])
        is_near = distances < MAX_DISTANCE_PX
        votes = match_up_to_sign(true.burgers[nearest[is_near]], series.candidates).sum(axis=0)
        is_true = is_near.mean() >= MIN_TRUE_FRACTION and votes.any()
        in_set = match_up_to_sign(answer.vectors, series.candidates).any(axis=0)
        row = {
            "is_true": is_true,
            "is_narrowed": in_set.any() and not in_set[shows[source]].all(),
            "size": len(answer.vectors),
            "stated": answer.set_probability,
            "is_right": is_true and in_set[votes.argmax()],
            "has_class": bool(answer.vector_class) and len(set(classes)) > 1,
            "is_class_right": is_true and answer.vector_class == classes[votes.argmax()],
        }
        rows.append(row | {"n_images": len(chosen)})
    return rows


def describe(lines: pd.DataFrame) -> str:
    narrowed = lines[lines.is_narrowed]
    return (
        f"lines {len(lines)}  true {lines.is_true.mean():.2f}  narrowed "
        f"{lines.is_narrowed.mean():.2f}  right {narrowed.is_right.mean():.2f}  vectors in a set "
        f"{narrowed['size'].mean():.1f}"
    )


def count_joined(paths: list[Path]) -> int:
    """Return how many images are placed on an image of another field."""
    n_joined = 0
    for pair in pairwise(paths):
        loaded = [load_field(path, (0,)) for path in pair]
        images = [hs.signals.Signal2D(signals[0].data) for signals, _, _ in loaded]
        modes = [given["mode"] for _, given, _ in loaded]
        network = reconstruct_series(images, "Ni", g=[(2, 0, 0), (1, 1, 1)], mode=modes)
        n_joined += find_placed_images(network).sum() - 1
    return n_joined


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--half", default="frozen")
    parser.add_argument("--fields", type=int, help="take only the first fields")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    paths = field_paths(options.half, options.fields)

    rows = []
    n_further = n_placed = 0
    for number, path in enumerate(paths):
        for chosen in choose_images(number):
            network, truths = reconstruct(path, chosen)
            rows += judge_answers(network, truths, chosen)
            n_further += len(chosen) - 1
            n_placed += find_placed_images(network).sum() - 1
    lines = pd.DataFrame(rows)
    for n_images, group in lines.groupby("n_images"):
        print(f"{n_images} images  {describe(group)}")
    print(f"all       {describe(lines)}")
    single, sets = lines[lines["size"] == 1], lines[(lines["size"] > 1) & lines.is_true]
    print(f"single vectors: right {single.is_right.mean():.2f} of {len(single)}")
    print(f"sets of true lines: right {sets.is_right.mean():.2f} of {len(sets)}")
    narrowed = lines[lines.is_narrowed]
    for _, group in narrowed.groupby(pd.cut(narrowed.stated, PROBABILITY_BINS), observed=True):
        print(
            f"stated {group.stated.mean():.2f}: right {group.is_right.mean():.2f} of {len(group)}"
        )
    classed = lines[lines.has_class]
    print(f"classes in Fe and Ti: right {classed.is_class_right.mean():.2f} of {len(classed)}")
    print(f"further images placed: {n_placed} of {n_further}")
    print(f"images of other fields placed: {count_joined(paths)} of {len(paths) - 1}")


if __name__ == "__main__":
    main()
