"""Lines, vectors and the check by prediction, in whole fields of all imaging modes.

    python -m benchmarks fields accuracy [--images 0 1 2 6] [--fields N] [--recorded FOLDER]
    python -m benchmarks fields accuracy --mistakes [--fields N]
    python -m benchmarks fields accuracy --patterns [--without-axis]

It prints the figures of `scores` for each frozen field, or for those of another program in a
folder. A refusal finds nothing. With --mistakes, it prints what becomes of three wrong records.
With --patterns, simulated patterns at an unknown rotation stand in for the indices and arrows.
"""

from __future__ import annotations

import argparse
import re
import warnings
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path

import hyperspy.api as hs
import numpy as np

from benchmarks.fields.ground import field_paths, load_field
from benchmarks.fields.junctions import describe_junctions, score_junctions
from benchmarks.fields.patterns import field_patterns
from benchmarks.fields.scores import describe_claims, format_row, score_field
from benchmarks.scans.images import GOOD_DEPTH, POOR_DEPTH, recorded_areas
from hyperspy_stereo import DislocationNetwork, reconstruct_series
from hyperspy_stereo.lines.series.agreement import VERDICTS
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.runtime.doubt_records import warnings_of

AXIS_ERROR_DEG = 20
MIN_RECORDED_PX = 512  # smaller images are no whole fields
CORRECTIONS = "be exchanged|were corrected"
OUTCOMES = ("passed", "corrected", "undecided", "FAILED", "refused")

Field = tuple[str, list, dict, list[dict]]  # name, images, other arguments, truths


def recorded_fields(folder: Path, chosen: tuple[int, ...]) -> Iterator[Field]:
    """Yield the fields of another program, as FIELD_a.tif to FIELD_h.tif with their truths."""
    for name, _, load in recorded_areas(folder, chosen):
        images, given, truths = load()
        given["mode"] = truths[0]["notes"]["mode"]
        if given["mode"] != "BF-STEM":
            del given["convergence_angle"], given["collection_angle"]
        if len(images[0].data) >= MIN_RECORDED_PX:
            yield name, images, given, truths


def fields_with_patterns(paths: list[Path], chosen: tuple[int, ...]) -> Iterator[Field]:
    """Yield own fields with patterns at random rotations, and without indices or arrows."""
    rng = np.random.default_rng(0)
    for path in paths:
        images, given, truths = load_field(path, chosen)
        del given["g"], given["zone_axis"], given["g_azimuth"]
        given["patterns"] = field_patterns(path, rng.uniform(0, 360), chosen)
        yield path.stem, images, given, truths


def undo_mirror(network: DislocationNetwork, true_axis: float) -> None:
    """Mirror a network in depth if its fitted axis is the opposite of the true one."""
    if np.cos(np.radians(SeriesMetadata(network).holder_axis - true_axis)) < 0:
        network.points = network.points * (1, 1, -1)
        frame = network.crystal_frame
        network.crystal_frame = frame and replace(frame, cell=frame.cell * (-1, -1, 1))


def reconstruct(images: list, given: dict) -> tuple[DislocationNetwork | None, str]:
    """Return the network, or None for a refusal, and the verdict of its check."""
    try:
        network = reconstruct_series(images, **given)
    except ValueError:
        return None, "refused"
    return network, VERDICTS[network.series.prediction.passed]


def print_accuracy(fields: Iterable[Field], has_axis: bool = True) -> None:
    """Print a row for each field and each mode, their mean, and how often the check passes."""
    by_mode, good, poor, thickness_errors = defaultdict(list), [], [], []
    junctions = []
    for name, images, given, truths in fields:
        network, verdict = reconstruct(images, given if has_axis else given | {"holder_axis": None})
        if network is not None and not has_axis:
            undo_mirror(network, given["holder_axis"])
        scores = score_field(network, truths)
        print(f"{format_row(name, [scores])}  check {verdict}", flush=True)
        junctions.append(score_junctions(network, truths))
        by_mode[given["mode"]].append(scores)
        if network is not None:
            thickness_errors.append(network.foil_thickness / truths[0]["thickness_nm"] - 1)
        if scores["depth"] >= GOOD_DEPTH:
            good.append(verdict)
        elif scores["depth"] < POOR_DEPTH:
            poor.append(verdict)
    for mode, rows in by_mode.items():
        print(format_row(f"{mode}, {len(rows)}", rows))
    rows = [row for of_mode in by_mode.values() for row in of_mode]
    print(format_row(f"all, {len(rows)}", rows))
    print(describe_claims(rows))
    print(describe_junctions(junctions))
    print(f"the thickness errs by {np.median(np.abs(thickness_errors)):.0%} in the median")
    print(f"from {GOOD_DEPTH} at depth, {good.count('passed')} of {len(good)} pass")
    print(f"below {POOR_DEPTH} at depth, {poor.count('passed')} of {len(poor)} pass")


def print_mistakes(fields: Iterable[Field]) -> None:
    """Print the outcomes of mistakes that leave the notes consistent with themselves."""
    counts: dict[str, Counter] = defaultdict(Counter)
    for name, images, given, _ in fields:
        directions = {key: np.array(given[key]) for key in ("g_azimuth", "holder_axis")}
        mirrored = {key: (-angles).tolist() for key, angles in directions.items()}
        mirrored["holder_axis"] = mirrored["holder_axis"], mirrored["holder_axis"] - 90
        rotated = {key: (angles + AXIS_ERROR_DEG).tolist() for key, angles in directions.items()}
        exchanged = list(images)
        exchanged[1], exchanged[4] = images[4], images[1]
        cases = {
            "mirrored directions": (images, given | mirrored),
            "exchanged tilts": (exchanged, given),
            "rotated directions": (images, given | rotated),
        }
        for case, arguments in cases.items():
            network, outcome = reconstruct(*arguments)
            if outcome == "passed" and re.search(CORRECTIONS, " ".join(warnings_of(network))):
                outcome = "corrected"
            counts[case][outcome] += 1
            details = "" if network is None else network.series.prediction
            print(f"{name:20s}{case:21s}{outcome:10s}{details}", flush=True)
    for case, count in counts.items():
        print(f"{case}:", ", ".join(f"{outcome} {count[outcome]}" for outcome in OUTCOMES))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--images", type=int, nargs="+", default=range(8), help="0 comes first")
    parser.add_argument("--fields", type=int, help="take only the first frozen fields")
    parser.add_argument("--recorded", type=Path, help="score the images in this folder")
    parser.add_argument("--mistakes", action="store_true")
    parser.add_argument("--patterns", action="store_true")
    parser.add_argument("--without-axis", action="store_true", help="scores up to the mirror image")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    chosen = tuple(options.images)
    if options.recorded:
        fields = recorded_fields(options.recorded, chosen)
    elif options.patterns:
        fields = fields_with_patterns(field_paths("frozen", options.fields), chosen)
    else:
        paths = field_paths("frozen", options.fields)
        fields = ((path.stem, *load_field(path, chosen)) for path in paths)
    if options.mistakes:
        print_mistakes(fields)
    else:
        print_accuracy(fields, not options.without_axis)


if __name__ == "__main__":
    main()
