"""Users' own labelled pictures as scenes to train on: labelme files, masks, disparity images."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from io import BytesIO
from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np
from scipy import ndimage as ndi
from skimage import color, draw, io
from skimage.morphology import skeletonize

from hyperspy_stereo.topology.masks import near
from hyperspy_stereo.training.recipe.scene import BOUNDARY, IGNORE, LINE, Scene, near_points

#: What a shape may be called, and the shapes it may have.
KINDS = {
    "dislocation": ("linestrip", "line"),
    "boundary": ("linestrip", "line", "polygon", "rectangle"),
    "ignore": ("polygon", "rectangle"),
}
HALF_WIDTH = 1.5  #: px, of lines in labels: the networks learn centre lines, not a pen's width


def labelme_scene(path: str | Path, names: Mapping[str, str] | None = None) -> Scene:
    """One picture with the lines that were drawn on it in labelme.

    Parameters
    ----------
    path : str or Path
        labelme's JSON file. Polylines ("linestrip") and lines ("line") called "dislocation" are
        lines; lines, polygons and rectangles called "boundary" are boundaries; polygons and
        rectangles called "ignore" are neither trained nor scored.
    names : dict, optional
        Maps your own labels to these three, such as ``{"disl": "dislocation", "GB": "boundary"}``.

    Returns
    -------
    Scene
        The picture as both views, without disparity: for the detector only.

    Raises
    ------
    ValueError
        If the file is not a labelme file, holds no shapes, uses an unknown label, or does not fit
        its picture.
    FileNotFoundError
        If there is no such file, or its picture is neither next to it nor within it.

    Examples
    --------
    >>> scene = labelme_scene("picture.json")  # doctest: +SKIP
    """
    path, names = Path(path), names or {}
    try:
        record = json.loads(path.read_bytes())  # accepts byte-order marks, too
    except (UnicodeDecodeError, json.JSONDecodeError) as error:
        raise ValueError(
            f"{path} is not JSON ({error}): give the file that labelme saved, not the image."
        ) from error
    if not isinstance(record, dict) or "shapes" not in record:
        raise ValueError(f"{path} is not a labelme file: it has no 'shapes'. Export it again.")
    unknown = sorted(set(names.values()) - set(KINDS))
    if unknown:
        raise ValueError(f"names maps to {', '.join(unknown)}: choose among {', '.join(KINDS)}.")
    if not isinstance(record["shapes"], list) or not record["shapes"]:
        raise ValueError(
            f"{path} contains no shapes: draw polylines (linestrip) called 'dislocation' in "
            "labelme, and save."
        )
    picture = _picture(path, record)
    label = np.zeros(picture.shape, np.uint8)
    index = np.full(picture.shape, -1, np.int16)
    for number, shape in enumerate(record["shapes"]):
        where = f"shape {number} of {path.name}"
        if not isinstance(shape, dict):
            raise ValueError(f"{where} is not an object with label, points and shape_type.")
        given, form = str(shape.get("label")), shape.get("shape_type", "polygon")
        kind = names.get(given, given)
        if kind not in KINDS:
            raise ValueError(
                f"{where} is labelled {given!r}: known are {', '.join(KINDS)}. Rename it in "
                f"labelme, or give labelme_scene({str(path)!r}, names={{{given!r}: "
                f"'dislocation'}}) in place of the file; import that from {__name__}."
            )
        if form not in KINDS[kind]:
            raise ValueError(
                f"{where} is a {form} labelled {given!r}: it must be one of "
                f"{', '.join(KINDS[kind])}."
            )
        drawn = _drawn(shape.get("points"), form, picture.shape, where)
        if kind == "dislocation":
            drawn = near(drawn, HALF_WIDTH)
            index[drawn] = number
        label[drawn] |= {"dislocation": LINE, "boundary": BOUNDARY, "ignore": IGNORE}[kind]
    clean = _as_share(picture, str(path))
    disparity = np.full(clean.shape, np.nan, np.float32)
    info = {"renderer": "user", "source": path.name, "views": 1}
    clean, label, disparity, index = (np.stack([a, a]) for a in (clean, label, disparity, index))
    return Scene(clean, label, disparity, index, info)


def _picture(path: Path, record: dict) -> np.ndarray:
    """The grey picture (H, W) that a labelme file belongs to: next to it, or within it."""
    name = record.get("imagePath")
    if not isinstance(name, str) or not name:
        raise ValueError(
            f"{path} names no image: its 'imagePath' is {name!r}. Set it to the name of the "
            "image next to it."
        )
    file = path.parent / name.replace("\\", "/")
    if file.is_file():
        picture = io.imread(file)
    elif record.get("imageData"):
        try:
            picture = io.imread(BytesIO(base64.b64decode(record["imageData"])))
        except (OSError, ValueError, TypeError) as error:
            raise ValueError(
                f"{path} has an image within it that cannot be read: {error}"
            ) from error
    else:
        raise FileNotFoundError(
            f"{path} belongs to {name}, which is not in {path.parent}: put the image there or "
            "correct 'imagePath'."
        )
    if picture.ndim == 3 and picture.shape[-1] in (3, 4):
        picture = 255 * color.rgb2gray(picture[..., :3])
    if picture.ndim != 2:
        raise ValueError(f"{name} has shape {picture.shape}: one grey or colour image is needed.")
    stated = record.get("imageHeight"), record.get("imageWidth")
    if None not in stated and stated != picture.shape:
        raise ValueError(
            f"{path} was drawn on an image of {stated[0]} x {stated[1]} px, but {name} has "
            f"{picture.shape[0]} x {picture.shape[1]}: label the image "
            "itself, or scale the points."
        )
    return picture


def _drawn(given: object, form: str, size: tuple[int, int], where: str) -> np.ndarray:
    """Pixels (H, W) of a shape of labelme, given by its points."""
    try:
        points = np.asarray(given, float).reshape(-1, 2)
    except (TypeError, ValueError) as error:
        raise ValueError(f"{where} has points that are not a list of (x, y): {error}") from error
    if len(points) == 0 or not np.isfinite(points).all():
        raise ValueError(f"{where} has no points, or some that are NaN or infinite: draw it again.")
    points = points - 0.5  # labelme counts from the corner of the first pixel
    beyond = max(float(-points.min()), *(points.max(axis=0) - np.array(size[::-1]) + 1))
    if beyond > 5:
        raise ValueError(
            f"{where} reaches {beyond:.0f} px beyond the image of {size[0]} x {size[1]} px: do "
            "the labels belong to another one?"
        )
    least = 3 if form == "polygon" else 2
    if len(points) < least:
        raise ValueError(f"{where} has {len(points)} points; a {form} needs at least {least}.")
    if form == "rectangle":
        (x0, y0), (x1, y1) = points.min(axis=0), points.max(axis=0)
        points = np.array([(x0, y0), (x1, y0), (x1, y1), (x0, y1)])
    if form in ("polygon", "rectangle"):
        return draw.polygon2mask(size, points[:, ::-1])
    along = []
    for start, end in pairwise(points):
        count = int(np.ceil(2 * np.hypot(*(end - start)))) + 1  # half-pixel steps leave no gap
        along.append(np.linspace(start, end, count))
    return near_points(np.concatenate(along), size, 0.0)


def labelled_pair(
    left: np.ndarray,
    right: np.ndarray,
    left_mask: np.ndarray,
    right_mask: np.ndarray | None = None,
    *,
    disparity: np.ndarray | None = None,
    right_disparity: np.ndarray | None = None,
    zero: float = 0.0,
    boundary: np.ndarray | None = None,
    ignore: np.ndarray | None = None,
    angle: float | None = None,
) -> Scene:
    """Two pictures with masks of lines, and with disparity where it is known.

    Parameters
    ----------
    left, right : (H, W) array
        The pictures, aligned so that parallax runs along rows.
    left_mask : (H, W) array
        Non-zero on lines; their width does not matter, they are redrawn 3 px wide.
    right_mask : (H, W) array, optional
        The same for the right picture; without it nothing is trained on lines of the right one.
    disparity, right_disparity : (H, W) array, optional
        x_right - x_left in px, in the grid of the left and of the right picture. Only values on
        lines count; NaN where it is not known.
    zero : float
        Value in the disparity images that stands for zero disparity.
    boundary, ignore : (H, W) or (2, H, W) array, optional
        Non-zero on boundaries, and where nothing is to be trained; of the left picture or of both.
    angle : float, optional
        Stereo angle in degrees, to be kept with the scene.

    Raises
    ------
    ValueError
        If shapes differ, a picture holds values that are not finite or no contrast, the mask is
        empty, or no line has a disparity although there is such an image.

    Examples
    --------
    >>> left, right = np.random.default_rng(0).random((2, 64, 64))
    >>> labelled_pair(left, right, np.eye(64)).label.shape
    (2, 64, 64)
    """
    left = np.asarray(left)
    if left.ndim != 2:
        raise ValueError(f"left has shape {left.shape}: give one grey image (H, W).")
    clean = np.stack([_as_share(left, "left"), _as_share(_like(left, right, "right"), "right")])
    label = np.zeros(clean.shape, np.uint8)
    depth = np.full(clean.shape, np.nan, np.float32)
    index = np.full(clean.shape, -1, np.int16)
    given = (
        ("left", left_mask, "disparity", disparity),
        ("right", right_mask, "right_disparity", right_disparity),
    )
    for view, (side, lines, name, values) in enumerate(given):
        if lines is None:
            if values is not None:
                raise ValueError(f"{name} needs {side}_mask, which says where lines are.")
            label[view] = IGNORE
            continue
        mask = _like(left, lines, f"{side}_mask") > 0
        if not mask.any():
            raise ValueError(
                f"{side}_mask is empty: it must be above 0 on lines. Without lines leave it out."
            )
        if mask.mean() > 0.5:
            raise ValueError(
                f"{side}_mask covers {mask.mean():.0%} of the image: lines must be above 0 and "
                "the rest 0. Is it inverted?"
            )
        drawn = near(skeletonize(mask), HALF_WIDTH)
        label[view][drawn] = LINE
        index[view] = ndi.label(drawn, np.ones((3, 3)))[0] - 1
        if values is not None:
            values = _like(left, values, name).astype(np.float32) - np.float32(zero)
            known = mask & np.isfinite(values)
            if not known.any():
                raise ValueError(
                    f"{name} is NaN on all lines of {side}_mask: do the two belong together?"
                )
            far, nearest = ndi.distance_transform_edt(~known, return_indices=True)
            use = drawn & (far <= 2 * HALF_WIDTH)
            depth[view][use] = values[tuple(nearest)][use]
    for bit, marked, name in ((BOUNDARY, boundary, "boundary"), (IGNORE, ignore, "ignore")):
        if marked is not None:
            marked = np.asarray(marked)
            if marked.shape not in (left.shape, label.shape):
                raise ValueError(
                    f"{name} has shape {marked.shape}: give {left.shape}, of the left image, or "
                    f"{label.shape}, of both."
                )
            target = label if marked.ndim == 3 else label[0]
            target[marked > 0] |= bit
    info: dict[str, Any] = {"renderer": "user", "views": 2}
    if angle is not None:
        info["angle"] = float(angle)
    return Scene(clean, label, depth, index, info)


def _as_share(picture: np.ndarray, name: str) -> np.ndarray:
    """A picture as a share of its brightest pixel, not negative."""
    picture = np.asarray(picture)
    if not np.issubdtype(picture.dtype, np.number) or np.iscomplexobj(picture):
        raise ValueError(f"{name} is of {picture.dtype}: give real grey values.")
    picture = picture.astype(np.float32)
    bad = int((~np.isfinite(picture)).sum())
    if bad:
        raise ValueError(
            f"{name} has {bad} values that are NaN or infinite: replace them "
            "(numpy.nan_to_num) and mark them with `ignore`."
        )
    picture = picture - min(float(picture.min()), 0.0)
    if float(picture.max()) == float(picture.min()):
        raise ValueError(f"{name} has one value everywhere, {picture.flat[0]:g}: is it the image?")
    return picture / picture.max()


def _like(left: np.ndarray, array: np.ndarray, name: str) -> np.ndarray:
    array = np.asarray(array)
    if array.shape != left.shape:
        raise ValueError(
            f"{name} has shape {array.shape}, the left image {left.shape}: all must have one "
            "shape (H, W); convert colours to grey and crop or resample to the same grid."
        )
    return array
