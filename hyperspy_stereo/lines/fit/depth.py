"""The depth along one line at which all views show the same pattern.

No small step leads from a match with the wrong line to the right one. So the line is laid at every
depth in question, and the best path through these depths, smooth along the line, is the start of
one fit; its match is the start of another. The better one is then settled without the pixels on
which other lines lie.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import numpy as np
from scipy.linalg import solveh_banded
from scipy.ndimage import binary_dilation, gaussian_filter1d, uniform_filter1d

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.fit.chain_marginals import chain_marginals
from hyperspy_stereo.lines.fit.pattern import (
    Comparison,
    compared,
    correlated_noise,
    cost_along,
    halves_agreement,
    opposed,
)
from hyperspy_stereo.lines.fit.reprojection import Reprojection
from hyperspy_stereo.lines.fit.strips import FlatViews, OtherLines, strips_along


@dataclass(frozen=True)
class DepthSettings:
    """Chosen on the development seeds of ``benchmarks/lines/scenes.py``."""

    # Lengths along a line and disparities are in px.
    bend: float = 0.15  # usual second difference of the disparity, of points 4 px apart
    jump: float = 0.6  # second difference beyond which a bend is a jump, and costs little more
    start_length: float = 8.0  # over which the errors of a match are correlated
    trust: float = 3.0  # sigmas of the match beyond which it pulls less and less (Cauchy)
    closed: float = 0.1  # disparity by which the two ends of a closed line may differ
    step: float = 0.5  # disparity between the depths that are tried
    sweep: float = 64.0  # disparity beyond those of the match up to which they are tried
    slope: float = 3.0  # cost, half a chi-square, of 1 px of disparity from point to point
    path_jump: float = 30.0  # cost of a jump of the path
    pull: float = 0.3  # weight of the match against that of the views when all depths are tried
    # Chi-square by which the fit from the match must beat that from the path, which saw all depths.
    sure: float = 8.0
    steps: int = 12  # of one fit; most end earlier
    moved: float = 4.0  # sigmas of the match beyond which the views must justify a new depth
    evidence: float = 10.0  # chi-square that justifies it; the best of many gains 7 by chance
    reach: float = 8.0  # along the line on each side, over which that evidence is summed
    # Correlation between both halves of the views, below which they share no pattern: 0.7 and more
    # in simulated scans, 0.3 and less where contrast inverts from one rim of the disc to the other.
    agreeing: float = 0.6


SETTINGS = DepthSettings()


@dataclass(frozen=True, eq=False)
class LineStart:
    """What is known of a line before it is fitted; n points at even distances."""

    # (n, 2): Points in the reference view, px, and unit normals.
    base: np.ndarray
    normal: np.ndarray
    # px between the points.
    spacing: float
    # (n,): As matched, px.
    depth: np.ndarray
    sigma: np.ndarray
    # The last point is next to the first.
    closed: bool


@dataclass(frozen=True, eq=False)
class LineDepth:
    """Depth of a line as fitted; n points."""

    # (n,): px; sigma of the information matrix, correlated errors included.
    depth: np.ndarray
    sigma: np.ndarray
    # Of the views at this depth.
    at: Comparison
    # (n,) bool: Points that stay at the depth of their match.
    kept: np.ndarray = field(default_factory=lambda: np.zeros(0, bool))
    # (n,): Difference of the fits from the match and from the path through all depths, px: large
    # where the views allow several answers.
    difference: np.ndarray = field(default_factory=lambda: np.zeros(0))

    @property
    def unseen(self) -> np.ndarray:
        """(n,) points that no two views show."""
        return self.at.weight.max(axis=(0, 1)) == 0


@dataclass(frozen=True, eq=False)
class Scene:
    """What all lines share."""

    views: FlatViews
    geometry: Reprojection
    # (float, float): Disparities between the outermost views that are tried, px.
    span: tuple[float, float]
    # (float, float): Disparities of the specimen's faces: points that the fit puts outside keep
    # their match.
    foil: tuple[float, float]
    # Views share the gradient of their row. Small detectors are noisy, and noise in their own
    # gradients would pass for information, and shorten every step.
    shared_slope: bool = False
    # Lines whose pixels are left out.
    others: OtherLines | None = None

    def compare(
        self, line: LineStart, depth: np.ndarray, fine: bool = False, slopes: bool = True
    ) -> Comparison:
        """Compare all views along a line at a depth (n,), px."""
        geometry = self.geometry
        towards = geometry.parallax
        if self.shared_slope:
            towards = np.tile(geometry.direction, (len(towards), 1))
        strips = strips_along(
            self.views.fine if fine else self.views.coarse,
            self.views.there,
            (line.base, line.normal, depth),
            geometry,
            towards if slopes else None,
            self.others,
        )
        return compared(strips, geometry, line.spacing, self.shared_slope)


def line_start(line: np.ndarray, sigma: np.ndarray) -> LineStart:
    """Lay even points along a line (n, 3) in the reference view, with sigma of its depth (n,)."""
    arc = arc_length(line[:, :2])
    even = np.linspace(0.0, arc[-1], max(round(arc[-1]), 6) + 1)
    xy = np.column_stack([np.interp(even, arc, line[:, k]) for k in range(2)])
    # Steps of a mask disappear, bends of more than 10 px radius stay; mirrored through the ends, so
    # that they stay where they are.
    smooth = min(3.0, (len(xy) - 1) / 8)
    pad = min(int(4 * smooth) + 1, len(xy) - 1)
    padded = np.concatenate([2 * xy[0] - xy[pad:0:-1], xy, 2 * xy[-1] - xy[-2 : -pad - 2 : -1]])
    xy = gaussian_filter1d(padded, smooth, axis=0)[pad : pad + len(xy)]
    tangent, course = np.gradient(xy, axis=0), arc_length(xy)
    at = np.linspace(0.0, course[-1], max(round(0.75 * course[-1]), 6) + 1)
    base, tangent = (
        np.column_stack([np.interp(at, course, values[:, k]) for k in range(2)])
        for values in (xy, tangent)
    )
    tangent /= np.hypot(*tangent.T)[:, None]
    along = at / at[-1] * arc[-1]
    return LineStart(
        base=base,
        normal=np.column_stack([-tangent[:, 1], tangent[:, 0]]),
        spacing=float(at[1]),
        depth=np.interp(along, arc, line[:, 2]),
        sigma=np.interp(along, arc, sigma),
        closed=bool(np.hypot(*(line[0] - line[-1])[:2]) < 2.5 and arc[-1] > 20),
    )


def found_depth(scene: Scene, line: LineStart) -> LineDepth:
    """Find the depth of a line among all depths in question."""
    path = path_through_depths(scene, line)
    swept = fitted_depth(scene, line, path)
    matched = fitted_depth(scene, line, line.depth)
    difference = np.abs(swept.depth - matched.depth)
    fit = swept
    if difference.max() * scene.geometry.per_depth > 0.05:
        gain = gain_along(matched.at, swept.at).sum() * line.spacing
        if gain / correlated_noise(matched.at, scene.geometry.lever) < -SETTINGS.sure:
            fit = matched
    # Views that share no pattern determine no depth.
    agreement = halves_agreement(fit.at, scene.geometry)
    unlike = agreement < SETTINGS.agreeing or (
        len(scene.geometry.across) == 2 and opposed(scene.compare(line, line.depth, slopes=False))
    )
    depth = line.depth if unlike else fit.depth
    return LineDepth(depth, fit.sigma, fit.at, np.full(len(depth), unlike), difference)


def settled_depth(scene: Scene, line: LineStart, found: LineDepth) -> LineDepth:
    """Fit a line finely from where it was found; its match is kept where views speak against it."""
    hidden = LineDepth(found.depth, found.sigma, scene.compare(line, found.depth)).unseen
    hidden &= ~found.unseen
    if hidden.any():  # nothing more is known there than what was found with the other lines in view
        line = replace(
            line,
            depth=np.where(hidden, found.depth, line.depth),
            sigma=np.where(hidden, found.sigma, line.sigma),
        )
    fit, kept = found, found.kept
    if not kept.any():
        fit = fitted_depth(scene, line, found.depth, fine=True)
        disparity = fit.depth * scene.geometry.per_depth
        kept = (disparity < scene.foil[0]) | (disparity > scene.foil[1])
        far = np.abs(fit.depth - line.depth) > SETTINGS.moved * line.sigma
        if far.any():
            # With other lines in view: they would hide different pixels at each depth.
            whole = replace(scene, others=None)
            depths = (line.depth, fit.depth)
            gain = gain_along(*(whole.compare(line, depth, fine=True) for depth in depths))
            size = 2 * int(SETTINGS.reach / line.spacing) + 1
            gain *= line.spacing / correlated_noise(fit.at, scene.geometry.lever)
            unjustified = far & (size * uniform_filter1d(gain, size) < SETTINGS.evidence)
            kept |= binary_dilation(unjustified, iterations=3)
    if kept.any():
        fit = fitted_depth(scene, line, fit.depth, fine=True, hold=kept)
    return LineDepth(fit.depth, fit.sigma, fit.at, kept | found.unseen, found.difference)


def gain_along(before: Comparison, after: Comparison) -> np.ndarray:
    """(n,) chi-square by which views agree better after a move, measured in the noise before it."""
    gain = cost_along(before.residual, before.weight, before.noise)
    gain -= cost_along(after.residual, after.weight, before.noise)
    # Points that the move took into or out of a view cannot be compared.
    seen = [(at.weight > 0).sum(axis=(0, 1)) for at in (before, after)]
    return np.where(seen[0] == seen[1], gain, 0.0)


def path_through_depths(scene: Scene, line: LineStart) -> np.ndarray:
    """The smooth path (n,) through all depths, px, at which the views agree best."""
    s, per_depth = SETTINGS, scene.geometry.per_depth
    labels = np.arange(scene.span[0], scene.span[1] + s.step, s.step)
    matched = per_depth * line.depth
    near = np.abs(labels - matched.clip(labels[0], labels[-1]).mean()) < s.sweep + np.ptp(matched)
    labels = labels[near]
    # Every second point says as much: views are smoothed by 1 px.
    whole, some = (
        line,
        {name: getattr(line, name)[::2] for name in ("base", "normal", "depth", "sigma")},
    )
    line = replace(line, **some, spacing=2 * line.spacing)
    here = scene.compare(line, line.depth)
    level = np.ones(len(line.depth))
    tried = [scene.compare(line, level * label / per_depth, slopes=False) for label in labels]
    inside = np.array([(at.weight > 0).sum(axis=(0, 1)) for at in tried])
    most = max(int(inside.max()), 1)
    # A wrong match cannot hold the line: the cost of leaving it is Cauchy's.
    far = (labels - per_depth * line.depth[:, None]) / (per_depth * line.sigma[:, None])
    pull = s.pull * line.spacing / s.start_length * 4.5 * np.log1p((far / 9.0) ** 2)
    for again in (True, False):
        cost = np.array([cost_along(at.residual, at.weight, here.noise) for at in tried])
        # Strips that leave the views on their way would look cheap.
        cost = np.where(inside > 0.6 * most, cost * most / np.maximum(inside, 1), np.nan)
        worst = np.nanmax(cost) if np.isfinite(cost).any() else 0.0
        cost = 0.5 * line.spacing / correlated_noise(here, scene.geometry.lever) * cost.T
        cost = np.where(np.isfinite(cost), cost, worst) + pull
        marginals = chain_marginals(
            (cost - cost.min(axis=1, keepdims=True)).astype(np.float32),
            np.array([0, len(cost)]),
            np.array([line.closed]),
            s.slope * s.step,
            round(line.spacing / s.step),  # 1 px of disparity per px of line; more is a jump
            np.full(len(cost), s.path_jump),
        )
        path = labels[marginals.argmin(axis=1)] / per_depth
        path = gaussian_filter1d(path, 2.0 / line.spacing, mode="nearest")
        if again:  # residuals are measured by the noise at the match first, then at the path
            here = scene.compare(line, path)
    return np.interp(np.arange(len(whole.depth)), 2 * np.arange(len(path)), path)


def fitted_depth(
    scene: Scene,
    line: LineStart,
    depth: np.ndarray,
    *,
    fine: bool = False,
    hold: np.ndarray | None = None,
) -> LineDepth:
    """Damped Gauss-Newton steps to the depth at which all views agree with their common pattern."""
    s, per_depth, lever = SETTINGS, scene.geometry.per_depth, scene.geometry.lever
    stride = max(round(4.0 / line.spacing), 1)
    at, widened = scene.compare(line, depth, fine), 1.0
    for step in range(s.steps):
        if step in (0, s.steps - 1):
            widened = correlated_noise(at, lever)
        # Each pixel counts once, however dense the samples are.
        weight = at.weight * (line.spacing / widened)
        trust = line.spacing / s.start_length / line.sigma**2
        trust /= 1.0 + ((depth - line.depth) / line.sigma / s.trust) ** 2
        if hold is not None:
            trust = np.where(hold, 1e4 / line.sigma**2, trust)
        information = (weight * at.slope**2).sum(axis=(0, 1)) + trust
        # The first step follows the views alone: where sharp lines are still half a step off, their
        # misfit would count as noise, and the match would draw the fit away.
        pull = trust * (line.depth - depth) * (step > 0 or hold is not None)
        score = pull - (weight * at.residual * at.slope).sum(axis=(0, 1))
        # A line that was traced on along another one jumps to its depth: a bend that is much too
        # sharp costs little more, so that the jump does not bend what lies next to it.
        padded = np.pad(depth, stride, mode="reflect", reflect_type="odd")
        bend = padded[2 * stride :] - 2 * depth + padded[: -2 * stride]
        soft = (1.0 + (bend[1:-1] * per_depth / s.jump) ** 2) ** -2
        stiff = soft * (per_depth / bend_per_point(s.bend, line.spacing)) ** 2
        bands, bent = stiffness(stiff, depth)
        bands[2] += information
        tie = (per_depth / s.closed) ** 2 if line.closed else 0.0
        move, answer = _solved(bands, score - bent, tie, depth)
        far = float(np.abs(move).max()) * per_depth
        depth = depth + move * min(1.0, 1.0 / max(far, 1e-12))
        at = scene.compare(line, depth, fine)
        if far < 0.1:  # the next one would be ten times smaller
            break
    identity = solveh_banded(bands, np.eye(len(depth)))
    variance = identity.diagonal()
    if tie:
        variance = variance - tie * answer**2 / (1 + tie * (answer[0] - answer[-1]))
    return LineDepth(depth, np.sqrt(variance), at)


def bend_per_point(bend: float, spacing: float) -> float:
    """Second difference at a spacing (px) that is as likely as `bend` is of points 4 px apart."""
    return bend * (spacing / 4.0) ** 1.5


def stiffness(precision: np.ndarray, depth: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Upper bands (3, n) of the precision (n - 2,) of second differences, and its pull."""
    bands = np.zeros((3, len(depth)))
    bands[2, :-2] += precision
    bands[2, 1:-1] += 4 * precision
    bands[2, 2:] += precision
    bands[1, 1:-1] -= 2 * precision
    bands[1, 2:] -= 2 * precision
    bands[0, 2:] = precision
    bend, pull = precision * np.diff(depth, n=2), np.zeros(len(depth))
    pull[:-2] += bend
    pull[1:-1] -= 2 * bend
    pull[2:] += bend
    return bands, pull


def _solved(bands, score, tie: float, depth) -> tuple[np.ndarray, np.ndarray]:
    """Step of all points; `tie` draws both ends together (Sherman and Morrison's formula)."""
    if not tie:
        return solveh_banded(bands, score), np.zeros(0)
    ends = np.zeros(len(depth))
    ends[0], ends[-1] = 1.0, -1.0
    move, answer = solveh_banded(
        bands, np.column_stack([score - tie * (depth @ ends) * ends, ends])
    ).T
    return move - answer * tie * (ends @ move) / (1 + tie * (ends @ answer)), answer
