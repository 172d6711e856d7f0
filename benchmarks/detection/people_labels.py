"""Lines of single micrographs against labels made by people, without and with the second look.

    python -m benchmarks detection people-labels FOLDER

FOLDER contains NAME.png and NAME.json (labelme); NAME begins with its source and "_".

F1       centre lines within 3 px
strict   F1 if each point is used once, and directions agree within 30 degrees
length   reported over labelled, which is also the ratio of densities
outside  reported px per image in the areas called "ignore"
faults   fraction of the labelled fringes and traces that is within 2 px of a reported line
warned   images with the warning that the detection is uncertain
"""

import argparse
import json
import warnings
from collections import defaultdict
from pathlib import Path

import numpy as np
from PIL import Image, ImageDraw
from scipy.sparse import csr_matrix
from scipy.sparse.csgraph import maximum_flow
from scipy.spatial import KDTree

from hyperspy_stereo import Micrograph
from hyperspy_stereo.geometry.polyline import arc_length

TOLERANCE_PX = 3.0
FAULT_TOLERANCE_PX = 2.0
MAX_ANGLE_DEG = 30.0
TANGENT_STEP = 3  # points to either side


def sample_lines(lines):
    """Return points 1 px apart along polylines, and their unit tangents."""
    points, tangents = [np.zeros((0, 2))], [np.zeros((0, 2))]
    for line in map(np.asarray, lines):
        arc = arc_length(line)
        positions = np.arange(0.5, arc[-1])
        xy = np.column_stack([np.interp(positions, arc, values) for values in line.T])
        index = np.arange(len(xy))
        ahead = xy[np.minimum(index + TANGENT_STEP, len(xy) - 1)]
        step = ahead - xy[np.maximum(index - TANGENT_STEP, 0)]
        points.append(xy)
        tangents.append(step / np.maximum(np.linalg.norm(step, axis=1, keepdims=True), 1e-9))
    return np.vstack(points), np.vstack(tangents)


def is_scored(points, ignore):
    x, y = np.clip(points.round().astype(int), 0, np.array(ignore.shape[::-1]) - 1).T
    return ~ignore[y, x]


def count_matches(true_index, found_index, n_true, n_found):
    """Return the most pairs among the given ones that use no point twice."""
    source, sink = n_true + n_found, n_true + n_found + 1
    tails = np.r_[true_index, [source] * n_true, n_true + np.arange(n_found)]
    heads = np.r_[n_true + found_index, np.arange(n_true), [sink] * n_found]
    graph = csr_matrix((np.ones(len(tails), np.int32), (tails, heads)), (sink + 1, sink + 1))
    return maximum_flow(graph, source, sink).flow_value


def score_lines(lines, shapes, ignore):
    """Return the scores of the reported polylines of one image."""
    labelled = defaultdict(list)
    for shape in shapes:
        labelled[shape["label"]].append(shape["points"])
    found, found_tangents = sample_lines(lines)
    true, true_tangents = sample_lines(labelled["dislocation"])
    found_scored, true_scored = is_scored(found, ignore), is_scored(true, ignore)
    scores = {"outside": np.sum(~found_scored)}
    if labelled["boundary"]:
        distance, _ = KDTree(found).query(sample_lines(labelled["boundary"])[0])
        scores["faults"] = np.mean(distance <= FAULT_TOLERANCE_PX)
    n_true, n_found = true_scored.sum(), found_scored.sum()
    if not n_true:
        return scores
    trees = KDTree(true[true_scored]), KDTree(found[found_scored])
    pairs = trees[0].sparse_distance_matrix(trees[1], TOLERANCE_PX, output_type="ndarray")
    i, j = pairs["i"], pairs["j"]
    precision = len(set(j)) / max(n_found, 1)
    recall = len(set(i)) / n_true
    cosine = np.sum(true_tangents[true_scored][i] * found_tangents[found_scored][j], axis=1)
    parallel = np.abs(cosine) > np.cos(np.radians(MAX_ANGLE_DEG))
    n_matched = count_matches(i[parallel], j[parallel], n_true, n_found)
    return scores | {
        "F1": 2 * precision * recall / max(precision + recall, 1e-9),
        "strict": 2 * n_matched / (n_true + n_found),
        "length": n_found / n_true,
    }


def score_file(path, **settings):
    image = Image.open(path.with_suffix(".png"))
    shapes = json.loads(path.read_text(encoding="utf-8"))["shapes"]
    ignore = Image.new("1", image.size)
    for shape in shapes:
        if shape["label"] == "ignore":
            draw = getattr(ImageDraw.Draw(ignore), shape["shape_type"])
            draw([tuple(point) for point in shape["points"]], fill=1)
    micrograph = Micrograph(np.asarray(image.convert("F")))
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        maps = micrograph.detect_dislocations(show_progressbar=False, **settings)
    scores = score_lines(maps.measure().lines, shapes, np.asarray(ignore))
    return scores | {"warned": any("detection is uncertain" in str(w.message) for w in caught)}


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    options = parser.parse_args()
    sources = defaultdict(list)
    for path in sorted(options.folder.glob("*.json")):
        sources[path.stem.split("_")[0]].append(path)
    if not sources:
        parser.error(f"{options.folder} contains no labelme files (.json).")
    formats = {
        "F1": "8.2f",
        "strict": "8.2f",
        "length": "8.2f",
        "faults": "8.2f",
        "outside": "8.0f",
    }
    print("source    second look" + "".join(f"{name:>8s}" for name in formats) + "  warned")
    for source, paths in sources.items():
        for second_look in (False, True):
            rows = [score_file(path, second_look=second_look) for path in paths]
            text = f"{source:10s}{'yes' if second_look else 'no':11s}"
            for name, spec in formats.items():
                values = [row[name] for row in rows if name in row]
                text += format(np.mean(values), spec) if values else f"{'-':>8s}"
            print(f"{text}  {sum(row['warned'] for row in rows)} of {len(rows)}", flush=True)


if __name__ == "__main__":
    main()
