"""The displacements of many straight segments along a grid of vertical columns.

The grid is cut into blocks. Segments near a block are summed in each of its columns; the field of
all others is smooth there, and is interpolated from a few. `segment_field` has the same formulae
for single paths, in double precision.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product

import numpy as np
from numpy.polynomial.chebyshev import chebpts1, chebvander

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.simulation.contrast.near_field import INNER, angle, log
from hyperspy_stereo.simulation.dislocation import Dislocation, simplified

GROUP = 32  # columns that are followed together
BLOCK_SIDE = 28  # columns
N_NODES = 5  # along each side of a block, for the far segments; their square fits a group
NEAR_DISTANCE = 0.95  # from the middle of a block, in units of its side
SHAPE_TOLERANCE_NM = 0.25  # by which curved lines are straightened
ENDLESS_NM = 20_000.0
MIN_RADIUS_SQUARED = np.float32(1e-4)  # nm**2; keeps columns through a core finite


def straight_segments(
    lines: Sequence[Dislocation], tolerance: float = SHAPE_TOLERANCE_NM
) -> np.ndarray:
    """Return start, end and Burgers vector (n, 3, 3) of all segments, in nm."""
    segments = [np.zeros((0, 3, 3))]
    for line in lines:
        points = simplified(line.points, tolerance)
        if line.extend and not line.closed:
            outwards = line.points[[0, -1]] - line.points[[1, -2]]
            outwards *= ENDLESS_NM / np.linalg.norm(outwards, axis=1, keepdims=True)
            points = np.vstack([points[0] + outwards[0], points, points[-1] + outwards[1]])
        burgers = np.broadcast_to(line.burgers, points[1:].shape)
        segments.append(np.stack([points[:-1], points[1:], burgers], axis=1))
    table = np.concatenate(segments)
    return table[np.linalg.norm(table[:, 1] - table[:, 0], axis=1) > 1e-6]


def displacement_steps(
    segments: np.ndarray,
    basis: np.ndarray,
    poisson_ratio: float,
    x: np.ndarray,
    y: np.ndarray,
    z: np.ndarray,
    block_side: int = BLOCK_SIDE,
) -> np.ndarray:
    """Return how two components of the displacement change from each depth to the next.

    Parameters
    ----------
    segments : (n, 3, 3) ndarray
        As from `straight_segments`.
    basis : (2, 3) ndarray
        Vectors with which the displacement is multiplied, such as g.
    poisson_ratio : float
        Poisson's ratio of the isotropic crystal.
    x, y, z : ndarray
        Rising coordinates of the grid in nm; `z` is even.
    block_side : int
        Largest number of columns along a side of a block.

    Returns
    -------
    (len(z) - 1, 2, len(y), len(x)) float32 ndarray
    """
    steps = np.zeros((len(z) - 1, 2, len(y), len(x)), np.float32)
    table = _segment_table(segments, basis, poisson_ratio)
    depths = z.astype(np.float32)

    def in_columns(chosen: np.ndarray, xs: np.ndarray, ys: np.ndarray) -> np.ndarray:
        positions = np.reshape(np.meshgrid(xs, ys), (2, -1))
        n_columns = positions.shape[1]
        padded = np.pad(positions, ((0, 0), (0, -n_columns % GROUP)), mode="edge")
        groups = padded.reshape(2, -1, GROUP).transpose(1, 0, 2).reshape(-1, 2 * GROUP)
        sums = np.zeros((len(groups), len(steps), 2 * GROUP), np.float32)
        _sum_segments(table[chosen], groups.astype(np.float32), depths, sums)
        sums = sums.reshape(len(groups), -1, GROUP).transpose(1, 0, 2).reshape(len(steps), 2, -1)
        return sums[..., :n_columns].reshape(len(steps), 2, len(ys), len(xs))

    def fill_block(block: tuple[slice, slice]) -> None:
        rows, columns = block
        xs, ys = x[columns], y[rows]
        side = max(np.ptp(xs), np.ptp(ys))
        is_near = distance_in_image(segments, (xs.mean(), ys.mean())) < NEAR_DISTANCE * side
        (x_nodes, to_x), (y_nodes, to_y) = chebyshev_nodes(xs), chebyshev_nodes(ys)
        far = to_y @ in_columns(~is_near, x_nodes, y_nodes) @ to_x.T
        steps[:, :, rows, columns] = far + in_columns(is_near, xs, ys) if is_near.any() else far

    if len(segments):
        in_threads(fill_block, product(_blocks(len(y), block_side), _blocks(len(x), block_side)))
    return steps


def _blocks(size: int, block_side: int) -> list[slice]:
    parts = np.array_split(np.arange(size), -(-size // block_side))
    return [slice(part[0], part[-1] + 1) for part in parts]


def distance_in_image(segments: np.ndarray, position: tuple[float, float]) -> np.ndarray:
    """Return how far each segment (n, 2 or 3, 3) passes from a vertical column."""
    offset = position - segments[:, 0, :2]
    chord = segments[:, 1, :2] - segments[:, 0, :2]
    fraction = (offset * chord).sum(axis=1) / ((chord**2).sum(axis=1) + 1e-12)
    return np.linalg.norm(offset - fraction.clip(0, 1)[:, None] * chord, axis=1)


def chebyshev_nodes(positions: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return nodes that span rising positions, and the matrix that interpolates from them."""
    middle, half = positions.mean(), max(np.ptp(positions) / 2, 1e-3)
    nodes = chebpts1(N_NODES)
    values = chebvander((positions - middle) / half, N_NODES - 1)
    weights = values @ np.linalg.inv(chebvander(nodes, N_NODES - 1))
    return middle + half * nodes, weights.astype(np.float32)


