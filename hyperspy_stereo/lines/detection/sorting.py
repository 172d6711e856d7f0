"""Sorts what a network has seen into dislocations, doubtful lines, and look-alikes.

The network traces only what it takes for a dislocation. The ridges within its clutter are traced
here by their curvature, so that a user sees what was left out, and can bring it back.
"""

from __future__ import annotations

import numpy as np
from scipy import ndimage
from skimage.morphology import remove_small_objects

from hyperspy_stereo.image.boundaries import through_lines
from hyperspy_stereo.image.ridges import MAD
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.image.smoothing import gaussian
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.line_network import KINDS_OF_CLUTTER, Prediction
from hyperspy_stereo.neural.tiles import resized

# In a kind of image that the network hardly knows, even its clearest lines get a low probability.
# So a line needs a fraction of the probability of the clear ones.
CLEAR_QUANTILE = 0.75  # of the crests
LEVEL_FRACTION = 0.75
MIN_LEVEL = 0.5
MIN_CREST_PROBABILITY = 0.3
PRIOR_CREST_PX, PRIOR_PROBABILITY = 100, 0.9  # so that a few specks lower no level

MIN_UNSURE_PROBABILITY = 0.3  # that a ridge below the threshold is a dislocation after all
MIN_FAINT_PROBABILITY = 0.15  # of a ridge that counts as a look-alike within clutter
MIN_CLUTTER_PROBABILITY = 0.5
N_LINEAR_KINDS = 3  # the first kinds of clutter, which have ridges
CURVATURE_SIGMA_PX = 2.0
MIN_CURVATURE_SIGMAS = 3.0  # over the curvature of the background
MIN_CURVATURE_FRACTION = 0.4  # of that on the dislocations, which will do in a busy background
FLANK_PX = 7  # across a line and its flanks, which are no look-alike
MAX_SPECK_PX = 24  # by area
SIDE_PX = 4  # from the centre of a line
MIN_STEP_FRACTION = 0.3  # of the contrast of a straight line, from which it is no dislocation


def level_ridges(ridge: np.ndarray) -> np.ndarray:
    """Return probabilities (H, W) with other odds, so that those of lines are above one half."""
    inner = ridge[1:-1, 1:-1]
    is_crest = (inner >= ridge[:-2, 1:-1]) & (inner >= ridge[2:, 1:-1])
    is_crest |= (inner >= ridge[1:-1, :-2]) & (inner >= ridge[1:-1, 2:])
    crests = inner[is_crest & (inner > MIN_CREST_PROBABILITY)]
    clear = np.quantile(np.append(crests, [PRIOR_PROBABILITY] * PRIOR_CREST_PX), CLEAR_QUANTILE)
    return shift_odds(ridge, max(LEVEL_FRACTION * float(clear), MIN_LEVEL))


def shift_odds(ridge: np.ndarray, level: float) -> np.ndarray:
    """Return probabilities with their odds multiplied, so that a `level` becomes one half."""
    return ridge * (1 - level) / (ridge * (1 - level) + (1 - ridge) * level)


def trace_look_alikes(view: np.ndarray, prediction: Prediction, is_line: np.ndarray) -> np.ndarray:
    """Return the mask of the dark ridges in boundaries, slip traces and fringes."""
    linear = prediction.clutter[:N_LINEAR_KINDS].max(axis=0)
    if linear.max() <= MIN_CLUTTER_PROBABILITY:
        return np.zeros(view.shape, bool)
    curvature = _measure_ridge_curvature(view)
    min_curvature = MIN_CURVATURE_SIGMAS * MAD * np.median(np.abs(curvature[::3, ::3]))
    if is_line.any():
        min_curvature = min(min_curvature, MIN_CURVATURE_FRACTION * np.median(curvature[is_line]))
    is_clutter = resized(linear, (view.shape[0], view.shape[1])) > MIN_CLUTTER_PROBABILITY
    return is_clutter & (curvature > max(min_curvature, 0))


def _measure_ridge_curvature(view: np.ndarray) -> np.ndarray:
    """Return the curvature across ridges less that along them; it is positive on dark ones."""
    smooth = np.pad(gaussian(view - view.mean(), CURVATURE_SIGMA_PX), 1, mode="edge")
    xx = np.diff(smooth[1:-1], 2, axis=1)
    yy = np.diff(smooth[:, 1:-1], 2, axis=0)
    across_rows = smooth[2:] - smooth[:-2]
    xy = (across_rows[:, 2:] - across_rows[:, :-2]) / 4
    mean = (xx + yy) / 2
    anisotropy = np.sqrt((xx - mean) ** 2 + xy**2)
    return 2 * np.sign(mean) * np.minimum(np.abs(mean), anisotropy)


def find_straight_boundaries(view: np.ndarray, ridge: np.ndarray) -> np.ndarray:
    """Return the mask of lines that run straight through the image, and have unlike sides.

    A thin boundary parts grains of different brightness, and a slip trace has a bright flank.
    """
    is_straight = through_lines(ridge, np.ones_like(ridge))
    chords, n_chords = ndimage.label(is_straight, np.ones((3, 3)))
    for number in range(1, n_chords + 1):
        points = np.argwhere(chords == number)[:, ::-1]
        normal = np.linalg.eigh(np.cov(points.T, bias=True))[1][:, 0]
        left, centre, right = (
            nearest_values(view, points + offset * normal) for offset in (-SIDE_PX, 0, SIDE_PX)
        )
        contrast = np.median((left + right) / 2 - centre)
        if abs(np.median(left - right)) < MIN_STEP_FRACTION * contrast:
            is_straight[chords == number] = False
    return is_straight


def count_straight_ridges(ridge: np.ndarray, is_look_alike: np.ndarray) -> np.ndarray:
    """Return probabilities in which all that runs straight through the image is a dislocation."""
    traced = np.maximum(ridge, is_look_alike)
    is_straight = through_lines(traced, np.ones_like(ridge))
    return np.where(is_straight & (traced > MIN_UNSURE_PROBABILITY), 1, ridge)


def name_removed(
    prediction: Prediction, is_line: np.ndarray, is_look_alike: np.ndarray
) -> np.ndarray:
    """Return the `Cause` (H, W) of each pixel of a ridge that does not count."""
    ridge, clutter = prediction
    is_ridge = is_look_alike | (ridge > MIN_FAINT_PROBABILITY)
    rows, columns = np.nonzero(is_ridge & ~ndimage.maximum_filter(is_line, FLANK_PX))
    height, width = ridge.shape
    kinds = clutter[:, rows * clutter.shape[1] // height, columns * clutter.shape[2] // width]
    named = np.array(KINDS_OF_CLUTTER, np.uint8)[kinds.argmax(axis=0)]
    causes = np.zeros(ridge.shape, np.uint8)
    causes[rows, columns] = named * (kinds.max(axis=0) > MIN_CLUTTER_PROBABILITY)
    is_unsure = ridge[rows, columns] > MIN_UNSURE_PROBABILITY
    is_unsure &= causes[rows, columns] != Cause.BOUNDARY
    causes[rows[is_unsure], columns[is_unsure]] = Cause.UNSURE
    return causes * remove_small_objects(causes > 0, max_size=MAX_SPECK_PX, connectivity=2)
