"""What a line looks like, without a formula: the pattern that the strips of all views share.

Diffraction contrast is no Gaussian dip: images of lines are dotted, double, black on one side and
white on the other, and lie next to the core. What they have in common is that all views show the
same pattern, moved by the parallax. So the pattern along and across a line, P(s, d), is the mean of
the strips of all views at the present depth, up to a level and a contrast of each view, and the
depth is right where the views differ least from it. Views with another excitation error (another
incidence across the Kikuchi line) show another pattern, next to the first: each such row of views
has one of its own, and all rows share the depth.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache

import numpy as np
from scipy.ndimage import gaussian_filter1d

from hyperspy_stereo.lines.fit.reprojection import Reprojection
from hyperspy_stereo.lines.fit.strips import Strips
from hyperspy_stereo.runtime.compiled import compiled, compiled_part

# px along a line over which level, contrast and noise of a view are smooth.
LENGTH = 6.0
# Residuals in sigma beyond which their influence stays constant.
HUBER = 2.5


@dataclass(frozen=True, eq=False)
class Comparison:
    """Strips of V views next to their common pattern; D px across the line, n points along it."""

    # (R, D, n): The common pattern of each of R rows of views.
    profile: np.ndarray
    # (V, n): Contrast relative to the view's row.
    gain: np.ndarray
    # (V, D, n): What is left over in a view, and its derivative by depth, per px; 0 where it is
    # not used.
    residual: np.ndarray
    slope: np.ndarray
    # (V, D, n): 1 / variance, with Huber's factor, 0 where a view is not used.
    weight: np.ndarray
    # (n,): Standard deviation of a residual in the direction of a change of depth (the views
    # weighted by their parallax), misfit included: what grows from view to view looks like depth.
    noise: np.ndarray


def compared(
    strips: Strips, geometry: Reprojection, spacing: float, shared_slope: bool = False
) -> Comparison:
    """Compare the strips of all views along a line whose points are `spacing` px apart.

    With `shared_slope` the strips hold gradients along the parallax, which each row averages.
    """
    window, kernel = _weights(strips.values.shape[1], LENGTH / spacing)
    rows, lever = geometry.rows, geometry.lever
    shape = strips.values.shape
    used, flat = strips.seen.copy(), (shape[0], -1)
    row_sums = tuple(np.empty((3, rows.max() + 1, shape[1] * shape[2]), np.float32))
    line_sums = tuple(np.empty((5, shape[2]), np.float32))
    gain = np.empty((shape[0], shape[2]), np.float32)
    residual, slope = np.empty((2, *shape), np.float32)
    _in_common(
        strips.values.reshape(flat),
        strips.slopes.reshape(flat),
        used.reshape(flat),
        rows,
        geometry.arms if shared_slope else np.zeros(0),
        window,
        kernel,
        row_sums,
        line_sums,
        (gain, residual.reshape(flat), slope.reshape(flat)),
    )
    profile = row_sums[0].reshape(-1, *shape[1:])
    if geometry.azimuth_error and rows.any():
        shown = window[:, None] * used.max(axis=0)
        change = pattern_change(profile, geometry.row_incidence, shown, spacing)
        residual -= used * geometry.drift(geometry.azimuth_error)[:, None, None] * change[rows]
    weight, noise = _estimate_weights(residual, used, lever, window, kernel)
    return Comparison(profile, gain, residual, slope, weight, noise)


@lru_cache(maxsize=64)
def _weights(width: int, sigma: float) -> tuple[np.ndarray, np.ndarray]:
    """Weights across a strip, whose rim belongs less surely to the line, and of a Gaussian."""
    across = np.linspace(-1.8, 1.8, width)
    reach = int(3 * sigma + 0.5)
    kernel = np.exp(-0.5 * (np.arange(-reach, reach + 1) / sigma) ** 2)
    return np.exp(-0.5 * across**2).astype(np.float32), (kernel / kernel.sum()).astype(np.float32)


@compiled_part(fastmath=True, error_model="numpy")
def _smooth(sums, kernel, padded):
    """Smooth sums (n,) along a line in place; `padded` is room to work in."""
    reach, length = len(kernel) // 2, len(sums)
    for i in range(length):
        padded[reach + i] = sums[i]
    for i in range(reach):
        padded[i], padded[length + reach + i] = sums[0], sums[length - 1]
    for i in range(length):
        total = np.float32(0)
        for k in range(len(kernel)):
            total += kernel[k] * padded[i + k]
        sums[i] = total


@compiled_part(fastmath=True, error_model="numpy")
def _row_means(values, used, rows, mean, count):
    """Mean (R, D n) of each row of views (V, D n) where they are used, and their number."""
    mean[:], count[:] = 0, 0
    for v in range(len(values)):
        value, use, total, number = values[v], used[v], mean[rows[v]], count[rows[v]]
        for i in range(len(value)):
            total[i] += use[i] * value[i]
            number[i] += use[i]
    for r in range(len(mean)):
        total, number = mean[r], count[r]
        for i in range(len(total)):
            total[i] /= max(number[i], np.float32(1))


@compiled(nogil=True, fastmath=True, error_model="numpy")
def _in_common(values, slopes, used, rows, arms, window, kernel, row_sums, line_sums, out):
    """Pattern of each row, contrast of each view, and what is left over; changes `used`."""
    views, width = len(values), len(window)
    length, zero, one = values.shape[1] // width, np.float32(0), np.float32(1)
    profile, count, steeper = row_sums
    mass, level, middle, power, alike = line_sums
    gain, residual, slope = out
    padded = np.empty(length + len(kernel), np.float32)
    for v in range(views):
        use = used[v]
        mass[:] = 0
        for d in range(width):
            for i in range(length):
                mass[i] += use[d * length + i]
        for d in range(width):
            for i in range(length):
                # A view that shows less than half of the strip is left out at this point.
                use[d * length + i] *= one if 2 * mass[i] >= width else zero
    _row_means(values, used, rows, profile, count)
    for v in range(views):
        value, use, pattern, number = values[v], used[v], profile[rows[v]], count[rows[v]]
        change, left, steep, contrast = slopes[v], residual[v], slope[v], gain[v]
        mass[:], level[:], middle[:], power[:], alike[:] = 0, 0, 0, 0, 0
        for d in range(width):
            for i in range(length):
                at = d * length + i
                # A pixel that one view of a row shows alone has nothing to be compared with.
                use[at] *= one if number[at] > 1 else zero
                weight = window[d] * use[at]
                mass[i] += weight
                level[i] += weight * (value[at] - pattern[at])
                middle[i] += weight * pattern[at]
        _smooth(mass, kernel, padded)
        _smooth(level, kernel, padded)
        _smooth(middle, kernel, padded)
        for i in range(length):
            level[i] /= mass[i] + np.float32(1e-6)
            middle[i] /= mass[i] + np.float32(1e-6)
        for d in range(width):
            for i in range(length):
                at = d * length + i
                shape = window[d] * use[at] * (pattern[at] - middle[i])
                power[i] += shape * (pattern[at] - middle[i])
                alike[i] += shape * (value[at] - level[i] - middle[i])
        _smooth(power, kernel, padded)
        _smooth(alike, kernel, padded)
        for i in range(length):
            ratio = alike[i] / (power[i] + np.float32(1e-12))
            contrast[i] = min(max(ratio, np.float32(0.4)), np.float32(2.5))
            power[i], level[i] = one / contrast[i], level[i] + middle[i]
        for d in range(width):
            for i in range(length):
                at = d * length + i
                left[at] = use[at] * (value[at] - level[i]) * power[i]
                steep[at] = use[at] * change[at] * power[i]
    _row_means(residual, used, rows, profile, count)
    _row_means(slope, used, rows, steeper, count)
    for v in range(views):
        use, pattern, common = used[v], profile[rows[v]], steeper[rows[v]]
        left, steep = residual[v], slope[v]
        for i in range(len(use)):
            left[i] -= use[i] * pattern[i]
            steep[i] -= use[i] * common[i]
        if len(arms):
            arm = np.float32(arms[v])
            for i in range(len(use)):
                steep[i] = use[i] * arm * common[i]


def _estimate_weights(
    residual: np.ndarray,
    used: np.ndarray,
    lever: np.ndarray,
    window: np.ndarray,
    kernel: np.ndarray,
) -> tuple[np.ndarray, np.ndarray]:
    """Weight of each pixel, and the noise along the line in the direction of a change of depth."""
    _, width, length = residual.shape
    spread, moved = np.zeros((2, width, length), np.float32)
    mass, power = np.zeros((2, length), np.float32)
    _sum_residual_power(residual, used, lever, window, kernel, spread, moved, mass, power)
    variance = power / (mass + np.float32(1e-9))
    # A quiet place may be quiet by chance.
    median = float(np.sort(variance)[length // 2])
    variance = np.maximum(variance, np.float32(max(0.09 * median, 1e-12)))
    noise = np.sqrt(variance)
    weight = np.empty(residual.shape, np.float32)
    _fill_huber_weights(residual, used, window, spread, variance, noise, weight)
    return weight, noise


@compiled(nogil=True, fastmath=True, error_model="numpy")
def _sum_residual_power(residual, used, lever, window, kernel, spread, moved, mass, power):
    views, width, length = residual.shape
    for v in range(views):
        arm = np.float32(lever[v])
        for d in range(width):
            left, use, wide, total = residual[v, d], used[v, d], spread[d], moved[d]
            for i in range(length):
                wide[i] += use[i] * arm * arm
                total[i] += use[i] * arm * left[i]
    for d in range(width):
        for i in range(length):
            # Those that see a pixel must have some of the parallax of all views.
            if spread[d, i] > 0.3:
                mass[i] += window[d]
                power[i] += window[d] * moved[d, i] ** 2 / spread[d, i]
    padded = np.empty(length + len(kernel), np.float32)
    _smooth(power, kernel, padded)
    _smooth(mass, kernel, padded)


@compiled(nogil=True, fastmath=True, error_model="numpy")
def _fill_huber_weights(residual, used, window, spread, variance, noise, weight):
    views, width, length = residual.shape
    for v in range(views):
        for d in range(width):
            left, use, wide, out, w = residual[v, d], used[v, d], spread[d], weight[v, d], window[d]
            for i in range(length):
                far = max(abs(left[i]), np.float32(HUBER) * noise[i])
                out[i] = w * np.float32(HUBER) * noise[i] / (variance[i] * far) * use[i]
                out[i] = out[i] if wide[i] > np.float32(0.3) else np.float32(0)


@compiled(nogil=True, fastmath=True, error_model="numpy")
def cost_along(residual, weight, noise):
    """(n,) chi-square of the points of a line, all views and the strip's width together."""
    out, huber = np.zeros(len(noise), np.float32), np.float32(HUBER)
    for v in range(len(residual)):
        for d in range(residual.shape[1]):
            left, w = residual[v, d], weight[v, d]
            for i in range(len(noise)):
                far = abs(left[i]) / noise[i]
                near = min(far, huber)
                out[i] += near * (2 * far - near) if w[i] > 0 else np.float32(0)
    return out


