"""Whether planes, verdicts on glide and names of junctions are right, and doubts lead to mistakes.

    python -m benchmarks scans metallurgy [HALF] [--results FOLDER] [--dynamics FILE ...]

A half is scored by its first 15 areas and by 5 in which lines have climbed, and then by its other
areas, as true networks and as reconstructed. --results is the folder of `series`. --dynamics scores
files of ParaDiS instead, by the plane that they state for each segment.

A plane is right if it contains the true vector, and the true line under the reported one departs
from it by less than 10 degrees about that vector; a line that is false has none. A name is right if
the true network has it within 15 nm; names that the true network leaves open are not counted.
"""

from __future__ import annotations

import argparse
import re
from collections import Counter
from dataclasses import replace
from pathlib import Path

import numpy as np
from scipy.spatial import cKDTree

from benchmarks.scans.line_scores import JUNCTION_RADIUS_NM, aligned_points
from benchmarks.scans.refinement import MIN_RIGHT, nominal_foil, true_vectors
from benchmarks.scans.series import be_quiet, read_truth, result_of
from benchmarks.scans.series_ground import AREAS, N_AREAS, area_paths
from benchmarks.scans.series_scores import in_true_indices, is_shared, shared_truth, true_candidates
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.metallurgy import glide
from hyperspy_stereo.crystallography.metallurgy.dislocations import Pieces
from hyperspy_stereo.crystallography.metallurgy.tables import CROSSING, UNNAMED
from hyperspy_stereo.crystallography.structure.doubtful import find_doubtful_lines
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton
from hyperspy_stereo.geometry.polyline import arc_length

WITH_CLIMB = [*range(15), *range(N_AREAS, len(AREAS))]
OTHER_AREAS = [*range(15, N_AREAS)]
MIN_LENGTH_NM, NODE_NM, N_FIRST_DOUBTS = 30.0, 1.5, 5


def true_network(truth: dict) -> DislocationNetwork:
    """Return the true lines of a scan, with their ends in their nodes."""
    lines = [np.array(line["points_nm"]) for line in truth["lines"]]
    nodes = np.reshape(truth["junctions_nm"], (-1, 3))
    for line in lines:
        for end in (0, -1):
            distance, nearest = cKDTree(nodes).query(line[end])
            line[end] = nodes[nearest] if distance < NODE_NM else line[end]
    line_index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    network = DislocationNetwork(np.vstack(lines), line_index, units="nm", pixel_size=0.5)
    network.burgers = np.array([line["burgers_uvw"] for line in truth["lines"]])[line_index]
    foil = nominal_foil(truth)
    cell = foil.crystal.direct @ np.transpose(truth["crystal_to_scan"])
    network.crystal_frame = replace(CrystalFrame.of_foil(foil), cell=cell)
    return network


def departure(points: np.ndarray, burgers: np.ndarray, normal: np.ndarray) -> float:
    """Return the degrees by which some points leave a plane, as seen along a vector."""
    along, normal = burgers / np.linalg.norm(burgers), normal / np.linalg.norm(normal)
    if abs(along @ normal) > 0.01:
        return 90.0
    return np.degrees(np.arctan2(np.std(points @ normal), np.std(points @ np.cross(along, normal))))


