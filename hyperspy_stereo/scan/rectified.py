"""Views rotated so that the parallax runs along rows, and the area that they cover."""

from functools import partial

import numpy as np
from scipy import ndimage

from hyperspy_stereo.runtime.threads import in_threads

VIEWS_PER_GROUP = 8  # that are rotated together, and stay in the processor's cache


def rectify(views: np.ndarray, azimuth_deg: float) -> tuple[np.ndarray, np.ndarray]:
    """Rotate views so that a direction of the scan becomes the rows of the images.

    The canvas grows to hold the whole scan. Its corners, see `inside_scan`, are filled with a
    smooth continuation of the nearest values: never NaN, no streaks that look like lines.

    Parameters
    ----------
    views
        (V, H, W) images of the scan.
    azimuth_deg
        Direction in the scan that becomes +x of the result, degrees, atan2(dy, dx) with y down.
        Multiples of 90 only move pixels; 0 returns `views` itself.

    Returns
    -------
    rectified : (V, H2, W2) array
        Float of the input's precision (float64 for integers).
    to_scan : (2, 3) float64
        Affine matrix: rectified pixel (x, y, 1) to scan pixel (x, y).

    Raises
    ------
    ValueError
        If `views` is not (V, H, W), has NaN, or the azimuth is not a number.

    Notes
    -----
    Cubic splines keep the contrast of fine lines; see P. Thevenaz, T. Blu and M. Unser, IEEE Trans.
    Med. Imaging 19 (2000) 739.

    Examples
    --------
    >>> rotated, to_scan = rectify(np.ones((2, 20, 30)), 90.0)
    >>> rotated.shape, to_scan @ (0, 0, 1)
    ((2, 30, 20), array([29.,  0.]))
    """
    views = np.asarray(views)
    if views.ndim != 3 or min(views.shape) < 1:
        raise ValueError(
            f"rectify needs views (V, H, W); got shape {views.shape}. Add an axis in front of a "
            "single image: image[None]."
        )
    if not np.isfinite(azimuth_deg):
        raise ValueError(f"The azimuth must be a number of degrees; got {azimuth_deg}.")
    if not np.isfinite(views).all():
        raise ValueError(
            "The views have NaN or infinite pixels, which an interpolation would spread. Replace "
            "them first, for example by numpy.nan_to_num or by the median of the view."
        )
    height, width = views.shape[1:]
    to_scan, shape = rectified_frame((height, width), azimuth_deg)
    if azimuth_deg % 360 == 0:
        return views, to_scan
    x, y, inside = _in_scan(to_scan, shape, (height, width))
    coordinates = np.stack([np.clip(y, 0, height - 1), np.clip(x, 0, width - 1)])
    order = 0 if azimuth_deg % 90 == 0 else 3
    # Corners are filled from blurred data: edge values alone would draw streaks there.
    sigma, corners = max(0.04 * min(shape), 2.0), not inside.all()
    blur = partial(ndimage.gaussian_filter, sigma=sigma, mode="constant", truncate=6)
    if corners:
        weight = blur(inside.astype(float))
        far = weight <= 1e-3
        nearest = tuple(ndimage.distance_transform_edt(far, return_indices=True)[1])
    result = np.empty((len(views), *shape), views.dtype if views.dtype.kind == "f" else np.float64)
    for k, view in enumerate(views):
        image = ndimage.map_coordinates(
            view.astype(float), coordinates, order=order, mode="nearest"
        )
        if corners:
            image = np.where(inside, image, blur(image * inside)[nearest] / weight[nearest])
        result[k] = image
    return result, to_scan


def rectify_many(
    views: np.ndarray, azimuth_deg: float, displacement: np.ndarray | None = None
) -> np.ndarray:
    """Rotate a hundred views as `rectify` does, much faster; corners get each view's mean.

    A `displacement` (H, W, 2) in px, by which all views are distorted, is undone on the way.
    """
    import torch

    height, width = views.shape[1:]
    to_scan, shape = rectified_frame((height, width), azimuth_deg)
    x, y, inside = _in_scan(to_scan, shape, (height, width))
    if displacement is not None:
        images = np.moveaxis(displacement, -1, 0)
        dx, dy = (ndimage.map_coordinates(each, [y, x], order=1, mode="nearest") for each in images)
        x, y = x + dx, y + dy
    grid = np.stack([(2 * x + 1) / width - 1, (2 * y + 1) / height - 1], axis=-1).astype(np.float32)
    rotated = np.empty((len(views), *shape), np.float32)

    def rotate(first: int) -> None:
        group = slice(first, first + VIEWS_PER_GROUP)
        rotated[group] = torch.nn.functional.grid_sample(
            torch.tensor(np.ascontiguousarray(views[group], np.float32))[None],
            torch.from_numpy(grid)[None],
            mode="bicubic",
            padding_mode="border",
            align_corners=False,
        )[0].numpy()

    in_threads(rotate, range(0, len(views), VIEWS_PER_GROUP))
    for image, view in zip(rotated, views, strict=True):
        image[~inside] = view.mean()
    return rotated.astype(views.dtype if views.dtype.kind == "f" else np.float32, copy=False)


def inside_scan(
    to_scan: np.ndarray, shape: tuple[int, int], scan_shape: tuple[int, int]
) -> np.ndarray:
    """(H2, W2) bool: where a rectified view, or a part of one, holds data and not filled corners.

    Parameters
    ----------
    to_scan
        (2, 3) affine matrix: pixel (x, y, 1) of the view to scan pixel (x, y).
    shape, scan_shape
        (H2, W2) of the view and (H, W) of the scan.

    Examples
    --------
    >>> inside_scan(np.eye(2, 3), (2, 4), (2, 3))[0]
    array([ True,  True,  True, False])
    """
    return _in_scan(np.asarray(to_scan, float), shape, scan_shape)[2]


def rectified_frame(
    scan_shape: tuple[int, int], azimuth_deg: float
) -> tuple[np.ndarray, tuple[int, int]]:
    """The matrix `to_scan` of `rectify`, which maps centre to centre, and the shape (H2, W2).

    Parameters
    ----------
    scan_shape, azimuth_deg
        (H, W) of the scan, and the direction as for `rectify`.
    """
    height, width = scan_shape
    c, s = np.cos(np.deg2rad(azimuth_deg)), np.sin(np.deg2rad(azimuth_deg))
    if azimuth_deg % 90 == 0:
        c, s = np.round(c), np.round(s)
    # pixel centres span width - 1; the tolerance keeps round-off from adding a row
    columns = int(np.ceil(abs(c) * (width - 1) + abs(s) * (height - 1) - 1e-6)) + 1
    rows = int(np.ceil(abs(s) * (width - 1) + abs(c) * (height - 1) - 1e-6)) + 1
    rotation = np.array([[c, -s], [s, c]])
    middle = np.array([(width - 1) / 2, (height - 1) / 2])
    offset = middle - rotation @ ((columns - 1) / 2, (rows - 1) / 2)
    return np.column_stack([rotation, offset]), (rows, columns)


def _in_scan(
    to_scan: np.ndarray, shape: tuple[int, int], scan_shape: tuple[int, int]
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """x and y in the scan of each pixel of a view, and whether that is within the scan's pixels."""
    rows, columns = np.indices(shape, dtype=float)
    x, y = np.tensordot(to_scan[:, :2], np.stack([columns, rows]), 1) + to_scan[:, 2, None, None]
    (height, width), edge = scan_shape, 0.5 + 1e-9
    return x, y, (x >= -edge) & (x <= width - 1 + edge) & (y >= -edge) & (y <= height - 1 + edge)
