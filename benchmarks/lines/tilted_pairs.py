"""The chain of a tilted pair on whole fields, at stereo angles from 3 to 17 degrees.

    python -m benchmarks lines tilted-pairs [--fields N] [--angles 3 6 10 17] [--ways WAY ...]

The fields are those of `fields.ground`, tilted about one g, whose direction is arbitrary. Settings
were chosen on them. The ways are the chain with its defaults, given the tilt `axis` or `blind`, and
three that are given the axis and forced: aligned by `features` and matched, aligned by lines and
`matched`, or aligned by lines and `traced`. `depth` is the fraction of the visible length in both
images that is found within 0.12 of the thickness, and `flat` the same after the result is laid on
its best plane. The other figures are those of `fields.scores`.
"""

from __future__ import annotations

import argparse
import time
import warnings
from collections import defaultdict
from functools import cache
from pathlib import Path
from unittest.mock import patch

import hyperspy.api as hs
import numpy as np

from benchmarks.fields.ground import FOLDER, Plan, load_field, simulate_field
from benchmarks.fields.scores import NOTHING, score_points
from benchmarks.scans.image_ground import save_area
from hyperspy_stereo import DislocationMap, DislocationNetwork, StereoPair
from hyperspy_stereo.engines.multiview import stereo_pair
from hyperspy_stereo.geometry.affine import apply_affine
from hyperspy_stereo.registration import views
from hyperspy_stereo.registration.by_texture import angle_between_axes
from hyperspy_stereo.runtime.doubt_records import warnings_of

FIRST_SEED = 115_400
N_FIELDS = 8
FIRST_TILT_DEG = -8.0  # from the zone axis
ANGLES_DEG = (0, 3, 6, 10, 17)  # of each image from the first one
MIN_VISIBLE_G_DOT_B = 0.1
NEVER, ALWAYS = 90.0, 0.0
# The stereo angles from which a pair is aligned by its lines, and from which it is traced.
DEFAULTS = views.MIN_WIDE_ANGLE_DEG, stereo_pair.MIN_TRACED_ANGLE_DEG
WAYS = {
    "features": (NEVER, NEVER),
    "matched": (ALWAYS, NEVER),
    "traced": (ALWAYS, ALWAYS),
    "axis": DEFAULTS,
    "blind": DEFAULTS,
}
COLUMNS = ("depth", "flat", "right", "2sig", "axis error", "warns")


def field_path(number: int) -> Path:
    """Return the file of the truth of a field, which is simulated if it is missing."""
    plan = Plan.of_field(number)._replace(tilts=tuple(FIRST_TILT_DEG + np.array(ANGLES_DEG)))
    path = FOLDER / "development-pairs" / f"{number:02d}_{plan.mode}.json"
    if not path.exists():
        save_area(path, *simulate_field(FIRST_SEED + number, plan))
    return path


@cache
def load_pair(number: int, angle: int) -> tuple[StereoPair, float, list[dict], bool]:
    """Return a pair, its tilt axis, the truths of its images, and whether the first one is left."""
    chosen = 0, ANGLES_DEG.index(angle)
    images, _, truths = load_field(field_path(number), chosen)
    truths = [truths[index] for index in chosen]
    visible = [line for line in truths[0]["lines"] if abs(line["g_dot_b"]) > MIN_VISIBLE_G_DOT_B]
    truths[0] = truths[0] | {"lines": visible}
    rotation = np.array(truths[1]["series"]["to_a"])[:, :3]
    is_first_left = bool(rotation[0, 2] < 0)
    x, y, _ = -rotation[:, 2] if is_first_left else -rotation[2]
    pair = StereoPair.from_images(*(images if is_first_left else images[::-1]), angle)
    return pair, float(np.degrees(np.arctan2(y, x))), truths, is_first_left


@cache
def detect(number: int, angle: int, min_wide_angle: float, has_axis: bool) -> DislocationMap:
    """Return the map of a pair that is aligned by its lines from some stereo angle on."""
    pair, axis, _, _ = load_pair(number, angle)
    with patch.object(views, "MIN_WIDE_ANGLE_DEG", min_wide_angle):
        return pair.align(axis if has_axis else None).detect_dislocations()


def points_in_image(lines: DislocationNetwork, maps: DislocationMap, view: int) -> np.ndarray:
    """Return the points (n, 3) in nm, in the frame of the left or the right image as given."""
    alignment = maps.metadata.Stereo.Alignment
    to_aligned = alignment.right_to_aligned if view else alignment.left_to_aligned
    to_given = np.linalg.inv(np.vstack([to_aligned, (0, 0, 1)]))[:2]
    pixels = apply_affine(to_given, np.vstack(lines.reproject(lines.incidence[view])))
    tilt = lines.incidence[view, 0] / 1000
    depths = lines.points @ (np.sin(tilt), 0, np.cos(tilt))
    return np.column_stack([lines.pixel_size * pixels, depths])


def score_way(number: int, angle: int, way: str) -> dict[str, float]:
    """Return the `COLUMNS` of one pair; a refusal finds nothing."""
    _, axis, truths, is_first_left = load_pair(number, angle)
    min_wide_angle, min_traced_angle = WAYS[way]
    nothing = NOTHING | {"flat": 0.0, "axis error": np.nan, "warns": 1.0}
    try:
        maps = detect(number, angle, ALWAYS if angle >= min_wide_angle else NEVER, way != "blind")
    except ValueError:
        return nothing
    with patch.object(stereo_pair, "MIN_TRACED_ANGLE_DEG", min_traced_angle):
        lines = maps.reconstruct()
    if lines.n_lines == 0:
        return nothing
    points = points_in_image(lines, maps, 0 if is_first_left else 1)
    plane = np.column_stack([points[:, :2], np.ones(len(points))])
    flat = np.column_stack([points[:, :2], plane @ np.linalg.lstsq(plane, points[:, 2])[0]])
    doubts = "hardly better than", "counterpart", "direction of the tilt axis", "by chance"
    return score_points(points, lines.line_index, truths, lines.sigma) | {
        "flat": score_points(flat, lines.line_index, truths)["depth"],
        "axis error": float(angle_between_axes(maps.metadata.Stereo.Alignment.tilt_axis, axis)),
        "warns": float(any(doubt in text for text in warnings_of(lines) for doubt in doubts)),
    }


def format_row(label: str, rows: list[dict[str, float]]) -> str:
    """Return the means of some scores."""
    means = (f"{name} {np.nanmean([row[name] for row in rows]):.2f}" for name in COLUMNS)
    return f"{label:28s}{'  '.join(means)}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--fields", type=int, default=N_FIELDS)
    parser.add_argument("--angles", type=int, nargs="+", choices=ANGLES_DEG[1:], default=[17])
    parser.add_argument("--ways", nargs="+", choices=list(WAYS), default=["axis", "blind"])
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    for angle in options.angles:
        by_way = defaultdict(list)
        for number in range(options.fields):
            for way in options.ways:
                start = time.process_time()
                by_way[way].append(score_way(number, angle, way))
                row = format_row(f"{field_path(number).stem} {angle}° {way}", by_way[way][-1:])
                print(f"{row}  {time.process_time() - start:.0f} s", flush=True)
        for way, rows in by_way.items():
            print(format_row(f"mean {angle}° {way}", rows))


if __name__ == "__main__":
    main()
