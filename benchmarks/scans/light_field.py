"""The main job: how much of the lines `s.reconstruct()` finds, and in which kinds of scan.

    python -m benchmarks scans light-field [frozen frozen-alloys empty ...] [--scenes N] [--each]
    python -m benchmarks scans light-field --recorded FOLDER ... [--thickness]

found   fraction of the visible true length (g.b is not 0) with a reported line within 3 px, or a
        third of the extinction distance
depth   the same at the right depth, within 12 % of the foil; one constant of depth is removed
right   fraction of the reported points that are so near a true line, and at its depth
whole   fraction of the visible true lines of 30 nm or more that one reported line covers to 70 %,
        without running on along a line that they never meet
length  reported over visible true length
stray   fraction of the reported length that is beside every true line
loops   fraction of the visible loops of 8 to 25 nm that a closed line finds, at their depth
2sig    fraction of the points near a true line that are within two sigma of it
nm      their median error of depth
est.    what the result itself estimates for `depth`, if it does
all     fraction of the scans whose interval for the density of all lines contains the true one
width   its upper over its lower end; the crystal and g are given for both
warns   fraction of the results that warn of being poor
slope   of the reported against the true depths; above 1 they are stretched
thick   reported over true mean thickness along the beam, which --thickness gives to each scan

Every scan is calibrated from its own data: only step, convergence angle and the sign of the defocus
are given, and the rotation if all lines are parallel.
Scans of the proving ground are simulated once, in about 8 s each, and kept in --folder.
Recorded scans are those of another program, in the same format.
"""

from __future__ import annotations

import argparse
import warnings
from pathlib import Path

import numpy as np
import pandas as pd

from benchmarks.scans.line_scores import (
    LINE_KINDS,
    describe_kinds,
    junction_counts,
    lengths_by_kind,
    line_scores,
    measure_slope,
)
from benchmarks.scans.proving_ground import FOLDER, load_scan, scan_paths
from benchmarks.scans.refinement import are_parallel, crystal_name
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal.burgers import visible_fraction
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of
from hyperspy_stereo.runtime.doubts import DoubtCode

POOR = 0.5  # of `depth`; such a result must warn
JUNCTION_COUNTS = ["junctions", "true", "expected"]
LENGTHS = [*LINE_KINDS, *(f"found {kind}" for kind in LINE_KINDS)]


def mean_thickness(truth: dict) -> float:
    """Return the true thickness of a scan along the beam, in nm."""
    tilt_deg = np.hypot(*truth["setup"].get("foil_tilt_deg", (0, 0)))
    return truth["thickness_nm"] / np.cos(np.radians(tilt_deg))


def scored(path: Path, weights: str | None, knows_thickness: bool = False) -> dict[str, float]:
    """Return the columns of the tables for one scan."""
    signal, truth = load_scan(path)
    try:
        if are_parallel(truth):
            signal.calibrate_disc(truth["alpha_mrad"]).calibrate_rotation(truth["rotation_deg"])
        thickness = mean_thickness(truth) if knows_thickness else None
        given = truth["alpha_mrad"], truth["defocus_sign"]
        lines = signal.reconstruct(*given, thickness=thickness, weights=weights)
    except ValueError:  # a refusal has found nothing, and says why
        return line_scores(None, truth) | {"est.": np.nan, "warns": 1.0}
    estimate = lines.metadata.get_item("Stereo.Reconstruction.estimated_recall") or np.nan
    of_poor_result = {DoubtCode.POORLY_TRACED, DoubtCode.NEARLY_FLAT}
    is_told = bool(of_poor_result & doubt_codes_of(lines)) or lines.n_lines == 0
    scores = line_scores(lines, truth) | {"est.": estimate, "warns": float(is_told)}
    scores |= lengths_by_kind(lines, truth)
    scores |= _density_scores(lines, truth) | junction_counts(lines, truth)
    thick = lines.foil_thickness / mean_thickness(truth)
    return scores | {"slope": measure_slope(lines, truth), "thick": thick}


