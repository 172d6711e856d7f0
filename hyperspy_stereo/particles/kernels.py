"""Compiled kernels that draw, fit and filter particles.

Particles are rows of x, y, z, height, radius. `cameras` is a `fit.Cameras`, `table` a
`profile.ProfileTable`.
"""

from __future__ import annotations

import numpy as np
from numba.extending import register_jitable

from hyperspy_stereo.runtime.compiled import compiled


@register_jitable(fastmath=True)
def _window(centre, reach, size):
    """Start and stop of the pixels, out of `size`, that lie within reach."""
    return max(int(np.ceil(centre - reach)), 0), min(int(np.floor(centre + reach)) + 1, size)


@register_jitable(fastmath=True)
def _profile(table, radius, line):
    """Fill `line` (q, n) with the first q of f, 2 df/dq, df/dR of one radius; return the reach."""
    grid, values = table.grid, table.values
    at = min(max((radius - grid[0]) / grid[1], 0.0), values.shape[1] - 1.001)
    k = int(at)
    share = np.float32(at - k)
    reach = min(radius, grid[4]) + grid[3]  # the table ends there, and no index is checked
    for q in range(len(line)):
        for j in range(min(int(reach * reach / grid[2]) + 3, line.shape[1])):
            line[q, j] = (1 - share) * values[q, k, j] + share * values[q, k + 1, j]
    return reach


@register_jitable(fastmath=True)
def _position(cameras, v, p):
    """x, y of a particle in a view."""
    m, t = cameras.matrices[v], cameras.shifts[v]
    ux = m[0, 0] * p[0] + m[0, 1] * p[1] + m[0, 2] * p[2] + t[0]
    uy = m[1, 0] * p[0] + m[1, 1] * p[1] + m[1, 2] * p[2] + t[1]
    return ux, uy


@compiled(nogil=True, fastmath=True)
def add_to(images, params, cameras, table, factor):
    """Add `factor` times particles (n, 5) to images (V, H, W), in place."""
    line = np.zeros((1, table.values.shape[2]), np.float32)
    f, inverse = line[0], np.float32(1.0 / table.grid[2])
    for i in range(len(params)):
        p = params[i]
        reach = _profile(table, p[4], line)
        for v in range(len(images)):
            ux, uy = _position(cameras, v, p)
            h = np.float32(factor * cameras.gains[v] * p[3])
            y0, y1 = _window(uy, reach, images.shape[1])
            for row in range(y0, y1):
                half = np.sqrt(max(reach * reach - (row - uy) ** 2, 0.0))
                x0, x1 = _window(ux, half, images.shape[2])
                if x1 <= x0:
                    continue
                part, off = images[v, row, x0:x1], np.float32(x0 - ux)
                dy2 = np.float32(row - uy) * np.float32(row - uy)
                for c in range(x1 - x0):
                    dx = np.float32(np.int32(c)) + off
                    at = (dx * dx + dy2) * inverse
                    # An unsigned index needs no check for wrapping around.
                    j = np.uint32(at)
                    part[c] += h * (f[j] + (at - np.float32(j)) * (f[j + np.uint32(1)] - f[j]))


