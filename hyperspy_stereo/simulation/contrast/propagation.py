"""Two beams through columns of slices (Howie-Whelan equations), many incidences at a time.

`view` stands for the rays of a band of rows: x and y in nm, whether x is even, the slopes of the
rays and the depth in nm at which they are at their pixels.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.contrast.near_field import (
    FAST,
    INNER,
    LANES,
    N_NODE,
    add_tangent_field,
)

WIDE = 64  # columns that go through the slices together: four vector registers
# Ratios of neighbouring terms of the series of cos sqrt(x) and sin sqrt(x) / sqrt(x), last first.
SERIES = tuple(
    (np.float32(-1.0 / (2 * n * (2 * n - 1))), np.float32(-1.0 / (2 * n * (2 * n + 1))))
    for n in range(10, 0, -1)
)


@compiled(nogil=True, **FAST)
def phases_of_rows(view, dz, n_slices, lines, field):
    """g.R gained in each slice of some rows by all dislocations, in turns."""
    x, y = view[0], view[1]
    wide = (len(x) + LANES + WIDE - 1) // WIDE * WIDE
    phase = np.zeros((len(y), n_slices, wide), np.float32)
    if len(lines.turns) > 0:
        planes = np.empty((field.counts[:, 2].max(), len(x)), np.float32)
        for row in range(len(y)):
            _add_smooth_field(field, view, y[row], dz[row], planes, phase[row])
        # Nodes of the first and last row of a block and between them, and a tile.
        work = np.empty((3, LANES + 1, N_NODE), np.float32), np.empty(N_NODE * LANES, np.float32)
        add_tangent_field(lines, view, dz, dz.min(), dz.max(), work, phase)
    return phase


@compiled(**FAST)
def _add_smooth_field(field, view, y, dz, planes, phase):
    """Add the smooth part of the strain to the phase of a row, by cubics through the grids."""
    x, _, _, theta, focus = view
    tx, ty = np.float32(theta[0]), np.float32(theta[1])
    for f in range(len(field.spacing)):
        h, origin = field.spacing[f], field.origin[f]
        nx, ny, nz = field.counts[f, 0], field.counts[f, 1], field.counts[f, 2]
        top, bottom = origin[2] - focus, origin[2] + (nz - 1) * h - focus
        down, up = min(theta[1] * top, theta[1] * bottom), max(theta[1] * top, theta[1] * bottom)
        if y + up < origin[1] or y + down > origin[1] + (ny - 1) * h:
            continue
        left, right = min(theta[0] * top, theta[0] * bottom), max(theta[0] * top, theta[0] * bottom)
        begin = np.searchsorted(x, origin[0] - right)
        end = np.searchsorted(x, origin[0] + (nx - 1) * h - left)
        if end <= begin:
            continue
        gradient = field.gradient[field.start[f] : field.start[f + 1]].reshape(nz, ny, 3, nx)
        per, limit = np.float32(1 / h), np.float32(nx - 2.001)
        row = np.empty(nx, np.float32)
        for k in range(nz):
            # The strain along the rays in one plane of the grid, carried over to the columns.
            depth = origin[2] + k * h - focus
            v = min(max((y + theta[1] * depth - origin[1]) / h, 1.0), ny - 2.001)
            j = int(v)
            weights = _cubic(np.float32(v - j))
            row[:] = 0
            for tap in range(4):
                w, nodes = weights[tap], gradient[k, j - 1 + tap]
                gx, gy, gz = nodes[0], nodes[1], nodes[2]
                for i in range(nx):
                    row[i] += w * (tx * gx[i] + ty * gy[i] + gz[i])
            offset, out = np.float32(theta[0] * depth - origin[0]), planes[k]
            # Unsigned indices cannot wrap around, which lets these loops become vector code.
            for i in range(np.uint32(begin), np.uint32(end)):
                u = min(max((np.float32(x[i]) + offset) * per, np.float32(1.0)), limit)
                a = np.uint32(u)
                w0, w1, w2, w3 = _cubic(u - np.float32(a))
                out[i] = (
                    w0 * row[np.uint32(a - 1)] + w1 * row[a] + w2 * row[a + 1] + w3 * row[a + 2]
                )
        _add_planes(planes[:nz], begin, end, np.float32(origin[2] / h), per, dz, phase)


@compiled(**FAST)
def _add_planes(planes, first, last, base, per, dz, phase):
    """Add the strain on planes of depth to the middle of the slices between the outermost two."""
    low, high = dz.min(), dz.max()
    for k in range(len(phase)):
        middle, out = np.float32(k + 0.5) * per, phase[k]
        shallowest, deepest = int(middle * low - base), int(middle * high - base)
        begin = first if deepest >= 1 and shallowest <= len(planes) - 3 else last
        while begin < last:
            a = int(middle * dz[begin] - base)
            end = last
            if shallowest != deepest:
                end = begin + 1
                while end < last and int(middle * dz[end] - base) == a:
                    end += 1
            if 1 <= a <= len(planes) - 3:
                p0, p1, p2, p3 = planes[a - 1], planes[a], planes[a + 1], planes[a + 2]
                plane = base + np.float32(a)
                for i in range(np.uint32(begin), np.uint32(end)):
                    w0, w1, w2, w3 = _cubic(middle * dz[i] - plane)
                    out[i] += dz[i] * (w0 * p0[i] + w1 * p1[i] + w2 * p2[i] + w3 * p3[i])
            begin = end


@compiled(inline="always", **FAST)
def _cubic(f):
    """Weights of the cubic through four nodes, at a fraction f between the middle two."""
    one, two = np.float32(1.0), np.float32(2.0)
    sixth, half = np.float32(1.0 / 6.0), np.float32(0.5)
    a, b, c = f + one, f - one, f - two
    return -f * b * c * sixth, a * b * c * half, -a * f * c * half, a * f * b * sixth


@compiled(nogil=True, **FAST)
def send_rows(view, dz, deviation, phase, faults, boundaries, members, beam):
    """Both beams (2, m, rows, nx) of the m incidences that share the rays of some rows."""
    # members: their excitation errors (1/nm) and path lengths
    # beam: 1 / xi_g, 1 / xi_g' and 1 / xi_0'
    # deviation: what the bend adds to the excitation error
    x, y, _, theta, focus = view
    n_slices, nx, grains = phase.shape[1], len(x), boundaries[2]
    sine = np.empty(phase.shape[1:], np.float32)
    regions = np.zeros((n_slices if len(grains) > 1 else 1, nx), np.int8)
    half = np.empty((len(grains), 6, nx), np.float32)
    full = np.empty((len(grains), 6, nx), np.float32)
    state = np.empty((4, nx), np.float32)
    # The waves (4 numbers) and the matrix of the slice (6) of each column of a tile.
    work = np.zeros(10 * WIDE, np.float32)
    images = np.empty((2, len(members[0]), len(y), nx), np.float32)
    for row in range(len(y)):
        cosine, height = phase[row], dz[row]
        found = crossings(faults[0], faults[1], x, y[row], theta, focus, height, n_slices)
        if len(grains) > 1:
            set_regions(boundaries, x, y[row], theta, focus, height, regions, cosine)
        rotations(cosine, sine)
        for m in range(len(members[0])):
            s, way = members[0][m], height * members[1][m]
            for r in range(len(grains)):
                error = deviation[row] + np.float32(s + grains[r])
                _set_matrices(error, beam[0], beam[1], way, half[r], full[r])
            _propagate(cosine, sine, regions, half, full, work, state)
            if len(found) > 0:
                q = complex(beam[0], beam[1])
                faulted_columns(
                    found, cosine, sine, regions, way, deviation[row] + s, grains, q, state
                )
            rate = np.float32(-2 * np.pi) * beam[2] * members[1][m] * np.float32(n_slices)
            for i in range(nx):
                fade = np.exp(rate * height[i])
                images[0, m, row, i] = (state[0, i] ** 2 + state[1, i] ** 2) * fade
                images[1, m, row, i] = (state[2, i] ** 2 + state[3, i] ** 2) * fade
    return images


@compiled(inline="always", **FAST)
def _through(work, i, c, d):
    """(u, v) <- (a u + q v, q u + b v) for one column of a tile, with v = c + i d."""
    a, b = work[i], work[WIDE + i]
    ar, ai, br = work[4 * WIDE + i], work[5 * WIDE + i], work[6 * WIDE + i]
    bi, qr, qi = work[7 * WIDE + i], work[8 * WIDE + i], work[9 * WIDE + i]
    work[i] = ar * a - ai * b + qr * c - qi * d
    work[WIDE + i] = ar * b + ai * a + qr * d + qi * c
    work[2 * WIDE + i] = qr * a - qi * b + br * c - bi * d
    work[3 * WIDE + i] = qr * b + qi * a + br * d + bi * c


@compiled(**INNER)
def _propagate(cosine, sine, regions, half, full, work, state):
    """Send (1, 0) through all slices of a row, `WIDE` columns at a time."""
    n_slices, nx, several = len(cosine), state.shape[1], len(regions) > 1
    for begin in range(0, nx, WIDE):
        n = min(WIDE, nx - begin)
        for i in range(n):
            grain, c = regions[0, begin + i], begin + i
            work[i], work[WIDE + i] = half[grain, 0, c], half[grain, 1, c]
            work[2 * WIDE + i], work[3 * WIDE + i] = half[grain, 4, c], half[grain, 5, c]
        crossed = True
        for k in range(n_slices):
            last = k == n_slices - 1
            here = regions[k if several else 0]
            after = regions[k + 1 if several and not last else len(regions) - 1]
            changed, crossed = crossed, False
            for i in range(begin, begin + n if several else begin):
                crossed |= here[i] != after[i]
            # Half slices lie outside and at boundaries, whole ones between phases of one grain.
            if changed or crossed or last:
                for i in range(n):
                    grain, c = here[begin + i], begin + i
                    matrix = half if last or grain != after[c] else full
                    for q in range(6):
                        work[(4 + q) * WIDE + i] = matrix[grain, q, c]
            _rotate_tile(work, cosine[k, begin : begin + WIDE], sine[k, begin : begin + WIDE])
            for i in range(n if crossed else 0):
                grain, c = after[begin + i], begin + i
                if here[c] != grain:
                    for q in range(6):
                        work[(4 + q) * WIDE + i] = half[grain, q, c]
                    _through(work, i, work[2 * WIDE + i], work[3 * WIDE + i])
        for q in range(4):
            for i in range(n):
                state[q, begin + i] = work[q * WIDE + i]


@compiled(**INNER)
def _rotate_tile(work, cosine, sine):
    """Shift the diffracted waves of a tile by a slice's phase and send both through the slice."""
    for i in range(WIDE):
        c, d = work[2 * WIDE + i], work[3 * WIDE + i]
        _through(work, i, c * cosine[i] - d * sine[i], c * sine[i] + d * cosine[i])


