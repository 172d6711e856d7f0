"""Score the junctions of whole fields, and fit their probability.

    python -m benchmarks fields junctions

True nodes within 15 nm of each other are one junction, also if no image could resolve their arms.
A reported junction finds one if it is within 15 nm sideways and 0.15 of the thickness in depth, and
is false otherwise. Each development field is scored with weights that were fitted to the others.
The weights from all fields are printed for `engines/multiview/junctions/joining.py`.
"""

from __future__ import annotations

import json
from functools import partial
from itertools import product
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy.optimize import linear_sum_assignment
from scipy.sparse.csgraph import connected_components
from scipy.spatial.distance import cdist
from scipy.special import expit
from sklearn.linear_model import LogisticRegression

from benchmarks.fields.calibration import N_FIELDS, RECORDS, trace_field
from benchmarks.fields.ground import field_paths
from benchmarks.fields.scores import N_SHARING, score_points
from benchmarks.scans.line_scores import JUNCTION_RADIUS_NM, WHOLE_TOLERANCE
from benchmarks.scans.series_scores import describe_verdicts, is_shared
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.engines.multiview.cameras import beam_directions
from hyperspy_stereo.engines.multiview.junctions.joining import WEIGHTS, choose_sites, measure_cues
from hyperspy_stereo.engines.multiview.junctions.sites import Site, find_sites, resolve_product
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.visibility.naming import name_vectors
from hyperspy_stereo.lines.series.poses import moved_points

COUNTS = ("junctions", "junctions_found", "junctions_given", "junctions_false")
PRIOR_VARIANCE = 0.5  # of the weight of a cue that has a variance of 1


def match_nodes(points: np.ndarray, truth: dict) -> np.ndarray:
    """Return which points (n, 3) are at which true nodes."""
    depth = WHOLE_TOLERANCE * truth["thickness_nm"]
    scale = np.array([JUNCTION_RADIUS_NM, JUNCTION_RADIUS_NM, depth])
    return cdist(points / scale, np.reshape(truth["junctions_nm"], (-1, 3)) / scale) < 1


def count_junctions(reported: np.ndarray, truths: list[dict]) -> dict[str, int]:
    """Return the `COUNTS` in the shared volume, for positions (n, 3) in the frame of the truth."""
    nodes = np.reshape(truths[0]["junctions_nm"], (-1, 3))
    _, group = connected_components(cdist(nodes, nodes) < JUNCTION_RADIUS_NM)
    wanted = np.unique(group[is_shared(nodes, truths[:N_SHARING])])
    is_at_node = match_nodes(reported, truths[0])
    meets = is_at_node @ (group[:, None] == wanted)
    n_found = meets[linear_sum_assignment(meets, maximize=True)].sum()
    is_true = is_at_node[is_shared(reported, truths[:N_SHARING])].any(axis=1)
    counts = len(wanted), int(n_found), len(is_true), int(np.sum(~is_true))
    return dict(zip(COUNTS, counts, strict=True))


def score_junctions(network: DislocationNetwork | None, truths: list[dict]) -> dict[str, int]:
    """Return the `COUNTS` of the junctions of a network's graph; None stands for a refusal."""
    if network is None or not network.n_lines:
        return count_junctions(np.zeros((0, 3)), truths)
    points = network.points_in_scan * truths[0]["step_nm"]
    points[:, 2] -= score_points(points, network.line_index, truths)["offset"]
    nodes = network.graph().nodes.values()
    positions = [node["position"] for node in nodes if node["kind"] == "junction"]
    indices = cdist(np.reshape(positions, (-1, 3)), network.points).argmin(axis=1)
    return count_junctions(points[indices], truths)


def describe_junctions(rows: list[dict]) -> str:
    """Return the `COUNTS` of some fields together."""
    n_true, n_found, n_given, n_false = (sum(row[key] for row in rows) for key in COUNTS)
    return f"junctions {n_found} of {n_true}, false {n_false} of {n_given}"


class Case(NamedTuple):
    """The `sites` of a traced field with their `cues`, and the map (3, 4) `to_truth`."""

    sites: list[Site]
    cues: np.ndarray
    to_truth: np.ndarray
    truths: list[dict]

    @classmethod
    def of_field(cls, path: Path, chosen: tuple[int, ...]) -> Case:
        truths = json.loads(path.read_text(encoding="utf-8"))["truths"]
        geometry, foils, modes, crystal_to_foil = trace_field(path, chosen)
        camera = geometry.cameras_nm[0]
        to_truth = np.vstack([camera, [*beam_directions(camera), 0]])
        to_truth[:, :3] *= geometry.pixel_size
        lines = Polylines(geometry.lines)
        scores = score_points(moved_points(to_truth, lines.points), lines.line, truths)
        to_truth[2, 3] = -scores["offset"]
        sites = find_sites(geometry.lines)
        name = partial(name_vectors, foils=foils, modes=modes, crystal_to_foil=crystal_to_foil)
        return cls(sites, measure_cues(geometry, sites, name), to_truth, truths)

    def locate(self, sites: list[Site]) -> np.ndarray:
        """Return the positions (n, 3) of some sites in the frame of the truth."""
        return moved_points(self.to_truth, np.reshape([site.position for site in sites], (-1, 3)))

    def label(self) -> tuple[np.ndarray, np.ndarray]:
        """Return the cues of the sites within the first image, and which of them are true."""
        points = self.locate(self.sites)
        is_known = is_shared(points, self.truths[:1])
        return self.cues[is_known], match_nodes(points[is_known], self.truths[0]).any(axis=1)


def fit_weights(cases: list[Case]) -> np.ndarray:
    """Return the weights of a logistic regression; the first is that of the constant."""
    cues, is_true = map(np.concatenate, zip(*map(Case.label, cases), strict=True))
    scales = cues[:, 1:].std(axis=0)
    model = LogisticRegression(alpha=1 / PRIOR_VARIANCE).fit(cues[:, 1:] / scales, is_true)
    return np.append(model.intercept_, model.coef_ / scales)


def main() -> None:
    paths = field_paths("development", N_FIELDS)
    cases = {key: Case.of_field(*key) for key in product(paths, RECORDS)}
    for chosen in RECORDS:
        rows, verdicts = [], []
        for path in paths:
            weights = fit_weights([case for (other, _), case in cases.items() if other != path])
            case = cases[path, chosen]
            indices = choose_sites(case.sites, expit(case.cues @ weights))
            nodes = [node for index in indices for node in resolve_product(case.sites[index])]
            rows.append(count_junctions(case.locate(nodes), case.truths))
            cues, is_true = case.label()
            verdicts += zip(expit(cues @ weights), is_true, strict=True)
        print(f"{len(chosen)} images  {describe_junctions(rows)}")
        print(describe_verdicts("sites", verdicts))
    print(dict(zip(WEIGHTS, fit_weights(list(cases.values())).round(2).tolist(), strict=True)))


if __name__ == "__main__":
    main()
