"""Fit the probabilities of vectors from visibility: `python -m benchmarks fields calibration`.

The development fields are traced from eight images and from four. Their geometries are kept in
`benchmark_data/field-geometry`; delete that folder after a change to the tracing.
"""

from __future__ import annotations

import json
import pickle
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy.optimize import minimize

from benchmarks.fields.ground import FOLDER, field_paths, load_field
from benchmarks.fields.scores import (
    MAX_INDEX_ERROR,
    N_SHARING,
    TruePoints,
    count_vectors,
    format_row,
    score_points,
)
from benchmarks.scans.line_scores import MIN_COVERED
from benchmarks.scans.series_scores import describe_verdicts, is_shared
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.multiview.cameras import beam_directions, project
from hyperspy_stereo.multiview.geometry import Geometry
from hyperspy_stereo.multiview.notes.orienting import Orientations, orient_images
from hyperspy_stereo.multiview.polylines import Polylines
from hyperspy_stereo.multiview.reconstruction import PlacementError, reconstruct_geometry
from hyperspy_stereo.multiview.visibility.arrangement import reverse_sense
from hyperspy_stereo.multiview.visibility.candidates import tabulate_indices
from hyperspy_stereo.multiview.visibility.contrast_law import TERMS, ContrastLaw
from hyperspy_stereo.multiview.visibility.evidence import (
    CALIBRATION_FILE,
    CUES,
    SOURCES,
    Calibration,
    Evidence,
    MeasuredField,
)
from hyperspy_stereo.multiview.visibility.measuring import FEATURES
from hyperspy_stereo.multiview.visibility.naming import MIN_PROBABILITY
from hyperspy_stereo.multiview.visibility.twins import choose_twin
from hyperspy_stereo.signals.series.images.reading import read_images

RECORDS = tuple(range(8)), (0, 1, 2, 6)
N_FIELDS = 10  # two of each mode
N_ROUNDS = 3
START_SIGMA = 0.15  # of each feature
MAX_MISORIENTATION_DEG = 10.0  # beyond it the notes have led to another indexing
MIN_RIGHT_POINTS = 0.6  # fraction; a field with fewer was misplaced, and teaches nothing


class Case(NamedTuple):
    """A traced field with its `points` and candidates `uvw` as the truth has them.

    `is_true` (K, N) marks the true candidate of each point.
    """

    field: MeasuredField
    truths: list[dict]
    scores: dict[str, float]
    points: np.ndarray
    uvw: np.ndarray
    is_true: np.ndarray

    def label(self, segments: Polylines) -> np.ndarray:
        """Return which candidate (M, K) is right for each segment, if any is."""
        fractions = segments.mean(self.is_true).T
        opposite = reverse_sense(fractions)
        return (fractions + opposite >= MIN_COVERED) & (fractions > opposite)

    def is_counted(self, segments: Polylines) -> np.ndarray:
        """Return which segments are mostly in the volume that is scored."""
        return segments.mean(is_shared(self.points, self.truths[:N_SHARING])) > 0.5


def reconstruct_field(path: Path, chosen: tuple[int, ...]) -> tuple[Geometry, Orientations, str]:
    """Return the geometry of some images of a field, their noted orientations, and their mode."""
    signals, given, _ = load_field(path, chosen)
    material = crystal(given.pop("crystal"))
    unset = dict.fromkeys(("convergence_angle", "collection_angle", "roi"))
    recorded = read_images(signals, material, **(unset | given))
    noted = orient_images(recorded.notes, material, recorded.beam_energy)
    geometry = reconstruct_geometry(recorded.images, noted.rotations, noted.groups)
    return geometry, noted, given["mode"]


def trace_field(path: Path, chosen: tuple[int, ...]) -> tuple:
    """Return the arguments of `name_vectors` for some images of a field."""
    stored = FOLDER / "field-geometry" / f"{path.name[:2]}_{len(chosen)}.pickle"
    if not stored.exists():
        geometry, noted, mode = reconstruct_field(path, chosen)
        placed = choose_twin(geometry, noted.select(geometry.notes_of))
        modes = [mode] * len(geometry.views)
        stored.parent.mkdir(exist_ok=True)
        stored.write_bytes(pickle.dumps((geometry, placed.foils, modes, placed.crystal_to_foil)))
    return pickle.loads(stored.read_bytes())


def prepare_case(traced: tuple, truths: list[dict]) -> Case:
    """Measure a traced field, and compare it with its truth."""
    geometry, foils, _, crystal_to_foil = traced
    field = MeasuredField(*traced)
    camera, in_foil = geometry.cameras_nm[0], geometry.pixel_size * field.lines.points
    points = np.column_stack([project(camera, in_foil), in_foil @ beam_directions(camera)])
    scores = score_points(points, field.lines.line, truths)
    points[:, 2] -= scores["offset"]

    material, axes = foils[0].crystal, geometry.rotations[0] @ crystal_to_foil
    setting, scores["misorientation"] = nearest_setting(
        material, axes, np.array(truths[0]["crystal_to_scan"])
    )
    to_true = material.direct @ axes.T @ setting @ np.linalg.inv(material.direct)
    uvw = tabulate_indices(field.candidates) @ to_true
    true_uvw = TruePoints.of(truths).vectors_at(points, field.lines.line)
    is_true = np.abs(uvw[:, None] - true_uvw).max(axis=2) < MAX_INDEX_ERROR
    return Case(field, truths, scores, points, uvw, is_true)


