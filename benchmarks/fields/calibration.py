"""Fit the probabilities of vectors from visibility: `python -m benchmarks fields calibration`.

The development fields are traced from eight images and from four. Their geometries are kept in
`benchmark_data/field-geometry`; delete that folder after a change to the tracing.

Each reader of profiles learns from two thirds of the fields. The weights of all evidence are fitted
to what it reads in the other third, and the printed scores are those of that third too.
"""

from __future__ import annotations

import json
import pickle
from functools import partial
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy.optimize import minimize
from scipy.special import log_softmax, softmax

from benchmarks.fields.ground import FOLDER, field_paths, load_field
from benchmarks.fields.reader_training import draw_examples, train_reader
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
from hyperspy_stereo.engines.multiview.cameras import beam_directions, project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.junctions.joining import join_lines
from hyperspy_stereo.engines.multiview.notes.orienting import Orientations, orient_images
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.reconstruction import PlacementError, reconstruct_geometry
from hyperspy_stereo.engines.multiview.visibility.arrangement import reverse_sense
from hyperspy_stereo.engines.multiview.visibility.candidates import tabulate_indices
from hyperspy_stereo.engines.multiview.visibility.evidence import (
    CALIBRATION_FILE,
    CUES,
    FEATURES,
    SOURCES,
    TERMS,
    Calibration,
    ContrastLaw,
    Evidence,
    MeasuredField,
    weigh_cues,
)
from hyperspy_stereo.engines.multiview.visibility.naming import name_vectors
from hyperspy_stereo.engines.multiview.visibility.reader import READER_FILE, Reader
from hyperspy_stereo.engines.multiview.visibility.twins import choose_twin
from hyperspy_stereo.lines.series.open_signs import MIN_PROBABILITY, MIN_SIGNED_PROBABILITY
from hyperspy_stereo.series.reading.images import read_images
from hyperspy_stereo.series.request import OperatorNotes

RECORDS = tuple(range(8)), (0, 1, 2, 6)
N_FIELDS = 15  # three of each mode
N_FOLDS = 3  # each has one field of each mode
N_ROUNDS = 3
N_LAW_STEPS = 9
CUE_DAMPING = 0.1  # against the Brier score
START_SIGMA = 0.15  # of each feature
MAX_MISORIENTATION_DEG = 10.0  # beyond it the notes have led to another indexing
MIN_RIGHT_POINTS = 0.5  # fraction; a field with fewer was misplaced, and teaches nothing


class Case(NamedTuple):
    """A traced field with its `points` and candidates `uvw` as the truth has them.

    `is_true` (K, N) marks the true candidate of each point. The `readers` have not seen it.
    """

    field: MeasuredField
    truths: list[dict]
    scores: dict[str, float]
    points: np.ndarray
    uvw: np.ndarray
    is_true: np.ndarray
    readers: tuple[Reader, ...] = ()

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
    recorded = read_images(signals, material, OperatorNotes(**given))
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


def join_field(geometry: Geometry, foils: list, modes: list[str], to_foil: np.ndarray) -> tuple:
    """Return a traced field with its lines joined at junctions, under the present calibration."""
    name = partial(name_vectors, foils=foils, modes=modes, crystal_to_foil=to_foil)
    return join_lines(geometry, name).geometry, foils, modes, to_foil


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
    for _ in range(N_LAW_STEPS):
        laws = [law.adapt(each, is_true, law.weigh(each)[1]) for each, is_true in labelled]
        law = ContrastLaw(*(np.vstack(part).mean(0)[None] for part in zip(*laws, strict=True)))
    return law


