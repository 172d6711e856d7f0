"""The whole network from bright-field images: lines, Burgers vectors, the prediction, and the time.

    python -m benchmarks scans images [frozen development] [--areas N] [--images 0 1 2]
    python -m benchmarks scans images [mistakes calibrate second-opinion speed]
    python -m benchmarks scans images --recorded FOLDER

frozen     For each area of a half of `image_ground`, the figures of `series_scores` in the volume
           that its first three images share; then their means, how the stated probabilities hold,
           and what prediction and warnings say of good and poor results. A refusal finds nothing.
mistakes   What becomes of a reversed holder, two exchanged files, and an image of another area.
calibrate  Fits `engines/joint_fit/result/image_calibration.json` on the development half.
           second-opinion then prints the weights of `engines/joint_fit/result/segments.py`.
speed      The processor time and the memory of six images of 72 x 72 px, and of ten times the area.
           With --against, also beside three scans of that size in an earlier checkout.

Each fit is kept in the folder --fits, and one that is there already is only scored: delete them
after a change of the search. Several runs may share that folder, and so the work.
"""

from __future__ import annotations

import argparse
import json
import pickle
import time
import warnings
from collections import defaultdict
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple
from unittest import mock

import hyperspy.api as hs
import numpy as np
import tifffile

from benchmarks.scans import image_fit
from benchmarks.scans.image_ground import (
    KINDS,
    Plan,
    area_paths,
    as_signal,
    large_area_path,
    load_area,
)
from benchmarks.scans.proving_ground import FOLDER
from benchmarks.scans.refinement import crystal_name
from benchmarks.scans.series import read_truth, time_series, write_timed_scans
from benchmarks.scans.series_scores import (
    describe_sets,
    describe_verdicts,
    junction_verdicts,
    score_row,
    scores_of_refusal,
    series_scores,
    set_verdicts,
    vector_verdicts,
)
from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import DislocationNetwork, reconstruct_series
from hyperspy_stereo.engines.joint_fit.images import fitting
from hyperspy_stereo.engines.joint_fit.result.image_calibration import FILE
from hyperspy_stereo.runtime.doubt_records import doubts_of
from hyperspy_stereo.runtime.doubts import DoubtCode

ALL_IMAGES = (0, 1, 2, 3, 4, 5)
OF_NOTES = (DoubtCode.ONE_ZONE, DoubtCode.NEW_INDICES)  # warnings that do not doubt the lines
POOR_DEPTH, GOOD_DEPTH = 0.6, 0.8  # fractions of the length at its depth


class Area(NamedTuple):
    """A `name`, the `groups` in whose means it counts, and what `load_area` returns for it."""

    name: str
    groups: list[str]
    load: Callable[[], tuple[list, dict, list[dict]]]


def own_areas(half: str, chosen: tuple[int, ...], n_areas: int | None, folder: Path) -> list[Area]:
    """Return the areas of a half of the proving ground, with some of their images."""
    areas = []
    for number, path in enumerate(area_paths(half, folder, n_areas)):
        plan = Plan.of_area(number)
        flags = {"clean": plan.is_clean, "far": plan.is_far, "as measured": plan.is_like_measured}
        groups = [name for name, is_set in flags.items() if is_set]
        areas.append(Area(plan.name, groups, lambda path=path: load_area(path, chosen)))
    return areas


def recorded_areas(folder: Path, chosen: tuple[int, ...]) -> list[Area]:
    """Return the areas of another program, as AREA_a.tif to AREA_f.tif with their truths."""

    def load(name: str) -> tuple[list, dict, list[dict]]:
        paths = sorted(folder.glob(f"{name}_?.json"))
        truths = [read_truth(path) for path in paths]
        first = truths[0]
        images = [as_signal(tifffile.imread(paths[n].with_suffix(".tif")), first) for n in chosen]
        given = {"crystal": crystal_name(first), "convergence_angle": first["alpha_mrad"]}
        given |= {key: first["notes"][key] for key in ("holder_axis", "collection_angle")}
        for key in ("g", "zone_axis", "g_azimuth", "holder_angles"):
            given[key] = [truths[number]["notes"][key] for number in chosen]
        return images, given, truths

    names = [path.stem.removesuffix("_a") for path in sorted(folder.glob("*_a.tif"))]
    return [Area(name, [], lambda name=name: load(name)) for name in names]


