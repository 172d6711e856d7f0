"""Segments whose rotation and order are not known, beside those with their true geometry.

    python -m benchmarks scans segment-geometry [HALF ...] [--ways ...] [--without-band]
    python -m benchmarks scans segment-geometry --recorded FOLDER

The segments are those of the study few-views. Their sectors are shuffled, alike in all rings; half
of the detectors list their rings from the outside; and only the side of the focus is given.

true      `depth` with the true geometry, which is not checked
found     the same for the shuffled images
near      fraction of the results that are at most 0.05 worse than with the true geometry
silent    fraction that is worse by over 0.15, without a doubt of rotation, mirror or flatness
changed   fraction of the true geometries that the check changes
control   `near` for the true geometry once it is rotated by 2°, which no operator would notice
"""

from __future__ import annotations

import argparse
import warnings
import zlib
from contextlib import suppress
from pathlib import Path

import hyperspy.api as hs
import numpy as np
import pandas as pd

from benchmarks.scans.few_views import sum_segments
from benchmarks.scans.line_scores import line_scores
from benchmarks.scans.proving_ground import FOLDER, load_scan, scan_paths
from hyperspy_stereo import StereoPair
from hyperspy_stereo.lines.summary import DOUBTS_OF_DEPTHS
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.scan.segments.correction import Source
from hyperspy_stereo.signals.steps.few_views import segment_geometry
from hyperspy_stereo.signals.steps.few_views.apertures import read_sectors
from hyperspy_stereo.signals.steps.few_views.segment_geometry import check_for_lines
from hyperspy_stereo.signals.steps.segments import stated_kikuchi_azimuth

WAYS = "2x8", "4x4-faulty", "1x4"
N_SCANS = {"frozen": 16, "frozen-near-focus": 6, "development": 14, "development-near-focus": 4}
MAX_NEAR_LOSS, MIN_BAD_LOSS = 0.05, 0.15
CONTROL_ROTATION_DEG = 2.0


def shuffle(views: StereoPair, truth: dict, way: str, has_band: bool) -> StereoPair:
    """Return the images of some segments in a random order, without their azimuths."""
    rng = np.random.default_rng(zlib.crc32(f"{truth['alpha_mrad']} {way}".encode()))
    n_rings, n_sectors = int(way[0]), int(way[2])
    by_ring = views.data.reshape(n_rings, n_sectors, *views.data.shape[1:])
    images = by_ring[:: rng.choice([1, -1])][:, rng.permutation(n_sectors)]
    radii = truth["alpha_mrad"] * read_sectors(views)[:, 2:]
    shuffled = StereoPair.from_segments(
        images.reshape(views.data.shape),
        pixel_size=truth["step_nm"],
        units="nm",
        rings=n_rings,
        sectors=n_sectors,
        convergence_angle=truth["alpha_mrad"],
        inner=max(radii.min(), 0),
        outer=radii.max(),
        kikuchi=stated_kikuchi_azimuth(views) if has_band else None,
        defocus_sign=truth["defocus_sign"],
    )
    shuffled.metadata.set_item(BEAM_ENERGY, truth["setup"]["kv"])
    return shuffled


def rotate_detector(views: StereoPair, angle: float) -> StereoPair:
    """Return the same images with a rotated detector, which is not checked."""
    rotated = segment_geometry._rearranged(views, np.arange(views.n_views), angle, Source.GIVEN)
    del rotated.metadata.Stereo.SegmentGeometry
    return rotated


def score(views: StereoPair, truth: dict) -> tuple[float, bool]:
    """Return the length at its depth, and whether the result doubts its depths or is refused."""
    with suppress(ValueError):
        lines = views.detect_dislocations().reconstruct()
        is_doubted = bool(doubt_codes_of(lines) & DOUBTS_OF_DEPTHS.keys()) or lines.n_lines == 0
        return line_scores(lines, truth)["depth"], is_doubted
    return 0.0, True


def compare(views: StereoPair, truth: dict, way: str, has_band: bool) -> dict[str, float]:
    """Return the columns of the table for the segments of one scan."""
    source = check_for_lines(views).metadata.Stereo.SegmentGeometry.source
    del views.metadata.Stereo.SegmentGeometry
    true, _ = score(views, truth)
    found, is_doubted = score(shuffle(views, truth, way, has_band), truth)
    control, _ = score(rotate_detector(views, CONTROL_ROTATION_DEG), truth)
    return {
        "true": true,
        "found": found,
        "near": true - found <= MAX_NEAR_LOSS,
        "silent": true - found > MIN_BAD_LOSS and not is_doubted,
        "changed": source == Source.CORRECTED,
        "control": true - control <= MAX_NEAR_LOSS,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("halves", nargs="*", default=["frozen", "frozen-near-focus"])
    parser.add_argument("--ways", nargs="+", default=WAYS)
    parser.add_argument("--without-band", action="store_true", help="leave kikuchi out too")
    parser.add_argument("--each", action="store_true", help="print a row for each result")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where scans are kept")
    parser.add_argument("--recorded", type=Path, help="score the scans in this folder")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")

    if options.recorded:
        paths = sorted(options.recorded.glob("*.json"))
    else:
        halves = (scan_paths(half, options.folder, N_SCANS.get(half)) for half in options.halves)
        paths = [path for half in halves for path in half]
    rows = {}
    for path in paths:
        scan, truth = load_scan(path)
        scan.calibrate_disc(truth["alpha_mrad"])
        for way in options.ways:
            views = sum_segments(scan, truth, way)
            rows[way, f"{path.parent.name}/{path.stem}"] = compare(
                views, truth, way, not options.without_band
            )
    table = pd.DataFrame(rows).T.astype(float)
    if options.each:
        print(table.to_string(float_format="{:.2f}".format))
    means = table.groupby(level=0, sort=False).mean()
    means.loc["all"] = table.mean()
    print(f"means of {len(paths)} scans\n{means.to_string(float_format='{:.2f}'.format)}")


if __name__ == "__main__":
    main()
