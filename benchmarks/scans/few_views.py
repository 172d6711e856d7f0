"""One exposure: the chain of methods, two views and segmented detectors, beside flat lines.

    python -m benchmarks scans few-views [frozen development] [--scenes N] [--ways ...] [--each]
    python -m benchmarks scans few-views --recorded FOLDER
    python -m benchmarks scans few-views calibrate --weights WEIGHTS

Segments are summed here, at a random angle to the band, and given to `StereoPair.from_segments`
with a band that is some degrees off. "4x4" are four rings of four sectors. A "faulty" detector has
a hole, is larger than the disc and off its centre, and has unequal gains and offsets. "matched"
views are read one by one, by `detect_dislocations("unet")`, and "pair-scm" gives those to the
published stereo network.

depth, right and 2sig are those of the study light-field
flat    the score `depth` of the same lines, if all are put at one depth
est.    the result's own estimate of `depth`
warns   fraction of the results with lines that say that they are hardly better than flat

`calibrate` fits sigma and the estimates of weights for segments on the development half.
"""

from __future__ import annotations

import argparse
import json
import warnings
import zlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from unittest import mock

import numpy as np
import pandas as pd

from benchmarks.scans.calibrate import fitted_to_results
from benchmarks.scans.line_scores import line_scores
from benchmarks.scans.proving_ground import FOLDER, load_scan, scan_paths
from hyperspy_stereo import Diffraction4DStereo, DislocationNetwork, StereoPair
from hyperspy_stereo.engines.light_field.calibration import calibration_from_text
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of
from hyperspy_stereo.runtime.doubts import DoubtCode
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.detectors import segment_masks
from hyperspy_stereo.signals.steps.few_views import segment_cores
from hyperspy_stereo.weights.weight_files import file_of, read_info

SEGMENT_WAYS = "2x8", "4x4", "4x4-faulty", "2x4", "1x4", "pair"
WAYS = "scan", "chain", *SEGMENT_WAYS, "pair-matched", "pair-scm"
N_SCANS = {"development": 28, "frozen": 30}
BAND_ERROR_DEG = 3.0  # standard deviation
# Of a faulty detector: its radii and its distance from the centre of the disc, in disc radii; and
# the relative standard deviations of its gains and offsets.
FAULTY_RADII, FAULTY_SHIFT, GAIN_SCATTER, OFFSET_SCATTER = (0.15, 1.15), 0.06, 0.2, 0.15
# The fitted sigma covers the long tails of hopeless results, and is too large for all others. With
# this factor, two sigma cover about nine points in ten of the development half.
WITHIN_TWO_SIGMA, SIGMA_FACTOR = 0.96, 0.75
TRACING_NUMBERS = (
    "sigma_scale",
    "recall_fit",
    "precision_fit",
    "thickness_factor",
    "thickness_error",
    "length_factor",
    "length_error",
)
MIN_GAIN, GOOD_DEPTH = 0.1, 0.7  # a result should warn below the first, and not above the second


def sum_segments(scan: Diffraction4DStereo, truth: dict, way: str) -> StereoPair:
    """Return the images of a segmented detector, with only what its operator knows."""
    rng = np.random.default_rng(zlib.crc32(f"{truth['rotation_deg']} {way[:3]}".encode()))
    n_rings, n_sectors = int(way[0]), int(way[2])
    first_azimuth, band_error = rng.uniform(0, 360), rng.normal(0, BAND_ERROR_DEG)
    disc, radii = scan_state.read(scan).disc, np.linspace(0, 1, n_rings + 1)
    if "faulty" in way:
        radii = np.linspace(*FAULTY_RADII, n_rings + 1)
        disc = replace(disc, centre=(disc.centre[0] + FAULTY_SHIFT * disc.radius, disc.centre[1]))
    inner, outer = disc.radius * radii[[0, -1]]
    layout = n_rings, n_sectors
    masks = segment_masks(scan.data.shape[2:], disc, layout, inner, outer, first_azimuth)
    # An electron reaches one segment only, so each pixel of the pattern goes to one.
    masks = (masks.argmax(axis=0) == np.arange(len(masks))[:, None, None]) & (masks.sum(0) > 0.5)
    images = np.array([scan.data[..., mask].sum(axis=-1, dtype=np.float32) for mask in masks])
    if "faulty" in way:
        means = images.mean(axis=(1, 2), keepdims=True)
        images += means * rng.normal(0, OFFSET_SCATTER, means.shape)
        images *= rng.lognormal(0, GAIN_SCATTER, means.shape)

    ring, sector = np.divmod(np.arange(len(images)), n_sectors)
    angle, (g_x, g_y) = truth["alpha_mrad"], truth["g_scan"][:2]
    views = StereoPair.from_segments(
        images,
        azimuths=first_azimuth + sector * 360 / n_sectors + truth["rotation_deg"],
        pixel_size=truth["step_nm"],
        units="nm",
        convergence_angle=angle,
        inner=angle * radii[ring],
        outer=angle * radii[ring + 1],
        kikuchi=np.degrees(np.arctan2(g_y, g_x)) + 90 + band_error,
    )
    views.metadata.set_item(BEAM_ENERGY, truth["setup"]["kv"])
    return views


def make_views(scan: Diffraction4DStereo, truth: dict, way: str) -> StereoPair:
    """Return the views of a way: the default pair, segments, or a layout of `virtual_stereo`."""
    if way[0].isdigit():
        return sum_segments(scan, truth, way)
    return scan.virtual_stereo(None if way == "chain" else way.partition("-")[0])


