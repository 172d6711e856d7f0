"""Filtrations of a mask: float images whose sublevel sets show how its lines lie."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage as ndi
from scipy.signal import oaconvolve

from hyperspy_stereo.topology.masks import as_mask, as_pixel_size

#: px by which the background follows the last line pixel: the longest life of a piece of line.
REACH = 32.0


def dilation_filtration(mask: ArrayLike, pixel_size: ArrayLike = 1.0) -> np.ndarray:
    """Signed Euclidean distance to the edge of the lines: lines thicken until all is filled.

    Parameters
    ----------
    mask : array_like of bool, shape (H, W) or (D, H, W)
        True on lines.
    pixel_size : float or sequence of float
        Size of a pixel along each axis, rows first.

    Returns
    -------
    ndarray of float
        In the unit of `pixel_size`; negative on lines. The edge (0) lies half a pixel (of the
        shortest side) beyond the middle of the last pixel of a line. Without any edge, in an
        empty or a full mask, the diagonal of the frame everywhere, positive or negative.

    Raises
    ------
    TypeError, ValueError
        If the mask or the pixel size is not valid.

    Notes
    -----
    Moving every edge by at most t changes no value by more than t, whence the stability of the
    diagrams (D. Cohen-Steiner et al., Discrete Comput. Geom. 37 (2007) 103).

    Examples
    --------
    >>> dilation_filtration([[1, 1, 0, 0]])
    array([[-1.5, -0.5,  0.5,  1.5]])
    """
    mask = as_mask(mask)
    size = as_pixel_size(pixel_size, mask.ndim)
    if mask.all() or not mask.any():
        diagonal = float(np.linalg.norm(size * mask.shape))
        return np.full(mask.shape, -diagonal if mask.flat[0] else diagonal)
    outside = ndi.distance_transform_edt(~mask, sampling=size)
    inside = ndi.distance_transform_edt(mask, sampling=size)
    return outside - inside + np.where(mask, 0.5, -0.5) * size.min()


def density_filtration(
    mask: ArrayLike, radius: float | None = None, pixel_size: ArrayLike = 1.0
) -> np.ndarray:
    """Minus the share of line pixels within a radius: crowded regions appear first.

    Parameters
    ----------
    mask, pixel_size
        As in :func:`dilation_filtration`.
    radius : float, optional
        Of the neighbourhood, in the unit of `pixel_size`. By default eight times the shortest side
        of a pixel: a few widths of a line, less than their usual spacing.

    Returns
    -------
    ndarray of float
        From -1 (all pixels within the radius, the pixel itself among them, are line) to 0 (none
        is). Beyond the frame there are no lines. Counted exactly, so that rotations and flips
        change nothing.

    Raises
    ------
    TypeError, ValueError
        If the mask, the radius or the pixel size is not valid.

    Examples
    --------
    >>> density_filtration([[1, 1, 1, 0, 0]], radius=1)[0, 1:].tolist()
    [-0.6, -0.4, -0.2, 0.0]
    """
    mask = as_mask(mask)
    size = as_pixel_size(pixel_size, mask.ndim)
    radius = 8 * size.min() if radius is None else float(radius)
    if not (np.isfinite(radius) and radius > 0):
        raise ValueError(f"radius must be above 0, in the unit of pixel_size; got {radius!r}.")
    reach = (radius / size + 1e-9).astype(int)
    square = _squares([np.arange(-n, n + 1) * step for n, step in zip(reach, size, strict=True)])
    ball = (square <= radius**2 * (1 + 1e-9)).astype(float)
    count = np.rint(oaconvolve(mask.astype(float), ball, mode="same"))
    return -(count / ball.sum()) + 0.0


def _squares(axes: list[np.ndarray]) -> np.ndarray:
    """Squared distances from the origin of all positions of a grid, given along each axis."""
    return np.asarray(sum(a**2 for a in np.meshgrid(*axes, indexing="ij", sparse=True)))


def height_filtration(
    mask: ArrayLike, direction: ArrayLike, pixel_size: ArrayLike = 1.0
) -> np.ndarray:
    """Height of line pixels along a direction; all else comes last.

    Each piece of a line with a local minimum of its own is born at its height and lives until
    it meets another, or until the background appears, at least `REACH` px later: a line that is
    broken m times has m more long-lived classes.

    Parameters
    ----------
    mask, pixel_size
        As in :func:`dilation_filtration`.
    direction : array_like of shape (ndim,)
        Unit vector in the order of the array's axes: (rows, columns).

    Returns
    -------
    ndarray of float
        In the unit of `pixel_size`, 0 in the middle of the frame. The background has the height of
        the highest corner and `REACH` px (of the shortest side) more.

    Raises
    ------
    TypeError, ValueError
        If the mask or the pixel size is not valid, or the direction is no unit vector.

    Examples
    --------
    >>> height_filtration([[1, 0, 1]], (0, 1)).tolist()
    [[-1.0, 33.0, 1.0]]
    """
    mask = as_mask(mask)
    size = as_pixel_size(pixel_size, mask.ndim)
    vector = np.asarray(direction, dtype=float)
    if vector.shape != (mask.ndim,) or not np.isclose(np.linalg.norm(vector), 1, atol=1e-6):
        raise ValueError(
            f"direction must be a unit vector of {mask.ndim} numbers (rows first), got "
            f"{np.asarray(direction).tolist()}: divide it by its length."
        )
    middle = (np.array(mask.shape) - 1) / 2
    height = np.tensordot(vector * size, np.indices(mask.shape), 1) - vector * size @ middle
    return np.where(mask, height, height.max() + REACH * size.min())


def radial_filtration(
    mask: ArrayLike, centre: ArrayLike, pixel_size: ArrayLike = 1.0
) -> np.ndarray:
    """Distance of line pixels from a centre; all else comes last.

    Parameters
    ----------
    mask, pixel_size
        As in :func:`dilation_filtration`.
    centre : array_like of shape (ndim,)
        Position in px, rows first; it may lie between pixels or outside.

    Returns
    -------
    ndarray of float
        In the unit of `pixel_size`. The background has the distance of the farthest corner and
        `REACH` px (of the shortest side) more.

    Raises
    ------
    TypeError, ValueError
        If the mask or the pixel size is not valid, or the centre has not one number for each axis.

    Examples
    --------
    >>> radial_filtration([[1, 0, 1]], (0, 0)).tolist()
    [[0.0, 34.0, 2.0]]
    """
    mask = as_mask(mask)
    size = as_pixel_size(pixel_size, mask.ndim)
    middle = np.asarray(centre, dtype=float)
    if middle.shape != (mask.ndim,) or not np.isfinite(middle).all():
        raise ValueError(
            f"centre must be {mask.ndim} finite numbers in px (rows first), got {centre!r}."
        )
    axes = [size[k] * (np.arange(n) - middle[k]) for k, n in enumerate(mask.shape)]
    distance = np.sqrt(_squares(axes))
    return np.where(mask, distance, distance.max() + REACH * size.min())


def default_directions(ndim: int) -> np.ndarray:
    """Unit vectors (2 * ndim, ndim) both ways along each axis, for `ndim` 2 or 3.

    The set is closed under quarter turns and flips; opposite directions see both ends of a line.

    Examples
    --------
    >>> default_directions(2).tolist()
    [[1.0, 0.0], [-1.0, 0.0], [0.0, 1.0], [0.0, -1.0]]
    """
    return np.repeat(np.eye(ndim), 2, axis=0) * np.tile([1.0, -1.0], ndim)[:, None] + 0.0


def default_centres(shape: tuple[int, ...]) -> np.ndarray:
    """Centres (3**ndim, ndim) of the 3 x 3 (x 3) equal parts of a frame of some shape, in px.

    Examples
    --------
    >>> default_centres((3, 6))[:4].tolist()
    [[0.0, 0.5], [0.0, 2.5], [0.0, 4.5], [1.0, 0.5]]
    """
    parts = np.array([-1 / 3, 0.0, 1 / 3])
    axes = [(n - 1) / 2 + n * parts for n in shape]
    return np.stack(np.meshgrid(*axes, indexing="ij"), axis=-1).reshape(-1, len(shape))


#: Kinds of filtrations; a score has one weight for each of them and each dimension.
FAMILIES = ("dilation", "density", "height", "radial")


def filtration_names(ndim: int = 2) -> tuple[str, ...]:
    """Names of the 15 filtrations of a picture or the 35 of a volume, family first.

    Examples
    --------
    >>> filtration_names()[:6]
    ('dilation', 'density', 'height +y', 'height -y', 'height +x', 'height -x')
    """
    axes = ("z", "y", "x")[-ndim:]
    heights = [f"height {sign}{axis}" for axis in axes for sign in "+-"]
    return ("dilation", "density", *heights, *(f"radial {n}" for n in range(3**ndim)))


def filtrations(mask: ArrayLike, pixel_size: ArrayLike = 1.0) -> Iterator[np.ndarray]:
    """Filtrations of a mask, one after the other, in the order of `filtration_names`."""
    mask = as_mask(mask)
    yield dilation_filtration(mask, pixel_size)
    yield density_filtration(mask, pixel_size=pixel_size)
    for direction in default_directions(mask.ndim):
        yield height_filtration(mask, direction, pixel_size)
    for centre in default_centres(mask.shape):
        yield radial_filtration(mask, centre, pixel_size)


def least_lives(ndim: int, pixel_size: ArrayLike = 1.0) -> np.ndarray:
    """Lives below which a class comes from the staircase of pixels and is left out of a score."""
    step = float(as_pixel_size(pixel_size, ndim).min())
    # The density is a share of the pixels near by, not a length.
    return np.array([0.02 if name == "density" else step for name in filtration_names(ndim)])


def longest_lives(ndim: int, pixel_size: ArrayLike = 1.0) -> np.ndarray:
    """Lives beyond which a class counts no more."""
    reach = REACH * float(as_pixel_size(pixel_size, ndim).min())
    far = [name.startswith(("height", "radial")) for name in filtration_names(ndim)]
    return np.where(far, reach, np.inf)