def count_planes(network: DislocationNetwork, truths: list[dict]) -> Counter:
    """Count the dislocations in the shared volume, their planes, verdicts and the right ones."""
    truth, true, frame = shared_truth(truths), true_network(truths[0]), network.crystal_frame
    points, _ = aligned_points(network, truth)
    vectors, is_near, owners = true_vectors(network, points, truth)
    to_true = in_true_indices(np.eye(3), network, truth) @ true.crystal_frame.cell
    counts = Counter()
    for dislocation in Pieces(network, find_skeleton(network)).dislocations():
        own = dislocation.points
        if is_shared(points[own], truths).mean() * arc_length(points[own])[-1] < MIN_LENGTH_NM:
            continue
        stated, on_line = glide.judge_glide(network, dislocation, frame), own[is_near[own]]
        counts.update(
            lines=1, planes=stated.plane is not None, verdicts=stated.verdict != glide.UNKNOWN
        )
        counts["left"] += stated.verdict == glide.OUT_OF_PLANE
        if len(on_line) < MIN_RIGHT * len(own):
            continue
        main = on_line[owners[on_line] == np.bincount(owners[on_line]).argmax()]
        uvw = vectors[main[len(main) // 2]]
        alike = true.points[np.isclose(np.cross(true.burgers, uvw), 0, atol=1e-4).all(axis=1)]
        course, burgers = (
            alike[cKDTree(alike).query(points[on_line])[1]],
            uvw @ true.crystal_frame.cell,
        )
        angles = [departure(course, burgers, n) for n in true.crystal_frame.glide_normals(burgers)]
        verdict = (
            glide.IN_PLANE if min(angles, default=90) < glide.MAX_GLIDE_DEG else glide.OUT_OF_PLANE
        )
        counts["right verdicts"] += stated.verdict == verdict
        counts["right left"] += stated.verdict == verdict == glide.OUT_OF_PLANE
        if stated.plane is not None:
            normal = np.linalg.solve(to_true, stated.plane)
            counts["right planes"] += departure(course, burgers, normal) < glide.MAX_GLIDE_DEG
    return counts


def count_names(network: DislocationNetwork, truths: list[dict]) -> Counter:
    """Count the junctions in the shared volume, those with names, and the right ones."""
    true = true_network(truths[0]).junction_table()
    true = true[true.kind != CROSSING]
    nodes = aligned_points(network, shared_truth(truths))[0][
        sorted(find_skeleton(network).probability)
    ]
    is_counted, counts = is_shared(nodes, truths), Counter()
    for node, kind in zip(
        nodes[is_counted], network.junction_table().kind[is_counted], strict=True
    ):
        distances = np.linalg.norm(true[["x", "y", "z"]].to_numpy(float) - node, axis=1)
        true_kinds = set(true.kind[distances < JUNCTION_RADIUS_NM])
        if kind == CROSSING:
            counts.update({"crossings": 1, "right crossings": not true_kinds})
            continue
        counts.update(junctions=1, named=kind != UNNAMED)
        if kind != UNNAMED and true_kinds != {UNNAMED}:
            counts.update({"names": 1, "right names": kind in true_kinds})
    return counts


def count_doubts(network: DislocationNetwork, truths: list[dict]) -> Counter:
    """Count the lines with a wrong likeliest vector or course, also among the first doubts."""
    true, is_counted = true_candidates(network, truths)
    probability = network.series.probability[np.searchsorted(network.line_index, range(len(true)))]
    is_wrong, is_counted = probability.argmax(axis=1) != true, is_counted & probability.any(axis=1)
    first = list(find_doubtful_lines(network))[:N_FIRST_DOUBTS]
    return Counter(
        fitted=is_counted.sum(),
        wrong=is_wrong[is_counted].sum(),
        doubted=len(first),
        caught=is_wrong[first].sum(),
    )


def _describe(counts: Counter, name: str) -> str:
    return f"{name} right {counts[f'right {name}'] / max(counts[name], 1):.2f} of {counts[name]}"


def print_areas(areas: list[tuple[DislocationNetwork, list[dict]]]) -> None:
    """Print the figures of some networks, and of their truths."""
    true, found = Counter(), Counter()
    for network, truths in areas:
        exact = true_network(truths[0]).replaced(to_scan=np.eye(2, 3) * 0.5 / truths[0]["step_nm"])
        true += count_planes(exact, truths)
        found += count_planes(network, truths) + count_names(network, truths)
        found += count_doubts(network, truths)
    for name, counts in (("true", true), ("reconstructed", found)):
        print(
            f"{name}, {len(areas)} areas: of {counts['lines']} dislocations, "
            f"{counts['planes'] / counts['lines']:.2f} get a plane and "
            f"{counts['verdicts'] / counts['lines']:.2f} a verdict; "
            + ", ".join(_describe(counts, each) for each in ("planes", "verdicts", "left"))
        )
    print(
        f"of {found['junctions']} junctions, {found['named'] / max(found['junctions'], 1):.2f} get "
        f"a name; {_describe(found, 'names')}, {_describe(found, 'crossings')}"
    )
    print(
        f"wrong lines: {found['caught'] / found['doubted']:.2f} of the first {N_FIRST_DOUBTS} "
        f"doubtful ones, and {found['wrong'] / found['fitted']:.2f} of all"
    )


def stated_normals(path: Path) -> tuple[np.ndarray, np.ndarray]:
    """Return the middle (n, 3) of each segment of a file, and the normal of its plane."""
    body = re.sub(
        "#.*", "", path.read_text(encoding="utf-8").partition("nodalData")[2].partition("=")[2]
    )
    numbers = np.array(body.replace(",", " ").split(), float)
    positions, arms = {}, []
    while len(numbers):
        tag, end = tuple(numbers[:2]), 7 + 8 * int(numbers[5])
        positions[tag] = numbers[2:5]
        arms += [(tag, tuple(arm[:2]), arm[5:]) for arm in numbers[7:end].reshape(-1, 8)]
        numbers = numbers[end:]
    middles = [(positions[one] + positions[other]) / 2 for one, other, _ in arms]
    normals = np.array([normal for *_, normal in arms])
    return np.array(middles), normals / np.linalg.norm(normals, axis=1, keepdims=True)


def print_dynamics(path: Path) -> None:
    """Print how often a named plane is that which a file states for 70 % of the length."""
    network, (middles, normals) = DislocationNetwork.load(path), stated_normals(path)
    frame, tree, counts = glide.frame_with_planes(network, ""), cKDTree(middles), Counter()
    for dislocation in Pieces(network, find_skeleton(network)).dislocations():
        points = network.points[dislocation.points]
        distances, segments = tree.query((points[:-1] + points[1:]) / 2)
        lengths = np.diff(arc_length(points)) * (distances < 1)  # the box cuts the others
        plane = glide.judge_glide(network, dislocation, frame).plane
        counts["lines"] += lengths.any()
        if plane is not None and lengths.any():
            is_same = np.abs(normals[segments] @ glide.plane_normal(frame, plane)) > 0.999
            counts.update(
                {"planes": 1, "right planes": lengths @ is_same >= MIN_RIGHT * lengths.sum()}
            )
    print(f"{path.name}: {counts['lines']} dislocations; {_describe(counts, 'planes')}")


def reconstruct_areas(
    half: str, numbers: list[int], results: Path | None
) -> list[tuple[DislocationNetwork, list[dict]]]:
    """Return the networks of some areas, each with its truths."""
    areas = []
    for number in numbers:
        paths = area_paths(half, number)
        try:
            network = result_of(paths, False, results, None)
        except ValueError as refusal:
            print(f"{paths[0].stem} refused: {refusal}")
            continue
        if network.series is not None:
            areas.append((network, [read_truth(path) for path in paths]))
    return areas


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("half", nargs="?", default="frozen", choices=["frozen", "development"])
    parser.add_argument("--results", type=Path, help="folder in which the networks are kept")
    parser.add_argument("--dynamics", type=Path, nargs="+", help="score these .data files")
    options = parser.parse_args()
    be_quiet()
    if options.dynamics:
        for path in options.dynamics:
            print_dynamics(path)
        return
    for numbers in (WITH_CLIMB, OTHER_AREAS):
        print_areas(reconstruct_areas(options.half, numbers, options.results))


if __name__ == "__main__":
    main()