@compiled(**INNER)
def _set_matrices(s, q_real, q_imaginary, height, half, full):
    """Matrices (a, q; q, b) of half and of whole slices: a, b and q, real and imaginary."""
    square_r = q_real * q_real - q_imaginary * q_imaginary
    square_i = np.float32(2.0) * q_real * q_imaginary
    half_pi = np.float32(0.5 * np.pi)
    one = np.float32(1.0)
    for i in range(len(s)):
        e = s[i]
        p = half_pi * height[i]
        xr = p * p * (e * e + square_r)
        xi = p * p * square_i
        cr, ci = one, np.float32(0.0)
        sr, si = one, np.float32(0.0)
        for f_cosine, f_sine in SERIES:
            cr, ci = one + f_cosine * (cr * xr - ci * xi), f_cosine * (cr * xi + ci * xr)
            sr, si = one + f_sine * (sr * xr - si * xi), f_sine * (sr * xi + si * xr)
        kr, ki = -p * si, p * sr
        ar, ai, br, bi = cr - kr * e, ci - ki * e, cr + kr * e, ci + ki * e
        qr, qi = kr * q_real - ki * q_imaginary, kr * q_imaginary + ki * q_real
        half[0, i], half[1, i], half[2, i], half[3, i] = ar, ai, br, bi
        half[4, i], half[5, i] = qr, qi
        qqr, qqi = qr * qr - qi * qi, (qr + qr) * qi
        full[0, i], full[1, i] = ar * ar - ai * ai + qqr, (ar + ar) * ai + qqi
        full[2, i], full[3, i] = br * br - bi * bi + qqr, (br + br) * bi + qqi
        tr, ti = ar + br, ai + bi
        full[4, i], full[5, i] = qr * tr - qi * ti, qr * ti + qi * tr


