"""The part of the dislocations' strain near their cores, from the nearest tangent line.

It is found on a lattice of rays and depths as fine as the line's bends require, and carried over to
the columns of a tile: `LANES` columns that are followed together through the slices of a block.
`view` is as in `propagation`, and `dz` the height of the slices of each ray, from `low` to `high`.
"""

from __future__ import annotations

import numpy as np
from numba import types
from numba.extending import intrinsic

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.contrast.polyline import (
    ALONG,
    ARC,
    FIRST,
    POINT,
    SECOND,
    TAPER,
    TERMS,
)

# No sums in another order and no fused products: their roundings depend on what is compiled into
# what, so that a first simulation, freshly compiled, would differ from all later ones.
FAST = {"fastmath": {"nnan", "ninf", "nsz"}, "error_model": "numpy"}
# For functions that allocate nothing: counting references would take a quarter of their time.
INNER: dict[str, object] = {**FAST, "_nrt": False}
TINY = np.float32(1e-6)  # nm**2: keeps rays through a core finite
LANES = 16  # one vector register of float32
# Numbers of a node, and of each column of a tile: offset in the line's two axes and its change per
# slice (0 to 3), TERMS to ARC of the nearest sample (4 to 11), whether the cell is silent (12). In
# a tile 11 and 12 hold the potential and the spread of the last point.
N_NODE = 13


@intrinsic
def _same_bits(_, value):
    """A float32 as int32 or back; numba's own ``view`` keeps a loop from becoming vector code."""
    other = types.int32 if value == types.float32 else types.float32

    def generate(context, builder, _, arguments):
        return builder.bitcast(arguments[0], context.get_value_type(other))

    return other(value), generate


@compiled(inline="always", **INNER)
def log(value):
    """Natural logarithm to 1e-6, in a form that the compiler turns into vector code."""
    bits = np.int32(_same_bits(np.float32(value)) - 0x3F3504F3)
    exponent = np.int32(bits >> 23)
    rest = np.int32((bits & np.int32(0x007FFFFF)) + np.int32(0x3F3504F3))
    m = _same_bits(rest) - np.float32(1.0)
    p = np.float32(0.0840556) * m + np.float32(-0.1431002)
    p = p * m + np.float32(0.1505352)
    p = p * m + np.float32(-0.1657322)
    p = p * m + np.float32(0.1994486)
    p = p * m + np.float32(-0.2500142)
    p = p * m + np.float32(0.3333473)
    p = p * m + np.float32(-0.5000000)
    p = p * m + np.float32(0.9999999)
    return np.float32(exponent) * np.float32(0.69314718) + p * m


@compiled(inline="always", **INNER)
def angle(sine, cosine):
    """Angle of (cosine, sine) in rad to 1e-5, as vector code; 0 at the origin."""
    a, b = abs(sine), abs(cosine)
    small, large = min(a, b), max(a, b)
    z = small / (large + np.float32(1e-30))
    q = z * z
    p = np.float32(-0.01172120) * q + np.float32(0.05265332)
    p = p * q - np.float32(0.11643287)
    p = p * q + np.float32(0.19354346)
    p = p * q - np.float32(0.33262347)
    p = (p * q + np.float32(0.99997726)) * z
    p = np.float32(1.57079633) - p if a > b else p
    p = np.float32(3.14159265) - p if cosine < np.float32(0.0) else p
    return -p if sine < np.float32(0.0) else p


@compiled(**INNER)
def fill_tile(nodes, shift, tile):
    """Carry nodes over to the columns of a tile by linear interpolation."""
    width = 1 << shift
    for i in range(LANES):
        left, right = nodes[i >> shift], nodes[(i >> shift) + 1]
        f = np.float32(i & (width - 1)) / np.float32(width)
        for q in range(11):
            if shift > 1:  # equal up to rounding; both forms keep a seed's counts as they are
                tile[q * LANES + i] = left[q] * (np.float32(1) - f) + right[q] * f
            else:
                tile[q * LANES + i] = left[q] + f * (right[q] - left[q])
        if left[12] > 0:
            tile[8 * LANES + i] = np.float32(1e9)


