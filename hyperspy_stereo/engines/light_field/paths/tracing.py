"""Follow ridges through a volume of probabilities (bins, H, W), one whole line at a time.

A line is followed in the image with a belief about its depth, in the direction and with the slope
that the network gives its voxels. So where two cross, it keeps to its own; where it runs into one
that is traced already, at the same depth, it ends on it.
"""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.light_field.cores import (
    DIP,
    DOUBLE_ANGLE,
    SIGNED_DIRECTION,
    STEEPNESS,
    CoreVolume,
)
from hyperspy_stereo.runtime.compiled import compiled, compiled_part

# Probabilities of a core at which a line begins, and below which it has a gap.
SEED_PROBABILITY, GAP_PROBABILITY = 0.5, 0.38
MAX_GAP_PX = 3
MAX_SHARED_PX = 9  # that a line may run on top of another before they count as one
SAME_DEPTH_BINS = 3
LOOK_AHEAD_PX = 4
TURN_STEP, TURN_STEPS, TURN_STD = 0.07, 5, 0.6  # rad; directions that are tried in each step
OTHER_DEPTH_WEIGHT = 0.15  # of a core at another depth than believed, relative to one at it
DIRECTION_WEIGHT = 1.5  # of the network's direction against the course of the ridge
MAX_STEEPNESS = 0.92  # squared sine of the dip; steeper lines are hardly longer than a pixel
MIN_POINTS = 4
MAX_PRESENCE = 1.3  # where lines cross; more would draw the ridges around it to that point
MIN_DIRECTION = 0.3  # length of the network's direction from which a line begins along it
DEPTH_GRADIENT, SIGN_GRADIENT = slice(2, 4), slice(4, 6)  # channels of `directions_of`
PLAIN_LOOPS = {"fastmath": True, "error_model": "numpy", "_nrt": False}


def directions_of(cores: CoreVolume, tan_angle: float) -> np.ndarray:
    """Return what the network says about the direction of the lines (H, W, planes, 6).

    These are the cosine and sine of twice the azimuth, which are small where it is unsure, and two
    vectors to multiply the tangent with: for the slope in bins per px, and for the logit of
    g.b > 0. `tan_angle` is that of the disc's rim.
    """
    _, n_planes, height, width = cores.halves.shape
    directions = np.zeros((height, width, n_planes, 6), np.float32)
    # Plane by plane, as a second array of this size would double the memory of a large field.
    for number, plane in enumerate(directions.transpose(2, 3, 0, 1)):
        orientation = cores.orientation[:, number]
        flatness = 1 - orientation[STEEPNESS].astype(np.float32).clip(0, MAX_STEEPNESS)
        plane[:2] = orientation[DOUBLE_ANGLE] / np.sqrt(flatness)
        plane[SIGN_GRADIENT] = orientation[SIGNED_DIRECTION]
        plane[DEPTH_GRADIENT] = orientation[DIP] / (2 * flatness) * tan_angle / cores.bin_depth
    return directions


