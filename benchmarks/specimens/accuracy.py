"""Lines, loops, faults and claims, in whole fields of specimens that are no clean foils.

    python -m benchmarks specimens accuracy [--specimens N] [--development] [--keep-look-alikes]
    python -m benchmarks specimens accuracy --recorded FOLDER --areas NAME ...

The figures of lines are those of `fields.scores`, and the others those of `scores`. A result is
poor if under 0.7 of its points are right. It is silent if its check passes and nothing warns.
Of recorded areas, only the lines and the loops are scored.
"""

from __future__ import annotations

import argparse
import warnings
from collections import Counter, defaultdict
from pathlib import Path

import hyperspy.api as hs
import numpy as np

from benchmarks.fields.accuracy import reconstruct
from benchmarks.fields.ground import load_field
from benchmarks.fields.junctions import describe_junctions, score_junctions
from benchmarks.fields.scores import N_SHARING, TruePoints, format_row, score_field
from benchmarks.scans.images import recorded_areas
from benchmarks.scans.series_scores import is_shared
from benchmarks.specimens.ground import N_SPECIMENS, plan_specimen, specimen_path
from benchmarks.specimens.scores import Comparison
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.runtime.doubt_records import warnings_of

NOTES = "crystal", "g", "zone_axis", "g_azimuth", "holder_angles", "holder_axis"
POOR_RIGHT = 0.7
N_VOLUME_SAMPLES = 20_000


def measure_true_density(truths: list[dict]) -> float:
    """Return the length of all lines per volume of the foil that all images share, in 1/m²."""
    first = truths[0]
    top, bottom = np.array(first["faces_nm"])
    rng = np.random.default_rng(0)
    rows, columns = rng.integers(top.shape, size=(N_VOLUME_SAMPLES, 2)).T
    z = rng.uniform(top[rows, columns], bottom[rows, columns])
    samples = np.column_stack([first["step_nm"] * columns, first["step_nm"] * rows, z])
    heights = (bottom - top)[rows, columns] * is_shared(samples, truths)
    volume = heights.mean() * top.size * first["step_nm"] ** 2
    others = map(np.array, first.get("other_lines", []))
    points = np.vstack([TruePoints.of(truths).points, *others])
    return 1e18 * is_shared(points, truths).sum() / volume


def score_specimen(network: DislocationNetwork | None, truths: list[dict]) -> dict:
    """Return all scores of a network; None stands for a refusal."""
    scores = score_field(network, truths) | {"junctions": score_junctions(network, truths)}
    if network is None:
        return scores | {"counts": Counter(refused=1), "diameters": [], "length": 0.0}
    comparison = Comparison(network, truths, scores["offset"])
    counts, diameters = comparison.count_loops()
    counts += comparison.count_sheets()
    right = comparison.measure_right()
    is_silent = network.series.prediction.passed and not warnings_of(network)
    _, low, high = network.density_of_all_lines
    counts += Counter(
        poor=int(right < POOR_RIGHT),
        silent=int(right < POOR_RIGHT and bool(is_silent)),
        intervals=int(np.isfinite(low)),
        containing=int(low <= measure_true_density(truths) <= high),
    )
    is_counted = is_shared(comparison.points, truths[:N_SHARING])
    steps = np.linalg.norm(np.diff(comparison.points, axis=0), axis=1)
    length = steps @ (is_counted[1:] & (np.diff(network.line_index) == 0))
    length /= TruePoints.of(truths).lengths.sum()
    return scores | {"right": right, "counts": counts, "diameters": diameters, "length": length}


def describe_row(name: str, rows: list[dict]) -> str:
    """Return the figures of the lines of some specimens."""
    return f"{format_row(name, rows)}  length {np.mean([row['length'] for row in rows]):.2f}"


def describe_counts(rows: list[dict]) -> str:
    """Return the counts of some specimens together."""
    n = sum((row["counts"] for row in rows), Counter())
    errors = np.concatenate([row["diameters"] for row in rows])
    of_means = [np.mean(row["diameters"]) for row in rows if len(row["diameters"]) > 4]
    texts = [
        f"{size} loops: {n[f'{size} found']} of {n[size]} closed, {n[f'{size} given']} with ±b, "
        f"{n[f'{size} right']} right"
        for size in ("large", "small")
    ]
    texts.append(f"false loops: {n['false']} of {n['reported']}")
    if of_means:
        rms = [np.sqrt(np.mean(np.square(each))) for each in (errors, of_means)]
        texts.append("diameters err by {:.2f}, and their means by {:.2f}".format(*rms))
    texts += [
        f"faults: {n['faults found']} of {n['faults']} found, {n['faults false']} of "
        f"{n['fault regions']} false, {n['planes right']} of {n['planes given']} planes right",
        f"partials: {n['partials called so']} of {n['partials']} called so, "
        f"{n['partials with a vector']} with a vector",
        f"second grains: {n['grain boundaries']}; of {n['beyond']} lines in them "
        f"{n['beyond called so']} called so, {n['beyond with a vector']} with a vector",
        describe_junctions([row["junctions"] for row in rows]),
        f"intervals of the density: {n['containing']} of {n['intervals']} contain the truth",
        f"poor results: {n['silent']} of {n['poor']} silent; refusals: {n['refused']}",
    ]
    return "\n".join(texts)


def print_recorded(folder: Path, areas: list[str]) -> None:
    """Print the figures of the lines and the loops of some areas of another program."""
    for name, _, load in recorded_areas(folder, tuple(range(8))):
        if name not in areas:
            continue
        images, given, truths = load()
        given = {key: given[key] for key in NOTES} | {"mode": truths[0]["notes"]["mode"]}
        truths[0].pop("faults", None)
        row = score_specimen(reconstruct(images, given | {"refine": False})[0], truths)
        n = row["counts"]
        loops = (f"{size} {n[f'{size} found']} of {n[size]}" for size in ("large", "small"))
        print(describe_row(name, [row]), *loops, f"false {n['false']}", sep="  ", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--specimens", type=int, default=N_SPECIMENS, help="only the first ones")
    parser.add_argument("--development", action="store_true", help="not the frozen ones")
    parser.add_argument("--keep-look-alikes", action="store_true")
    parser.add_argument("--recorded", type=Path, help="score the images in this folder")
    parser.add_argument("--areas", nargs="+", default=[], help="of that folder")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    if options.recorded:
        print_recorded(options.recorded, options.areas)
        return
    by_kind = defaultdict(list)
    for number in range(options.specimens):
        path = specimen_path("development" if options.development else "frozen", number)
        images, given, truths = load_field(path)
        given |= {"refine": False, "keep_look_alikes": options.keep_look_alikes}
        network, verdict = reconstruct(images, given)
        row = score_specimen(network, truths)
        by_kind[plan_specimen(number)[0]].append(row)
        n_images = 0 if network is None else len(SeriesMetadata(network).names)
        print(f"{describe_row(path.stem, [row])}  images {n_images}  check {verdict}", flush=True)
    for kind, rows in by_kind.items():
        print(describe_row(f"{kind}, {len(rows)}", rows))
    rows = [row for of_kind in by_kind.values() for row in of_kind]
    print(describe_row(f"all, {len(rows)}", rows))
    print(describe_counts(rows))


if __name__ == "__main__":
    main()
