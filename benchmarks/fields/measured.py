"""A measured network in aluminium, from bright-field TEM frames on a single-tilt holder.

    python -m benchmarks fields measured FOLDER [--out FOLDER]

The frames are those of pycotem (F. Mompiou and R. Xie, J. Microsc. 282 (2021) 84). The folder has
them as image_1.png to image_4.png, the notes of the first three in notes.csv, and model-labelled
lines in reference.json. The fourth image has no known g.
"""

from __future__ import annotations

import argparse
import json
import warnings
from collections.abc import Sequence
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from hyperspy_stereo import DislocationNetwork, reconstruct_series
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImages
from hyperspy_stereo.lines.series.poses import moved_points
from hyperspy_stereo.series.reading.sheets.notes_table import read_notes_table

BEAM_ENERGY_KEV = 180
HOLDER_AXIS_DEG = -90
TILTS_DEG = -18.9, -8.2, 4.9, 17.3, 27.5, 38.3
ORDERS = (1, 2, 3), (1, 2, 3, 4), (1, 2, 3, 4, 5, 6), (6, 5, 4, 3, 2, 1), (3, 6, 1, 5, 2, 4)
MIN_VIEWS = 3  # in which a point of the reference was labelled
MAX_DISTANCE_NM = 13.0  # in the first image
MAX_DEPTH_ERROR_NM = 30.0


def reconstruct(
    folder: Path, reference: dict, frames: Sequence[int], axis: float | None = HOLDER_AXIS_DEG
) -> DislocationNetwork:
    images = [hs.load(folder / f"image_{frame}.png") for frame in frames]
    for image in images:
        image.axes_manager.signal_axes.set(scale=reference["pixel_nm"], units="nm")
        image.metadata.set_item("Acquisition_instrument.TEM.beam_energy", BEAM_ENERGY_KEV)
    rows = list(map(dict(enumerate(read_notes_table(folder / "notes.csv"), 1)).get, frames))
    notes = {
        key: [getattr(row, key, None) for row in rows] for key in ("g", "zone_axis", "g_azimuth")
    }
    tilts = [TILTS_DEG[frame - 1] for frame in frames]
    return reconstruct_series(images, "Al", holder_angles=tilts, holder_axis=axis, **notes)


def print_comparison(network: DislocationNetwork, reference: dict, frames: Sequence[int]) -> None:
    record = network.metadata.Stereo.Series
    placed = [frames[index] for index in record.image_indices]
    posed = PosedImages.of_series(network.series)
    by_frame = {
        frame: moved_points(image.pose, posed.points_of(network))
        for frame, image in zip(placed, posed.images, strict=True)
    }
    is_mirrored = np.cos(np.radians(record.holder_axis - HOLDER_AXIS_DEG)) < 0
    points = by_frame[1] * (1, 1, -1 if is_mirrored else 1)
    labelled = [
        (name, point)
        for name, line in reference["lines"].items()
        for point, n_views in zip(line.get("xyz", []), line.get("n_views", []), strict=True)
        if n_views >= MIN_VIEWS
    ]
    names, in_foil = map(np.array, zip(*labelled, strict=True))
    tilted = Rotation.from_euler("y", -reference["alpha_deg"][0], degrees=True).apply(in_foil)
    true = reference["pixel_nm"] * (tilted + np.append(reference["origins"][0], 0))
    distances, nearest = cKDTree(points[:, :2]).query(true[:, :2])
    is_found = distances < MAX_DISTANCE_NM

    def fraction_at_depth(depths: np.ndarray | float) -> float:
        errors = (depths - true[:, 2])[is_found]
        return np.sum(np.abs(errors - np.median(errors)) < MAX_DEPTH_ERROR_NM) / len(true)

    at_depth = fraction_at_depth(points[nearest, 2])
    print(
        f"frames {''.join(map(str, frames))}, axis {record.holder_axis_source}: "
        f"lines {network.n_lines}, "
        f"found {is_found.mean():.2f}, depth {at_depth:.2f}, flat {fraction_at_depth(0):.2f}"
    )
    # The reference has one node in the frames 1 to 4; the network is not recognised in the others.
    nodes = dict(enumerate(reference["pixel_nm"] * np.array(reference["origins"]), 1))
    node = cKDTree(points[:, :2]).query(nodes[1])[1]
    misses = {n: np.linalg.norm(by_frame[n][node, :2] - nodes.get(n, np.nan)) for n in placed}
    print("placed, with the node off by nm:", ", ".join(f"{n}: {misses[n]:.0f}" for n in placed))
    print(network.series.prediction)
    vectors = network.contrast_table().burgers
    for name in np.unique(names[is_found]):
        line = np.bincount(network.line_index[nearest[is_found & (names == name)]]).argmax()
        inferred = reference["lines"][name]["burgers_inferred"]
        print(f"  {name}: {vectors.iloc[line] or 'no vector'}; inferred ±1/2 {inferred}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--out", type=Path, help="a folder for the networks and their reports")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    reference = json.loads((options.folder / "reference.json").read_text(encoding="utf-8"))
    cases = [*((frames, HOLDER_AXIS_DEG) for frames in ORDERS), (ORDERS[1], None)]
    for number, (frames, axis) in enumerate(cases):
        try:
            network = reconstruct(options.folder, reference, frames, axis)
        except ValueError as refusal:
            print(f"frames {''.join(map(str, frames))}, axis {axis}: refused. {refusal}")
            continue
        print_comparison(network, reference, frames)
        if options.out:
            network.save(options.out / f"case_{number}.npz")
            network.report(options.out / f"case_{number}.html")


if __name__ == "__main__":
    main()
