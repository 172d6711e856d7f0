"""A second, closer look at one image, by a network that knows pile-ups and their look-alikes.

The first network finds clear lines best. The second one decides only where the first is known to
fail: in arrays of fine lines, and on slip traces and fringes.
"""

from __future__ import annotations

import numpy as np
from scipy import ndimage as ndi
from skimage.morphology import skeletonize

from hyperspy_stereo.image.margins import widened
from hyperspy_stereo.image.tiles import resized

SECOND_WEIGHTS = "detector-strained-1"
ENLARGEMENT = 1.5  # over the scale of the first look
FILL_SIGMA_PX = 4.0  # of the image as it is given
# Further lengths are in px of the enlarged image.
CONTRAST_WINDOW_PX = 65
MIN_LOCAL_CONTRAST = 0.1  # of the whole image's, lest blank areas become noise
ARRAY_SIGMA_PX = 12.0  # a neighbourhood of about five lines
MIN_ARRAY_DENSITY = 0.06  # length of parallel lines per area, 1/px
EDGE_ARRAY_DENSITY = 0.03  # to which an array extends, once it is found
MIN_ARRAY_AREA_PX = 1000
MIN_PARALLEL_FRACTION = 0.75  # of the length; moiré and mottle are traced as a mesh
MIN_CENTRE_PROBABILITY = 0.3
MIN_LINE_PROBABILITY = 0.1
LOOK_ALIKE_SIGMA_PX = 3.0
# By how much a boundary is more probable than a line: in the core of a look-alike, and at its edge
MIN_CORE_EXCESS = 0.7
MIN_EDGE_EXCESS = 0.4
MIN_CORE_LENGTH_PX = 60  # a shorter piece may be a straight dislocation


def with_smooth_fill(image: np.ndarray, dead: np.ndarray) -> np.ndarray:
    """Return an image whose `dead` areas have no streaks, which would pass for slip traces.

    Streaks arise where such an area repeats the noisy pixels along its edge.
    """
    is_filled = widened(dead)
    if not dead.any() or is_filled.all():
        return image
    nearest = ndi.distance_transform_edt(is_filled, return_distances=False, return_indices=True)
    filled = image[tuple(nearest)]
    return np.where(dead, ndi.gaussian_filter(filled, FILL_SIGMA_PX), filled)


def equalise_contrast(image: np.ndarray) -> np.ndarray:
    """Return an image with the same mean and contrast everywhere, so that dark parts count too."""
    image = np.asarray(image - np.mean(image), np.float32)
    detail = image - ndi.uniform_filter(image, CONTRAST_WINDOW_PX)
    variance = ndi.uniform_filter(detail**2, CONTRAST_WINDOW_PX)
    min_variance = MIN_LOCAL_CONTRAST**2 * float(image.var()) + np.finfo(np.float32).tiny
    return detail / np.sqrt(np.maximum(variance, min_variance))


def parallel_density(line: np.ndarray, sigma: float) -> np.ndarray:
    """Return the length per area, 1/px, by which lines of one direction outweigh those across."""
    down, right = np.gradient(ndi.gaussian_filter(line, 1.0))
    # With the doubled angle, both flanks of a line agree and lines at right angles cancel.
    direction = ndi.gaussian_filter((right + 1j * down) ** 2, 2.0)
    centre = skeletonize(line > MIN_CENTRE_PROBABILITY)
    direction = np.where(centre, direction / np.maximum(np.abs(direction), 1e-12), 0)
    for _ in range(2):  # two boxes come close to a Gaussian, and are faster
        # Not mirrored, which would make an array of one line along the edge.
        direction = ndi.uniform_filter(direction, round(sigma * np.sqrt(6)), mode="constant")
    return np.abs(direction)


def find_arrays(line: np.ndarray) -> np.ndarray:
    """Return where the lines of the second look form fine arrays."""
    density = parallel_density(line, ARRAY_SIGMA_PX)
    labels, n_regions = ndi.label(density > EDGE_ARRAY_DENSITY)
    cores = np.where(density > MIN_ARRAY_DENSITY, labels, 0).ravel()
    centre = skeletonize(line > MIN_CENTRE_PROBABILITY)
    area = np.bincount(cores, minlength=n_regions + 1)
    length = np.bincount(cores, centre.ravel(), n_regions + 1)
    parallel_length = np.bincount(cores, density.ravel(), n_regions + 1)
    is_array = (area >= MIN_ARRAY_AREA_PX) & (parallel_length >= MIN_PARALLEL_FRACTION * length)
    is_array[0] = False
    return is_array[labels]


def find_look_alikes(line: np.ndarray, boundary: np.ndarray) -> np.ndarray:
    """Return where the maps of the second look show long traces or fringes."""
    excess = ndi.gaussian_filter(boundary - line, LOOK_ALIKE_SIGMA_PX)
    cores, _ = ndi.label(excess > MIN_CORE_EXCESS)
    lengths = [np.hypot(*cores[window].shape) for window in ndi.find_objects(cores)]
    is_long = np.array([0.0, *lengths]) >= MIN_CORE_LENGTH_PX
    labels, _ = ndi.label(excess > MIN_EDGE_EXCESS)
    return np.isin(labels, np.unique(labels[is_long[cores]]))


def merge_looks(
    first: tuple[np.ndarray, np.ndarray], second: tuple[np.ndarray, np.ndarray]
) -> tuple[np.ndarray, np.ndarray]:
    """Return the probabilities of lines and boundaries after the second look.

    Parameters
    ----------
    first : two (H, W) arrays
        Probabilities of lines and of boundaries from the first look.
    second : two (h, w) arrays
        The same from the second look, on the grid of the enlarged image.
    """
    line, boundary = first
    fine_line, fine_boundary = second
    shape = (line.shape[0], line.shape[1])

    is_look_alike = _resize_mask(find_look_alikes(fine_line, fine_boundary), shape)
    boundary = np.where(is_look_alike, np.maximum(line, boundary), boundary)
    line = np.where(is_look_alike, 0, line)

    # Lines that may be look-alikes stay, but carry the doubt.
    second_boundary = resized(fine_boundary, shape).clip(0, 1)
    boundary = np.where(
        line > MIN_LINE_PROBABILITY, np.maximum(boundary, second_boundary), boundary
    )

    in_array = _resize_mask(find_arrays(fine_line), shape)
    line = np.where(in_array, resize_crests(fine_line, shape), line)
    boundary = np.where(in_array, second_boundary, boundary)
    return line, boundary


def _resize_mask(mask: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    return resized(mask.astype(np.float32), shape) > 0.5


def resize_crests(line: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Resample a map of lines so that their crests keep their height, and stay apart."""
    result = resized(line, shape).clip(0, 1)
    rows, columns = np.nonzero(skeletonize(line > MIN_CENTRE_PROBABILITY))
    new_rows = ((rows + 0.5) * shape[0] / line.shape[0]).astype(int)
    new_columns = ((columns + 0.5) * shape[1] / line.shape[1]).astype(int)
    np.maximum.at(result, (new_rows, new_columns), line[rows, columns])
    return result