@compiled(inline="always", **INNER)
def _potential(tile, i, x, y):
    """Square of a column's distance from the line, the spread of its angle, and g.R without it."""
    r = x * x + y * y + TINY
    square = tile[10 * LANES + i]
    inverse = np.float32(1.0) / (r * (r + square))
    potential = tile[4 * LANES + i] * log(r * r * inverse) + square * inverse * (
        tile[5 * LANES + i] * (x + x) * y
        + tile[6 * LANES + i] * (x * x - y * y)
        + tile[7 * LANES + i] * r
    )
    return r, r * inverse, potential


@compiled(**INNER)
def add_slices(tile, turns, ends, k0, k1, begin, phase):
    """Differences of g.R over the slices of a block, less the smooth part."""
    one, half, zero = np.float32(1.0), np.float32(0.5), np.float32(0.0)
    for i in range(LANES):
        _, tile[12 * LANES + i], tile[11 * LANES + i] = _potential(
            tile, i, tile[i], tile[LANES + i]
        )
    for k in range(k0, k1):
        out = phase[k, begin : begin + LANES]
        for i in range(LANES):
            x0, y0 = tile[i], tile[LANES + i]
            x1, y1 = x0 + tile[2 * LANES + i], y0 + tile[3 * LANES + i]
            tile[i], tile[LANES + i] = x1, y1
            r1, spread, potential = _potential(tile, i, x1, y1)
            cross = x0 * y1 - y0 * x1
            swept = angle(cross, x0 * x1 + y0 * y1)
            middle = half * (x0 * x0 + y0 * y0 + r1)
            q = middle * tile[8 * LANES + i]
            q *= q
            fade = max(one - q * q, zero)
            fade *= fade
            if ends:
                inside = tile[9 * LANES + i]
                fade *= half + half * inside / np.sqrt(inside * inside + middle + TINY)
            mean = half * (tile[12 * LANES + i] + spread)
            change = turns * (swept - cross * mean) + potential - tile[11 * LANES + i]
            out[i] += fade * change
            tile[11 * LANES + i], tile[12 * LANES + i] = potential, spread


@compiled(**INNER)
def add_far_slices(tile, turns, k0, k1, begin, phase):
    """As `add_slices`, far from the core: the strain at the middle of each slice."""
    one, two, half, zero = np.float32(1.0), np.float32(2.0), np.float32(0.5), np.float32(0.0)
    for i in range(LANES):
        tile[i] -= half * tile[2 * LANES + i]
        tile[LANES + i] -= half * tile[3 * LANES + i]
    for k in range(k0, k1):
        out = phase[k, begin : begin + LANES]
        for i in range(LANES):
            dx, dy = tile[2 * LANES + i], tile[3 * LANES + i]
            x, y = tile[i] + dx, tile[LANES + i] + dy
            tile[i], tile[LANES + i] = x, y
            r = x * x + y * y
            square = tile[10 * LANES + i]
            inverse = one / (r * (r + square))
            spread = r * inverse
            lack = square * inverse
            rise = two * (x * dx + y * dy)
            sine, cosine = tile[5 * LANES + i], tile[6 * LANES + i]
            shape = sine * (two * x * y) + cosine * (x * x - y * y)
            shear = two * (sine * (x * dy + y * dx) + cosine * (x * dx - y * dy))
            change = lack * (turns * (x * dy - y * dx) + tile[4 * LANES + i] * rise + shear)
            change -= rise * (
                shape * lack * ((r + square) * inverse + spread)
                + tile[7 * LANES + i] * square * spread * spread
            )
            q = r * tile[8 * LANES + i]
            q *= q
            fade = max(one - q * q, zero)
            out[i] += fade * fade * change


