"""Fit the probability of a traced point, and the error of its depth, on the development fields.

    python -m benchmarks fields lines

The lines from two, three, four and eight images are kept in `benchmark_data/unpruned-lines`, before
the uncertain ones are dropped. Delete that folder after a change to the tracing.
"""

from __future__ import annotations

import json
import pickle
import warnings
from itertools import product
from pathlib import Path
from unittest import mock

import numpy as np
from sklearn.linear_model import GammaRegressor, LogisticRegression
from sklearn.preprocessing import StandardScaler

from benchmarks.fields.calibration import reconstruct_field
from benchmarks.fields.ground import FOLDER, field_paths, load_field
from benchmarks.fields.scores import N_SHARING, TruePoints, depth_differences, score_points
from benchmarks.scans.line_scores import RADIUS_PX
from benchmarks.scans.series_scores import is_shared
from hyperspy_stereo.engines.multiview import certainty, reconstruction
from hyperspy_stereo.engines.multiview.cameras import beam_directions, project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.sightings import sight_lines
from hyperspy_stereo.engines.multiview.tracing.pruning import MIN_PROBABILITY

RECORDS = (0, 3), (0, 1, 2), (0, 1, 2, 6), tuple(range(8))
N_FIELDS = 10  # two of each mode
MAX_ERROR_PX = 16.0  # in depth, of a point that counts as on its line
ONE_SIGMA = 0.68
REGULARISATION = 0.01


def trace_unpruned(path: Path, chosen: tuple[int, ...]) -> Geometry:
    """Return the geometry of some images of a field, with its uncertain lines."""
    stored = FOLDER / "unpruned-lines" / f"{path.name[:2]}_{len(chosen)}.pickle"
    if not stored.exists():
        with mock.patch.object(reconstruction, "keep_certain", lambda lines, *_: lines):
            geometry, _, _ = reconstruct_field(path, chosen)
        stored.parent.mkdir(exist_ok=True)
        stored.write_bytes(pickle.dumps(geometry))
    return pickle.loads(stored.read_bytes())


def label_points(geometry: Geometry, truths: list[dict]) -> tuple[np.ndarray, ...]:
    """Return the features of the scored points, their errors in px, and whether they are right."""
    lines, first = Polylines(geometry.lines), truths[0]
    sightings = sight_lines(lines, geometry.views, geometry.cameras)
    posed = geometry.cameras, geometry.groups, geometry.faces
    features = certainty.assess_lines(lines, sightings, *posed).features

    camera, in_foil = geometry.cameras_nm[0], geometry.pixel_size * lines.points
    points = np.column_stack([project(camera, in_foil), in_foil @ beam_directions(camera)])
    points[:, 2] -= score_points(points, lines.line, truths)["offset"]
    true = TruePoints.of(truths)
    radius = max(RADIUS_PX * first["step_nm"], first["xi_g"] / 3)
    errors = np.abs(depth_differences(points, true.points, true.line, radius)).min(axis=1)
    is_right = errors < MAX_ERROR_PX * geometry.pixel_size
    is_scored = is_shared(points, truths[:N_SHARING])
    return features[is_scored], errors[is_scored] / geometry.pixel_size, is_right[is_scored]


def main() -> None:
    warnings.simplefilter("ignore")
    examples = []
    for path, chosen in product(field_paths("development", N_FIELDS), RECORDS):
        try:
            geometry = trace_unpruned(path, chosen)
        except reconstruction.PlacementError:
            continue
        if geometry.images[0] == 0:
            examples.append(label_points(geometry, load_field(path, [0])[2]))
    features, errors, is_right = map(np.concatenate, zip(*examples, strict=True))
    scaler = StandardScaler().fit(features)
    scaled = scaler.transform(features)

    probability = LogisticRegression(alpha=REGULARISATION * len(scaled)).fit(scaled, is_right)
    is_kept = np.isfinite(errors) & (probability.predict_proba(scaled)[:, 1] > MIN_PROBABILITY)
    sigma = GammaRegressor(alpha=10 * REGULARISATION).fit(scaled[is_kept], errors[is_kept] + 1e-3)
    in_sigmas = errors[is_kept] / sigma.predict(scaled[is_kept])
    sigma.intercept_ += np.log(np.quantile(in_sigmas, ONE_SIGMA))

    rows = []
    for name, model in (("probability", probability), ("log_sigma", sigma)):
        weights = model.coef_.ravel() / scaler.scale_
        terms = np.append(model.intercept_ - weights @ scaler.mean_, weights)
        rows.append(f' "{name}": {json.dumps(terms.round(3).tolist())}')
    certainty.FILE.write_text("{\n" + ",\n".join(rows) + "\n}\n", encoding="utf-8")
    print(f"{len(errors)} points of {len(examples)} records", *rows, sep="\n")


if __name__ == "__main__":
    main()