def reconstruct_once(images: list, given: dict, file: Path) -> DislocationNetwork | None:
    """Return the network of some images, and keep its fit; None if another run is making that."""
    fit_images, claim = fitting.fit_images, file.with_suffix(".claimed")
    if claim.exists() and not file.exists():
        return None

    def fit_or_recall(*arguments: object) -> fitting.ImageFit:
        if not file.exists():
            file.parent.mkdir(parents=True, exist_ok=True)
            claim.touch()
            try:
                fit = fit_images(*arguments)
            finally:
                claim.unlink()
            file.write_bytes(pickle.dumps(fit._replace(state=replace(fit.state))))
        return pickle.loads(file.read_bytes())

    with mock.patch.object(fitting, "fit_images", fit_or_recall):
        return reconstruct_series(images, **given)


def accuracy(areas: list[Area], fits: Path) -> None:
    """Print a row for each area, their means, and whether the results know their own quality."""
    by_group, vectors, junctions, verdicts, thickness = defaultdict(list), [], [], [], []
    sets = []
    for name, groups, load in areas:
        images, given, truths = load()
        truths = truths[:3]
        is_recalled = (fits / f"{name}.pickle").exists()
        start = time.process_time()
        try:
            network = reconstruct_once(images, given, fits / f"{name}.pickle")
        except ValueError as refusal:
            scores = scores_of_refusal(truths)
            print(f"{name:16s} refused: {str(refusal)[:100]}", flush=True)
        else:
            if network is None:
                continue
            duration = "" if is_recalled else f", {time.process_time() - start:.0f} CPU s"
            network.save(fits / f"{name}.npz")
            scores, record = series_scores(network, truths), network.metadata.Stereo.Series
            vectors += list(vector_verdicts(network, truths))
            sets.append(set_verdicts(network, truths))
            junctions += list(junction_verdicts(network, truths))
            prediction = network.series.prediction
            has_warning = any(doubt.code not in OF_NOTES for doubt in doubts_of(network))
            verdicts.append((scores["depth"], prediction.passed, has_warning))
            thickness.append(network.foil_thickness / truths[0]["thickness_nm"] - 1)
            print(
                f"{score_row(name, [scores])}  by {record.registered_by}, thickness "
                f"{thickness[-1]:+.0%}, predicted {prediction.distance:.1f} of "
                f"{prediction.flat_distance:.1f} nm, {prediction.passed}{', warns' * has_warning}"
                f"{duration}",
                flush=True,
            )
        for group in [*groups, "all"]:
            by_group[group].append(scores)
    for group in sorted(by_group, key="all".__eq__):
        print(score_row(f"{group}, {len(by_group[group])}", by_group[group]))
    print(describe_verdicts("b", vectors))
    print(describe_sets(sets))
    print(describe_verdicts("junctions", junctions))
    print(f"the thickness errs by {np.median(np.abs(thickness)):.0%} in the median")
    good = [passed for depth, passed, _ in verdicts if depth >= GOOD_DEPTH]
    poor = [has_warning for depth, _, has_warning in verdicts if depth < POOR_DEPTH]
    n_warned = sum(has_warning for depth, _, has_warning in verdicts if depth >= GOOD_DEPTH)
    print(
        f"from {GOOD_DEPTH} at depth, the prediction passes in {good.count(True)} of {len(good)}, "
        f"and {n_warned} warn; below {POOR_DEPTH}, {sum(poor)} of {len(poor)} warn"
    )


def mistakes(paths: list[Path], fits: Path) -> None:
    """Print what becomes of three mistakes in the areas of some files."""
    for path, other in zip(paths, [*paths[1:], paths[0]], strict=True):
        images, given, truths = load_area(path)
        foreign = as_signal(load_area(other)[0][4].data, truths[0])
        careful = {"g": [truth["g_hkl"] for truth in truths]}
        careful["zone_axis"] = [
            zone_axis for zone_axis, _ in 2 * KINDS[path.stem.rpartition("_")[0]].route
        ]
        reversed_angles = {"holder_angles": np.negative(given["holder_angles"]).tolist()}
        cases = {
            "one tilt exchanged": ([images[n] for n in (0, 4, 2, 3, 1, 5)], given),
            "two reflections exchanged": ([images[n] for n in (0, 2, 1, 3, 4, 5)], given),
            "another area": ([*images[:4], foreign, images[5]], given),
        }
        if np.linalg.matrix_rank(careful["zone_axis"]) > 1:
            cases["reversed holder"] = images, given | careful | reversed_angles
        for case, (signals, arguments) in cases.items():
            try:
                network = reconstruct_once(signals, arguments, fits / f"{path.stem} {case}.pickle")
                outcome = "" if network is None else _describe_outcome(network)
            except ValueError as refusal:
                outcome = f"refused: {str(refusal)[:60]}"
            print(f"{path.stem:14s} {case:26s} {outcome}", flush=True)