@register_jitable(fastmath=True)
def _view_sums(image, ux, uy, height, reach, line, step, pixels, sums, slope):
    """Products of the derivatives by (ux, uy, height, radius), and with the residual."""
    count, (rows, columns) = 0, image.shape
    y0, y1 = _window(uy, reach, rows)
    for row in range(y0, y1):
        x0, x1 = _window(ux, np.sqrt(max(reach * reach - (row - uy) ** 2, 0.0)), columns)
        if x1 <= x0:
            continue
        last, off, dy = count + x1 - x0, np.float32(x0 - ux), np.float32(row - uy)
        part, dxs, dys = image[row, x0:x1], pixels[0, count:last], pixels[1, count:last]
        values = pixels[2, count:last]
        for c in range(x1 - x0):
            dxs[c] = np.float32(np.int32(c)) + off
            dys[c] = dy
            values[c] = part[c]
        count = last
    f, fq, fr, inverse = line[0], line[1], line[2], np.float32(1.0 / step)
    # Scalars stay in registers; array elements would not. The height is factored out until the end.
    zero = np.float32(0.0)
    xx = xy = xf = xs = yy = yf = ys = ff = fs = ss = zero
    tx = ty = tf = ts = zero
    # One long loop over all pixels: many short ones would cost more in overhead than in work.
    for i in range(count):
        dx, dy, value = pixels[0, i], pixels[1, i], pixels[2, i]
        at = (dx * dx + dy * dy) * inverse
        j = np.uint32(at)
        w, k = at - np.float32(j), j + np.uint32(1)
        g = f[j] + w * (f[k] - f[j])
        along = fq[j] + w * (fq[k] - fq[j])
        by_size = fr[j] + w * (fr[k] - fr[j])
        by_x, by_y = along * dx, along * dy
        xx += by_x * by_x
        xy += by_x * by_y
        xf += by_x * g
        xs += by_x * by_size
        yy += by_y * by_y
        yf += by_y * g
        ys += by_y * by_size
        ff += g * g
        fs += g * by_size
        ss += by_size * by_size
        tx += by_x * value
        ty += by_y * value
        tf += g * value
        ts += by_size * value
    # Moving the centre changes the distance to it with the opposite sign.
    h, h2 = height, height * height
    sums[0, 0], sums[0, 1], sums[0, 2], sums[0, 3] = h2 * xx, h2 * xy, -h * xf, -h2 * xs
    sums[1, 0], sums[1, 1], sums[1, 2], sums[1, 3] = h2 * xy, h2 * yy, -h * yf, -h2 * ys
    sums[2, 0], sums[2, 1], sums[2, 2], sums[2, 3] = -h * xf, -h * yf, ff, h * fs
    sums[3, 0], sums[3, 1], sums[3, 2], sums[3, 3] = -h2 * xs, -h2 * ys, h * fs, h2 * ss
    slope[0], slope[1], slope[2], slope[3] = -h * tx, -h * ty, tf, h * ts


@register_jitable(fastmath=True)
def _add_view(normal, sums, cameras, v, to):
    """Add a view's sums over (ux, uy, height, radius) to the particle's, by the Jacobian `to`."""
    for c in range(3):
        to[0, c], to[1, c] = cameras.matrices[v, 0, c], cameras.matrices[v, 1, c]
    to[2, 3], to[3, 4] = cameras.gains[v], 1.0
    weight = 1.0 / cameras.noise[v] ** 2
    for a in range(4):
        for d in range(5):
            part = 0.0
            for b in range(4):
                part += sums[a, b] * to[b, d]
            for c in range(5):
                normal[c, d] += weight * to[a, c] * part
    return weight


@register_jitable(fastmath=True)
def _normal(residual, p, cameras, table, normal, slope):
    """Normal equations of one particle over all views, added to `normal` and `slope`."""
    sums, part, to = np.zeros((4, 4)), np.zeros(4), np.zeros((4, 5))
    line, grid = np.zeros((3, table.values.shape[2]), np.float32), table.grid
    pixels = np.empty((3, 4 * int(grid[3] + grid[4] + 1) ** 2), np.float32)
    reach = _profile(table, p[4], line)
    for v in range(len(residual)):
        ux, uy = _position(cameras, v, p)
        height = cameras.gains[v] * p[3]
        _view_sums(residual[v], ux, uy, height, reach, line, grid[2], pixels, sums, part)
        weight = _add_view(normal, sums, cameras, v, to)
        for a in range(4):
            for c in range(5):
                slope[c] += weight * to[a, c] * part[a]


@register_jitable(fastmath=True)
def _factor(matrix, least):
    """Cholesky factor of a small matrix, in its lower half; pivots below `least` are decoupled."""
    for j in range(len(matrix)):
        for k in range(j):
            matrix[j, j] -= matrix[j, k] ** 2
        known, matrix[j, j] = matrix[j, j] > least, np.sqrt(max(matrix[j, j], least))
        for i in range(j + 1, len(matrix)):
            for k in range(j):
                matrix[i, j] -= matrix[i, k] * matrix[j, k]
            matrix[i, j] *= known / matrix[j, j]


