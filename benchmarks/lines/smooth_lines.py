"""What the fit to the images and the smooth curve each add to the matched lines of a pair.

    python -m benchmarks lines smooth-lines [--scenes 12] [--folder CACHE]
    python -m benchmarks lines smooth-lines --recorded FOLDER

The simulated pairs are those of `joint-fit`, on which nothing was chosen. Their `recall` is the
fraction of the matched points on true lines that are kept, and lie within 0.12 of the thickness.
FOLDER contains the three measured pairs. Their `wobble` is the disparity that goes to and fro along
the lines, in px for each 100 px of line; `kept` is the fraction of the detected length.
"""

from __future__ import annotations

import argparse
import warnings
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from unittest.mock import patch

import hyperspy.api as hs
import numpy as np

from benchmarks.lines.real_pairs import ANGLE, TILTED_ANGLE, read
from benchmarks.lines.scenes import PROBES, TEST, kept, probe, recorded
from benchmarks.lines.tables import GROSS, within
from benchmarks.lines.truth import errors_along, follows_truth
from hyperspy_stereo import DislocationMap, DislocationNetwork, StereoPair
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.matching import reconstruction

CURVE_STEPS = "cut_at_jumps", "drop_lines_along_parallax", "smooth_depths"
SKIPPED_STEPS = {
    "matched": (*CURVE_STEPS, "_fit"),
    "curve": ("_fit",),
    "fit": CURVE_STEPS,
    "default": (),
}
SIDE_PX, N_INCIDENCES = 192, 8


def reconstruct_each_way(maps: DislocationMap) -> dict[str, DislocationNetwork]:
    """Return the lines of a map with and without the fit and the curve."""
    results = {}
    for way, steps in SKIPPED_STEPS.items():
        with ExitStack() as patches:
            for step in steps:
                patches.enter_context(patch.object(reconstruction, step, lambda lines, *_: lines))
            results[way] = maps.reconstruct()
    return results


def score_scene(pair: StereoPair, truth: list, pixel_size: float, thickness: float) -> np.ndarray:
    """Return the recall, the median error in px and the coverage of each way, (ways, 3)."""
    rows = []
    for lines in reconstruct_each_way(pair.detect_dislocations("unet")).values():
        errors = errors_along(lines, truth, pixel_size)
        is_scored = follows_truth(lines, truth, pixel_size) & np.isfinite(errors)
        per_depth = lines.view_geometry.disparity_per_depth
        in_px = np.abs(errors[is_scored]) / pixel_size * per_depth
        sigma = lines.sigma[is_scored] / lines.pixel_size * per_depth
        n_right = np.sum(np.abs(errors[is_scored]) < GROSS * thickness)
        rows.append((is_scored.sum(), n_right, np.median(in_px), within(in_px, sigma)))
    table = np.array(rows)
    return np.column_stack([table[:, 1] / table[0, 0], table[:, 2:]])


def print_simulated(n_scenes: int, folder: Path | None) -> None:
    makers = {
        "tilted": lambda n: recorded(n, TEST, True, SIDE_PX, N_INCIDENCES),
        "exposure": lambda n: recorded(n, TEST, False, SIDE_PX, N_INCIDENCES),
        "probes": lambda n: probe(n, PROBES),
    }
    for kind, make in makers.items():
        scores = []
        for number in range(n_scenes):
            path = None if folder is None else folder / f"{kind}{number}"
            _, (pair, _), truth, pixel_size, _, thickness = kept(path, partial(make, number))
            scores.append(score_scene(pair, truth, pixel_size, thickness))
        means = np.nanmean(scores, axis=0)
        for way, (recall, error, coverage) in zip(SKIPPED_STEPS, means, strict=True):
            figures = f"recall {recall:.2f}  median error {error:.2f}  covered {coverage:.2f}"
            print(f"{f'{kind}, {way}':20s}{figures}", flush=True)


def describe_course(lines: DislocationNetwork) -> str:
    """Return how smooth the depths of some lines are, and how much of the detection they keep."""
    per_length = lines.view_geometry.disparity_per_depth / lines.pixel_size
    steps = [np.diff(per_length * line[:, 2]) for line in lines.lines]
    to_and_fro = sum(np.abs(each).sum() - abs(each.sum()) for each in steps)
    length = sum(arc_length(line)[-1] for line in lines.reproject(lines.incidence[0]))
    jump = np.abs(np.concatenate(steps)).max()
    shares = lines.rejected.set_index("reason").share
    fraction = shares["kept"] / (1 - shares.get("boundary", 0))
    return f"wobble {100 * to_and_fro / length:.2f}  largest step {jump:.1f}  kept {fraction:.2f}"


def print_measured(folder: Path) -> None:
    for name in ("annotated", "lamellae", "tilted"):
        images = (read(folder / f"real_pair_{name}" / f"{side}.png") for side in ("left", "right"))
        pair = StereoPair.from_images(*images, TILTED_ANGLE if name == "tilted" else ANGLE)
        maps = (pair.align() if name == "tilted" else pair).detect_dislocations()
        for way, lines in reconstruct_each_way(maps).items():
            print(f"{f'{name}, {way}':20s}{describe_course(lines)}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--scenes", type=int, default=12, help="of each kind")
    parser.add_argument("--folder", type=Path, help="where simulated scenes are kept")
    parser.add_argument("--recorded", type=Path, help="the folder of the measured pairs")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    if options.recorded is None:
        print_simulated(options.scenes, options.folder)
    else:
        print_measured(options.recorded)


if __name__ == "__main__":
    main()
