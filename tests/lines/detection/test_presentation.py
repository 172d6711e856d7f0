"""The lines of one image do not depend on how the image is presented."""

from functools import cache

import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial import KDTree

from hyperspy_stereo import Micrograph
from hyperspy_stereo.engines.multiview.polylines import resample

SIDE = 144
# Each gives the changed image, and the map from its pixels to those of the original.
CHANGES = {
    "mirrored": (np.fliplr, lambda x, y: (SIDE - 1 - x, y)),
    "rotated": (np.rot90, lambda x, y: (SIDE - 1 - y, x)),
    "cropped": (lambda image: image[5:, 3:], lambda x, y: (x + 3, y + 5)),
    "enlarged": (
        lambda image: ndimage.zoom(image, 1.5, grid_mode=True, mode="reflect"),
        lambda x, y: ((x + 0.5) / 1.5 - 0.5, (y + 0.5) / 1.5 - 0.5),
    ),
}


def weak_beam_image(seed):
    """Bright, winding lines of varying contrast on an uneven background."""
    rng = np.random.default_rng(seed)
    path, strength = ndimage.gaussian_filter(rng.normal(size=(2, SIDE, SIDE)), (0, 16, 16))
    distance = np.abs(path - np.median(path)) / np.hypot(*np.gradient(path))
    lines = np.exp(-(distance**2) / 5) * (90 + 20 * strength / strength.std())
    return rng.poisson(np.linspace(30, 60, SIDE) + lines).astype(float)


def trace(image):
    lines = Micrograph(image.copy()).detect_dislocations().measure().lines
    return np.vstack([resample(line, 1.0) for line in lines])


@cache
def trace_unchanged(seed):
    return trace(weak_beam_image(seed))


def agreement(first, second, tolerance):
    distances = np.r_[KDTree(first).query(second)[0], KDTree(second).query(first)[0]]
    return np.mean(distances <= tolerance)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 1])
def test_a_negative_has_the_same_lines(seed):
    assert len(trace_unchanged(seed)) > SIDE
    assert agreement(trace(255 - weak_beam_image(seed)), trace_unchanged(seed), 0.5) > 0.99


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 1])
@pytest.mark.parametrize("name", CHANGES)
def test_a_moved_or_resampled_image_has_nearly_the_same_lines(name, seed):
    change, to_original = CHANGES[name]
    points = np.column_stack(to_original(*trace(change(weak_beam_image(seed))).T))
    assert agreement(points, trace_unchanged(seed), 3) > 0.9