@register_jitable(fastmath=True)
def _substitute(factor, right):
    """Solve a system in place of `right`, given the Cholesky factor of its matrix."""
    n = len(right)
    for j in range(n):
        for k in range(j):
            right[j] -= factor[j, k] * right[k]
        right[j] /= factor[j, j]
    for j in range(n - 1, -1, -1):
        for k in range(j + 1, n):
            right[j] -= factor[k, j] * right[k]
        right[j] /= factor[j, j]


@compiled(nogil=True, fastmath=True)
def sweep(residual, params, cameras, table, prior, limits, which, moved):
    """One Gauss-Newton step for each of some particles in turn; the residual is updated."""
    normal, step, new = np.zeros((5, 5)), np.zeros(5), np.zeros(5)
    for i in which:
        p = params[i]
        normal[:] = 0
        step[:] = 0
        _normal(residual, p, cameras, table, normal, step)
        for a in range(5):
            step[a] -= prior[1, a] * (p[a] - prior[0, a])
            normal[a, a] = (normal[a, a] + prior[1, a]) * 1.001 + 1e-12
            new[a] = normal[a, a]
        _factor(normal, 1e-30)
        _substitute(normal, step)
        largest, moved[i] = 1.0, 0.0
        for a in range(5):
            largest = max(largest, abs(step[a]) / limits[a])
            moved[i] = max(moved[i], abs(step[a]) * np.sqrt(new[a]))
        add_to(residual, params[i : i + 1], cameras, table, 1.0)
        for a in range(5):
            p[a] += step[a] / largest
        p[3] = max(p[3], 0.0)
        p[4] = min(max(p[4], table.grid[0]), table.grid[4])
        add_to(residual, params[i : i + 1], cameras, table, -1.0)


@compiled(nogil=True, fastmath=True)
def normal_equations(residual, params, cameras, table):
    """Fisher information (n, 5, 5) of each particle alone, and the gradient (n, 5); no prior."""
    information, gradient = np.zeros((len(params), 5, 5)), np.zeros((len(params), 5))
    for i in range(len(params)):
        _normal(residual, params[i], cameras, table, information[i], gradient[i])
    return information, gradient


@register_jitable(fastmath=True)
def _derivatives(dx, dy, square, height, line, step, d):
    """Fill `d` (4,) with the derivatives of one pixel by (ux, uy, height, radius)."""
    at = square / step
    j = int(at)
    w = at - j
    along = -height * ((1 - w) * line[1, j] + w * line[1, j + 1])
    d[0], d[1] = along * dx, along * dy
    d[2] = (1 - w) * line[0, j] + w * line[0, j + 1]
    d[3] = height * ((1 - w) * line[2, j] + w * line[2, j + 1])


@compiled(nogil=True, fastmath=True)
def shared_information(pairs, params, cameras, table, rows, columns):
    """(m, 5, 5) information that pairs of overlapping particles share."""
    out, shared, to = np.zeros((len(pairs), 5, 5)), np.zeros((4, 4)), np.zeros((4, 5))
    da, db, step = np.zeros(4), np.zeros(4), table.grid[2]
    first = np.zeros((3, table.values.shape[2]), np.float32)
    second = np.zeros_like(first)
    for n in range(len(pairs)):
        a, b = params[pairs[n, 0]], params[pairs[n, 1]]
        reach_a, reach_b = _profile(table, a[4], first), _profile(table, b[4], second)
        for v in range(len(cameras.matrices)):
            (ax, ay), (bx, by) = _position(cameras, v, a), _position(cameras, v, b)
            gain = cameras.gains[v]
            (ya, yb), (yc, yd) = _window(ay, reach_a, rows), _window(by, reach_b, rows)
            (xa, xb), (xc, xd) = _window(ax, reach_a, columns), _window(bx, reach_b, columns)
            shared[:] = 0
            for row in range(max(ya, yc), min(yb, yd)):
                for column in range(max(xa, xc), min(xb, xd)):
                    ra = (column - ax) ** 2 + (row - ay) ** 2
                    rb = (column - bx) ** 2 + (row - by) ** 2
                    if ra >= reach_a**2 or rb >= reach_b**2:
                        continue
                    _derivatives(column - ax, row - ay, ra, gain * a[3], first, step, da)
                    _derivatives(column - bx, row - by, rb, gain * b[3], second, step, db)
                    for p in range(4):
                        for q in range(4):
                            shared[p, q] += da[p] * db[q]
            _add_view(out[n], shared, cameras, v, to)
    return out