@compiled(**FAST)
def rotations(phase, sine):
    """Cosine (in place) and sine of a phase in turns, as vector code."""
    for k in range(len(phase)):
        row, out = phase[k], sine[k]
        for i in range(len(row)):
            row[i], out[i] = cosine_and_sine(row[i])


@compiled(inline="always", **FAST)
def cosine_and_sine(turns):
    """Cosine and sine of a phase in turns, in a form that the compiler turns into vector code."""
    t = turns - np.floor(turns + np.float32(0.5))
    q = t * t
    s = np.float32(-12.371288) * q + np.float32(41.269208)
    s = s * q + np.float32(-76.594774)
    s = s * q + np.float32(81.597644)
    s = s * q + np.float32(-41.341480)
    s = s * q + np.float32(6.283183)
    c = np.float32(6.588696) * q + np.float32(-26.010810)
    c = c * q + np.float32(60.179327)
    c = c * q + np.float32(-85.451611)
    c = c * q + np.float32(64.939203)
    c = c * q + np.float32(-19.739206)
    return c * q + np.float32(1.0), s * t


@compiled(**FAST)
def set_regions(boundaries, x, y, theta, focus, dz, regions, phase):
    """Number of boundary planes passed at the middle of each slice of a row."""
    points, normals, deviations = boundaries
    regions[:] = 0
    last = len(regions) - 1
    cuts = np.empty((len(points), len(x)))
    for b in range(len(points)):
        slope = theta[0] * normals[b, 0] + theta[1] * normals[b, 1] + normals[b, 2]
        for i in range(len(x)):
            base = (x[i] - theta[0] * focus - points[b, 0]) * normals[b, 0]
            base += (y - theta[1] * focus - points[b, 1]) * normals[b, 1]
            base -= points[b, 2] * normals[b, 2]
            for k in range(len(regions)):
                if base + slope * (k + 0.5) * dz[i] > 0:
                    regions[k, i] += 1
            step = slope * dz[i]
            cuts[b, i] = -base / step if abs(step) > 1e-9 else -1.0
    for b in range(len(points)):
        up = theta[0] * normals[b, 0] + theta[1] * normals[b, 1] + normals[b, 2] > 0
        for i in range(len(x)):
            if not 0 <= cuts[b, i] <= last:
                continue
            k = int(cuts[b, i])
            share = cuts[b, i] - k
            passed = up == (share < 0.5)
            here = regions[k, i]
            other = min(max(here - 1 if passed else here + 1, 0), len(points))
            change = deviations[other] - deviations[here]
            phase[k, i] += np.float32(min(share, 1 - share)) * dz[i] * change