def _segment_table(segments: np.ndarray, basis: np.ndarray, poisson_ratio: float) -> np.ndarray:
    """Return the numbers that `_add_segment` reads, one row for each segment."""
    start, end, burgers = segments.transpose(1, 0, 2)
    length = np.linalg.norm(end - start, axis=1, keepdims=True)
    tangent = (end - start) / length
    # The point of the axis that is nearest to the origin: an endless segment's ends are too far
    # away for single precision.
    start_along = (start * tangent).sum(axis=1, keepdims=True)
    anchor = start - start_along * tangent
    m = np.cross(tangent, burgers) / (2 * np.pi)
    edge_factor = -0.25 / (1 - poisson_ratio)
    columns = [anchor, tangent, start_along, start_along + length, edge_factor * m]
    for vector in basis:
        products = [burgers @ vector / (2 * np.pi), (0.5 + edge_factor) * m @ vector]
        columns += [np.broadcast_to(vector, m.shape), tangent @ vector, *products]
    return np.column_stack(columns).astype(np.float32)


@compiled(nogil=True, error_model="numpy")
def _sum_segments(table, groups, depths, sums):
    # x and y of the columns; what is remembered of the depth before (4); the steps to this one (2)
    work = np.ones(8 * GROUP, np.float32)
    for group in range(len(groups)):
        for i in range(2 * GROUP):
            work[i] = groups[group, i]
        for segment in range(len(table)):
            _add_segment(table[segment], depths, work, sums[group])


@compiled(**INNER)
def _add_segment(segment, depths, work, sums):
    """Add the steps of one segment to a group of columns, by Burgers' formula."""
    ax, ay, az, tx, ty, tz = segment[0], segment[1], segment[2], segment[3], segment[4], segment[5]
    start, end, mx, my, mz = segment[6], segment[7], segment[8], segment[9], segment[10]
    ux, uy, uz, u_tangent = segment[11], segment[12], segment[13], segment[14]
    vx, vy, vz, v_tangent = segment[17], segment[18], segment[19], segment[20]
    u_angle, u_log, v_angle, v_log = segment[15], segment[16], segment[21], segment[22]
    one, height = np.float32(1.0), depths[1] - depths[0]
    for level in range(len(depths)):
        dz = depths[level] - az
        for i in range(GROUP):
            dx, dy = work[i] - ax, work[GROUP + i] - ay
            along = dx * tx + dy * ty + dz * tz
            rx, ry, rz = dx - along * tx, dy - along * ty, dz - along * tz
            radius_squared = rx * rx + ry * ry + rz * rz + MIN_RADIUS_SQUARED
            inverse_start, ahead_start = _seen_from_end(along - start, radius_squared)
            inverse_end, ahead_end = _seen_from_end(along - end, radius_squared)

            logarithm = log(ahead_end / ahead_start)
            inverse = inverse_start - inverse_end
            slope = (ahead_end * inverse_end - ahead_start * inverse_start) * (one / radius_squared)
            m_radial = mx * rx + my * ry + mz * rz
            u = u_log * logarithm
            u += m_radial * (u_tangent * inverse - (ux * rx + uy * ry + uz * rz) * slope)
            v = v_log * logarithm
            v += m_radial * (v_tangent * inverse - (vx * rx + vy * ry + vz * rz) * slope)

            # Half the solid angle that the segment sweeps during the step from the depth before.
            dot = radius_squared - height * rz
            cross = height * (tx * ry - ty * rx)
            at_start, at_end = work[2 * GROUP + i] * ahead_start, work[3 * GROUP + i] * ahead_end
            cosine = (at_start + dot) * (at_end + dot) + cross * cross
            swept = angle(cross * (at_end - at_start), cosine)

            work[6 * GROUP + i] = u - work[4 * GROUP + i] + u_angle * swept
            work[7 * GROUP + i] = v - work[5 * GROUP + i] + v_angle * swept
            work[2 * GROUP + i], work[3 * GROUP + i] = ahead_start, ahead_end
            work[4 * GROUP + i], work[5 * GROUP + i] = u, v
        if level > 0:
            out = sums[level - 1]
            for i in range(2 * GROUP):
                out[i] += work[6 * GROUP + i]


@compiled(inline="always", **INNER)
def _seen_from_end(along, radius_squared):
    """Return 1 / R and R - w for a point at w along the axis from an end, without cancellation."""
    distance = np.sqrt(radius_squared + along * along)
    total = distance + abs(along)
    inverse = np.float32(1.0) / (distance * total)
    return inverse * total, radius_squared * inverse * distance if along > 0 else total