@compiled(nogil=True, fastmath=True)
def first_blocks(own, shared, start, others, most):
    """(n, 5, 5) covariances among up to `most` neighbours, whose blocks are given as CSR rows."""
    out = np.zeros((len(own), 5, 5))
    for i in range(len(own)):
        size = min(start[i + 1] - start[i], most) + 1
        group = [others[start[i] + p - 1] if p else i for p in range(size)]
        matrix = np.zeros((5 * size, 5 * size))
        for p, a in enumerate(group):
            _set_block(matrix, p, p, own[a])
            for k in range(start[a], start[a + 1]):
                for q in range(p):
                    if others[k] == group[q]:
                        _set_block(matrix, p, q, shared[k])
        scale = np.zeros(5 * size)
        for c in range(5 * size):
            scale[c] = 1 / np.sqrt(matrix[c, c])
            for d in range(c + 1):
                matrix[c, d] *= scale[c] * scale[d]
            matrix[c, c] += 1e-9
        _factor(matrix, 1e-9)
        for d in range(5):
            column = np.zeros(5 * size)
            column[d] = 1
            _substitute(matrix, column)
            for c in range(5):
                out[i, c, d] = column[c] * scale[c] * scale[d]
    return out


@register_jitable(fastmath=True)
def _set_block(matrix, p, q, block):
    """Copy a block into a matrix; an assignment to a slice takes seconds to compile."""
    for c in range(5):
        for d in range(5):
            matrix[5 * p + c, 5 * q + d] = block[c, d]


@compiled(nogil=True)
def mean_squares(image, centres, half):
    """(n,) mean of squares in boxes around pixels (n, 2), as far as they lie in the image."""
    out = np.zeros(len(centres))
    for i in range(len(centres)):
        x, y = centres[i]
        box = image[max(y - half, 0) : y + half + 1, max(x - half, 0) : x + half + 1]
        total = 0.0
        for value in box.flat:
            total += value * value
        out[i] = total / max(box.size, 1)
    return out


# One particle or two -------------------------------------------------------------------------


@compiled(nogil=True, fastmath=True)
def fit_alone(window, params, cameras, table, prior, limits):
    """Fit particles (n, 5), in place, to a window that shows no others; return the chi-square."""
    rest, moved = window.copy(), np.zeros(len(params))
    add_to(rest, params, cameras, table, -1.0)
    for _ in range(8):
        sweep(rest, params, cameras, table, prior, limits, np.arange(len(params)), moved)
        if max(moved) < 0.05:  # standard deviations; two that coincide separate slowly
            break
    total = 0.0
    for p in params:
        total += prior[1, 4] * (p[4] - prior[0, 4]) ** 2
    for v in range(len(rest)):
        squares = np.float32(0.0)
        for value in rest[v].ravel():
            squares += value * value
        total += squares / cameras.noise[v] ** 2
    return total