def trace_ridges(probability: np.ndarray, directions: np.ndarray) -> list[np.ndarray]:
    """Return the paths (n, 3) of all lines: x and y in px about 1 px apart, and the depth's bin."""
    volume = np.ascontiguousarray(np.moveaxis(probability, 0, -1), np.float32)
    presence = volume.sum(axis=2).clip(max=MAX_PRESENCE)
    smooth = ndimage.gaussian_filter(presence, 0.7)
    xx, yy, xy = (
        ndimage.gaussian_filter(presence, 1.3, order) for order in ((0, 2), (2, 0), (1, 1))
    )
    direction = 0.5 * np.arctan2(2 * xy, xx - yy)  # in which the ridge curves least
    rows, columns = np.nonzero(presence > SEED_PROBABILITY)
    angles = direction[rows, columns]
    normal = np.array([np.cos(angles), -np.sin(angles)])
    sides = [
        ndimage.map_coordinates(smooth, [rows, columns] + side * normal, order=1)
        for side in (1, -1)
    ]
    on_ridge = smooth[rows, columns] >= np.maximum(*sides)
    # Lines begin where they are clearest: strong, and of one depth.
    clearness = ndimage.uniform_filter(volume.max(axis=2), 3)[rows, columns] * smooth[rows, columns]

    traced = np.zeros(volume.shape, np.bool_)
    covered = np.zeros(presence.shape, np.bool_)
    bins_per_plane = volume.shape[2] // directions.shape[2]
    paths = []
    for seed in np.flatnonzero(on_ridge)[np.argsort(-clearness[on_ridge], kind="stable")]:
        row, column, angle = rows[seed], columns[seed], float(angles[seed])
        if covered[row, column]:
            continue
        cos, sin = directions[row, column, volume[row, column].argmax() // bins_per_plane, :2]
        if np.hypot(cos, sin) > MIN_DIRECTION:
            angle = 0.5 * float(np.arctan2(sin, cos))
        start = volume, directions, traced, float(column), float(row)
        path, closed = _follow(*start, angle)
        if not closed:
            _mark(traced, covered, path[3:])
            backward, _ = _follow(*start, angle + np.pi)
            path = np.concatenate([backward[:0:-1], path])
        _mark(traced, covered, path)
        if len(path) >= MIN_POINTS:
            paths.append(path)
    return paths


@compiled_part(**PLAIN_LOOPS)
def _depth_profile(volume, x, y, out):
    """Write the probabilities of all depths at a position, interpolated; 0 outside."""
    for k in range(len(out)):
        out[k] = 0
    left, top = int(np.floor(x)), int(np.floor(y))
    for row in range(max(top, 0), min(top + 2, volume.shape[0])):
        for column in range(max(left, 0), min(left + 2, volume.shape[1])):
            weight = (1 - abs(x - column)) * (1 - abs(y - row))
            for z in range(len(out)):
                out[z] += weight * volume[row, column, z]


@compiled_part(**PLAIN_LOOPS)
def _support(volume, x, y, preference, profile):
    """Return the probability of a core at a position, its depths weighted by `preference`."""
    _depth_profile(volume, x, y, profile)
    total = 0.0
    for z in range(len(profile)):
        total += preference[z] * profile[z]
    return total


@compiled_part(**PLAIN_LOOPS)
def _believed_direction(directions, x, y, belief, out):
    """Write the mean of `directions` at a position over the believed depths."""
    here = directions[int(y + 0.5), int(x + 0.5)]
    bins_per_plane = len(belief) // len(here)
    for k in range(len(out)):
        out[k] = 0
    for z in range(len(belief)):
        for k in range(len(out)):
            out[k] += belief[z] * here[z // bins_per_plane, k]
    total = 0.0
    for z in range(len(belief)):
        total += belief[z]
    for k in range(len(out)):
        out[k] /= total


@compiled_part(**PLAIN_LOOPS)
def _advance(belief, slope, moved):
    """Move the depth by `slope` bins, and let it wander by about one; `moved` is a buffer."""
    for z in range(len(belief)):
        moved[z] = belief[z]
    for z in range(len(belief)):
        source = min(max(z - slope, 0.0), len(belief) - 1.001)
        below = source - int(source)
        belief[z] = (1 - below) * moved[int(source)] + below * moved[int(source) + 1]
    for _ in range(2):
        before = belief[0]
        for z in range(len(belief)):
            here = belief[z]
            belief[z] = 0.25 * before + 0.5 * here + 0.25 * belief[min(z + 1, len(belief) - 1)]
            before = here


@compiled_part(**PLAIN_LOOPS)
def _best_direction(volume, x, y, angle, direction, preference, profile):
    best, best_score = angle, -1.0
    for step in range(-TURN_STEPS, TURN_STEPS + 1):
        turn = TURN_STEP * step
        cos, sin, score = np.cos(angle + turn), np.sin(angle + turn), 1e-6
        for ahead in range(1, LOOK_AHEAD_PX + 1):
            score += _support(volume, x + ahead * cos, y + ahead * sin, preference, profile)
        agreement = direction[0] * (cos * cos - sin * sin) + direction[1] * 2 * cos * sin
        score *= np.exp(DIRECTION_WEIGHT * agreement - 0.5 * (turn / TURN_STD) ** 2)
        if score > best_score:
            best, best_score = angle + turn, score
    return best


def _follow(
    volume: np.ndarray, directions: np.ndarray, traced: np.ndarray, x: float, y: float, angle: float
) -> tuple[np.ndarray, bool]:
    """Follow a ridge in one direction; return its points (n, 3) and whether it closed on itself."""
    height, width, n_bins = volume.shape
    path = np.empty((4 * (height + width), 3))
    buffers = *np.ones((3, n_bins)), np.zeros(4)
    length, is_closed = _walk(volume, directions, traced, x, y, angle, buffers, path)
    return path[:length].copy(), is_closed


@compiled(**PLAIN_LOOPS)
def _walk(volume, directions, traced, x, y, angle, buffers, path):
    """Write the points of `_follow`; return their number, and whether they close."""
    height, width, n_bins = volume.shape
    profile, belief, preference, direction = buffers
    length, gap, shared = 0, 0, 0  # `length` ends at the last point that is surely of this line
    for step in range(len(path)):
        # Back on the crest, by the vertex of a parabola across the line.
        across_x, across_y = -np.sin(angle), np.cos(angle)
        left = _support(volume, x - across_x, y - across_y, preference, profile)
        right = _support(volume, x + across_x, y + across_y, preference, profile)
        middle = _support(volume, x, y, preference, profile)
        offset = 0.5 * (right - left) / max(2 * middle - left - right, 0.3 * middle + 1e-6)
        offset = min(max(offset, -0.4), 0.4)
        x, y = x + offset * across_x, y + offset * across_y
        if not (-0.5 <= x < width - 0.5 and -0.5 <= y < height - 0.5):
            break
        _depth_profile(volume, x, y, profile)
        presence = 0.0
        for z in range(n_bins):
            belief[z] *= np.sqrt(profile[z] + 1e-4)
            presence += profile[z]
        depth = _argmax(belief)
        path[step, 0], path[step, 1], path[step, 2] = x, y, depth

        gap = gap + 1 if presence < GAP_PROBABILITY else 0
        shared = shared + 1 if traced[int(y + 0.5), int(x + 0.5), depth] else 0
        if gap > MAX_GAP_PX or shared > MAX_SHARED_PX:
            break
        if step == 0 or (gap == 0 and shared <= 1):
            length = step + 1
        for earlier in range(step - 10):
            near = np.hypot(x - path[earlier, 0], y - path[earlier, 1]) < 1.2
            if near and abs(depth - path[earlier, 2]) <= SAME_DEPTH_BINS:
                return step + 1, earlier < 3

        _believed_direction(directions, x, y, belief, direction)
        _advance(belief, direction[2] * np.cos(angle) + direction[3] * np.sin(angle), profile)
        peak = belief[_argmax(belief)]
        for z in range(n_bins):
            belief[z] = belief[z] / peak + 1e-4
            preference[z] = OTHER_DEPTH_WEIGHT + np.sqrt(belief[z])
        best = _best_direction(volume, x, y, angle, direction, preference, profile)
        angle = 0.3 * angle + 0.7 * best
        x, y = x + np.cos(angle), y + np.sin(angle)
    return length, False


@compiled_part(**PLAIN_LOOPS)
def _argmax(values):
    best = 0
    for k in range(len(values)):
        best = k if values[k] > values[best] else best
    return best


@compiled(_nrt=False)
def _mark(traced, covered, path):
    """Note the voxels of a path as traced, and a wider strip of the image as free of seeds."""
    height, width, n_bins = traced.shape
    for point in range(len(path)):
        x, y, depth = path[point, 0], path[point, 1], int(path[point, 2])
        for row in range(max(int(y) - 2, 0), min(int(y) + 4, height)):
            for column in range(max(int(x) - 2, 0), min(int(x) + 4, width)):
                distance = np.hypot(column - x, row - y)
                covered[row, column] |= distance < 2.0
                if distance < 1.3:
                    first = max(depth - SAME_DEPTH_BINS, 0)
                    for z in range(first, min(depth + SAME_DEPTH_BINS + 1, n_bins)):
                        traced[row, column, z] = True