def reconstruct(scan: Diffraction4DStereo, truth: dict, way: str) -> DislocationNetwork | None:
    """Return the lines of one way; None if it is refused or finds none."""
    try:
        if way == "scan":
            lines = scan.reconstruct()
        else:
            method = "unet" if way.endswith(("matched", "scm")) else "auto"
            maps = make_views(scan, truth, way).detect_dislocations(method)
            lines = maps.reconstruct(matcher="scm" if way.endswith("scm") else "auto")
    except ValueError:
        return None
    return lines if lines.n_lines else None


def calibrated_scans(paths: Sequence[Path]) -> Iterator[tuple[str, Diffraction4DStereo, dict]]:
    """Yield the name, the scan and the truth of each file; band and rotation are found blind."""
    for path in paths:
        scan, truth = load_scan(path)
        scan.calibrate_disc(truth["alpha_mrad"])
        with suppress(ValueError):  # then the ways that need them are refused
            scan.calibrate_kikuchi().calibrate_rotation(defocus_sign=truth["defocus_sign"])
        yield path.stem, scan, truth


def score(lines: DislocationNetwork | None, truth: dict) -> dict[str, float]:
    """Return the columns of the table for one result."""
    if lines is None:
        return {"depth": 0.0, "flat": 0.0}
    scores = line_scores(lines, truth)
    flat = lines.replaced(points=lines.points * (1, 1, 0))
    return {
        "depth": scores["depth"],
        "flat": line_scores(flat, truth)["depth"],
        **{name: scores[name] for name in ("found", "right", "2sig")},
        "est.": lines.metadata.get_item("Stereo.Reconstruction.estimated_recall") or np.nan,
        "warns": float(DoubtCode.NEARLY_FLAT in doubt_codes_of(lines)),
    }


def print_scores(name: str, paths: list[Path], ways: Sequence[str], each: bool) -> None:
    """Print the mean scores of each way, and how well the warning tells flat results."""
    rows = {
        (way, stem): score(reconstruct(scan, truth, way), truth)
        for stem, scan, truth in calibrated_scans(paths)
        for way in ways
    }
    table = pd.DataFrame(rows).T
    if each:
        print(table.to_string(float_format="{:.2f}".format))
    by_way = table.groupby(level=0, sort=False)
    means = by_way.mean().assign(worst=by_way["depth"].min(), best=by_way["depth"].max())
    print(f"{name}, means of {len(paths)}\n{means.to_string(float_format='{:.2f}'.format)}")
    is_matched = table.index.get_level_values(0).str.contains("matched|scm")
    for label, results in (("By default", table[~is_matched]), ("Matched", table[is_matched])):
        flat = results["warns"][results["depth"] - results["flat"] < MIN_GAIN].dropna()
        good = results["warns"][results["depth"] > GOOD_DEPTH]
        print(
            f"{label}: of {len(flat)} results that beat flat by less than {MIN_GAIN}, "
            f"{flat.sum():.0f} warn; of {len(good)} above {GOOD_DEPTH}, {good.sum():.0f}.",
            flush=True,
        )


def calibrate(weights: Path, paths: list[Path]) -> None:
    """Fit sigma, the estimates and the thickness, and write them beside the weights."""
    info = read_info(weights, "light_field")
    known = calibration_from_text(json.dumps(info.get("calibration", {})))
    jobs = (
        (partial(reconstruct, scan, truth, way), scan, truth)
        for _, scan, truth in calibrated_scans(paths)
        for way in SEGMENT_WAYS
    )
    calibration = asdict(fitted_to_results(jobs, (), known, WITHIN_TWO_SIGMA))
    # The other numbers are those of the refinement, which reads whole scans.
    fitted = {name: value for name, value in calibration.items() if name in TRACING_NUMBERS}
    fitted["sigma_scale"] = round(SIGMA_FACTOR * fitted["sigma_scale"], 2)
    write_file(
        weights.with_suffix(".json"), json.dumps(info | {"calibration": fitted}, indent=1) + "\n"
    )
    for name, value in fitted.items():
        print(f"{name} = {value}")


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("halves", nargs="*", default=["frozen"], help="or calibrate")
    parser.add_argument("--scenes", type=int, help="take only the first scans")
    parser.add_argument("--ways", nargs="+", default=WAYS, help="such as 3x4 or band-matched")
    parser.add_argument("--each", action="store_true", help="print a row for each result")
    parser.add_argument("--weights", default=segment_cores.DEFAULT_WEIGHTS, help="for segments")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where scans are kept")
    parser.add_argument("--recorded", type=Path, help="score the scans in this folder")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")

    def paths_of(half: str) -> list[Path]:
        return scan_paths(half, options.folder, options.scenes or N_SCANS.get(half))

    with mock.patch.object(segment_cores, "DEFAULT_WEIGHTS", options.weights):
        if options.recorded:
            paths = sorted(options.recorded.glob("*.json"))
            print_scores(options.recorded.name, paths, options.ways, options.each)
        elif options.halves == ["calibrate"]:
            calibrate(file_of(options.weights, "light_field"), paths_of("development"))
        else:
            for half in options.halves:
                print_scores(half, paths_of(half), options.ways, options.each)


if __name__ == "__main__":
    main()
