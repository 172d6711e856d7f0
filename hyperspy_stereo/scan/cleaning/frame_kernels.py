"""Compiled loops that count, repair, bin and sum the patterns of a scan.

A `layout` is top, height, left and width of a window in `frames`. Kernels that allocate nothing go
without reference counts, which would cost as much for each row as its pixels do.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled, compiled_part
from hyperspy_stereo.scan.kernels import native

FAST_SUMS = {"reassoc", "contract", "nsz"}
N_LANES = 64  # positions whose sums are made side by side


@compiled(nogil=True, _nrt=False)
def count_above(frames, swap, layout, ceiling, counts):
    """Count the values above a ceiling in a window of each frame."""
    top, height, left, width = layout
    for n in range(len(frames)):
        count = 0
        for y in range(top, top + height):
            row = frames[n, y][left : left + width]
            above = np.int32(0)
            for x in range(width):
                above = np.int32(above + (np.float32(native(row[x], swap)) > ceiling))
            count += above
        counts[n] = count


@compiled(nogil=True)
def mend_spikes(frames, swap, layout, ceiling, has_spikes):
    """Give the values above a ceiling that of the nearest pixel in their row that is not."""
    top, height, left, width = layout
    for n in np.flatnonzero(has_spikes):
        for y in range(top, top + height):
            row = frames[n, y][left : left + width]
            for x in range(width):
                distance = 1
                while native(row[x], swap) > ceiling and distance < width:
                    if x >= distance:
                        row[x] = row[x - distance]
                    elif x + distance < width:
                        row[x] = row[x + distance]
                    distance += 1


@compiled(nogil=True, _nrt=False, fastmath=FAST_SUMS)
def bin_frames(frames, swap, layout, flipped, offsets, line, out):
    """Bin a window of frames; `line` is a buffer of zeros for a row of bins, in pixels.

    `offsets` is the tuple of the pixels of a bin, (0, 1, ...). Its length is known to the compiler,
    which then keeps the sums in registers.
    """
    top, height, left, width = layout
    start = np.uint64(left)  # an unsigned index needs no test for counting from the end
    for n in range(len(frames)):
        for bin_y in range(out.shape[1]):
            first = bin_y * len(offsets)
            n_rows = min(len(offsets), height - first)
            first_row = top + (height - first - n_rows if flipped else first)
            rows = frames[n, first_row : first_row + n_rows]
            if n_rows == len(offsets):
                for x in range(np.uint64(width)):
                    line[x] = _column_sum(rows, len(offsets), start + x, swap)
            else:
                for x in range(np.uint64(width)):
                    line[x] = _column_sum(rows, n_rows, start + x, swap)
            _bin_line(line, len(offsets), out[n, bin_y])


@compiled(nogil=True, _nrt=False, fastmath=FAST_SUMS, inline="always")
def _column_sum(rows, n_rows, x, swap):
    total = np.float32(0)
    for y in range(n_rows):
        total += np.float32(native(rows[y, x], swap))
    return total


@compiled(nogil=True, _nrt=False, fastmath=FAST_SUMS, inline="always")
def _bin_line(line, binning, bins):
    """Sum a line into bins; it is at least as long as all of them together."""
    step = np.uint64(binning)
    for index in range(np.uint64(len(bins))):
        total = np.float32(0)
        for offset in range(step):
            total += np.float32(line[index * step + offset])
        bins[index] = total


@compiled(nogil=True, _nrt=False, fastmath=FAST_SUMS)
def survey_frames(frames, swap, layout, flipped, binning, ceiling, line, out, n_above, total):
    """Bin frames and add them to `total`, clipped at a ceiling; count their values above it.

    The ceiling, the buffer `line` and `total` have the type in which the sums are made.
    """
    top, height, left, width = layout
    start, as_summand = np.uint64(left), line.dtype.type
    for n in range(len(frames)):
        count = 0
        for bin_y in range(out.shape[1]):
            for x in range(len(line)):
                line[x] = 0
            for y in range(bin_y * binning, min((bin_y + 1) * binning, height)):
                row = frames[n, np.uint64(top + (height - 1 - y if flipped else y))]
                sums, above = total[np.uint64(y)], np.uint16(0)
                for x in range(np.uint64(width)):
                    value = as_summand(native(row[start + x], swap))
                    above = np.uint16(above + np.uint16(value > ceiling))
                    value = ceiling if value > ceiling else value
                    line[x] += value
                    sums[x] += value
                count += above
            _bin_line(line, binning, out[n, bin_y])
        n_above[n] = count


@compiled(nogil=True, _nrt=False, fastmath=FAST_SUMS)
def add_excess(frames, swap, layout, flipped, binning, ceiling, numbers, out, total):
    """Add what `survey_frames` has clipped off the frames with these `numbers`."""
    top, height, left, width = layout
    for n in numbers:
        for y in range(height):
            row = frames[n, top + (height - 1 - y if flipped else y)][left : left + width]
            for x in range(width):
                excess = np.float32(native(row[x], swap)) - ceiling
                if excess > 0:
                    out[n, y // binning, x // binning] += excess
                    total[y, x] += excess


@compiled_part(_nrt=False, fastmath={"contract"})
def _sum_lanes(lanes, first, last, table, weights, move, sums):
    """Add to `sums` (V, n) what lies under the runs in some `lanes` (h, w, n) of one move."""
    height, width = lanes.shape[:2]
    for k in range(len(table)):
        y, start = table[k, 1] + move[1], table[k, 2] + move[0]
        if y < 0 or y >= height:
            continue
        view_sums = sums[table[k, 0]][first:last]
        for x in range(max(start, 0), min(table[k, 3] + move[0], width)):
            weight, values = weights[table[k, 4] + x - start], lanes[y, x][first:last]
            for lane in range(last - first):
                view_sums[lane] += weight * values[lane]


def sum_small_masks(
    patterns: np.ndarray, table: np.ndarray, weights: np.ndarray, moves: np.ndarray, out: np.ndarray
) -> None:
    """Write the sums (V, n) of patterns (n, h, w) under many masks of a few pixels; see `Runs`.

    Runs so short cannot be vectorised along their pixels, so neighbouring positions go together.
    """
    lanes = np.empty((*patterns.shape[1:], N_LANES), np.float32)
    sums = np.zeros((len(out), N_LANES), np.float32)
    _sum_in_lanes(patterns, table, weights, moves, lanes, sums, out)


@compiled(nogil=True, _nrt=False)
def _sum_in_lanes(patterns, table, weights, moves, lanes, sums, out):
    height, width = patterns.shape[1:]
    for start in range(0, len(patterns), N_LANES):
        n_lanes = min(N_LANES, len(patterns) - start)
        for y in range(height):
            for lane in range(n_lanes):
                for x in range(width):
                    lanes[y, x, lane] = patterns[start + lane, y, x]
        first = np.int64(0)  # as a literal, it would have its part compiled twice
        for last in range(1, n_lanes + 1):
            move = moves[start + first]
            if last == n_lanes or not _is_same_move(move, moves[start + last]):
                _sum_lanes(lanes, first, last, table, weights[move[2]], move, sums)
                first = last
        for view in range(len(sums)):
            for lane in range(n_lanes):
                out[view, start + lane] = sums[view, lane]
                sums[view, lane] = 0


@compiled(nogil=True, inline="always")
def _is_same_move(one, other):
    return one[0] == other[0] and one[1] == other[1] and one[2] == other[2]
