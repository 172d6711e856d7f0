"""Displacements of views from where their incidence puts them, from the residuals of all lines.

Each piece of each line gives, by the gradient of its pattern, how far every view is off there; its
depth is free, and absorbs what looks like depth. Least squares over all pieces give five numbers
for each view.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike
from scipy.ndimage import gaussian_filter
from scipy.stats import chi2

from hyperspy_stereo.geometry.views import as_incidence
from hyperspy_stereo.lines.binning import full_positions
from hyperspy_stereo.lines.fit.pattern import compared
from hyperspy_stereo.lines.fit.reprojection import (
    Projection,
    Reprojection,
    near_another,
    reprojection,
)
from hyperspy_stereo.lines.fit.strips import FlatViews, flat_views, strips_along

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.lines.fit.refine import RefinedLines


@dataclass(frozen=True)
class ViewErrorSettings:
    """Chosen on drawn lines in views that were moved, turned and enlarged a little."""

    blur: float = 1.0  # px; finer smoothing leaves noise in the gradients
    piece: float = 8.0  # px along a line that are taken together
    neighbour: float = 10.0  # px; nearer lines lie on the strip and move with a depth of their own
    # px of disparity, 1-sigma, by which the depth of a piece may still change: all of them together
    # must not determine a shift along the parallax.
    free_depth: float = 100.0
    most_views: int = 16  # more views are those of one scan, which share its grid
    rounds: int = 4
    reweighted: int = 3
    times: tuple[float, ...] = (1.0, 2.0, 4.0)  # multiples of `OWN`; the likeliest is taken
    heavy_tails: float = 4.0  # degrees of freedom of Student's t: overlapping lines must not decide
    wider: float = 2.0  # errors over the scatter of pieces, which are correlated along a line
    # Of the scatter that noise gives: a line of one piece is explained exactly, but not certainly.
    least_spread: float = 0.1
    least_gain: float = 10.0  # chi-square of all lines, beyond chance
    seen_in: float = 2.0  # chi-square of a single line that supports it


SETTINGS = ViewErrorSettings()
# px by which the images of single lines move against their cores from view to view at least, and
# their dots along them: where the excitation changes, each line shifts in its own way.
OWN = {"tiltless": (0.1, 1.0), "tilt": (0.25, 3.0)}

QUANTITIES = ("shift x", "shift y", "rotation", "magnification", "angle")
UNITS = ("px", "px", "deg", "%", "%")
# From px, radians and ratios to `UNITS`.
SCALES = np.array([1.0, 1.0, 180 / np.pi, 100.0, 100.0])
# 1-sigma of the errors of registered views (px, px, rad, ratio, ratio) before any is known.
USUAL = np.array([1.0, 1.0, 0.01, 0.01, 0.05])
# Share of `USUAL` below which an error says that the views determine the quantity.
DETERMINED = 0.5
# mrad within which two incidences are the same view.
SAME = 0.01


@dataclass(frozen=True, eq=False)
class ViewErrors:
    """Residual misplacement of V views, found from all lines together.

    A point that should appear at r in view v appears at c + S (r' - c) + shift, where S rotates by
    `rotation` (from x towards y) and enlarges by ``1 + magnification`` about the middle c of the
    image, and r' is the position for an incidence that is ``1 + angle`` times as far from that of
    the reference view.

    Attributes
    ----------
    incidence : (V, 2) ndarray
        mrad, as given.
    values, sigma : (V, 5) ndarray
        shift x, shift y (px), rotation (rad), magnification and angle (ratios) with their 1-sigma.
        All 0 for the reference view, whose frame is that of the lines.
    middle : (float, float)
        c, px.
    gain : float
        Chi-square by which the views agree better with these errors taken out.
    applied : bool
        Whether the depths were fitted with these errors taken out: only where they are significant.
    azimuth, azimuth_sigma : float
        Angle from where the Kikuchi line was thought to run to where it runs, degrees from x
        towards y, and its error; infinite where the views do not determine it.
    azimuth_applied : bool
        Whether the depths were fitted with it.
    binning : float
        Factor by which the views were binned when the errors were found.
    """

    incidence: np.ndarray
    values: np.ndarray
    sigma: np.ndarray
    middle: tuple[float, float]
    gain: float
    applied: bool = False
    azimuth: float = 0.0
    azimuth_sigma: float = np.inf
    azimuth_applied: bool = False
    binning: float = 1.0

    @property
    def determined(self) -> np.ndarray:
        """(V, 5) bool: the lines determine this quantity.

        What depth explains as well is not determined: a shift along the parallax that grows with
        the incidence is another depth of everything, and the angle between two views scales all
        depths.
        """
        return self.sigma < DETERMINED * USUAL * np.array([self.binning, self.binning, 1, 1, 1])

    def enlarged(self, factor: float) -> ViewErrors:
        """Return the same errors in pixels that are `factor` times smaller."""
        size = np.array([factor, factor, 1, 1, 1])
        return replace(
            self,
            values=self.values * size,
            sigma=self.sigma * size,
            middle=tuple(full_positions(self.middle, factor).tolist()),
            binning=self.binning * factor,
        )

    def to_dataframe(self) -> pd.DataFrame:
        """One row for each view but the reference, and for each quantity.

        Columns: view, quantity, value, sigma, units, determined, and told, its older name.
        """
        import pandas as pd

        rows = [
            (view, name, scale * value, scale * sigma, units, bool(determined), bool(determined))
            for view in range(len(self.values))
            if self.sigma[view].any()
            for name, scale, value, sigma, units, determined in zip(
                QUANTITIES,
                SCALES,
                self.values[view],
                self.sigma[view],
                UNITS,
                self.determined[view],
                strict=True,
            )
        ]
        names = ["view", "quantity", "value", "sigma", "units", "determined", "told"]
        return pd.DataFrame(rows, columns=names)


def view_number(incidence: np.ndarray, wanted: np.ndarray) -> np.ndarray:
    """Number of the view of each wanted incidence (W, 2) among (V, 2), -1 if there is none."""
    far = np.abs(np.asarray(wanted)[:, None] - np.asarray(incidence)[None]).max(axis=2)
    return np.where(far.min(axis=1) < SAME, far.argmin(axis=1), -1)


def displaced(
    seen: Reprojection, incidence: np.ndarray, projection: Projection, errors: ViewErrors | None
) -> Reprojection:
    """Geometry of views that lie elsewhere than their incidence says."""
    if errors is None:
        return seen
    if errors.azimuth_applied:
        seen = replace(seen, azimuth_error=np.deg2rad(errors.azimuth))
    number = view_number(errors.incidence, incidence)
    values = np.where(number[:, None] >= 0, errors.values[number], 0.0)
    if values[:, 4].any():
        from_reference = incidence - np.asarray(projection.reference)
        scaled = np.asarray(projection.reference) + (1 + values[:, 4:]) * from_reference
        angled = reprojection(scaled, projection)
        seen = replace(angled, across=seen.across, azimuth_error=seen.azimuth_error)
    turn, larger = values[:, 2], 1 + values[:, 3]
    similar = np.array([[larger, -turn], [turn, larger]]).transpose(2, 0, 1)
    middle = np.asarray(errors.middle)
    away = np.einsum("vij,vj->vi", similar, seen.offset - middle)
    return replace(
        seen,
        plane=similar @ seen.plane,
        parallax=np.einsum("vij,vj->vi", similar, seen.parallax),
        offset=away + middle + values[:, :2],
    )


def find_view_errors(
    refined: RefinedLines, views: ArrayLike | FlatViews, incidence: ArrayLike
) -> ViewErrors:
    """Find by how much views lie elsewhere than their incidence says.

    Parameters
    ----------
    refined : RefinedLines
        Lines with their depths, as ``refine_lines`` returns them.
    views : array-like of shape (V, H, W)
        The images that they were fitted to.
    incidence : array-like of shape (V, 2)
        mrad.

    Returns
    -------
    ViewErrors
        Relative to the view whose incidence is nearest to that the lines were traced in.

    Notes
    -----
    Linear least squares for small displacements (B. D. Lucas, T. Kanade, Proc. IJCAI (1981) 674),
    the depth of each piece eliminated as in bundle adjustment (B. Triggs et al., LNCS 1883 (2000)
    298), with the usual errors of registered views as prior: what the lines leave open stays near
    0 with the usual error.

    Examples
    --------
    >>> from hyperspy_stereo.geometry import incidence_pair
    >>> from hyperspy_stereo.lines.fit import refine_lines
    >>> y, x = np.mgrid[:96, :96]
    >>> def view(up):
    ...     lines = [x - 20, x - 76, y - up - 25, y - up - 72]
    ...     return 100 - sum(30 * np.exp(-0.5 * (far / 2) ** 2) for far in lines)
    >>> noise, t = np.random.default_rng(0).normal(size=(2, 96, 96)), np.arange(8.0, 88.0)
    >>> at = [(0 * t + 20, t), (0 * t + 76, t), (t, 0 * t + 25), (t, 0 * t + 72)]
    >>> lines = [np.column_stack([*xy, 0 * t]) for xy in at]
    >>> theta, images = incidence_pair(8), np.stack([view(0), view(0.4)]) + noise
    >>> found = find_view_errors(refine_lines(images, theta, lines, [t * 0 + 3] * 4), images, theta)
    >>> bool(abs(found.values[1, 1] - 0.4) < 2 * found.sigma[1, 1] < 0.6)
    True
    """
    theta = as_incidence(incidence)
    flat = flat_views(views, len(theta), refined.binning)
    return _of_all_lines(refined, flat, theta).enlarged(refined.binning)


@dataclass(frozen=True, eq=False)
class Piece:
    """What a piece of a line shows of V views."""

    # int, float: Number of the line and position along it.
    line: int
    at: float
    # (R, 2, 2): Roots of the information on a displacement, of each row of views.
    gradient: np.ndarray
    # (V, 2): Root of the information times the displacement that the residual asks for.
    score: np.ndarray
    # (V, 2, 5): Displacement per error of the view.
    basis: np.ndarray
    # (V, 2): Displacement per depth.
    parallax: np.ndarray
    # (2, 2): Unit vectors across and along the line as columns.
    frame: np.ndarray
    # (V,)
    rows: np.ndarray


def alone(patterns, depths: list[np.ndarray], seen: Reprojection) -> list[np.ndarray]:
    """Points of each line near which no other line lies in the outermost views."""
    along, disturbed = seen.parallax @ seen.direction, []
    for view in (along.argmin(), along.argmax()):
        plane, parallax = seen.plane[view], seen.parallax[view]
        shown = [
            pattern.base @ plane.T + np.outer(depth, parallax)
            for pattern, depth in zip(patterns, depths, strict=True)
        ]
        disturbed.append(near_another(shown, SETTINGS.neighbour))
    return [~(one | other) for one, other in zip(*disturbed, strict=True)]


def line_pieces(
    views: FlatViews, seen: Reprojection, turning, pattern, depth, middle, line
) -> Iterator[Piece]:
    """Displacements that the residuals of one line ask for, piece by piece."""
    rows = seen.rows
    course = (pattern.base, pattern.normal, depth)
    right, down = (
        strips_along(views.coarse, views.there, course, seen, np.tile(axis, (len(rows), 1)))
        for axis in ((1.0, 0.0), (0.0, 1.0))
    )
    shown = compared(right, seen, pattern.spacing)
    slopes = np.stack([right.slopes, down.slopes], axis=-1) / shown.gain[:, None, :, None]
    slopes = np.where((right.seen.min(axis=0) > 0)[..., None], slopes, 0.0).swapaxes(1, 2)
    weight = shown.weight.min(axis=0).T * pattern.spacing
    residual = shown.residual.swapaxes(1, 2)
    size = max(round(SETTINGS.piece / pattern.spacing), 2)
    for begin in range(0, len(depth) - size // 2, size):
        part = slice(begin, begin + size)
        if (weight[part] > 0).mean() < 0.5:
            continue
        roots, score = [], np.zeros((len(rows), 2))
        for row in range(rows.max() + 1):
            own = rows == row
            root, whiten = _information(slopes[own, part], weight[part], pattern.spacing)
            mean = slopes[own, part].mean(axis=0)
            asked = np.einsum("sd,vsd,sdi->vi", weight[part], residual[own, part], mean)
            score[own] = -asked @ whiten.T
            roots.append(root)
        middle_of = slice(begin, min(begin + size, len(depth)))
        xy = pattern.base[middle_of].mean(axis=0)
        here = depth[middle_of].mean()
        shown_at = seen.plane @ xy + seen.parallax * here + seen.offset
        by_angle = turning.plane @ xy + turning.parallax * here + turning.offset
        basis = _basis(shown_at - np.asarray(middle), by_angle)
        across = pattern.normal[middle_of].mean(axis=0)
        frame = np.column_stack([across, across[::-1] * (-1, 1)]) / np.hypot(*across)
        yield Piece(
            line, begin + size / 2, np.array(roots), score, basis, seen.parallax, frame, rows
        )


def _information(
    slopes: np.ndarray, weight: np.ndarray, spacing: float
) -> tuple[np.ndarray, np.ndarray]:
    """Root of the information of a pattern on its displacement, and what whitens its scores."""
    number, mean = len(slopes), slopes.mean(axis=0)
    whole = number**2 * np.einsum("sd,sdi,sdj->ij", weight, mean, mean)
    own = np.einsum("sd,vsdi,vsdj->ij", weight, slopes, slopes)
    seen = np.pad(weight[..., None] * mean, ((8, 8), (4, 4), (0, 0)))
    soft = gaussian_filter(seen, (SETTINGS.blur / spacing, SETTINGS.blur, 0), mode="constant")
    raw = 4 * np.pi * SETTINGS.blur**2 / max(weight[weight > 0].mean(), 1e-300)
    values, vectors = np.linalg.eigh(raw * np.einsum("sdi,sdj->ij", soft, soft))
    known = values > 1e-3 * max(values[-1], 1e-300)
    whiten = np.where(known, 1 / np.sqrt(np.where(known, values, 1.0)), 0.0)[:, None] * vectors.T
    return whiten @ (whole - own) / max(number * (number - 1), 1), whiten


def _basis(away: np.ndarray, by_angle: np.ndarray) -> np.ndarray:
    """(V, 2, 5) displacement per shift, rotation, magnification and angle."""
    basis = np.zeros((len(away), 2, 5))
    basis[:, 0, 0] = basis[:, 1, 1] = 1.0
    basis[:, :, 2] = away[:, ::-1] * (-1.0, 1.0)
    basis[:, :, 3] = away
    basis[:, :, 4] = by_angle
    return basis


def _of_all_lines(refined: RefinedLines, flat: FlatViews, theta: np.ndarray) -> ViewErrors:
    """Errors in the pixels of the fit."""
    projection = refined.projection
    middle = ((flat.there.shape[2] - 1) / 2, (flat.there.shape[1] - 1) / 2)
    errors = refined.view_errors
    if errors is None or len(errors.values) != len(theta):
        nothing = np.zeros((len(theta), 5))
        errors = ViewErrors(theta, nothing, nothing, middle, 0.0)
    errors = errors.enlarged(1 / errors.binning)
    reference = int(np.hypot(*(theta - np.asarray(projection.reference)).T).argmin())
    patterns = [pattern for pattern in refined.patterns if pattern is not None]
    free = np.tile(USUAL, (len(theta), 1))
    free[reference] = 0.0
    if not patterns or len(theta) > SETTINGS.most_views:
        return replace(errors, sigma=free)
    depths = [pattern.depth for pattern in patterns]
    for _ in range(SETTINGS.rounds):
        seen = displaced(reprojection(theta, projection), theta, projection, errors)
        turning = _by_angle(seen, theta, errors, projection)
        lonely = alone(patterns, depths, seen)
        pieces = [
            piece
            for number, (pattern, depth) in enumerate(zip(patterns, depths, strict=True))
            for piece in line_pieces(flat, seen, turning, pattern, depth, middle, number)
            if lonely[number][int(piece.at)]
        ]
        if not pieces:
            return replace(errors, sigma=free)
        errors, steps = _solved(pieces, errors, free, np.array(OWN[projection.geometry]))
        depths = [
            _moved(pattern, depth, [p for p in zip(pieces, steps, strict=True) if p[0].line == k])
            for k, (pattern, depth) in enumerate(zip(patterns, depths, strict=True))
        ]
    return errors


def _by_angle(seen: Reprojection, theta, errors: ViewErrors, projection) -> Reprojection:
    """Change of the geometry per change of the angle, a ratio."""
    step = 1e-3
    values = errors.values + np.array([0, 0, 0, 0, step])
    other = displaced(
        reprojection(theta, projection), theta, projection, replace(errors, values=values)
    )
    return replace(
        seen,
        plane=(other.plane - seen.plane) / step,
        parallax=(other.parallax - seen.parallax) / step,
        offset=(other.offset - seen.offset) / step,
    )


def _solved(
    pieces: list[Piece], errors: ViewErrors, usual: np.ndarray, own: np.ndarray
) -> tuple[ViewErrors, np.ndarray]:
    """One step of robust least squares; also the change of depth of each piece."""
    design, score, by_depth = _equations(pieces, usual)
    stiff = (np.ptp(pieces[0].parallax, axis=0).max() / SETTINGS.free_depth) ** 2
    clear = partial(_without_depth, by_depth, stiff)
    rows, wanted = clear(design), clear(score[..., None])[..., 0]
    number = 5 * len(usual)
    start = np.divide(errors.values, usual, out=np.zeros(usual.shape), where=usual > 0).ravel()
    lines = [np.flatnonzero(of) for of in _by_line(pieces)]
    # What a piece determines: directions in which its pattern changes, in all views but one.
    free = np.maximum((np.abs(rows).max(axis=2) > 0).sum(axis=1) * (1 - 1 / len(usual)) - 1, 0)
    known, weights = free >= 1, np.ones(len(pieces))
    for _ in range(SETTINGS.reweighted):
        sums = [_sums(rows[of], wanted[of], weights[of], number) for of in lines]
        tried = [_shared(sums, start, own * times) for times in SETTINGS.times]
        best = int(np.argmax([one.likelihood for one in tried]))
        step, matrix = tried[best].step, tried[best].matrix
        rest = np.zeros(len(pieces))
        for members, parts in zip(lines, sums, strict=True):
            alone = _of_line(parts, step, own * SETTINGS.times[best])
            left = wanted[members] - rows[members] @ np.concatenate([step, alone])
            rest[members] = (left**2).sum(axis=1)
        spread = np.median(rest[known] / chi2.median(free[known])) if known.any() else 1.0
        spread = max(spread, SETTINGS.least_spread) * SETTINGS.wider**2
        weights = (SETTINGS.heavy_tails + free) / (SETTINGS.heavy_tails * spread + rest)
    covariance, total = np.linalg.inv(matrix), start + step
    gains = _gains(tried[best], start)
    found = replace(
        errors,
        values=total.reshape(usual.shape) * usual,
        sigma=np.sqrt(np.diag(covariance)).reshape(usual.shape) * usual,
        gain=float(gains.sum()),
        applied=_clear(gains),
    )
    left = ((score - design[..., :number] @ step) * by_depth).sum(axis=1)
    return found, left / ((by_depth**2).sum(axis=1) + stiff)


def _clear(gains: np.ndarray) -> bool:
    """Whether errors of the views are beyond chance and beyond what single lines do."""
    won, lost = gains[gains > 0].sum(), -gains[gains < 0].sum()
    return bool(
        won - lost > SETTINGS.least_gain
        and (gains > SETTINGS.seen_in).sum() > 1
        and lost < 0.3 * won
    )


def _by_line(pieces: list[Piece]) -> np.ndarray:
    """(L, P) bool: pieces of each line."""
    number = np.array([piece.line for piece in pieces])
    return number == np.unique(number)[:, None]


@dataclass(frozen=True, eq=False)
class _Shared:
    """Step of what L lines share, its normal equations, and the parts of the lines in them."""

    step: np.ndarray
    matrix: np.ndarray
    right: np.ndarray
    squares: list[np.ndarray]
    scores: list[np.ndarray]
    likelihood: float


def _sums(rows, wanted, weights, number: int) -> tuple[np.ndarray, np.ndarray]:
    """Normal equations of one line: what all lines share first, then its own displacements."""
    root = np.sqrt(weights)[:, None]
    flat = (root[..., None] * rows).reshape(-1, rows.shape[2])
    return flat.T @ flat, flat.T @ (root * wanted).ravel()


def _shared(sums, start: np.ndarray, own: np.ndarray) -> _Shared:
    """Solve for what all lines share."""
    number, squares, scores, likelihood = len(start), [], [], 0.0
    width = np.tile(own, (len(sums[0][1]) - number) // 2)
    for square, score in sums:
        inner = square[number:, number:] + np.diag(width**-2.0)
        mixed = square[:number, number:]
        solved = np.linalg.solve(inner, np.column_stack([mixed.T, score[number:]]))
        squares.append(square[:number, :number] - mixed @ solved[:, :-1])
        scores.append(score[:number] - mixed @ solved[:, -1])
        likelihood += 0.5 * (
            score[number:] @ solved[:, -1] - np.linalg.slogdet(inner * width**2)[1]
        )
    matrix, right = np.eye(number) + sum(squares), sum(scores) - start
    step = np.linalg.solve(matrix, right)
    likelihood += 0.5 * (right @ step - np.linalg.slogdet(matrix)[1])
    return _Shared(step, matrix, right, squares, scores, float(likelihood))


def _gains(shared: _Shared, start: np.ndarray) -> np.ndarray:
    """Chi-square that each line gains by what all others say of the views."""
    gains = []
    for square, score in zip(shared.squares, shared.scores, strict=True):
        step = np.linalg.solve(shared.matrix - square, shared.right - score)
        costs = [move @ square @ move - 2 * score @ move for move in (-start, step)]
        gains.append(costs[0] - costs[1])
    return np.array(gains)


def _of_line(sums, step: np.ndarray, own: np.ndarray) -> np.ndarray:
    """Displacements of one line in all views beyond what all lines share."""
    (square, score), number = sums, len(step)
    width = np.tile(own, (len(score) - number) // 2)
    inner = square[number:, number:] + np.diag(width**-2.0)
    return np.linalg.solve(inner, score[number:] - square[number:, :number] @ step)


def _equations(pieces: list[Piece], usual: np.ndarray) -> tuple[np.ndarray, ...]:
    """Design (P, 2 V, 7 V), score (P, 2 V) and effect of depth (P, 2 V) of all pieces."""
    views = len(usual)
    shared = np.zeros((len(pieces), views, 2, views, 5))
    alone = np.zeros((len(pieces), views, 2, views, 2))
    by_depth = np.zeros((len(pieces), views, 2))
    each = np.arange(views)
    for i, piece in enumerate(pieces):
        root = piece.gradient[piece.rows]
        shared[i, each, :, each] = root @ piece.basis * usual[:, None]
        alone[i, each, :, each] = root @ piece.frame
        by_depth[i] = np.einsum("vij,vj->vi", root, piece.parallax)
        for row in range(piece.rows.max() + 1):
            own = piece.rows == row
            for values in (shared, alone, by_depth):
                values[i, own] -= values[i, own].mean(axis=0)
    score = np.array([piece.score for piece in pieces])
    shape = (len(pieces), 2 * views)
    design = np.concatenate([shared.reshape(*shape, -1), alone.reshape(*shape, -1)], axis=2)
    return design, score.reshape(shape), by_depth.reshape(shape)


def _without_depth(by_depth: np.ndarray, stiff: float, values: np.ndarray) -> np.ndarray:
    """(P, 2 V, n) without what a change of depth explains, as far as that is free."""
    power = np.maximum((by_depth**2).sum(axis=1), 1e-12)
    share = (1 - np.sqrt(stiff / (power + stiff))) / power
    along = np.einsum("pi,pin->pn", by_depth, values)
    return values - (share[:, None] * by_depth)[..., None] * along[:, None]


def _moved(pattern, depth: np.ndarray, pieces: list) -> np.ndarray:
    """Depth along a line after the steps of its pieces."""
    if not pieces:
        return depth
    at, steps = np.array([(piece.at, step) for piece, step in pieces]).T
    return depth + np.interp(np.arange(len(depth)), at, steps)
