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
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from hyperspy_stereo import DislocationNetwork, reconstruct_series
from hyperspy_stereo.series.reading.sheets.notes_table import read_notes_table

BEAM_ENERGY_KEV = 180
HOLDER_AXIS_DEG = -90
MIN_VIEWS = 3  # in which a point of the reference was labelled
MAX_DISTANCE_NM = 13.0  # in the first image
MAX_DEPTH_ERROR_NM = 30.0


def reconstruct(folder: Path, reference: dict, n_images: int) -> DislocationNetwork:
    images = [hs.load(folder / f"image_{number + 1}.png") for number in range(n_images)]
    for image in images:
        image.axes_manager.signal_axes.set(scale=reference["pixel_nm"], units="nm")
        image.metadata.set_item("Acquisition_instrument.TEM.beam_energy", BEAM_ENERGY_KEV)
    rows = [*read_notes_table(folder / "notes.csv"), None][:n_images]
    notes = {
        key: [getattr(row, key, None) for row in rows] for key in ("g", "zone_axis", "g_azimuth")
    }
    tilts = reference["alpha_deg"][:n_images]
    return reconstruct_series(
        images, "Al", holder_angles=tilts, holder_axis=HOLDER_AXIS_DEG, **notes
    )


def print_comparison(network: DislocationNetwork, reference: dict) -> None:
    labelled = [
        (name, point)
        for name, line in reference["lines"].items()
        for point, n_views in zip(line.get("xyz", []), line.get("n_views", []), strict=True)
        if n_views >= MIN_VIEWS
    ]
    names, in_foil = map(np.array, zip(*labelled, strict=True))
    tilted = Rotation.from_euler("y", -reference["alpha_deg"][0], degrees=True).apply(in_foil)
    true = reference["pixel_nm"] * (tilted + np.append(reference["origins"][0], 0))
    distances, nearest = cKDTree(network.points[:, :2]).query(true[:, :2])
    is_found = distances < MAX_DISTANCE_NM

    def fraction_at_depth(depths: np.ndarray | float) -> float:
        errors = (depths - true[:, 2])[is_found]
        return np.sum(np.abs(errors - np.median(errors)) < MAX_DEPTH_ERROR_NM) / len(true)

    at_depth = fraction_at_depth(network.points[nearest, 2])
    print(
        f"{len(network.series.steps)} images: lines {network.n_lines}, "
        f"found {is_found.mean():.2f}, depth {at_depth:.2f}, flat {fraction_at_depth(0):.2f}"
    )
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
    for n_images in (3, 4):
        network = reconstruct(options.folder, reference, n_images)
        print_comparison(network, reference)
        if options.out:
            network.save(options.out / f"from_{n_images}.npz")
            network.report(options.out / f"from_{n_images}.html")


if __name__ == "__main__":
    main()
