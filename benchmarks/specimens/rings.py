"""Fit the weights of `engines/multiview/specimen/ring_evidence.py`: loop or particle.

    python -m benchmarks specimens rings [--specimens N]

A ring is a loop if its centre is near that of a true one in the first image. Only development
specimens with loops, precipitates or ion damage are used.
"""

from __future__ import annotations

import argparse
import json
import warnings
from pathlib import Path

import numpy as np
from scipy.spatial import cKDTree
from sklearn.linear_model import LogisticRegression

from benchmarks.fields.calibration import reconstruct_field
from benchmarks.scans.series_scores import is_shared
from benchmarks.specimens.ground import KINDS, plan_specimen, specimen_path
from hyperspy_stereo.engines.multiview.cameras import beam_directions, project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.notes.orienting import Orientations
from hyperspy_stereo.engines.multiview.specimen.habits import Habits
from hyperspy_stereo.engines.multiview.specimen.ring_evidence import Cues, measure_cues
from hyperspy_stereo.engines.multiview.specimen.rings import fit_rings
from hyperspy_stereo.engines.multiview.specimen.survey import read_views

N_SPECIMENS = 40
FEATURES = {"loops", "precipitates", "damage"}
MIN_DISTANCE_NM = 6.0
DISTANCE_RADII = 0.5
PRIOR_VARIANCE = 0.3  # of the weight of a cue that has a variance of 1


def label_rings(geometry: Geometry, noted: Orientations, path: Path) -> tuple[np.ndarray, ...]:
    """Return the cues (n, cues) of the rings in the first image, and which of them are loops."""
    truths = json.loads(path.read_text(encoding="utf-8"))["truths"]
    placed = noted.select(geometry.notes_of)
    habits = Habits.of_crystal(placed.foils, placed.crystal_to_foil)
    features = read_views(geometry, None)
    rings = fit_rings(geometry, [each.loops for each in features], habits)
    if not rings:
        return np.zeros((0, len(Cues._fields))), np.zeros(0, bool)
    cues = np.transpose(measure_cues(rings, geometry, features, habits.g_azimuths))

    camera = geometry.cameras_nm[0]
    in_foil = geometry.pixel_size * np.array([ring.centre for ring in rings])
    positions = project(camera, in_foil)
    loops = [line["points_nm"] for line in truths[0]["lines"] if line["kind"] == "loop"]
    centres = np.reshape([np.mean(points, axis=0)[:2] for points in loops], (-1, 2))
    radii = geometry.pixel_size * np.array([ring.radius for ring in rings])
    distances, _ = cKDTree(centres).query(positions)
    is_loop = distances < np.maximum(MIN_DISTANCE_NM, DISTANCE_RADII * radii)
    points = np.column_stack([positions, in_foil @ beam_directions(camera)])
    is_known = is_shared(points, truths[:1])
    return cues[is_known], is_loop[is_known]


def fit_weights(cues: np.ndarray, is_loop: np.ndarray) -> tuple[np.ndarray, float]:
    """Return the weights and the offset of a regression in which both kinds count alike."""
    scales = cues.std(axis=0)
    model = LogisticRegression(C=PRIOR_VARIANCE, class_weight="balanced")
    model.fit(cues / scales, is_loop)
    return model.coef_[0] / scales, float(model.intercept_[0])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--specimens", type=int, default=N_SPECIMENS)
    warnings.simplefilter("ignore")
    labelled = []
    for number in range(parser.parse_args().specimens):
        if FEATURES & set(KINDS[plan_specimen(number)[0]].features):
            path = specimen_path("development", number)
            geometry, noted, _ = reconstruct_field(path, tuple(range(8)))
            if geometry.images[0] == 0:  # the truth is in the frame of that image
                labelled.append(label_rings(geometry, noted, path))
    weights, offset = fit_weights(*map(np.concatenate, zip(*labelled, strict=True)))
    print(f"CUE_WEIGHTS = np.array({weights.round(1).tolist()})\nOFFSET = {offset:.1f}")


if __name__ == "__main__":
    main()
