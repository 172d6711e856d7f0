"""From the particles of each view to particles in space."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from numpy.typing import ArrayLike, NDArray

from hyperspy_stereo.particles.detection import ground
from hyperspy_stereo.particles.detection.matched import without
from hyperspy_stereo.particles.fit import Cameras
from hyperspy_stereo.particles.matching import (
    FEW_PARTICLES,
    GroundViews,
    Hypotheses,
    ParticleMatch,
    ViewErrors,
    assign,
    depth_range,
    hypotheses,
    least_views,
    prefer_compact,
    rivals,
    scores,
    view_errors,
    view_geometry,
)
from hyperspy_stereo.particles.profile import SETTINGS, Detections, ParticleShape
from hyperspy_stereo.particles.refinement import Fit

#: Errors of positions beyond the noise that are tried, in radii; real particles are not round.
POSITION_ERRORS = (0.06, 0.12, 0.24)


def reconstruct_particles(
    images: ArrayLike,
    detections: Sequence[Detections],
    incidence: ArrayLike,
    geometry: str = "tiltless",
    depths: tuple[float, float] | None = None,
    false_alarms: float = 0.01,
    outlined: bool = False,
) -> ParticleMatch:
    """Match the particles of all views at once and fit them in space; empty if there are none.

    1. Group detections on common epipolar lines in more than half of the views, and choose the best
       set that uses none twice.
    2. Estimate errors of the views from the residuals.
    3. Fit all particles to all pixels of all views, even where they were not detected.
    4. Search the residual for further particles.

    Much larger particles are matched separately, each size in the views without the other.

    Parameters
    ----------
    images : array-like of shape (V, H, W)
        The views.
    detections : sequence of V Detections
        Of each view.
    incidence : array-like of shape (V, 2)
        mrad.
    geometry : {"tiltless", "tilt"}
        See :func:`hyperspy_stereo.geometry.views.projection_matrices`.
    depths : (float, float), optional
        Range to search, px; estimated from the detections by default.
    false_alarms : float
        As in :func:`detect_particles`.
    outlined : bool
        Particles may have any shape: match their centres and skip steps 3 and 4.

    Raises
    ------
    ValueError
        If there are fewer than two views, all have one direction, or the arrays do not fit.
    """
    ground.check_false_alarms(false_alarms)
    stack = np.asarray(images, dtype=np.float32, order="C")  # or the kernels are compiled again
    if stack.ndim != 3 or len(detections) != len(stack):
        raise ValueError(
            f"images are (views, H, W) with one Detections for each view; shape {stack.shape} "
            f"and {len(detections)} were given."
        )
    matrices, shifts = view_geometry(incidence, geometry, stack.shape[1:])
    if len(matrices) != len(stack):
        raise ValueError(f"{len(stack)} views need as many incidences; got {len(matrices)}.")
    unit = ground.unit_of(stack)
    stack, scaled = stack / np.float32(unit), [d.scaled(1 / unit) for d in detections]
    usual, larger = zip(*(d.by_size() for d in scaled), strict=True)
    if outlined or not any(len(d) for d in larger):
        match = _of_one_size(stack, matrices, shifts, scaled, depths, false_alarms, outlined)
        return replace(match, height=unit * match.height)
    rest = _without(stack, larger)
    match = _of_one_size(rest, matrices, shifts, usual, depths, false_alarms)
    # The large particles are too few to measure the errors of the views themselves.
    views = _corrected(matrices, shifts, match.errors)
    depths = match.depths if len(match) else depths
    rest = _without(stack, usual)
    match = match.joined(_of_one_size(rest, *views, larger, depths, false_alarms))
    return replace(match, height=unit * match.height)


def _mean_outline(groups: Hypotheses, detections: Sequence[Detections]) -> NDArray:
    """(N, 5) outline of each particle, averaged over the views."""
    outlines = [np.zeros((0, 5)) if d.outline is None else d.outline for d in detections]
    mean = np.column_stack([groups.mean_of([own[:, k] for own in outlines]) for k in range(5)])
    # An orientation of 179 degrees is close to one of 0.
    doubled = groups.mean_of([np.exp(2j * np.radians(own[:, 3])) for own in outlines])
    mean[:, 3] = np.angle(doubled, deg=True) / 2 % 180
    return mean


def _without(stack: NDArray[np.float32], found: Sequence[Detections]) -> NDArray[np.float32]:
    """Images minus the particles that were detected in them."""
    signs = [1 if d.shape is None else d.shape.sign for d in found]
    of_each = zip(signs, stack, found, strict=True)
    return np.stack([sign * without(sign * image, d) for sign, image, d in of_each])


def _corrected(matrices: NDArray, shifts: NDArray, errors: ViewErrors) -> tuple[NDArray, NDArray]:
    """Projection matrices and shifts, corrected for the errors of the views."""
    # r = A ((x, y) - c z) + t: errors of c and of the position enter through A.
    matrices, inner = matrices.copy(), matrices[:, :, :2]
    matrices[:, :, 2] -= np.einsum("vij,vj->vi", inner, errors.slopes)
    return matrices, shifts + np.einsum("vij,vj->vi", inner, errors.shifts)


def _of_one_size(
    stack: NDArray[np.float32],
    matrices: NDArray,
    shifts: NDArray,
    detections: Sequence[Detections],
    depths: tuple[float, float] | None,
    false_alarms: float,
    outlined: bool = False,
) -> ParticleMatch:
    """Match and fit particles of about one size, or match outlined ones."""
    total = sum(len(d) for d in detections)
    # Circles found in noise are less significant.
    detections = [d if outlined else d.take(d.significance > 2.2) for d in detections]
    shapes = [d.shape for d in detections if d.shape is not None and len(d)]
    if len(shapes) < 2:
        return ParticleMatch.none(len(stack), total, depths)
    median = {
        name: float(np.median([getattr(s, name) for s in shapes]))
        for name in ("radius", "spread", "exponent", "blur")
    }
    sign = int(np.sign(sum(s.sign for s in shapes)) or shapes[0].sign)
    shape = ParticleShape(**median, sign=sign)

    def at_zero_depth(error: float) -> GroundViews:
        """The detections in the plane z = 0, with an error (px) added to their sigma."""
        sigma = [np.hypot(np.sqrt((d.sigma**2).mean(axis=1)), error) for d in detections]
        positions = [d.positions for d in detections]
        return GroundViews.of(matrices, shifts, positions, sigma, stack[0].size)

    # Overlaps and irregular shapes move a detection. The first pass allows a larger error, so that
    # slightly misplaced views still match; two views cannot reveal their misplacement.
    overlap = 0.06
    found = at_zero_depth(0.08 * shape.radius if len(stack) > 2 else overlap)
    if depths is None:
        spread = np.abs(found.slopes - found.slopes.mean(axis=0)).max()
        parallax = min(max(6 * shape.radius, 20.0), min(stack[0].shape) / 4)
        depths = depth_range(found, max(parallax / max(spread, 1e-6), min(stack[0].shape)))
    groups = hypotheses(found, *depths)
    errors = view_errors(groups.members[assign(groups, scores(groups, found, *depths))], found)
    matrices, shifts = _corrected(matrices, shifts, errors)
    attempts = []
    for error in (overlap, *(fraction * shape.radius for fraction in POSITION_ERRORS)):
        found = at_zero_depth(error)
        groups = hypotheses(found, *depths)
        value = prefer_compact(scores(groups, found, *depths), groups, found, shape.radius)
        chosen = assign(groups, value)
        attempts.append((value[chosen].sum(), groups, value, chosen, error))
        is_worse = len(attempts) > 1 and attempts[-1][0] < attempts[-2][0]
        is_complete = groups.count[chosen].sum() > 0.9 * total and len(chosen) > FEW_PARTICLES
        if is_worse or is_complete:
            break
    _, groups, value, chosen, error = max(attempts, key=lambda attempt: attempt[0])
    doubtful, best = rivals(groups, value, chosen), groups.take(chosen)
    depths = float(depths[0]), float(depths[1])
    radius = best.mean_of([d.radius for d in detections])

    def rejected(count: NDArray) -> dict[str, int]:
        used, left = int(count.sum()), sum(len(d) for d in detections)
        return {"used": used, "unmatched": left - used, "not in the picture": total - left}

    if outlined:
        return ParticleMatch(
            points=best.points,
            sigma=best.errors,
            radius=radius,
            sigma_radius=0 * radius,
            height=best.mean_of([d.height for d in detections]),
            significance=best.mean_of([d.significance for d in detections]),
            views_detected=best.count,
            views_seen=best.count,
            ambiguous=doubtful,
            depths=depths,
            errors=errors,
            shape=shape,
            rejected=rejected(best.count),
            outline=_mean_outline(best, detections),
        )

    # A view may show dark what others show bright.
    signs = [(d.shape if d.shape and len(d) else shape).sign for d in detections]
    bright = stack * np.array(signs, dtype=np.float32)[:, None, None]
    usual_height = np.array([np.median(d.height) if len(d) else np.nan for d in detections])
    gains = np.where(np.isfinite(usual_height), usual_height / np.nanmean(usual_height), 1.0)
    noise = np.array([d.noise for d in detections])
    noise = np.maximum(noise, 1e-6 * max(float(np.nanmax(usual_height)), 1e-30))
    cameras = Cameras(matrices, shifts, gains, noise)
    fit = Fit(bright, cameras, shape, depths, false_alarms * max(len(best), 1))
    height = best.mean_of([d.height / gain for d, gain in zip(detections, gains, strict=True)])
    origin = fit.run(np.column_stack([best.points, height, radius]))

    height, sigma = fit.params[:, 3].copy(), fit.sigma()
    view_heights, height_errors = fit.heights()
    seen = (view_heights > 3 * height_errors).sum(axis=1)
    known = origin >= 0
    count, ambiguous = np.zeros(len(origin), dtype=int), seen < least_views(len(stack))
    count[known] = best.count[origin[known]]
    ambiguous[known] |= doubtful[origin[known]]
    if len(origin):
        ambiguous |= sigma[:, 2] > 3 * np.median(sigma[:, 2])
        # Among similar particles, one as bright as two may be a pair that no view resolves.
        middle, spread = ground.typical(height)
        ambiguous |= height > middle + max(SETTINGS.doubtful * spread, 0.5 * middle)
        ambiguous |= fit.misfitting()
    return ParticleMatch(
        points=fit.params[:, :3].copy(),
        sigma=sigma[:, :3],
        radius=fit.params[:, 4].copy(),
        sigma_radius=sigma[:, 4],
        height=height,
        significance=height / np.maximum(sigma[:, 3], 1e-30),
        views_detected=count,
        views_seen=seen,
        ambiguous=ambiguous,
        depths=depths,
        errors=errors,
        shape=fit.shape,
        rejected=rejected(count),
        position_error=error / shape.radius,
    )
