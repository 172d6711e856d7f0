"""Whether the density of one image is right within its stated error.

    python -m benchmarks detection density FOLDER ... [--part test] [--ordinary FOLDER]

The FOLDERs contain the pictures that `traced/` has labels for; "ordinary" has pictures beside their
own labels. The truth is the projected length of the traced lines, or of the simulated ones with
g·b ≠ 0. "covered" counts the images whose truth is within two sigma: of the whole error, and of the
error of the length alone. "growth" is the whole error over that of counting each piece of line.

"common" is the root of the correlation between the images in their deviations from the truth, which
are in sigmas of the unchecked length, up to three. Five marks of a simulated user "leave" a
fraction of the root mean square of these deviations.
"""

from __future__ import annotations

import argparse
import warnings
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import hyperspy.api as hs
import numpy as np
from scipy.spatial import KDTree

from benchmarks.detection.labelled_lines import MAX_DISTANCE_PX, sample_line
from benchmarks.detection.marks import mark_worst_line
from benchmarks.detection.traced_pictures import Traced, list_traced, read_picture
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
MAX_SIGMAS = 3.0  # so that one failed image does not decide a mean
N_MARKS = 5


class Case(NamedTuple):
    """An image, the mask of the part to measure, and points (n, 2) on its lines, 1 px apart."""

    image: np.ndarray
    roi: np.ndarray
    points: np.ndarray


class Outcome(NamedTuple):
    """The result of the plain call and that after a check, and the true length; a px is 1 nm."""

    plain: ProjectedLines
    checked: ProjectedLines | None
    true_length: float

    def deviate(self, result: ProjectedLines) -> float:
        """Return by how many sigmas of the unchecked length a result is too long."""
        excess = result.total_length + result.hidden_length - self.true_length
        return float(np.clip(excess / self.plain.length_error, -MAX_SIGMAS, MAX_SIGMAS))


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


def read_cases(labels: Sequence[Traced], folders: Sequence[Path]) -> Iterator[Case]:
    for traced in labels:
        points = np.vstack([sample_line(line) for line in traced.shapes["dislocation"]])
        roi = ~traced.draw(traced.shape)[1]
        yield Case(read_picture(traced.name, folders), roi, points)


def measure_case(case: Case, is_checked: bool = False) -> Outcome:
    maps = Micrograph(case.image, pixel_size="1 nm").detect_dislocations()
    editor = maps.edit(thickness=THICKNESS_NM, roi=case.roi)
    plain, is_valid = editor.lines, editor._state.area.is_valid
    x, y = np.rint(case.points).astype(int).T
    is_inside = (x >= 0) & (x < is_valid.shape[1]) & (y >= 0) & (y < is_valid.shape[0])
    true_length = float(is_valid[y[is_inside], x[is_inside]].sum())
    if not is_checked:
        return Outcome(plain, None, true_length)
    detected = editor._state.detected
    distances = KDTree(case.points).query(detected.points)[0]
    is_true = distances <= MAX_DISTANCE_PX * detected.working_pixel
    for _ in range(N_MARKS):
        mark_worst_line(editor, np.where(is_true, -1.0, 1.0))
    return Outcome(plain, editor.confirm().lines, true_length)


def summarise_check(name: str, outcomes: Sequence[Outcome]) -> None:
    deviations, n_covered, n_checked = [], 0, 0
    for outcome in outcomes:
        if (checked := outcome.checked) is None:
            continue
        deviations.append([outcome.deviate(outcome.plain), outcome.deviate(checked)])
        excess = checked.total_length + checked.hidden_length - outcome.true_length
        n_covered += abs(excess) <= 2 * checked.density_error / checked._density_per_length()
        n_checked += 1
    before, after = np.sqrt(np.nanmean(np.square(deviations), axis=0))
    print(f"{name}: leave {after / before:.2f}; covered {n_covered} of {n_checked}")


def measure_common_fraction(outcomes: Sequence[Outcome]) -> float:
    deviations = np.array([outcome.deviate(outcome.plain) for outcome in outcomes])
    deviations = deviations[np.isfinite(deviations)]
    squares = deviations @ deviations
    correlation = (deviations.sum() ** 2 - squares) / (len(deviations) - 1) / squares
    return float(np.sqrt(max(correlation, 0)))


def summarise(name: str, measured: Sequence[Outcome]) -> None:
    rows = []
    for result, _, true in measured:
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
        f"withheld {len(measured) - len(rows)}; common {measure_common_fraction(measured):.2f}",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folders", type=Path, nargs="+")
    parser.add_argument("--part", choices=list(FIRST_SEEDS), default="test")
    parser.add_argument("--ordinary", type=Path)
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    measured = {"measured": read_cases(list_traced(options.part), options.folders)}
    if options.ordinary:
        labels = [Traced.read(path) for path in sorted(options.ordinary.glob("*.json"))]
        measured["ordinary"] = read_cases(labels, [options.ordinary])
    outcomes = []
    for name, cases in measured.items():
        summarise(name, of_kind := [measure_case(case, is_checked=True) for case in cases])
        summarise_check(f"marks on {'hard' if name == 'measured' else 'usual'} ones", of_kind)
        outcomes += of_kind
    summarise_check("marks on all", outcomes)
    for number, (name, density) in enumerate(DENSITIES.items()):
        cases = simulate_cases(density, FIRST_SEEDS[options.part] + number * N_FOILS)
        summarise(name, list(map(measure_case, cases)))


if __name__ == "__main__":
    main()
