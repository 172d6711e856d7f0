"""The lines that are reported: fitted curves where they are confirmed, and else the start."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.crystallography.decision import MIN_PROBABILITY, decide
from hyperspy_stereo.geometry.polyline import arc_length, evenly
from hyperspy_stereo.refinement.glide import slope_of_planes
from hyperspy_stereo.refinement.judging import StartDepths
from hyperspy_stereo.refinement.misfit import Fit
from hyperspy_stereo.refinement.vectors import Vectors
from hyperspy_stereo.refinement.verdict import POOR_MATCH, Verdict, evidence_of

AGREEMENT_NM = 15.0  # in depth, within which fit and start confirm each other
# A curve may leave the start if it repays this fraction of its energy, and this much in all.
MIN_SUPPORT, MAX_SUPPORT, MIN_WORTH = 0.55, 1.3, 45.0
MIN_AGREEING, MIN_WORTH_ALONE = 0.3, 250.0  # a curve that shares less with the start needs more
MIN_AGREEING_SUPPORT, MIN_AGREEING_WORTH = 0.45, 30.0  # below them it does not replace the start
MIN_NODE_SUPPORT = 0.7  # for a node that leaves both the start and its slip plane
MAX_OFF_PLANE = 0.4  # see `GlidePlane.outside`
MAX_PATCH_NM, MIN_PATCH_OVERLAP = 90.0, 0.7
MIN_POINTS = 6
COVERED_PX = 2.0  # in the image, within which a reported curve replaces the start
# Standard deviations of the common tilt of all depths, as a depth at the border of the scan.
PARALLAX_TILT_NM, START_TILT_NM = 5.0, 5.5
# The band fixes the crystal's tilt along g; that along the band is as good as the zone axis given.
CRYSTAL_TILT_RAD = np.radians([0.6, 2.0])
# What the model leaves unexplained biases depths: by this much, if it were all.
MODEL_SIGMA_NM, MIN_UNEXPLAINED = 6.0, 0.1
DOUBTFUL_SIGMA_NM, DOUBTFUL_CONFIDENCE = 12.0, 0.6
UNCONFIRMED_CONFIDENCE = 0.7  # factor on that of the start


@dataclass(frozen=True, eq=False)
class Line:
    """A line with values for each of its points (n, 3); lengths are in nm.

    `likelihood` (2 K,) is that of the `Vectors.candidates` and then of their opposites by the
    contrast, and `probability` what follows with all other evidence. Both are None if unknown.
    """

    points: np.ndarray
    sigma: np.ndarray
    confidence: np.ndarray
    support: np.ndarray
    likelihood: np.ndarray | None = None
    probability: np.ndarray | None = None

    def part(self, run: slice) -> Line:
        """Return a run of the points."""
        names = ("points", "sigma", "confidence", "support")
        return replace(self, **{name: getattr(self, name)[run] for name in names})

    def determined(self, values: np.ndarray) -> np.ndarray:
        """Return the one of the candidates' `values` (2 K, ...) that is probable enough, or NaN."""
        if self.probability is not None:
            best = values[self.probability.argmax()]
            is_same = (values == best).reshape(len(values), -1).all(axis=1)
            if self.probability[is_same].sum() >= MIN_PROBABILITY:
                return best + 0.0
        return np.full(values.shape[1:], np.nan)


def assemble(
    fit: Fit, verdicts: Sequence[Verdict], start: Sequence[Line], vectors: Vectors
) -> list[Line]:
    """Return the confirmed curves, and then what they do not replace of the `start`."""
    depths = StartDepths([line.points for line in start], fit)
    tilt, tilt_covariance = _tilt_error(fit, depths, vectors)
    foil, step = fit.model.foil, fit.model.views.step

    def level(line: Line, excess: np.ndarray) -> Line:
        lowered = foil.basis(line.points)[:, :3] @ excess
        return replace(line, points=line.points - np.outer(lowered, (0, 0, 1)))

    lines = []
    typical_worth = max(np.quantile([0.0, *(verdict.worth for verdict in verdicts)], 0.75), 1.0)
    for verdict in _without_patches(verdicts, step):
        evidence = evidence_of(verdict, vectors, fit.explained, typical_worth)
        for line in _confirmed(verdict, evidence, fit, depths):
            lever = foil.basis(line.points)[:, 1:3]
            variance = line.sigma**2 + ((lever @ tilt_covariance) * lever).sum(axis=1)
            # The fit measures no common depth: that stays the start's.
            excess = np.r_[depths.plane[0], tilt]
            lines.append(level(replace(line, sigma=np.sqrt(variance)), excess))

    covered = cKDTree(np.vstack([np.zeros((0, 3)), *(line.points for line in lines)])[:, :2])
    for line in start:
        is_left = covered.query(line.points[:, :2])[0] > COVERED_PX * step
        doubted = replace(line, confidence=UNCONFIRMED_CONFIDENCE * line.confidence)
        lines += _runs(level(doubted, np.r_[0.0, tilt - depths.plane[1:]]), is_left)
    return lines


