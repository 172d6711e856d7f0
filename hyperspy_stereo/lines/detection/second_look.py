"""A second, closer look at one image, by a network that knows pile-ups and their look-alikes.

The first network finds clear lines best. The second one decides only where the first is known to
fail: in arrays of fine lines, and on slip traces and fringes.
"""

from __future__ import annotations

import os
from typing import NamedTuple

import numpy as np
from scipy import ndimage as ndi
from skimage.morphology import skeletonize

from hyperspy_stereo.image.margins import widened
from hyperspy_stereo.image.smoothing import gaussian
from hyperspy_stereo.image.tiles import resized, unbinned
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.features import read_doubt
from hyperspy_stereo.lines.detection.network import Maps, scale_shape

SECOND_WEIGHTS = "detector-strained-1"
ENLARGEMENT = 1.5  # over the scale of the first look
FILL_SIGMA_PX = 4.0  # of the image as it is given
# Further lengths are in px of the enlarged image.
CONTRAST_WINDOW_PX = 65
MIN_LOCAL_CONTRAST = 0.1  # of the whole image's, lest blank areas become noise
ARRAY_SIGMA_PX = 12.0  # a neighbourhood of about five lines
DENSITY_CELL_PX = 3
MIN_ARRAY_DENSITY = 0.06  # length of parallel lines per area, 1/px
EDGE_ARRAY_DENSITY = 0.03  # to which an array extends, once it is found
MIN_ARRAY_AREA_PX = 1000
MIN_PARALLEL_FRACTION = 0.75  # of the length; moiré and mottle are traced as a mesh
MIN_CENTRE_PROBABILITY = 0.3
MIN_LINE_PROBABILITY = 0.1


class SecondLook(NamedTuple):
    """What two further networks see in an image (H, W).

    Attributes
    ----------
    maps : two (h, w) ndarray
        Probabilities of lines and of boundaries, on the grid of the enlarged image.
    in_array : (H, W) bool ndarray
        Where these lines form fine arrays.
    doubt : ndarray
        Log odds that a line is a fringe, a curtain or a particle, at the scale of the first look.
    """

    maps: Maps
    in_array: np.ndarray
    doubt: np.ndarray

    def add_to(self, first: Maps) -> Maps:
        """Return the maps of the first look, with the lines and the doubts of the second."""
        line, boundary = first
        second_boundary = resized(self.maps[1], line.shape).clip(0, 1)
        is_line = line > MIN_LINE_PROBABILITY
        boundary = np.where(is_line, np.maximum(boundary, second_boundary), boundary)
        if not self.in_array.any():
            return line, boundary
        line = np.where(self.in_array, resize_crests(self.maps[0], line.shape), line)
        return line, np.where(self.in_array, second_boundary, boundary)


def take_second_look(image: np.ndarray, scale: float, device: str | None) -> SecondLook:
    """Look again at an image with dark lines, which the first look has enlarged by `scale`."""
    enlarged = resized(image, scale_shape(image.shape, scale * ENLARGEMENT))
    maps = look_again(enlarged, SECOND_WEIGHTS, device)
    in_array = resize_mask(find_arrays(maps[0]), image.shape)
    doubt = read_doubt(resized(image, scale_shape(image.shape, scale)), device)
    return SecondLook(maps, in_array, doubt)


def look_again(image: np.ndarray, weights: str | os.PathLike, device: str | None = None) -> Maps:
    """Return the calibrated probabilities of lines and boundaries from a second look's network."""
    detector = load_detector(weights, device)
    return detector.calibrate(detector.look(equalise_contrast(image)))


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


def parallel_density(line: np.ndarray, centre: np.ndarray, sigma: float) -> np.ndarray:
    """Return the length per area, 1/px, by which lines of one direction outweigh those across.

    The mask `centre` has the centre lines of the map `line`.
    """
    down, right = np.gradient(gaussian(line, 1.0))
    # With the doubled angle, both flanks of a line agree and lines at right angles cancel.
    doubled = [gaussian(part, 2.0)[centre] for part in (right**2 - down**2, 2 * right * down)]
    units = doubled / np.maximum(np.hypot(*doubled), 1e-12)
    # The density varies slowly, and is summed in cells of several pixels.
    rows, columns = np.array(np.nonzero(centre)) // DENSITY_CELL_PX
    sums = np.zeros((2, *(-(-side // DENSITY_CELL_PX) for side in line.shape)), np.float32)
    for total, component in zip(sums, units, strict=True):
        np.add.at(total, (rows, columns), component)
    # Not mirrored, which would make an array of one line along the edge.
    sums = ndi.gaussian_filter(sums, sigma / DENSITY_CELL_PX, mode="constant", axes=(1, 2))
    return unbinned(np.hypot(*sums) / DENSITY_CELL_PX**2, DENSITY_CELL_PX, line.shape)


def find_arrays(line: np.ndarray) -> np.ndarray:
    """Return where the lines of the second look form fine arrays."""
    centre = skeletonize(line > MIN_CENTRE_PROBABILITY)
    density = parallel_density(line, centre, ARRAY_SIGMA_PX)
    if np.count_nonzero(density > MIN_ARRAY_DENSITY) < MIN_ARRAY_AREA_PX:
        return np.zeros(line.shape, bool)
    labels, n_regions = ndi.label(density > EDGE_ARRAY_DENSITY)
    cores = np.where(density > MIN_ARRAY_DENSITY, labels, 0).ravel()
    area = np.bincount(cores, minlength=n_regions + 1)
    length = np.bincount(cores, centre.ravel(), n_regions + 1)
    parallel_length = np.bincount(cores, density.ravel(), n_regions + 1)
    is_array = (area >= MIN_ARRAY_AREA_PX) & (parallel_length >= MIN_PARALLEL_FRACTION * length)
    is_array[0] = False
    return is_array[labels]


def resize_mask(mask: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Resample a mask of wide areas."""
    return resized(mask.astype(np.float32), shape) > 0.5


def resize_crests(line: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Resample a map of lines so that their crests keep their height, and stay apart."""
    result = resized(line, shape).clip(0, 1)
    rows, columns = np.nonzero(skeletonize(line > MIN_CENTRE_PROBABILITY))
    new_rows = ((rows + 0.5) * shape[0] / line.shape[0]).astype(int)
    new_columns = ((columns + 0.5) * shape[1] / line.shape[1]).astype(int)
    np.maximum.at(result, (new_rows, new_columns), line[rows, columns])
    return result
