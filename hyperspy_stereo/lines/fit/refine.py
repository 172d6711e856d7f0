"""Depth of matched lines from all views at once: the last step of a reconstruction."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np
from numpy.typing import ArrayLike
from tqdm import tqdm

from hyperspy_stereo.geometry.polyline import arc_length, tangents
from hyperspy_stereo.geometry.views import as_incidence
from hyperspy_stereo.lines.fit.depth import (
    LineDepth,
    LineStart,
    Scene,
    found_depth,
    line_start,
    settled_depth,
)
from hyperspy_stereo.lines.fit.error_bars import PointSigns, calibrated_sigma
from hyperspy_stereo.lines.fit.reprojection import (
    SAME_ROW,
    Projection,
    Reprojection,
    in_reference_view,
    in_space,
    near_another,
    reprojection,
)
from hyperspy_stereo.lines.fit.strips import FlatViews, flat_views, lines_on_pixels
from hyperspy_stereo.lines.fit.view_errors import ViewErrors, displaced
from hyperspy_stereo.runtime.threads import in_threads

# px; a shorter line is too small a pattern to be distinguished from the next one.
SHORTEST_FITTED = 10.0
# px of disparity; a match is never believed more than this.
LEAST_SIGMA = 0.03
# Sine of the angle to the parallax, below which the views hardly see the depth of a line.
ALIGNED = 0.35
# px within which another line disturbs a pattern.
CROSSING = 4.0


@dataclass(frozen=True, eq=False)
class RefinedLines:
    """Lines at the depth that all views agree on; L lines of n_i points, those that were given.

    Attributes
    ----------
    lines : list of (n, 3) ndarray
        x, y, z in px, the frame of ``geometry.project``. Where a point lies in the
        view it was traced in has not changed.
    sigma : list of (n,) ndarray
        1-sigma of z, px.
    fitted : list of (n,) bool ndarray
        False where the given depth was kept: lines too short to be fitted, points outside the
        other views, and points for whose new depth the views give no evidence.
    aligned : list of (n,) bool ndarray
        The line runs along the parallax (``|n.t|`` < 0.35): only its dots give the depth.
    crossing : list of (n,) bool ndarray
        Another line lies within 4 px where they were traced.
    chi2 : (L,) ndarray
        Variance of what the views do not share over that of the counting noise; NaN if not fitted.
    patterns : list of Pattern or None
        What each line looks like, for ``residual_maps``; None if it was not fitted.
    projection : Projection
        Geometry and frame of the patterns.
    view_errors : ViewErrors or None
        Residual shift, rotation and scale of each view; None if they were not looked for.
    binning : int
        Factor by which views of wide lines were binned, as are `patterns` and `projection`.
    shape : (height, width) or None
        Of the views that were fitted; None if it is not known.
    """

    lines: list[np.ndarray]
    sigma: list[np.ndarray]
    fitted: list[np.ndarray]
    aligned: list[np.ndarray]
    crossing: list[np.ndarray]
    chi2: np.ndarray
    patterns: list[Pattern | None]
    projection: Projection
    view_errors: ViewErrors | None = None
    binning: int = 1
    shape: tuple[int, int] | None = None

    def __repr__(self) -> str:
        fitted = np.concatenate([*self.fitted, np.zeros(0, bool)])
        points = f"{fitted.sum()} of {len(fitted)} points fitted"
        return f"<RefinedLines, {len(self.lines)} lines, {points}>"


@dataclass(frozen=True, eq=False)
class Pattern:
    """What a line looks like in all views; n points along it, D across.

    Attributes
    ----------
    base, normal : (n, 2) ndarray
        Points in the view they were traced in, px, and unit normals.
    depth : (n,) ndarray
        px.
    spacing : float
        px between the points.
    profile : (R, n, D) ndarray
        Of each of R rows of views, relative to the background; columns 1 px apart.
    across : (R,) ndarray
        Incidence of each row across the Kikuchi line relative to the view of `base`, mrad.
    """

    base: np.ndarray
    normal: np.ndarray
    depth: np.ndarray
    spacing: float
    profile: np.ndarray
    across: np.ndarray


def refine_lines(
    views: ArrayLike | FlatViews,
    incidence: ArrayLike,
    lines: Sequence[ArrayLike],
    sigma: Sequence[ArrayLike],
    *,
    geometry: str = "tiltless",
    centre: tuple[float, float] | None = None,
    parallax_azimuth: float = 0.0,
    reference: tuple[float, float] | None = None,
    view_errors: ViewErrors | None = None,
    show_progressbar: bool = False,
    only: ArrayLike | None = None,
) -> RefinedLines:
    """Refine the depth of matched lines by all views at once.

    The image of a line is whatever the views share: nothing is assumed about its profile (see
    :mod:`~hyperspy_stereo.lines.fit.pattern`). The start is believed within its
    sigma, and kept where the views give no evidence against it.

    Parameters
    ----------
    views : array-like of shape (V, H, W)
        Real images of any scale, V >= 2; NaN where there is no datum.
    incidence : array-like of shape (V, 2)
        mrad, in the frame of the image.
    lines : sequence of (n, 3) array-like
        x, y, z in px from the matcher, in order along each line; a disparity within 3 px.
    sigma : sequence of (n,) array-like
        1-sigma of z, px.
    geometry : {"tiltless", "tilt"}
        See :func:`hyperspy_stereo.geometry.views.projection_matrices`.
    centre : (x, y), optional
        A point of the tilt axis, px. Default the middle of the image; no effect for "tiltless".
    parallax_azimuth : float
        Direction of the Kikuchi line in the image, degrees. Default 0: along rows.
    reference : (theta_x, theta_y), optional
        Incidence of the view that the lines were traced in, mrad: there they stay in place when
        their depth changes. Default: the first of `incidence`.
    view_errors : ViewErrors, optional
        Shift, rotation and scale of views that are taken out, see ``find_view_errors``.
    show_progressbar : bool, default False
        Show how many lines are done, where it takes longer than 2 s.
    only : array-like of int, optional
        Numbers of the lines to fit. Default: all.

    Raises
    ------
    TypeError
        If views are complex, or `lines` is one array.
    ValueError
        If shapes do not fit, no view is displaced along the parallax, or a view is empty.

    References
    ----------
    B. D. Lucas, T. Kanade, Proc. IJCAI (1981) 674; B. Triggs et al., Bundle adjustment - a modern
    synthesis, LNCS 1883 (2000) 298.

    Examples
    --------
    >>> import numpy as np
    >>> from hyperspy_stereo.geometry import incidence_pair
    >>> y, x = np.mgrid[:48, :48]
    >>> disparity = incidence_pair(8)[0, 0] / 1000 * 10
    >>> views = [100 - 30 * np.exp(-0.5 * ((x - 24 + s * disparity) / 2) ** 2) for s in (1, -1)]
    >>> noise = np.random.default_rng(0).normal(size=(2, 48, 48))
    >>> line = [[23.3, y, 8.0] for y in range(6, 43)]
    >>> found = refine_lines(views + noise, incidence_pair(8), [line], [np.full(37, 3.0)])
    >>> bool(np.abs(found.lines[0][:, 2] - 10).max() < 1)
    True
    """
    theta = as_incidence(incidence)
    given, spread = _checked(lines, sigma)
    shape = np.shape(views.there if isinstance(views, FlatViews) else views)[-2:]
    x, y = ((shape[1] - 1) / 2, (shape[0] - 1) / 2) if centre is None else centre
    traced = theta[0] if reference is None else as_incidence([reference])[0]
    frame = Projection(geometry, (x, y), (traced[0], traced[1]), float(parallax_azimuth))
    seen = with_parallax(theta, frame)
    seen = displaced(seen, theta, frame, view_errors)
    flat = flat_views(views, len(theta))
    in_view = [in_reference_view(line, frame) for line in given]
    disparity = np.concatenate(in_view or [np.zeros((1, 3))])[:, 2] * seen.per_depth
    low, high = np.quantile(disparity, [0.02, 0.98])
    # Many lines show where the faces of the specimen are; a fit may lie a little beyond.
    beyond = 1.0 + 0.1 * np.ptp(disparity) if len(given) >= 8 else np.inf
    foil = disparity.min() - beyond, disparity.max() + beyond
    kind = "many views" if geometry == "tiltless" and len(theta) > 2 else geometry
    in_rows = bool(seen.rows.any() or np.ptp(seen.across) <= SAME_ROW)
    scene = Scene(flat, seen, (low - 4.0, high + 4.0), foil, kind == "many views" and in_rows)
    wanted = range(len(given)) if only is None else np.ravel(only)
    long = [
        number in wanted and len(line) > 1 and arc_length(line[:, :2])[-1] >= SHORTEST_FITTED
        for number, line in enumerate(in_view)
    ]
    starts = [
        line_start(line, np.maximum(error, LEAST_SIGMA / seen.per_depth))
        for line, error, enough in zip(in_view, spread, long, strict=True)
        if enough
    ]
    with tqdm(
        total=2 * len(starts), desc="Lines fitted", delay=2.0, disable=not show_progressbar
    ) as bar:

        def found(start: LineStart) -> LineDepth:
            bar.update()
            return found_depth(scene, start)

        depths = in_threads(found, starts)
        drawn = [
            np.column_stack([start.base, at.depth])
            for start, at in zip(starts, depths, strict=True)
        ]
        hidden = replace(scene, others=lines_on_pixels(drawn, seen, shape, 1.0))

        def settled(line: tuple[LineStart, LineDepth]) -> LineDepth:
            bar.update()
            return settled_depth(hidden, *line)

        depths = in_threads(settled, zip(starts, depths, strict=True))
    out = RefinedLines(
        lines=[line.copy() for line in in_view],
        sigma=[error.copy() for error in spread],
        fitted=[np.zeros(len(line), bool) for line in in_view],
        aligned=[],
        crossing=near_another([line[:, :2] for line in in_view], CROSSING),
        chi2=np.full(len(in_view), np.nan),
        patterns=[None] * len(in_view),
        projection=frame,
        view_errors=view_errors,
        shape=tuple(shape),
    )
    fits = iter(zip(starts, depths, strict=True))
    for number, line in enumerate(in_view):
        sine = np.abs(tangents(line) @ (-seen.direction[1], seen.direction[0]))
        out.aligned.append((sine < ALIGNED) & (len(line) > 1))
        if not long[number]:
            continue
        start, fit = next(fits)
        arc = arc_length(line[:, :2])
        at, points = arc / arc[-1], np.linspace(0.0, 1.0, len(fit.depth))
        depth, error, difference, misfit, kept = (
            np.interp(at, points, values)
            for values in (
                fit.depth,
                fit.sigma,
                fit.difference,
                fit.at.noise / flat.noise,
                1.0 * fit.kept,
            )
        )
        signs = PointSigns(
            information=seen.per_depth * error,
            matched=seen.per_depth * spread[number],
            moved=seen.per_depth * np.abs(depth - line[:, 2]),
            difference=seen.per_depth * difference,
            misfit=misfit,
            aligned=sine,
            crossing=out.crossing[number],
        )
        fitted = out.fitted[number] = kept < 0.5
        out.lines[number][fitted, 2] = depth[fitted]
        out.sigma[number][fitted] = calibrated_sigma(signs, kind)[fitted] / seen.per_depth
        out.chi2[number] = np.median(misfit) ** 2
        # With other lines in view: their pixels would be holes in the pattern.
        shown = scene.compare(start, fit.depth, fine=True).profile.transpose(0, 2, 1)
        course = (start.base, start.normal, fit.depth, start.spacing)
        out.patterns[number] = Pattern(*course, shown.astype(np.float64), seen.row_incidence)
    return replace(out, lines=[in_space(line, frame) for line in out.lines])


def with_parallax(theta: np.ndarray, frame: Projection) -> Reprojection:
    """Geometry of views, checked for parallax."""
    if len(theta) < 2:
        raise ValueError(
            "Depth needs at least two views; one incidence was given. Split the detector into "
            "two or more (virtual_stereo), or add the second image."
        )
    seen = reprojection(theta, frame)
    if seen.per_depth < 1e-4:
        raise ValueError(
            "The incidences do not differ along the parallax axis (azimuth "
            f"{frame.parallax_azimuth:g} degrees): depth cannot be found. Give "
            "the azimuth along which they differ (`parallax_azimuth`; `azimuth` of a network's "
            "refine), or take views that do so along the Kikuchi line."
        )
    return seen


def _checked(lines, sigma) -> tuple[list[np.ndarray], list[np.ndarray]]:
    if isinstance(lines, np.ndarray) and lines.ndim == 2:
        raise TypeError("`lines` is a list of (n, 3) lines; for a single line give [line].")
    points = [np.asarray(line, dtype=np.float64) for line in lines]
    spread = [np.asarray(one, dtype=np.float64) for one in sigma]
    if len(points) != len(spread):
        raise ValueError(
            f"{len(points)} lines came with {len(spread)} arrays of sigma; each line needs one."
        )
    for i, (line, error) in enumerate(zip(points, spread, strict=True)):
        if line.ndim != 2 or line.shape[1] != 3 or error.shape != line.shape[:1]:
            raise ValueError(
                f"Line {i} is an (n, 3) array of x, y, z in px with n sigmas; shapes {line.shape} "
                f"and {error.shape} were given."
            )
        if not (np.isfinite(line).all() and np.isfinite(error).all()):
            raise ValueError(f"Line {i} contains NaN or infinite values: leave such points out.")
    return points, spread