@compiled(**FAST)
def crossings(corners, turns, x, y, theta, focus, dz, n_slices):
    """Where the rays of a row cross faulted triangles."""
    u, v = np.empty((len(corners), 3)), np.empty((len(corners), 3))
    first, last = np.zeros(len(corners), np.int64), np.zeros(len(corners), np.int64)
    for t in range(len(corners)):
        for c in range(3):
            depth = corners[t, c, 2] - focus
            u[t, c] = corners[t, c, 0] - theta[0] * depth
            v[t, c] = corners[t, c, 1] - theta[1] * depth
        low, high = _span(u[t], v[t], y)
        if low < high:
            first[t], last[t] = np.searchsorted(x, low), np.searchsorted(x, high)
    found = np.empty((max((last - first).sum(), 0), 3))
    count = 0
    for t in range(len(corners)):
        if last[t] <= first[t]:
            continue
        dx1, dy1 = u[t, 1] - u[t, 0], v[t, 1] - v[t, 0]
        dx2, dy2 = u[t, 2] - u[t, 0], v[t, 2] - v[t, 0]
        area = dx2 * dy1 - dy2 * dx1
        if area == 0:
            continue
        z0 = corners[t, 0, 2]
        for i in range(first[t], last[t]):
            p, q = x[i] - u[t, 0], y - v[t, 0]
            f1, f2 = (dx2 * q - dy2 * p) / area, (p * dy1 - q * dx1) / area
            depth = z0 + f1 * (corners[t, 1, 2] - z0) + f2 * (corners[t, 2, 2] - z0)
            at = depth / dz[i]
            if 0 <= at < n_slices:
                found[count, 0], found[count, 1] = i, at
                found[count, 2] = turns[t] if area > 0 else -turns[t]
                count += 1
    found = found[:count]
    return found[np.argsort(found[:, 0] * n_slices + found[:, 1])]


