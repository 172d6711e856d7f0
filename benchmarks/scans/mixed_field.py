"""One large scan with an edge, a wedge, bending and a second grain, beside its uniform parts.

    python -m benchmarks scans mixed-field [--weights FILE]

The scan has 256 x 256 positions, over which the lattice bends by 30 mrad. Its parts are the squares
of 64 positions that contain neither vacuum nor the second grain. Each is reconstructed alone, with
the true scan rotation, and scored like the lines that the whole scan gives in the same square. The
scores are those of the study light-field, weighted by the visible length of each part.
"""

from __future__ import annotations

import argparse
import warnings
from dataclasses import replace
from itertools import product
from pathlib import Path

import numpy as np
import pandas as pd

from benchmarks.scans import proving_ground
from benchmarks.scans.line_scores import TrueLines, line_scores
from benchmarks.scans.proving_ground import ALLOY, FOLDER, load_scan, save_scan
from benchmarks.training.light_field.labels import region_labels
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.simulation.specimens.deformed import usual_orientation

SEED, SHAPE, PART_PX = 66_800, (256, 256), 64
KIND = replace(ALLOY, crystals=("Ni",), features=("edge", "bent", "grain"), bending=(30, 30))
MAX_OTHER_MATTER = 0.02  # fraction of a part that is vacuum or the second grain
MIN_VISIBLE_NM = 200  # of the lines in a part
SCORES = ["depth", "right", "stray"]


def simulated_scan() -> tuple[np.ndarray, dict]:
    """Return the counts and the truth, which also lists the corners of the uniform parts."""
    rng = np.random.default_rng(SEED)
    microscope = proving_ground.drawn_microscope(rng, KIND)
    orientation = usual_orientation(rng, "Ni", rng.uniform(*KIND.off_zone), azimuth=30)
    foil = proving_ground.drawn_foil(rng, KIND, microscope, orientation, SHAPE)
    setup = rng, KIND, microscope, foil, orientation, SHAPE
    counts, truth = proving_ground.recorded_scan(*setup, (rng.uniform(-180, 180), False))
    vacuum, other_grain, _ = region_labels(foil, SHAPE, truth["step_nm"])
    truth["left_out"] = {"vacuum": vacuum.mean(), "other_grain": other_grain.mean()}
    truth["parts"] = [
        (x, y)
        for y, x in product(*(range(0, size, PART_PX) for size in SHAPE))
        if (vacuum + other_grain)[y : y + PART_PX, x : x + PART_PX].mean() < MAX_OTHER_MATTER
    ]
    return counts, truth


def truth_of_part(truth: dict, corner: np.ndarray) -> dict:
    """Return the truth in the frame of a part."""
    step, lines = truth["step_nm"], []
    for line in truth["lines"]:
        points = np.array(line["points_nm"]) - np.append(step * corner, 0)
        in_field = ((points[:, :2] >= 0) & (points[:, :2] <= step * (PART_PX - 1))).all(axis=1)
        lines.append(line | {"points_nm": points, "in_field": in_field})
    return truth | {"lines": lines}


def lines_in_part(lines: DislocationNetwork, corner: np.ndarray) -> DislocationNetwork:
    """Return what the lines of the whole scan have in a part, in its frame."""
    xy = lines.points_in_scan[:, :2] - corner
    inside = lines.keep(((xy >= 0) & (xy <= PART_PX - 1)).all(axis=1))
    return inside.replaced(to_scan=lines.to_scan - np.column_stack([np.zeros((2, 2)), corner]))


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--weights", help="name or file of other weights")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where the scan is kept")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    if not (path := options.folder / "mixed" / "field.json").exists():
        save_scan(path, *simulated_scan())

    scan, truth = load_scan(path)
    angle, counts = truth["alpha_mrad"], scan.data
    whole = scan.reconstruct(angle, truth["defocus_sign"], weights=options.weights)
    rows, lengths = {}, []
    for x, y in truth["parts"]:
        true_part = truth_of_part(truth, np.array([x, y]))
        if (length := len(TrueLines.of(true_part).visible_points)) < MIN_VISIBLE_NM:
            continue
        part = proving_ground.as_signal(counts[y : y + PART_PX, x : x + PART_PX], truth)
        part.calibrate_disc(angle).calibrate_rotation(truth["rotation_deg"])
        results = {
            "alone": part.reconstruct(weights=options.weights),
            "in the whole": lines_in_part(whole, np.array([x, y])),
        }
        scores = {name: line_scores(lines, true_part) for name, lines in results.items()}
        rows[f"x {x}, y {y}"] = {
            (key, name): scores[name][key] for key, name in product(SCORES, scores)
        }
        lengths.append(length)
    table = pd.DataFrame(rows).T
    table.loc["mean"] = table.mul(lengths, axis=0).sum() / table.notna().mul(lengths, axis=0).sum()
    print(table.to_string(float_format="{:.2f}".format))
    findings = whole.provenance["Stereo"]["Reconstruction"].get("findings", {})
    for name, true in (truth["left_out"] | {"bending": KIND.bending[0]}).items():
        print(f"{name}: {findings.get(name, 0):.2f} reported, {true:.2f} true")
    scores = line_scores(whole, truth)
    print("whole field: " + ", ".join(f"{key} {scores[key]:.2f}" for key in SCORES))


if __name__ == "__main__":
    main()