def _density_scores(lines: DislocationNetwork, truth: dict) -> dict[str, float]:
    visible = visible_fraction(crystal(crystal_name(truth)), np.int64(truth["g_hkl"]).tolist())
    lines.note(Crystal={"visible_fraction": visible})
    _, low, high = lines.density_of_all_lines
    slab = truth["thickness_nm"] * np.prod(lines.scan_shape) * truth["step_nm"] ** 2
    length = sum(sum(line["in_field"]) for line in truth["lines"])
    density = 1e18 * length / truth.get("grain_volume_nm3", slab)
    return {"all": float(low < density < high) if np.isfinite(low) else np.nan, "width": high / low}


def print_scores(name: str, paths: list[Path], options: argparse.Namespace, each: bool) -> None:
    """Print the mean scores of each kind of scan, or those of each scan, and their mean."""
    table = pd.DataFrame(
        {path.stem: scored(path, options.weights, options.thickness) for path in paths}
    ).T
    junctions = table.reindex(columns=JUNCTION_COUNTS).sum()
    lengths = table.reindex(columns=LENGTHS).to_dict("records")
    table = table.drop(columns=JUNCTION_COUNTS + LENGTHS, errors="ignore")
    rows = table if each else table.groupby(lambda stem: stem.rpartition("_")[0], sort=False).mean()
    rows = pd.concat([rows, table.mean().to_frame(f"{name}, mean of {len(table)}").T])
    print(rows.to_string(float_format="{:.2f}".format, formatters={"nm": "{:.1f}".format}))
    print(describe_kinds(lengths))
    is_poor, error = table["depth"] < POOR, table["est."] - table["depth"]
    print(
        f"Of {is_poor.sum()} results below {POOR}, {table['warns'][is_poor].sum():.0f} warn; of "
        f"the {(~is_poor).sum()} others, {table['warns'][~is_poor].sum():.0f}. An estimate is "
        f"given for {error.count()} of {len(error)}, and errs by up to {error.abs().max():.2f}. "
        f"The median width is {table['width'].median():.1f}.\n"
        f"Median: slope {table['slope'].median():.2f}, thick {table['thick'].median():.2f}; "
        f"least 2sig {table['2sig'].min():.2f}.\n"
        f"Of {junctions['junctions']:.0f} junctions, {junctions['true']:.0f} are true; "
        f"their probabilities sum to {junctions['expected']:.0f}.",
        flush=True,
    )


def print_false_lines(paths: list[Path], weights: str | None) -> None:
    """Print how many lines are found where there are none; the rotation is given."""
    n_lines = 0
    for path in paths:
        signal, truth = load_scan(path)
        signal.calibrate_disc(truth["alpha_mrad"]).calibrate_rotation(truth["rotation_deg"])
        n_lines += signal.reconstruct(weights=weights).n_lines
    print(f"{len(paths)} foils without lines: {n_lines} false lines", flush=True)


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("halves", nargs="*", default=["frozen", "frozen-alloys", "empty"])
    parser.add_argument("--scenes", type=int, help="take only the first scans")
    parser.add_argument("--each", action="store_true", help="print a row for each scan")
    parser.add_argument("--thickness", action="store_true", help="give the true thickness")
    parser.add_argument("--weights", help="name or file of other weights")
    parser.add_argument(
        "--folder", type=Path, default=FOLDER, help="where simulated scans are kept"
    )
    parser.add_argument("--recorded", type=Path, nargs="+", help="score the scans in these folders")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    for folder in options.recorded or []:
        print_scores(folder.name, sorted(folder.glob("*.json")), options, each=True)
    for half in [] if options.recorded else options.halves:
        paths = scan_paths(half, options.folder, options.scenes)
        if half == "empty":
            print_false_lines(paths, options.weights)
        else:
            print_scores(half, paths, options, options.each)


if __name__ == "__main__":
    main()