def fit_law(cases: list[Case], segments: list[Polylines], law_index: int) -> ContrastLaw:
    """Return the law of TEM or STEM: the mean of its corrections by fields with known vectors."""
    coefficients = np.zeros((1, len(TERMS), len(FEATURES)))
    coefficients[0, :2] = [[0.4], [1.0]]
    law = ContrastLaw(coefficients, np.tile(START_SIGMA**2 * np.eye(len(FEATURES)), (1, 2, 1, 1)))
    labelled = [
        (case.field.contrasts.average(each), np.add(*np.split(case.label(each).T, 2)))
        for case, each in zip(cases, segments, strict=True)
        if case.field.law_index[0] == law_index
    ]
    for _ in range(3 * N_ROUNDS):
        laws = [law.adapt(each, is_true, law.weigh(each)[1]) for each, is_true in labelled]
        law = ContrastLaw(*(np.vstack(part).mean(0)[None] for part in zip(*laws, strict=True)))
    return law


def fit_weights(labelled: list[tuple[Evidence, np.ndarray]], start: Calibration) -> Calibration:
    """Return the weights under which the right candidates are likeliest."""

    def with_weights(weights: np.ndarray) -> Calibration:
        source_weights, cue_weights = np.split(weights, [len(SOURCES)])
        return start._replace(source_weights=source_weights, cue_weights=cue_weights)

    def cost(weights: np.ndarray) -> float:
        total = 0.1 * weights @ weights
        for evidence, is_right in labelled:
            probability = evidence.combine(with_weights(weights))
            of_none = 1 - probability[~is_right.any(axis=1)].sum(axis=1)
            total -= np.log(np.append(probability[is_right], of_none) + 1e-4).sum()
        return total

    weights = np.append(start.source_weights, start.cue_weights)
    return with_weights(minimize(cost, weights, method="L-BFGS-B", tol=1e-5).x)


def calibrate(cases: list[Case]) -> Calibration:
    """Fit the laws of contrast, cut the lines and fit the weights, in turn."""
    cases = [case for case in cases if case.scores["right"] > MIN_RIGHT_POINTS]
    cases = [case for case in cases if case.scores["misorientation"] < MAX_MISORIENTATION_DEG]
    segments = [case.field.lines for case in cases]
    weights = np.full(len(SOURCES), 0.7), np.zeros(len(CUES))
    for _ in range(N_ROUNDS):
        laws = [fit_law(cases, segments, law_index) for law_index in range(2)]
        calibration = Calibration(*map(np.vstack, zip(*laws, strict=True)), *weights)
        segments = [case.field.cut(calibration) for case in cases]
        labelled = []
        for case, each in zip(cases, segments, strict=True):
            sources, cues = case.field.weigh(each, calibration)
            kept = case.is_counted(each)
            labelled.append((Evidence(sources[kept], cues[kept]), case.label(each)[kept]))
        calibration = fit_weights(labelled, calibration)
        weights = calibration.source_weights, calibration.cue_weights
    return calibration


def score_case(case: Case, calibration: Calibration) -> dict:
    """Return the scores of a field, with the stated probability and the outcome of each ±b."""
    segments = case.field.cut(calibration)
    signed = case.field.weigh(segments, calibration).combine(calibration)
    either = signed + reverse_sense(signed)
    scores = dict(case.scores)
    for kind, probability in (("either", either), ("signed", signed)):
        uvw = case.uvw[probability.argmax(axis=1)]
        uvw[probability.max(axis=1) < MIN_PROBABILITY] = np.nan
        scores |= count_vectors(case.points, segments.line, uvw[segments.line], case.truths, kind)
    labels = case.label(segments)
    is_right = (labels | reverse_sense(labels))[np.arange(len(either)), either.argmax(axis=1)]
    verdicts = np.column_stack([either.max(axis=1), is_right])[case.is_counted(segments)]
    return scores | {"verdicts": verdicts}


def save_calibration(calibration: Calibration) -> None:
    """Write the file of the package."""
    rows = [f' "{name}": {each.round(5).tolist()}' for name, each in calibration._asdict().items()]
    CALIBRATION_FILE.write_text("{\n" + ",\n".join(rows) + "\n}\n", encoding="utf-8")


def main() -> None:
    cases: dict[tuple, list[Case]] = {chosen: [] for chosen in RECORDS}
    for path in field_paths("development", N_FIELDS):
        truths = json.loads(path.read_text(encoding="utf-8"))["truths"]
        for chosen in RECORDS:
            try:
                cases[chosen].append(prepare_case(trace_field(path, chosen), truths))
            except PlacementError:
                print(f"{path.stem} is left out: its {len(chosen)} images cannot be placed.")
    calibration = calibrate([case for of_record in cases.values() for case in of_record])
    save_calibration(calibration)
    for chosen, of_record in cases.items():
        rows = [score_case(case, calibration) for case in of_record]
        print(format_row(f"{len(chosen)} images", rows))
        print(describe_verdicts("±b", np.vstack([row["verdicts"] for row in rows])))


if __name__ == "__main__":
    main()