@compiled(**FAST)
def _span(u, v, y):
    """Interval of x in which a row crosses a triangle."""
    low, high = np.inf, -np.inf
    for c in range(3):
        a, b = c, (c + 1) % 3
        # Each edge from its upper end, whichever triangle asks: neighbours then agree to the last
        # bit on who owns a pixel on their common edge.
        if v[a] > v[b] or (v[a] == v[b] and u[a] > u[b]):
            a, b = b, a
        if v[a] <= y < v[b]:
            cut = u[a] + (u[b] - u[a]) * ((y - v[a]) / (v[b] - v[a]))
            low, high = min(low, cut), max(high, cut)
    return low, high


@compiled(**FAST)
def faulted_columns(found, cosine, sine, regions, height, s, grains, q, state):
    """Follow the columns that cross faults through all slices."""
    m, n_slices = len(found), len(cosine)
    begin = 0
    while begin < m:
        i = int(found[begin, 0])
        end = begin
        while end < m and int(found[end, 0]) == i:
            end += 1
        u, v = 1.0 + 0.0j, 0.0 + 0.0j
        following, grain = begin, -1
        a, b, c = u, v, u
        for k in range(n_slices):
            here = regions[k if len(regions) > 1 else 0, i]
            error = s[i] + grains[here]
            if here != grain:
                a, b, c = _matrix(error, q, 0.5 * height[i])
                grain = here
            turn = complex(cosine[k, i], sine[k, i])
            if following == end or found[following, 1] >= k + 1:
                u, v = a * u + b * v, (b * u + c * v) * turn
                u, v = a * u + b * v, b * u + c * v
                continue
            at, middle = 0.0, True
            while at < 1.0:
                crossing = following < end and found[following, 1] < k + 1
                stop = found[following, 1] - k if crossing else 1.0
                if middle and stop > 0.5:
                    stop, crossing = 0.5, False
                f, g, h = _matrix(error, q, (stop - at) * height[i])
                u, v = f * u + g * v, g * u + h * v
                if crossing:
                    v *= np.exp(2j * np.pi * found[following, 2])
                    following += 1
                elif middle and stop == 0.5:
                    v *= turn
                    middle = False
                at = stop
        state[0, i], state[1, i], state[2, i], state[3, i] = u.real, u.imag, v.real, v.imag
        begin = end


@compiled(**FAST)
def _matrix(s, q, height):
    """Matrix (a, b; b, c) of a perfect slice without normal absorption."""
    sigma = np.sqrt(s * s + q * q)
    c = np.cos(np.pi * sigma * height)
    d = 1j * np.sin(np.pi * sigma * height) / sigma
    return c - d * s, d * q, c + d * s
