"""Whether the density of one image is right within its stated error.

    python -m benchmarks detection density FOLDER ... [--part test]

The FOLDERs contain the pictures that `traced/` has labels for. The truth is the projected length
of the traced lines, or of the simulated ones with g·b ≠ 0. The constants of the error were chosen
on the part "validation", which has other seeds and other pictures than the part "test".
"covered" counts the images whose truth is within two sigma: of the whole error, and of the error
of the length alone. "growth" is the whole error over that of counting each piece of line.
"""

from __future__ import annotations

import argparse
import warnings
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import hyperspy.api as hs
import numpy as np

from benchmarks.detection.labelled_lines import sample_line
from benchmarks.detection.traced_pictures import list_traced, read_picture
from hyperspy_stereo import Micrograph, datasets
from hyperspy_stereo.signals.results.projected import ProjectedLines

FIRST_SEEDS = {"validation": 7_500_000, "test": 7_510_000}
DENSITIES = {"sparse": 7e13, "dense": 3e14, "crowded": 8e14}  # 1/m²
MODES = ("BF-TEM", "BF-TEM", "ADF-STEM", "WB-TEM")
MATERIALS = {
    "Ni": ((0, 1, 1), (1, 1, -1)),
    "Fe": ((0, 0, 1), (1, 1, 0)),
    "Al": ((0, 0, 1), (2, 2, 0)),
}
N_FOILS = 12  # of each density
SIDE_PX, THICKNESS_NM = 224, 120.0


class Case(NamedTuple):
    """An image, the mask of the part to measure, and points (n, 2) on its lines, 1 px apart."""

    image: np.ndarray
    roi: np.ndarray
    points: np.ndarray


def simulate_cases(density: float, first_seed: int) -> Iterator[Case]:
    for number in range(N_FOILS):
        material = list(MATERIALS)[number % len(MATERIALS)]
        mode = MODES[number % len(MODES)]
        step = 1.5 if mode == "WB-TEM" else 2.5
        images, _, truth = datasets.simulate_image_trial(
            material,
            THICKNESS_NM,
            step=step,
            dose=2000,
            converged=False,
            mode=mode,
            reflections=[MATERIALS[material]],
            density=density,
            scan_shape=(SIDE_PX, SIDE_PX),
            seed=first_seed + number,
        )
        visible = [line for line, shows in zip(truth.lines, truth.is_visible, strict=True) if shows]
        points = np.vstack(
            [np.zeros((0, 2)), *(sample_line(each[:, :2] / step) for each in visible)]
        )
        yield Case(images[0].data, np.ones((SIDE_PX, SIDE_PX), bool), points)


def read_cases(part: str, folders: Sequence[Path]) -> Iterator[Case]:
    for traced in list_traced(part):
        points = np.vstack([sample_line(line) for line in traced.shapes["dislocation"]])
        yield Case(read_picture(traced.name, folders), ~traced.draw(traced.shape)[1], points)


def measure_case(case: Case) -> tuple[ProjectedLines, float]:
    """Return the result of the plain call, and the true length in its valid area; a px is 1 nm."""
    maps = Micrograph(case.image, pixel_size="1 nm").detect_dislocations()
    result = maps.measure(THICKNESS_NM, roi=case.roi)
    is_valid = case.roi & (maps.attached("removed")[0] != 1)
    x, y = np.rint(case.points).astype(int).T
    is_inside = (x >= 0) & (x < is_valid.shape[1]) & (y >= 0) & (y < is_valid.shape[0])
    return result, float(is_valid[y[is_inside], x[is_inside]].sum())


def summarise(name: str, measured: Sequence[tuple[ProjectedLines, float]]) -> None:
    rows = []
    for result, true in measured:
        if np.isnan(result.density):
            continue
        length = result.total_length + result.hidden_length
        sigma = result.density_error / result._density_per_length()
        rows.append(
            [
                result.total_length / (true or np.nan),
                length / (true or np.nan),
                sigma / (length or np.nan),
                sigma / (np.linalg.norm(result.line_lengths) or np.nan),
                abs(length - true) <= 2 * sigma,
                abs(length - true) <= 2 * result.length_error,
            ]
        )
    traced, corrected, error, growth = np.nanmedian(rows, axis=0)[:4]
    n_covered, n_by_length = np.sum(rows, axis=0)[4:]
    print(
        f"{name}: traced {traced:.2f} of the truth, corrected {corrected:.2f}, error {error:.2f}, "
        f"growth {growth:.2f}; covered {n_covered:.0f} and {n_by_length:.0f} of {len(rows)}, "
        f"withheld {len(measured) - len(rows)}",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folders", type=Path, nargs="+")
    parser.add_argument("--part", choices=list(FIRST_SEEDS), default="test")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    summarise("measured", list(map(measure_case, read_cases(options.part, options.folders))))
    for number, (name, density) in enumerate(DENSITIES.items()):
        cases = simulate_cases(density, FIRST_SEEDS[options.part] + number * N_FOILS)
        summarise(name, list(map(measure_case, cases)))


if __name__ == "__main__":
    main()
