"""Exact two-beam images: the elastic fields of straight segments, summed in double precision."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.dislocation import Dislocation

# Kinds of segments: which of their ends extend to infinity.
FINITE, FROM_INFINITY, TO_INFINITY, INFINITE = range(4)


def segments_of(dislocations: Sequence[Dislocation]) -> np.ndarray:
    """Straight segments, one a row: start, unit line sense, Burgers vector, length (nm), kind."""
    rows = [np.zeros((0, 11))]
    for line in dislocations:
        steps = np.diff(line.points, axis=0)
        length = np.linalg.norm(steps, axis=1)[:, None]
        kind = np.full((len(steps), 1), FINITE)
        if line.extend and not line.closed:
            kind[0] += FROM_INFINITY  # its start is then a point on its axis
            kind[-1] += TO_INFINITY
        burgers = np.broadcast_to(line.burgers, steps.shape)
        rows.append(np.hstack([line.points[:-1], steps / length, burgers, length, kind]))
    return np.concatenate(rows)


@compiled(inline="always")
def _dot(a, b):
    """Scalar product of two vectors; ``@`` and ``np.cross`` take seconds to compile."""
    return a[0] * b[0] + a[1] * b[1] + a[2] * b[2]


@compiled(error_model="numpy", inline="always")
def single_valued(rho2, along, length, kind):
    """Integrals over a segment as seen from a point."""
    # w / R and R - w lose all digits near the axis of the segment's extension; the forms below with
    # R + |w| do not.
    along_b = along - length
    ra = np.sqrt(rho2 + along * along)
    rb = np.sqrt(rho2 + along_b * along_b)
    sum_a = ra + abs(along)
    sum_b = rb + abs(along_b)
    ahead_a = rho2 / sum_a if along > 0 else sum_a
    ahead_b = rho2 / sum_b if along_b > 0 else sum_b
    if kind == INFINITE:
        return 1.0 / rho2, 0.0, 2.0 / rho2, 0.0, 0.0
    if kind == TO_INFINITY:
        slope = 1.0 / (ra * sum_a) if along <= 0 else (along / ra + 1.0) / rho2
        return 1.0 / ahead_a, 1.0 / ra, slope, ahead_a, 0.0
    if kind == FROM_INFINITY:
        if along_b >= 0:
            return 1.0 / sum_b, -1.0 / rb, 1.0 / (rb * sum_b), 0.0, ahead_b
        return sum_b / rho2, -1.0 / rb, (1.0 - along_b / rb) / rho2, 0.0, ahead_b
    inverse = 1.0 / ra - 1.0 / rb
    if along_b >= 0:
        slope = 1.0 / (rb * sum_b) - 1.0 / (ra * sum_a)
        return sum_a / sum_b, inverse, slope, ahead_a, ahead_b
    if along <= 0:
        slope = 1.0 / (ra * sum_a) - 1.0 / (rb * sum_b)
        return sum_b / sum_a, inverse, slope, ahead_a, ahead_b
    slope = (along / ra - along_b / rb) / rho2
    return sum_a * sum_b / rho2, inverse, slope, ahead_a, ahead_b


@compiled(error_model="numpy")
def phase_steps(path, segments, g, poisson_ratio):
    """Exact change of 2 pi g . R along each straight step of a path (n, 3) in nm."""
    phases = np.zeros(len(path) - 1)
    c_grad = -1.0 / (4.0 * (1.0 - poisson_ratio))
    for s in range(len(segments)):
        t, b = segments[s, 3:6], segments[s, 6:9]
        length, kind = segments[s, 9], int(segments[s, 10])
        m = t[1] * b[2] - t[2] * b[1], t[2] * b[0] - t[0] * b[2], t[0] * b[1] - t[1] * b[0]
        gb, gt, c_log = _dot(g, b), _dot(g, t), (0.5 + c_grad) * _dot(g, m)
        p0 = p1 = p2 = before = start0 = end0 = 0.0
        for k in range(len(path)):
            dx = path[k, 0] - segments[s, 0]
            dy = path[k, 1] - segments[s, 1]
            dz = path[k, 2] - segments[s, 2]
            along = dx * t[0] + dy * t[1] + dz * t[2]
            r0, r1, r2 = dx - along * t[0], dy - along * t[1], dz - along * t[2]
            # Not below 1e-3 nm: rays through a core, where elasticity says nothing, stay finite.
            rho2 = max(r0 * r0 + r1 * r1 + r2 * r2, 1e-6)
            ratio, inverse, slope, start1, end1 = single_valued(rho2, along, length, kind)
            m_rho, g_rho = _dot(m, (r0, r1, r2)), _dot(g, (r0, r1, r2))
            value = c_log * np.log(ratio) + c_grad * m_rho * (gt * inverse - g_rho * slope)
            if k > 0:
                # Half the solid angle that the segment sweeps while the point makes the step.
                dot = p0 * r0 + p1 * r1 + p2 * r2
                cross = t[0] * (p1 * r2 - p2 * r1) + t[1] * (p2 * r0 - p0 * r2)
                cross += t[2] * (p0 * r1 - p1 * r0)
                start, end = start0 * start1, end0 * end1
                if kind >= TO_INFINITY:
                    angle = np.arctan2(cross, start + dot)
                else:
                    angle = np.arctan2(
                        cross * (end - start), (start + dot) * (end + dot) + cross * cross
                    )
                phases[k - 1] += value - before + gb * angle
            p0, p1, p2, before, start0, end0 = r0, r1, r2, value, start1, end1
    return phases


@compiled(error_model="numpy", nogil=True)
def exact_images(step, n_slices, half, full, segments, g, poisson_ratio, entries):
    """Both beams behind parallel rays that enter at x, y (n, 2) and advance a step per slice."""
    images = np.empty((2, len(entries)))
    path = np.empty((n_slices + 1, 3))
    for i in range(len(entries)):
        for k in range(n_slices + 1):
            path[k, 0] = entries[i, 0] + k * step[0]
            path[k, 1] = entries[i, 1] + k * step[1]
            path[k, 2] = k * step[2]
        phases = phase_steps(path, segments, g, poisson_ratio)
        through, diffracted = half[0], half[1]
        for k in range(n_slices):
            shifted = diffracted * complex(np.cos(phases[k]), np.sin(phases[k]))
            # Two half slices meet between phases: they are one full slice.
            matrix = full if k + 1 < n_slices else half
            diffracted = matrix[1] * through + matrix[2] * shifted
            through = matrix[0] * through + matrix[1] * shifted
        images[0, i] = through.real**2 + through.imag**2
        images[1, i] = diffracted.real**2 + diffracted.imag**2
    return images
