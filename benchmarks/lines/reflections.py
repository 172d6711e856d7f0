"""Burgers vectors that two and three reflections name, and the junctions between the lines.

    python -m benchmarks lines reflections [--foils 10] [--first 2000]

Foils of three crystals with twelve lines, each recorded as pairs with two beams and as scans with
many; orientations are given with an error of 2 degrees. Lines that follow no true one, and faulted
loops, whose vector is no candidate, count as wrong if they are named. Junctions: those 10 px or
more from other lines, whose arms are all 10 px long in the image; found within 16 nm.
"""

import argparse
import warnings
from collections import Counter
from functools import partial
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from scipy.spatial import cKDTree

from benchmarks.lines.reflection_scenes import kept, simulated
from hyperspy_stereo.crystal import combine_reflections

JUNCTION_NM = 16.0
CLEAR_PX = 10.0


def count_names(scene, result):
    """Return the numbers of lines, of named ones, and of rightly named ones."""
    network, counts = result.network, Counter()
    for row in result.to_dataframe().itertuples():
        counts.update(lines=1, named=bool(row.burgers))
        true = scene.true_line(network, network.line_index == row.line)
        if true is not None:
            labels = [
                network.crystal_frame.vector_label(sign * scene.vectors[true]) for sign in (1, -1)
            ]
            counts["right"] += row.burgers in labels
    return counts


def count_junctions(scene, network):
    """Return the numbers of true, found, reported and false junctions."""
    size = network.pixel_size
    ends = np.array([line[end] for line in scene.lines for end in (0, -1)])
    shared = cKDTree(ends).query_ball_point(ends, 0.5)
    nodes = {tuple(members) for members in shared if len(members) >= 3}
    graph = network.graph()
    positions = [
        data["position"] for _, data in graph.nodes(data=True) if data["kind"] == "junction"
    ]
    xy = np.reshape(positions, (-1, 3))[:, :2] / size
    reported = (xy @ network.to_scan[:, :2].T + network.to_scan[:, 2]) * size
    field = size * np.array((network.scan_shape or network.image_shape)[::-1])
    counts, is_true = Counter(reported=len(reported)), np.zeros(len(reported), bool)
    for members in nodes:
        node, arms = ends[members[0], :2], {member // 2 for member in members}
        is_near = np.linalg.norm(reported - node, axis=1) < JUNCTION_NM
        is_true |= is_near
        distances = [np.linalg.norm(line[:, :2] - node, axis=1) for line in scene.lines]
        is_clear = all(
            (distance.max() if number in arms else distance.min()) > CLEAR_PX * size
            for number, distance in enumerate(distances)
        )
        if is_clear and (np.minimum(node, field - node) > CLEAR_PX * size).all():
            counts.update(true=1, found=bool(is_near.any()))
    return counts + Counter(false=int((~is_true).sum()))


def print_rows(name, scenes):
    for n_reflections in (2, 3):
        counts = Counter()
        for scene in scenes:
            try:
                result = combine_reflections(
                    scene.networks[:n_reflections], scene.foils[:n_reflections]
                )
            except ValueError:
                counts.update(refused=1)
                continue
            counts += count_names(scene, result) + count_junctions(scene, result.network)
        print(
            f"{name:9s}{n_reflections:2d}{len(scenes):7d}{counts['refused']:9d}{counts['lines']:7d}"
            f"{counts['named'] / max(counts['lines'], 1):8.0%}"
            f"{counts['right'] / max(counts['named'], 1):8.0%}"
            f"{counts['found']:12d} of {counts['true']:<3d}{counts['false']:6d} of "
            f"{counts['reported']}",
            flush=True,
        )


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--foils", type=int, default=10, help="of each kind of recording")
    parser.add_argument("--only-pairs", action="store_true", help="scans take five times as long")
    parser.add_argument("--first", type=int, default=2000, help="seed")
    parser.add_argument("--folder", type=Path, help="where simulated scenes are kept")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    hs.preferences.General.show_progressbar = False
    print("          g  foils  refused  lines   named   right   junctions found       false")
    for number, name in enumerate(("pairs",) if options.only_pairs else ("pairs", "scans")):
        first = options.first + number * options.foils
        makers = {
            seed: partial(simulated, seed, name == "scans")
            for seed in range(first, first + options.foils)
        }
        print_rows(
            name, [kept(options.folder, f"{name}_{seed}", make) for seed, make in makers.items()]
        )


if __name__ == "__main__":
    main()
