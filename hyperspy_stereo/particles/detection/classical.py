"""The published methods of finding particles: Hough circles, and threshold with contours.

Both are those of scikit-image: the circular Hough transform (Duda & Hart, Commun. ACM 15 (1972) 11)
and Otsu's threshold (IEEE Trans. Syst. Man Cybern. 9 (1979) 62). They give no errors, so sigma is a
guess from the pixel size. Significance comes from the matched filter, and exposes circles in noise.
"""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage

from hyperspy_stereo.particles.detection.ground import bright_particles, noise_level
from hyperspy_stereo.particles.detection.scale import find_shape
from hyperspy_stereo.particles.kernels import climbed
from hyperspy_stereo.particles.profile import Detections, ParticleShape, matched_filter


def hough_particles(
    image: NDArray,
    diameter: float | None = None,
    polarity: str = "auto",
    threshold: float = 0.4,
    blur: float = 1.5,
) -> Detections:
    """Find particles as circles, to whole pixels: blur, Sobel edges, circular Hough transform.

    Parameters
    ----------
    image, diameter, polarity
        As in :func:`detect_particles`. Radii from 0.7 to 1.3 times the expected one are tried.
        Polarity only affects size and height: circles of both signs are found.
    threshold : float
        Share of a circle's rim that must be edge, 0 to 1.
    blur : float
        1-sigma of the Gaussian before edge detection, px.

    Raises
    ------
    TypeError, ValueError
        If the diameter is out of range, the polarity is unknown, or an option is not a number of
        0 or more.
    """
    from skimage.feature import canny, peak_local_max
    from skimage.transform import hough_circle

    shape = find_shape(image, diameter, polarity)
    blur, threshold = _option(blur, "blur"), _option(threshold, "threshold")
    if shape is None:
        return Detections.none(noise_level(image))
    flat = bright_particles(image, shape)
    sizes = np.arange(max(2, round(0.7 * shape.radius)), max(3, round(1.3 * shape.radius)) + 1)
    votes = hough_circle(canny(flat, sigma=blur), sizes)
    distance = max(1, int(0.7 * shape.radius))
    rows, columns = peak_local_max(
        votes.max(axis=0), min_distance=distance, threshold_abs=threshold
    ).T
    radius = sizes[votes[:, rows, columns].argmax(axis=0)].astype(float)
    height = ndimage.uniform_filter(flat, 3)[rows, columns]
    return _found(np.column_stack([columns, rows]), radius, height, flat, shape).take(height > 0)


def contour_particles(
    image: NDArray,
    diameter: float | None = None,
    polarity: str = "auto",
    threshold: float | None = None,
    blur: float = 1.5,
) -> Detections:
    """Find particles as centroids of regions above a threshold; touching ones are merged.

    Parameters
    ----------
    image, diameter, polarity, blur
        As in :func:`hough_particles`, with the same errors; the diameter decides which regions are
        too small.
    threshold : float, optional
        Above the background, in the unit of the image. Otsu's by default.
    """
    from skimage.filters import threshold_otsu
    from skimage.measure import label, regionprops

    shape = find_shape(image, diameter, polarity)
    blur = _option(blur, "blur")
    level = None if threshold is None else _option(threshold, "threshold")
    if shape is None:
        return Detections.none(noise_level(image))
    flat = bright_particles(image, shape)
    smooth = ndimage.gaussian_filter(flat, blur)
    regions = regionprops(
        label(smooth > (threshold_otsu(smooth) if level is None else level)), smooth
    )
    regions = [r for r in regions if r.area >= 0.25 * np.pi * shape.radius**2]
    where = np.array([r.centroid[::-1] for r in regions]).reshape(-1, 2)
    radius = np.array([r.equivalent_diameter_area / 2 for r in regions])
    height = np.array([r.intensity_max for r in regions])
    return _found(where, radius, height, flat, shape)


def _option(value: object, name: str) -> float:
    if isinstance(value, bool) or not isinstance(value, int | float | np.number):
        raise TypeError(f"{name} must be a number, got {value!r}.")
    if not (np.isfinite(value) and value >= 0):
        raise ValueError(f"{name} must be 0 or more, got {value!r}.")
    return float(value)


def _found(
    where: NDArray, radius: NDArray, height: NDArray, flat: NDArray, shape: ParticleShape
) -> Detections:
    noise = noise_level(flat)
    # Half a pixel for the grid, and the noise of an edge averaged along the rim.
    sigma = 0.5 + noise / np.maximum(height, 1e-12) / np.sqrt(np.maximum(radius, 1))
    # Circles and regions ignore the noise; the matched filter at their positions does not.
    kernel = matched_filter(shape, max(noise, 1e-12)).astype(np.float32)
    _, significance = climbed(flat, kernel, np.rint(where).astype(np.int64).reshape(-1, 2), 1)
    positions = np.asarray(where, dtype=float)
    return Detections(
        positions, np.column_stack([sigma, sigma]), radius, height, significance, 0.0, noise, shape
    )