def fit_weights(labelled: list[tuple[Evidence, np.ndarray]], start: Calibration) -> Calibration:
    """Return the weights under which the right candidates are likeliest."""

    def cost_and_gradient(weights: np.ndarray) -> tuple[float, np.ndarray]:
        cost = weights @ weights / 2
        gradient = weights.copy()
        for (sources, _), is_right in labelled:
            log_probability = log_softmax(sources @ weights, axis=1)
            cost -= log_probability[is_right].sum()
            excess = np.exp(log_probability) * is_right.any(axis=1, keepdims=True) - is_right
            gradient += np.tensordot(excess, sources)
        return cost, gradient

    source_weights = minimize(cost_and_gradient, start.source_weights, jac=True).x
    cues = np.vstack([evidence.cues for evidence, _ in labelled])
    stated, outcomes = [], []
    for (sources, _), is_right in labelled:
        either = np.add(*np.split(softmax(sources @ source_weights, axis=1), 2, axis=1))
        stated.append(either.max(axis=1))
        outcomes.append((is_right | reverse_sense(is_right))[range(len(either)), either.argmax(1)])

    def cost_of_cues(weights: np.ndarray) -> float:
        probability = np.concatenate(stated) * weigh_cues(cues, weights)
        return CUE_DAMPING * weights @ weights + np.sum((probability - np.hstack(outcomes)) ** 2)

    cue_weights = minimize(cost_of_cues, start.cue_weights).x
    return start._replace(source_weights=source_weights, cue_weights=cue_weights)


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
            sources, cues = case.field.weigh(each, calibration, case.readers)
            kept = case.is_counted(each)
            labelled.append((Evidence(sources[kept], cues[kept]), case.label(each)[kept]))
        calibration = fit_weights(labelled, calibration)
        weights = calibration.source_weights, calibration.cue_weights
    return calibration


def score_case(case: Case, calibration: Calibration) -> dict:
    """Return the scores of a field, with the stated probability and the outcome of each ±b."""
    segments = case.field.cut(calibration)
    signed = case.field.weigh(segments, calibration, case.readers).combine(calibration)
    either = signed + reverse_sense(signed)
    scores = dict(case.scores)
    kinds = ("either", either, MIN_PROBABILITY), ("signed", signed, MIN_SIGNED_PROBABILITY)
    for kind, probability, threshold in kinds:
        uvw = case.uvw[probability.argmax(axis=1)]
        uvw[probability.max(axis=1) < threshold] = np.nan
        scores |= count_vectors(case.points, segments.line, uvw[segments.line], case.truths, kind)
    labels = case.label(segments)
    is_right = (labels | reverse_sense(labels))[np.arange(len(either)), either.argmax(axis=1)]
    verdicts = np.column_stack([either.max(axis=1), is_right])[case.is_counted(segments)]
    return scores | {"verdicts": verdicts}


def save_calibration(calibration: Calibration) -> None:
    """Write the file of the package."""
    rows = [f' "{name}": {each.round(5).tolist()}' for name, each in calibration._asdict().items()]
    CALIBRATION_FILE.write_text("{\n" + ",\n".join(rows) + "\n}\n", encoding="utf-8")


def save_readers(readers: list[Reader]) -> None:
    """Write the file of the package."""
    rows = [
        json.dumps([layer.astype(float).round(3).tolist() for layer in each]) for each in readers
    ]
    READER_FILE.write_text("[\n" + ",\n".join(rows) + "\n]\n", encoding="utf-8")


def prepare_cases() -> tuple[dict[tuple, list[Case]], list[Reader]]:
    """Return the cases of each record, and the readers that were trained on them."""
    prepared, examples = [], []
    for number, path in enumerate(field_paths("development", N_FIELDS)):
        truths = json.loads(path.read_text(encoding="utf-8"))["truths"]
        fold = number * N_FOLDS // N_FIELDS
        for chosen in RECORDS:
            try:
                traced = trace_field(path, chosen)
            except PlacementError:
                print(f"{path.stem} is left out: its {len(chosen)} images cannot be placed.")
                continue
            case = prepare_case(traced, truths)
            prepared.append((fold, chosen, prepare_case(join_field(*traced), truths)))
            examples += [(fold, each) for each in draw_examples(traced, case.field, case.is_true)]
    readers = [
        train_reader([each for fold, each in examples if fold != left_out])
        for left_out in range(N_FOLDS)
    ]
    cases: dict[tuple, list[Case]] = {chosen: [] for chosen in RECORDS}
    for fold, chosen, case in prepared:
        cases[chosen].append(case._replace(readers=(readers[fold],)))
    return cases, readers


def main() -> None:
    cases, readers = prepare_cases()
    calibration = calibrate([case for of_record in cases.values() for case in of_record])
    save_readers(readers)
    save_calibration(calibration)
    for chosen, of_record in cases.items():
        rows = [score_case(case, calibration) for case in of_record]
        print(format_row(f"{len(chosen)} images", rows))
        print(describe_verdicts("±b", np.vstack([row["verdicts"] for row in rows])))


if __name__ == "__main__":
    main()
