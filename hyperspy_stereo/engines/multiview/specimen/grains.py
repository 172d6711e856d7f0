"""A boundary that is seen edge-on has no fringes, but a step of brightness.

Small-angle boundaries and bend contours have steps too. So a clear step ends the grain only if the
long lines beyond it confirm the reflections less than the others do, and a faint one only if they
contradict them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage
from skimage.measure import block_reduce

from hyperspy_stereo.engines.multiview.visibility.extinctions import weigh_confirmation
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.findings import Finding, Kind
from hyperspy_stereo.lines.series.poses import inverse_pose, moved_points, scan_poses
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.lines.series.unplaced import find_placed_images
from hyperspy_stereo.lines.series.verdicts import read_clear_visibility

BINNED_SIDE_PX = 120
# In binned pixels:
MEDIAN_SIZE_PX = 5  # which removes the lines
STEP_SIGMA_PX = 0.5
SHADING_SIGMA_PX = 1.5
SIDE_LOBE_PX = 3
MIN_CHORD_FRACTION = 0.5  # of the shorter side of an image
ANGLE_STEP_DEG = 1.5
# By how much the gradient across a chord exceeds that along it, in medians of all gradients:
MAX_GRADIENT = 3.0  # at one pixel, so that no part can stand for the whole
MIN_MEAN_GRADIENT = 1.4
CLEAR_MEAN_GRADIENT = 2.1  # in two images; simulated bend contours stay below
# Between the steps of one boundary in two images:
MAX_ANGLE_DEG = 15.0
MAX_SEAM_DISTANCE_PX = 1.5  # binned; a step that is the same in all images is the camera's
MIN_COMPARED_LINES = 3  # long ones before a step, which tell how well the reflections fit
DECISIVE_LOG_ODDS = 3.0  # that some lines confirm the reflections, or contradict them


class Step(NamedTuple):
    """A straight step in an `image`: the points whose product with `normal` is `distance`, px.

    The normal points to the brighter side.
    """

    image: int
    normal: np.ndarray
    distance: float
    strength: float


def find_grain_boundary(network: LineSet) -> Finding | None:
    """Return the plane beyond which the lines of a series of images may be of another grain."""
    series = series_of(network)
    poses = scan_poses(network)
    if poses is None or network.n_lines == 0:
        return None
    placed = np.flatnonzero(find_placed_images(network))
    steps = _match_steps(series.images, placed.tolist())
    if not steps:
        return None

    confirmation = weigh_confirmation(
        read_clear_visibility(network), series.reflections, series.candidates
    )
    is_tested = confirmation != 0
    points = network.points_in_scan
    centres = np.array([line.mean(axis=0) for line in network.split_by_line(points)])
    lengths = network.line_lengths
    is_clear = sum(step.strength >= CLEAR_MEAN_GRADIENT for step in steps) >= 2
    boundaries = []
    for step in steps:
        is_brighter = moved_points(poses[step.image][:2], centres) @ step.normal > step.distance
        sides = [is_brighter, ~is_brighter]
        is_beyond = min(sides, key=lambda side: (confirmation @ side, lengths @ side))
        n_in_first = np.sum(is_tested & ~is_beyond)
        if n_in_first < MIN_COMPARED_LINES:
            continue
        of_beyond = confirmation @ is_beyond
        of_each_in_first = confirmation @ ~is_beyond / n_in_first
        # Wrong indices spoil both sides alike. Beyond a faint step, the lines must do worse.
        of_each = of_each_in_first if is_clear else min(of_each_in_first, 0)
        expected = of_each * np.sum(is_tested & is_beyond)
        if of_beyond < min(expected - DECISIVE_LOG_ODDS, DECISIVE_LOG_ODDS):
            sense = 1 if is_beyond is is_brighter else -1
            outline = _outline_plane(step, sense, poses[step.image], points)
            boundaries.append((lengths @ is_beyond, Finding(outline, Kind.BOUNDARY, np.inf)))
    if 2 * len(boundaries) <= len(steps):
        return None
    # The images show the boundary at slightly different positions: leave out the most.
    return max(boundaries, key=lambda each: each[0])[1]


def _match_steps(images: Sequence[np.ndarray], indices: list[int]) -> list[Step]:
    """Return the steps of one direction that at least two of some images show."""
    steps = [find_step(images[index], index) for index in indices]
    steps = [step for step in steps if step.strength >= MIN_MEAN_GRADIENT]
    if len(steps) < 2:
        return []
    normals = np.array([step.normal for step in steps])
    is_parallel = np.abs(normals @ normals.T) > np.cos(np.radians(MAX_ANGLE_DEG))
    chosen = np.flatnonzero(is_parallel[is_parallel.sum(axis=1).argmax()])
    steps = [steps[index] for index in chosen]

    tolerance = MAX_SEAM_DISTANCE_PX * _choose_binning(images[indices[0]])
    is_fixed = np.ptp([step.distance for step in steps]) < tolerance
    is_seam = is_fixed and len(steps) == len(indices)
    return [] if is_seam or len(steps) < 2 else steps


def _choose_binning(image: np.ndarray) -> int:
    return max(round(max(image.shape) / BINNED_SIDE_PX), 1)


def find_step(image: np.ndarray, index: int = 0) -> Step:
    """Return the chord of an image across which its background changes most steadily."""
    binning = _choose_binning(image)
    n_rows, n_columns = np.array(image.shape) // binning
    binned = block_reduce(image[: n_rows * binning, : n_columns * binning], binning, np.mean)
    background = ndimage.median_filter(binned.astype(float), MEDIAN_SIZE_PX, mode="nearest")
    detail = ndimage.gaussian_filter(background, STEP_SIGMA_PX, mode="nearest")
    detail -= ndimage.gaussian_filter(background, SHADING_SIGMA_PX, mode="nearest")
    gradients = np.reshape(np.gradient(detail)[::-1], (2, -1))
    slopes = np.reshape(np.gradient(background)[::-1], (2, -1))
    gradients /= np.median(np.hypot(*gradients)) or 1.0
    positions = np.indices(detail.shape)[::-1].reshape(2, -1)

    best = Step(index, np.array([1.0, 0.0]), 0.0, 0.0)
    for angle in np.radians(np.arange(0, 180, ANGLE_STEP_DEG)):
        normal = np.array([np.cos(angle), np.sin(angle)])
        chords = np.rint(normal @ positions).astype(int)
        first = chords.min()
        sizes = np.bincount(chords - first)
        across = normal @ gradients
        along = np.array([-normal[1], normal[0]]) @ gradients
        excess = np.clip(np.abs(across) - np.abs(along), -MAX_GRADIENT, MAX_GRADIENT)
        means = np.bincount(chords - first, excess) / sizes.clip(1)
        means[sizes < MIN_CHORD_FRACTION * min(detail.shape)] = 0
        if means.max() > best.strength:
            # The detail has side lobes, which are as strong once clipped; the slope has none.
            slope = np.bincount(chords - first, normal @ slopes) / sizes.clip(1)
            is_near = np.abs(np.arange(len(means)) - means.argmax()) <= SIDE_LOBE_PX
            steepest = np.argmax(np.abs(slope) * is_near)
            distance = binning * (first + steepest) + (binning - 1) / 2 * normal.sum()
            sign = np.copysign(1, slope[steepest])
            best = Step(index, sign * normal, sign * distance, means.max())
    return best


def _outline_plane(step: Step, sense: int, pose: np.ndarray, points: np.ndarray) -> np.ndarray:
    """Return a closed rectangle (5, 3) along the beam; its normal is `sense` times the step's."""
    in_image = moved_points(pose, points)
    tangent = sense * np.array([-step.normal[1], step.normal[0]])
    along = in_image[:, :2] @ tangent
    ends = [step.distance * step.normal + each * tangent for each in (along.min(), along.max())]
    top = in_image[:, 2].min() - 1
    bottom = in_image[:, 2].max() + 1
    corners = [[*ends[0], top], [*ends[1], top], [*ends[1], bottom], [*ends[0], bottom]]
    return moved_points(inverse_pose(pose), np.array([*corners, corners[0]]))
