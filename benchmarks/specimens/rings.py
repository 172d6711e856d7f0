"""Fit the weights of `engines/multiview/specimen/ring_evidence.py`: loop or particle.

    python -m benchmarks specimens rings [--specimens N]

A ring is a loop if its centre is near that of a true one in the first image. Only development
specimens with loops, precipitates or ion damage are used.
"""

from __future__ import annotations

import argparse
import warnings

import hyperspy.api as hs
import numpy as np
from scipy.spatial import cKDTree
from sklearn.linear_model import LogisticRegression

from benchmarks.fitting import TooFewScenesError, print_fit
from benchmarks.scans.series_scores import is_shared
from benchmarks.specimens.development import N_SPECIMENS, Result, load_specimens
from hyperspy_stereo.engines.multiview.cameras import beam_directions, project
from hyperspy_stereo.engines.multiview.specimen.ring_evidence import (
    CUE_WEIGHTS,
    OFFSET,
    Cues,
    measure_cues,
)
from hyperspy_stereo.engines.multiview.specimen.rings import fit_rings

FEATURES = {"loops", "precipitates", "damage"}
MIN_DISTANCE_NM = 6.0
DISTANCE_RADII = 0.5
PRIOR_VARIANCE = 0.3  # of the weight of a cue that has a variance of 1


def label_rings(result: Result) -> np.ndarray:
    """Return a row for each ring in the first image: its cues, and whether it is a loop."""
    geometry, features, truths = result.geometry, result.features, result.truths
    habits = result.survey.habits
    rings = fit_rings(geometry, [each.loops for each in features], habits)
    if not rings:
        return np.zeros((0, len(Cues._fields) + 1))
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
    return np.column_stack([cues, is_loop])[is_known]


def fit_weights(rows: np.ndarray) -> np.ndarray:
    """Return the weights and the offset of a regression in which both kinds count alike."""
    cues, is_loop = rows[:, :-1], rows[:, -1].astype(bool)
    if is_loop.all() or not is_loop.any():
        raise TooFewScenesError("The fit needs both loops and other rings: take more specimens.")
    scales = cues.std(axis=0)
    model = LogisticRegression(alpha=1 / PRIOR_VARIANCE, class_weight="balanced")
    model.fit(cues / scales, is_loop)
    return np.append(model.coef_[0] / scales, model.intercept_)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--specimens", type=int, default=N_SPECIMENS)
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    scenes = [label_rings(result) for result in load_specimens(options.specimens, FEATURES)]
    names = [f"CUE_WEIGHTS, {cue}" for cue in Cues._fields]
    present = dict(zip(names, CUE_WEIGHTS, strict=True)) | {"OFFSET": OFFSET}
    print_fit(present, fit_weights, scenes, "rings")


if __name__ == "__main__":
    main()