@compiled(nogil=True, fastmath=True, error_model="numpy")
def _correlation(first, second, lag):
    """Sum over lags of the autocorrelations of two patterns multiplied, over that at lag 0."""
    width, length = first.shape
    total, alone = 0.0, 1e-300
    for d in range(width):
        for shift in range(-min(lag, length - 1) if d else 0, min(lag, length - 1) + 1):
            a, b = np.float32(0), np.float32(0)
            for k in range(width - d):
                one, other = first[k, max(-shift, 0) :], first[k + d, max(shift, 0) :]
                this, that = second[k, max(-shift, 0) :], second[k + d, max(shift, 0) :]
                for i in range(length - abs(shift)):
                    a += one[i] * other[i]
                    b += this[i] * that[i]
            both = np.float64(a) * np.float64(b)
            if d == 0 and shift == 0:
                alone += both
            total += both if d == 0 and shift == 0 else 2 * both
    return total / alone


def correlated_noise(at: Comparison, lever: np.ndarray) -> float:
    """Factor >= 1 by which correlated errors increase the variance of the depth."""
    root, arms = np.sqrt(at.weight.mean(axis=0)), lever.astype(np.float32)
    parts = [root * np.tensordot(arms, part, axes=1) for part in (at.residual, at.slope)]
    # Over 12 points along the line at most.
    return max(_correlation(*parts, 12), 1.0)