def _describe_outcome(network: DislocationNetwork) -> str:
    record = network.provenance["Stereo"]["Series"]
    used = f"images {record['image_indices']} with notes {record['notes_of']}"
    return f"{used} {network.series.prediction}"


def speed(folder: Path, earlier: Path | None) -> None:
    """Print the processor time of a small area, and of a large one against it."""
    seconds = []
    for path in (area_paths("frozen", folder, 1)[0], large_area_path(folder)):
        images, given, truths = load_area(path)
        start = time.process_time()
        network = reconstruct_series(images, **given, refine=True)
        seconds.append(time.process_time() - start)
        side = truths[0]["shape"][0]
        print(score_row(f"{side} x {side}", [series_scores(network, truths[:3])]), flush=True)
    print(
        f"{seconds[0]:.0f} s of the processor; ten times the area takes "
        f"{seconds[1] / seconds[0]:.1f} times as long, in {peak_gigabytes():.1f} GB"
    )
    if earlier is not None:
        side = Plan.of_area(0).kind.side
        scans = write_timed_scans(folder / "small-series", side)
        of_scans = min(time_series(scans, side, earlier)["cpu_seconds"] for _ in range(2))
        print(f"the small area takes {seconds[0] / of_scans:.2f} of the time of three scans")


def fit_areas(areas: list[Area], fits: Path) -> list[image_fit.FittedArea]:
    """Return the areas whose contrast can be fitted."""
    fitted = []
    for name, _, load in areas:
        images, given, truths = load()
        with image_fit.recording_arguments() as calls:
            try:
                reconstruct_once(images, given, fits / f"{name}.pickle")
            except ValueError:
                continue
        fitted += [image_fit.FittedArea(*call[:2], truths[:3]) for call in calls]
    return fitted


def calibrate(fitted: list[image_fit.FittedArea]) -> None:
    """Fit the regressions of images to some areas, and write them into the package."""
    calibration = vars(image_fit.fit_calibration(fitted))
    rows = [f" {json.dumps(name)}: {json.dumps(numbers)}" for name, numbers in calibration.items()]
    FILE.write_text("{\n" + ",\n".join(rows) + "\n}\n", encoding="utf-8")
    print(FILE.read_text(encoding="utf-8"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("subjects", nargs="*", default=["frozen"])
    parser.add_argument("--areas", type=int, help="take only the first areas of a half")
    parser.add_argument("--images", type=int, nargs="+", default=ALL_IMAGES, help="0 comes first")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where images are kept")
    parser.add_argument("--fits", type=Path, default=FOLDER / "image-fits", help="and their fits")
    parser.add_argument("--recorded", type=Path, help="score the images in this folder")
    parser.add_argument("--against", type=Path, help="a checkout whose scans are timed too")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    chosen = tuple(options.images)
    fits = options.fits / "".join(map(str, chosen))
    if options.recorded:
        accuracy(recorded_areas(options.recorded, chosen), fits / options.recorded.name)
        return
    for subject in options.subjects:
        if subject == "speed":
            speed(options.folder, options.against)
        elif subject == "mistakes":
            mistakes(area_paths("frozen", options.folder, options.areas or 3), fits / subject)
        elif subject in ("calibrate", "second-opinion"):
            areas = own_areas("development", chosen, options.areas, options.folder)
            fitted = fit_areas(areas, fits / "development")
            if subject == "calibrate":
                calibrate(fitted)
            else:
                print(image_fit.fit_second_opinion(fitted))
        else:
            accuracy(own_areas(subject, chosen, options.areas, options.folder), fits / subject)


if __name__ == "__main__":
    main()