@compiled(nogil=True, fastmath=True)
def fit_heights(window, pairs, cameras, table):
    """Fit the heights of fixed pairs (K, 2, 5), in place; return the fall of chi-square of each."""
    gain = np.zeros(len(pairs))
    for n, pair in enumerate(pairs):
        pair[0, 3] = pair[1, 3] = 1.0
        one, other = np.zeros(window.shape, np.float32), np.zeros(window.shape, np.float32)
        add_to(one, pair[:1], cameras, table, 1.0)
        add_to(other, pair[1:], cameras, table, 1.0)
        aa = ab = bb = ta = tb = 0.0
        for v in range(len(window)):
            first, second, data = one[v].ravel(), other[v].ravel(), window[v].ravel()
            s0 = s1 = s2 = s3 = s4 = np.float32(0.0)
            for k in range(len(data)):
                s0 += first[k] * first[k]
                s1 += first[k] * second[k]
                s2 += second[k] * second[k]
                s3 += first[k] * data[k]
                s4 += second[k] * data[k]
            w = 1.0 / cameras.noise[v] ** 2
            aa, ab, bb, ta, tb = aa + w * s0, ab + w * s1, bb + w * s2, ta + w * s3, tb + w * s4
        aa, bb = aa * (1 + 1e-6) + 1e-9, bb * (1 + 1e-6) + 1e-9
        det = aa * bb - ab * ab
        pair[0, 3], pair[1, 3] = (bb * ta - ab * tb) / det, (aa * tb - ab * ta) / det
        gain[n] = pair[0, 3] * ta + pair[1, 3] * tb
    return gain


# Whole images --------------------------------------------------------------------------------


@compiled(nogil=True, fastmath=True)
def separable_filter(image, taps, weight):
    """Sum of symmetric separable filters, each given by its centre and one side (m, n)."""
    rows, columns = image.shape
    half = taps.shape[1] - 1
    out = np.zeros((rows, columns), np.float32)
    line = np.empty(columns + 2 * half, np.float32)
    inner = line[half : half + columns]
    for row in range(rows):
        target = out[row]
        for q in range(len(taps)):
            centre, first = image[row], taps[q, 0]
            for c in range(columns):
                inner[c] = first * centre[c]
            for k in range(1, half + 1):
                above = image[row - k if row >= k else k - row - 1]
                below = image[row + k if row + k < rows else 2 * rows - 1 - row - k]
                w = taps[q, k]
                for c in range(columns):
                    inner[c] += w * (above[c] + below[c])
            for k in range(half):
                line[half - 1 - k] = inner[k]
                line[half + columns + k] = inner[columns - 1 - k]
            first *= weight[q]
            for c in range(columns):
                target[c] += first * inner[c]
            for k in range(1, half + 1):
                left, right = line[half - k : half - k + columns], line[half + k :]
                w = weight[q] * taps[q, k]
                for c in range(columns):
                    target[c] += w * (left[c] + right[c])
    return out


@register_jitable(fastmath=True)
def _response(image, kernel, x, y):
    """Sum of products of a kernel and the image around a pixel."""
    rows, columns = image.shape
    half = len(kernel) // 2
    x0, x1 = max(x - half, 0), min(x + half + 1, columns)
    total = np.float32(0.0)
    for row in range(max(y - half, 0), min(y + half + 1, rows)):
        data, weight = image[row, x0:x1], kernel[row - y + half, x0 - x + half : x1 - x + half]
        for c in range(len(data)):
            total += data[c] * weight[c]
    return total


@compiled(nogil=True, fastmath=True)
def climbed(image, kernel, start, most):
    """Climb up to `most` steps from pixels (n, 2) to maxima of the filtered image."""
    rows, columns = image.shape
    where, value = start.copy(), np.zeros(len(start))
    for i in range(len(start)):
        x = min(max(where[i, 0], 0), columns - 1)
        y = min(max(where[i, 1], 0), rows - 1)
        best = _response(image, kernel, x, y)
        for _ in range(most):
            to_x, to_y = x, y
            for ny in range(max(y - 1, 0), min(y + 2, rows)):
                for nx in range(max(x - 1, 0), min(x + 2, columns)):
                    other = _response(image, kernel, nx, ny)
                    if other > best:
                        best, to_x, to_y = other, nx, ny
            if to_x == x and to_y == y:
                break
            x, y = to_x, to_y
        where[i, 0], where[i, 1] = x, y
        value[i] = best
    return where, value