def pattern_change(
    profile: np.ndarray, across: np.ndarray, window: np.ndarray, spacing: float
) -> np.ndarray:
    """(R, D, n) change of the pattern of each row per mrad across the Kikuchi line."""

    def nearby(sums: np.ndarray) -> np.ndarray:
        return gaussian_filter1d(sums, LENGTH / spacing, axis=-1, mode="nearest")

    change = np.gradient(profile, across, axis=0)
    power = np.maximum(nearby((window * profile**2).sum(axis=1)), 1e-30)
    stronger = nearby((window * profile * change).sum(axis=1)) / power
    return change - stronger[:, None] * profile


def halves_agreement(at: Comparison, geometry: Reprojection) -> float:
    """Correlation of the patterns that the two halves of each row of views show."""
    rows, along = geometry.rows, geometry.parallax @ geometry.direction
    used = at.weight.max(axis=0) > 0
    shown = at.profile[rows] + at.residual
    common, power, total = 0.0, np.zeros(2), np.zeros(2)
    for row in range(rows.max() + 1):
        own = rows == row
        middle = along[own].mean()
        halves = [shown[own & (along < middle)], shown[own & (along > middle)]]
        if min(len(half) for half in halves) < 2:
            continue
        means = [half.mean(axis=0) * used for half in halves]
        noise = [(half.var(axis=0, ddof=1) / len(half) * used).sum() for half in halves]
        common += float((means[0] * means[1]).sum())
        whole = np.array([(mean**2).sum() for mean in means])
        total += whole
        power += whole - noise
    if (power <= 0.25 * total).any():
        return np.nan
    return common / float(np.sqrt(power.prod()))


def opposed(at: Comparison) -> bool:
    """Whether a line is dark in one of two views where it is bright in the other."""
    used = (at.weight > 0).all(axis=0)
    first, second = (at.profile[[0, 0]] + at.residual)[:, used]
    power = np.sqrt((first**2).sum() * (second**2).sum())
    correlation = (first * second).sum() / power if power > 0 else 0.0
    # Three standard deviations of a correlation of noise, which 8 samples share.
    return bool(correlation < -3.0 * np.sqrt(8.0 / max(int(used.sum()), 1)))
