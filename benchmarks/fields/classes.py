"""Classes of Burgers vectors in hexagonal specimens of another program, with and without tilts.

    python -m benchmarks fields classes FOLDER AREA [AREA ...]

A true line of 30 nm or more has a class or a vector if lines with one cover a third of it, in the
first image that shows it. That is right if most of the covered length agrees.
"""

from __future__ import annotations

import argparse
import warnings
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from scipy.spatial import cKDTree

from benchmarks.fields.figures import in_given_pixels
from benchmarks.fields.planar import MAX_DISTANCE_PX
from benchmarks.fields.scores import TruePoints
from benchmarks.scans.images import recorded_areas
from hyperspy_stereo import DislocationNetwork, reconstruct_series
from hyperspy_stereo.lines.series.answers import list_answers, name_classes
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.poses import moved_points
from hyperspy_stereo.lines.series.unplaced import find_placed_images
from hyperspy_stereo.lines.series.verdicts import MIN_VISIBLE_G_DOT_B

MIN_LINE_NM = 30
MIN_COVERED = 1 / 3
# The first two reflections are 11-20 and 0002. Images, and whether their tilts are given:
CASES = (tuple(range(8)), True), ((0, 1, 3, 4), True), ((0, 1), False)


def describe_classes(network: DislocationNetwork, true: TruePoints, truths: list[dict]) -> str:
    """Return the scores of a network; `truths` are those of its images."""
    positions = in_given_pixels(network, network.series.positions)
    trees = [cKDTree(in_image) for in_image in positions.swapaxes(0, 1)]
    classes = np.array([each.vector_class for each in list_answers(network)])[network.line_index]
    # Vectors are compared by their g·b, which all equivalent indexings share.
    products = vectors_up_to_sign(network) @ network.series.reflections.T
    true_g = np.array([truth["g_hkl"] for truth in truths])
    lines = np.flatnonzero(true.lengths >= MIN_LINE_NM)
    of_classes, of_vectors = [], []
    for line in lines:
        is_own = (true.line == line) & true.is_counted
        uvw = true.burgers[is_own][0]
        image = np.argmax(np.abs(true_g @ uvw) > MIN_VISIBLE_G_DOT_B)
        pixels = moved_points(np.array(truths[image]["a_to_pixels"]), true.points[is_own])
        distances, nearest = trees[image].query(pixels)
        nearest = nearest[distances < MAX_DISTANCE_PX]
        wanted = name_classes(np.vstack([uvw, network.series.candidates]), network.crystal_frame)[0]
        classed = nearest[classes[nearest] != ""]
        if len(classed) >= MIN_COVERED * len(pixels):
            of_classes.append(np.mean(classes[classed] == wanted) > 0.5)
        named = nearest[np.isfinite(products[nearest, 0])]
        if len(named) >= MIN_COVERED * len(pixels):
            agrees = np.isclose(np.abs(products[named]), np.abs(true_g @ uvw), atol=0.01)
            of_vectors.append(agrees.all(axis=1).mean() > 0.5)
    return (
        f"lines {len(lines)}  with their class {sum(of_classes) / len(lines):.2f}  "
        f"right classes {sum(of_classes)} of {len(of_classes)}  "
        f"right vectors {sum(of_vectors)} of {len(of_vectors)}"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("areas", nargs="+")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    for name, _, load in recorded_areas(options.folder, tuple(range(8))):
        if name not in options.areas:
            continue
        images, given, truths = load()
        for chosen, has_tilts in CASES:
            keys = ("g", "zone_axis", "g_azimuth", "holder_angles") if has_tilts else ("g",)
            network = reconstruct_series(
                [images[index] for index in chosen],
                given["crystal"],
                mode=truths[0]["notes"]["mode"],
                holder_axis=given["holder_axis"],
                **{key: [given[key][index] for index in chosen] for key in keys},
            )
            placed = [truths[chosen[n]] for n in network.metadata.Stereo.Series.image_indices]
            n_placed = find_placed_images(network).sum()
            case = f"{name}, {n_placed} of {len(chosen)} {'tilted' if has_tilts else 'planar'}"
            print(
                f"{case:26s}{describe_classes(network, TruePoints.of(truths), placed)}", flush=True
            )


if __name__ == "__main__":
    main()