def _without_patches(verdicts: Sequence[Verdict], step: float) -> list[Verdict]:
    """Leave out short curves that run along a longer one: they patch its errors."""
    points = [verdict.curve.sampled(step)[:, :2] for verdict in verdicts]
    kept = []
    for verdict, path in zip(verdicts, points, strict=True):
        longer = [other for other in points if len(other) > 2 * len(path)]
        if longer and verdict.length < MAX_PATCH_NM:
            distances, _ = cKDTree(np.vstack(longer)).query(path)
            if np.mean(distances < COVERED_PX * step) > MIN_PATCH_OVERLAP:
                continue
        kept.append(verdict)
    return kept


def _confirmed(
    verdict: Verdict, evidence: dict[str, np.ndarray], fit: Fit, depths: StartDepths
) -> list[Line]:
    """Return the stretches of a curve that agree with the start, or are clearly better."""
    if verdict.support < MIN_AGREEING_SUPPORT or verdict.worth < MIN_AGREEING_WORTH:
        return []
    curve = verdict.curve
    points = evenly(curve.points, fit.model.views.step)
    node_arc = arc_length(curve.points)
    arc = np.linspace(0, node_arc[-1], len(points))

    def along(values: np.ndarray) -> np.ndarray:
        return np.interp(arc, node_arc, np.resize(values, len(node_arc)))

    offsets = np.abs(depths.offsets(points))
    agrees = offsets < AGREEMENT_NM
    support = along(verdict.node_support)
    is_planar = along(verdict.off_plane) < MAX_OFF_PLANE
    min_worth = MIN_WORTH if agrees.mean() > MIN_AGREEING else MIN_WORTH_ALONE
    is_sure = MIN_SUPPORT < verdict.support < MAX_SUPPORT and verdict.worth > min_worth
    is_sure &= fit.explained > POOR_MATCH
    is_better = is_sure & (is_planar | (support > MIN_NODE_SUPPORT))
    votes = (agrees | is_better).astype(int)
    is_kept = ndimage.median_filter(votes, 2 * MIN_POINTS + 1, mode="nearest") > 0

    # A doubtful point may be an extinction distance from where it belongs.
    doubt = np.clip(1 - np.minimum(support, verdict.support) / MIN_NODE_SUPPORT, 0, 1)
    doubt = np.maximum(doubt, 0.5 * ~agrees + 0.5 * ~is_planar)
    doubt = ndimage.uniform_filter1d(doubt, MIN_POINTS).clip(0, 1)  # its running sum leaves -1e-17
    of_model = MODEL_SIGMA_NM * np.sqrt(max(1 - fit.explained, MIN_UNEXPLAINED))
    sigma = np.hypot(np.hypot(along(verdict.sigma), of_model), DOUBTFUL_SIGMA_NM * doubt)
    line = Line(
        points,
        sigma,
        confidence=1 - (1 - DOUBTFUL_CONFIDENCE) * doubt,
        support=np.full(len(points), verdict.support),
        likelihood=evidence["contrast"][0],
        probability=decide(evidence).probability[0],
    )
    return _runs(line, is_kept & fit.model.foil.contains(points, 1.0))


def _runs(line: Line, is_kept: np.ndarray) -> list[Line]:
    runs = ndimage.find_objects(ndimage.label(is_kept)[0])
    return [line.part(run) for (run,) in runs if run.stop - run.start >= MIN_POINTS]


def _tilt_error(fit: Fit, depths: StartDepths, vectors: Vectors) -> tuple[np.ndarray, np.ndarray]:
    """Return by how much the fit is too deep at the right and the lower border, and the covariance.

    Only the parallax shows a common tilt, and slight errors of the model bias it. The slip planes
    and the start are two more witnesses.
    """
    half_size, normal = fit.model.foil.size / 2, fit.model.views.normal
    slope, covariance = slope_of_planes(fit.curves, vectors.glide_normals)
    axes = np.array([normal, [normal[1], -normal[0]]])
    covariance = covariance + axes.T @ np.diag(CRYSTAL_TILT_RAD**2) @ axes
    by_planes = np.linalg.inv(covariance * np.outer(half_size, half_size))
    by_start = np.eye(2) / START_TILT_NM**2
    total = np.linalg.inv(by_planes + by_start + np.eye(2) / PARALLAX_TILT_NM**2)
    return total @ (by_planes @ (slope * half_size) + by_start @ depths.plane[1:]), total