@compiled(**INNER)
def add_tangent_field(lines, view, dz, low, high, work, phase):
    """Add to the phase (rows, slices, columns; turns) what each line does near its core."""
    x, y, _, theta, focus = view
    nx, n_slices = len(x), phase.shape[1]
    first = last = 0
    for line in range(len(lines.turns)):
        first = last
        while last < len(lines.balls) and lines.balls[last, 4] == line:
            last += 1
        if last == first:
            continue
        balls, widest = lines.balls[first:last], lines.cell[line]
        rows, deep = _rows(y, widest), _slices(high, widest)
        for row in range(0, len(y), rows):
            row_end = min(row + rows, len(y))
            memory = np.int64(0)  # a plain 0 would be a type of its own, and compiled for
            for k in range(0, n_slices, deep):
                k_end = min(k + deep, n_slices)
                z = k * low, k_end * high
                begin, end = _span(balls, view, y[row], y[row_end - 1], z[0], z[1])
                # Blocks lie on a fixed grid: a loop that is listed from another point is then
                # interpolated between the same nodes.
                for column in range(begin // LANES * LANES, end, LANES):
                    stop = min(column + LANES, nx)
                    box = x[column], x[stop - 1], y[row], y[row_end - 1], z[0], z[1]
                    cell = _cell(balls, box, theta, focus, widest)
                    if cell == np.inf:
                        continue
                    few, shallow = _rows(y, cell), _slices(high, cell)
                    for ra in range(row, row_end, few):
                        rb = min(ra + few, row_end) - 1
                        for k0 in range(k, k_end, shallow):
                            block = column, ra, rb, k0, min(k0 + shallow, k_end), np.float32(cell)
                            memory = _add_block(lines, line, view, block, memory, dz, work, phase)


@compiled(**INNER)
def _rows(y, cell):
    """How many rows lie within a cell."""
    rows = 1
    while rows < len(y) and y[rows] - y[0] <= cell:
        rows += 1
    return rows


@compiled(**INNER)
def _slices(height, cell):
    """How many slices lie within a cell."""
    return max(1, int(cell / max(height, 1e-3)))


@compiled(**INNER)
def _span(balls, view, y_low, y_high, z_low, z_high):
    """Indices of the columns of a band that the line's reach touches between two depths."""
    x, _, even, theta, focus = view
    nx = len(x)
    if not even:
        return 0, nx
    z = (z_low + z_high) / 2
    half = (z_high - z_low) / 2
    shift_x, shift_y = theta[0] * (z - focus), theta[1] * (z - focus)
    slack = half * (1 + abs(theta[0]) + abs(theta[1])) + (y_high - y_low) / 2
    y = (y_low + y_high) / 2 + shift_y
    low, high = np.inf, -np.inf
    for ball in range(len(balls)):
        reach = balls[ball, 3] + slack
        dy = y - balls[ball, 1]
        dz = z - balls[ball, 2]
        square = reach * reach - dy * dy - dz * dz
        if square > 0:
            root = np.sqrt(square)
            low = min(low, balls[ball, 0] - root)
            high = max(high, balls[ball, 0] + root)
    if high < low:
        return 0, 0
    if nx == 1:
        return 0, 1
    step = (x[nx - 1] - x[0]) / (nx - 1)
    xa = int(max(np.floor((low - shift_x - x[0]) / step), 0))
    xb = int(max(min(np.ceil((high - shift_x - x[0]) / step) + 1, nx), 0))
    return xa, xb


@compiled(**INNER)
def _cell(balls, box, theta, focus, widest):
    """Length over which the line is straight for the rays of a box, `widest` by a power of two."""
    z, half_z = (box[4] + box[5]) / 2, (box[5] - box[4]) / 2
    x = (box[0] + box[1]) / 2 + theta[0] * (z - focus)
    y = (box[2] + box[3]) / 2 + theta[1] * (z - focus)
    half_x = (box[1] - box[0]) / 2 + abs(theta[0]) * half_z
    half_y = (box[3] - box[2]) / 2 + abs(theta[1]) * half_z
    shortest = np.inf
    for ball in range(len(balls)):
        dx = max(abs(x - balls[ball, 0]) - half_x, 0.0)
        dy = max(abs(y - balls[ball, 1]) - half_y, 0.0)
        dz = max(abs(z - balls[ball, 2]) - half_z, 0.0)
        # One cell more: nodes beyond the reach count where others of their cell lie within.
        reach = balls[ball, 3] + balls[ball, 5]
        if dx * dx + dy * dy + dz * dz < reach * reach:
            shortest = min(shortest, balls[ball, 5])
    if shortest == np.inf:
        return shortest
    cell = widest
    while cell > 1.42 * shortest:
        cell /= 2
    return cell


@compiled(**INNER)
def _add_block(lines, line, view, block, memory, dz, work, phase):
    """Add one line's part to some slices of a tile, whose first and last rows hold its lattice."""
    x, y, even, _, _ = view
    begin, ra, rb, k0, k1, cell = block
    nodes, tile = work
    upper, lower, between = nodes[0], nodes[1 if rb > ra else 0], nodes[2]
    nx = len(x)
    step = (x[nx - 1] - x[0]) / max(nx - 1, 1)
    turns, ends = np.float32(lines.turns[line]), lines.ends[line]
    # The power of two nearest to the number of columns in a cell, from 0 to 4.
    shift = 0
    if even and nx > 1:
        shift = min(max(int(np.floor(np.log2(cell / step) + 0.5)), 0), 4)
    samples = lines.samples[lines.start[line] : lines.start[line + 1]]
    closed, stride = lines.closed[line], lines.stride[line]
    around = np.float32(samples[-1, ARC] if closed else 1e9)
    n_nodes = (LANES >> shift) + 1
    for node in range(n_nodes):
        i = begin + (node << shift)
        point = x[0] + step * i if even else x[min(i, nx - 1)]
        i = min(i, nx - 1)
        memory = _set_node(
            samples, closed, stride, memory, point, y[ra], view, dz[ra, i], k0, k1, upper[node]
        )
        if rb > ra:
            _set_node(
                samples, closed, stride, memory, point, y[rb], view, dz[rb, i], k0, k1, lower[node]
            )
    nearest = _silence(upper, lower, n_nodes, cell, around, np.float32(0.5) * (k1 - k0))
    if nearest == np.inf:
        return memory
    for r in range(ra, rb + 1):
        if rb > ra:
            f = np.float32((y[r] - y[ra]) / (y[rb] - y[ra]))
            for node in range(n_nodes):
                for q in range(N_NODE):
                    between[node, q] = upper[node, q] + f * (lower[node, q] - upper[node, q])
        fill_tile(between if rb > ra else upper, shift, tile)
        # Beyond 8 nm from the core the strain hardly changes within a slice.
        if nearest > 8.0 + cell and not ends:
            add_far_slices(tile, turns, k0, k1, begin, phase[r])
        else:
            add_slices(tile, turns, ends, k0, k1, begin, phase[r])
    return memory


@compiled(**INNER)
def _silence(upper, lower, n_nodes, cell, around, half):
    """Mark cells beyond the line's own field, and those without a single nearest point on it."""
    bound = np.float32(5 * cell + 2)
    nearest, silent = np.float32(np.inf), 0
    for node in range(n_nodes):
        xi = upper[node, 0] + half * upper[node, 2]
        eta = upper[node, 1] + half * upper[node, 3]
        nearest = min(nearest, xi * xi + eta * eta)
        mark = False
        if node < n_nodes - 1:
            arc = upper[node, 11]
            mark = _way(upper[node + 1, 11] - arc, around) > bound
            mark |= _way(lower[node, 11] - arc, around) > bound
            mark |= _way(lower[node + 1, 11] - arc, around) > bound
            mark |= (
                _beyond(upper[node], cell, half)
                and _beyond(upper[node + 1], cell, half)
                and _beyond(lower[node], cell, half)
                and _beyond(lower[node + 1], cell, half)
            )
        silent += mark
        upper[node, 12] = lower[node, 12] = np.float32(1) if mark else np.float32(0)
    # The least distance of a node from the line; infinite where all are silent.
    return np.float32(np.inf) if silent == n_nodes - 1 else np.sqrt(nearest)


@compiled(inline="always", **INNER)
def _way(distance, around):
    """Length of line between two points, the shorter way round a loop."""
    distance = abs(distance)
    return min(distance, abs(around - distance))


@compiled(inline="always", **INNER)
def _beyond(node, cell, half):
    """Whether a node lies beyond the reach of the line's own field."""
    xi, eta = node[0] + half * node[2], node[1] + half * node[3]
    reach = np.float32(0.75) * cell + np.float32(1) / np.sqrt(node[8])
    return xi * xi + eta * eta > reach * reach


@compiled(**INNER)
def _set_node(samples, closed, stride, memory, x, y, view, dz, k0, k1, node):
    """Find the nearest tangent line of a point and write its coordinates and factors."""
    theta, focus = view[3], view[4]
    z = 0.5 * (k0 + k1) * dz
    rx, ry = x + theta[0] * (z - focus), y + theta[1] * (z - focus)
    i, f = _followed(samples, closed, min(memory, len(samples) - 2), rx, ry, z)
    # Within its own reach a part of the line is nearer than all others.
    if stride > 0 and _gap(samples, i, rx, ry, z) * samples[i, TAPER] >= 1:
        best, start = np.inf, 0
        for k in range(0, len(samples), stride):
            gap = _gap(samples, k, rx, ry, z)
            if gap < best:
                best, start = gap, k
        i, f = _followed(samples, closed, min(start, len(samples) - 2), rx, ry, z)
    j = i + 1
    e = 1 - f
    dx = rx - e * samples[i, POINT] - f * samples[j, POINT]
    dy = ry - e * samples[i, POINT + 1] - f * samples[j, POINT + 1]
    dd = z - e * samples[i, POINT + 2] - f * samples[j, POINT + 2]
    back = 0.5 * (k1 - k0)
    for axis in range(2):
        c = FIRST if axis == 0 else SECOND
        ax = e * samples[i, c] + f * samples[j, c]
        ay = e * samples[i, c + 1] + f * samples[j, c + 1]
        az = e * samples[i, c + 2] + f * samples[j, c + 2]
        rise = (theta[0] * ax + theta[1] * ay + az) * dz
        node[axis] = dx * ax + dy * ay + dd * az - back * rise
        node[axis + 2] = rise
    for c in range(8):
        node[4 + c] = e * samples[i, TERMS + c] + f * samples[j, TERMS + c]
    return i


@compiled(inline="always", **INNER)
def _gap(samples, i, rx, ry, rz):
    """Square of the distance of a point from a sample."""
    px, py, pz = rx - samples[i, POINT], ry - samples[i, POINT + 1], rz - samples[i, POINT + 2]
    return px * px + py * py + pz * pz


@compiled(**INNER)
def _followed(samples, closed, i, rx, ry, rz):
    """Sample and fraction at which the plane normal to the line holds a point, from a sample on."""
    last = len(samples) - 2
    here = _ahead(samples, i, rx, ry, rz)
    for _ in range(len(samples)):
        if here >= 0:
            there = _ahead(samples, i + 1, rx, ry, rz)
            if there < 0:
                return i, here / (here - there)
            if i < last:
                i += 1
            elif closed:
                i = 0
            else:
                return i, 1.0
            here = there
        else:
            if i > 0:
                i -= 1
            elif closed:
                i = last
            else:
                return i, 0.0
            here = _ahead(samples, i, rx, ry, rz)
    return i, 0.0


@compiled(inline="always", **INNER)
def _ahead(samples, i, rx, ry, rz):
    """How far a point lies beyond the plane normal to the line at a sample."""
    return (
        (rx - samples[i, POINT]) * samples[i, ALONG]
        + (ry - samples[i, POINT + 1]) * samples[i, ALONG + 1]
        + (rz - samples[i, POINT + 2]) * samples[i, ALONG + 2]
    )
