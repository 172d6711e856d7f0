"""Measured images in which people have boxed some of the open loops.

Loops seen edge-on or face-on and black dots have no boxes. The clearest are labelled by their
shape, and all that remains counts as background only with a small weight.
"""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pandas as pd
from PIL import Image
from scipy import ndimage
from skimage.draw import disk
from skimage.feature import peak_local_max
from skimage.measure import regionprops

from benchmarks.detection.loop_scenes.painted import Scene
from hyperspy_stereo.lines.detection.features import read_features

HELD_OUT_EVERY = 8  # images
MIN_BOX_PX = 5.0
BACKGROUND_WEIGHT = 0.5
MIN_RING_STRENGTH = 0.12  # for the U-Net of a series, which proposes the rings without a box
MIN_RIM_DEPTH = 0.08  # nearly all around, over the inside and the outside
WINDOW_PX = 34  # half of the side in which a solid defect must end
MAX_DOT_ASPECT, MIN_EDGE_ON_ASPECT = 1.35, 1.8
MIN_FILLING = 0.93  # of its ellipse by a solid defect
MIN_DOT_DEPTH, MIN_EDGE_ON_DEPTH = 0.5, 0.8  # of the darkest hundredth of the image
MAX_SURROUNDING_DEPTH = 0.6  # of the defect's own


def list_boxed(folder: Path, is_held_out: bool) -> list[tuple[np.ndarray, pd.DataFrame]]:
    """Return the images of a folder with ``boxes.csv`` that train, or those that do not."""
    files = enumerate(pd.read_csv(folder / "boxes.csv").groupby("file"))
    return [
        (np.array(Image.open(folder / name).convert("F")), boxes)
        for number, (name, boxes) in files
        if (number % HELD_OUT_EVERY == HELD_OUT_EVERY - 1) == is_held_out
    ]


def label_image(image: np.ndarray, boxes: pd.DataFrame) -> Scene:
    """Return an image with the ellipses of its boxes, and of the clear defects without one."""
    smooth = ndimage.gaussian_filter(image, 1.0)
    background = ndimage.percentile_filter(smooth[::4, ::4], 65, 13)
    background = np.kron(background, np.ones((4, 4)))[: len(image), : image.shape[1]]
    depth = ndimage.uniform_filter(background, 9) - smooth
    darkest = np.percentile(depth, 99)
    corners = boxes[["left", "top", "right", "bottom"]].to_numpy().reshape(-1, 2, 2)
    loops = [_fit_ellipse(depth, box) for box in corners if np.ptp(box, axis=0).min() > MIN_BOX_PX]

    is_boxed = np.zeros(image.shape, bool)
    for (left, top), (right, bottom) in corners.clip(0).astype(int):
        is_boxed[top : bottom + 1, left : right + 1] = True
    weight = np.full(image.shape, BACKGROUND_WEIGHT, np.float32)
    loops += _find_rings(image, depth / darkest, is_boxed, weight)
    solids = _find_solids(depth / darkest, is_boxed, weight)
    defects = np.reshape(loops + solids, (-1, 6))
    fwhm = np.clip(0.6 * np.median(defects[:, 2]), 2.5, 8)
    scaled = (image - np.median(image)) / (0.7 * darkest)
    return Scene(scaled.astype(np.float32), weight, defects, float(fwhm))


def _fit_ellipse(depth: np.ndarray, box: np.ndarray) -> np.ndarray:
    """Return the row of `Scene.defects` for the darkest ellipse that nearly fills a box."""
    grid = np.meshgrid(
        *[np.linspace(0.6, 0.95, 5)] * 2, np.linspace(-0.8, 0.8, 9), *[(-0.1, 0, 0.1)] * 2
    )
    width, height, correlation, *shifts = (each.reshape(-1, 1) for each in grid)
    half = np.ptp(box, axis=0) / 2
    centres = box.mean(axis=0) - 0.5 + np.hstack(shifts) * half
    angles = np.linspace(0, 2 * np.pi, 24, endpoint=False)
    x = half[0] * width * np.cos(angles)
    y = half[1] * height * np.cos(angles - np.arccos(correlation))
    along = ndimage.map_coordinates(depth, [y + centres[:, 1:], x + centres[:, :1]], order=1)
    best = np.argmax(along.mean(axis=1) * (width * height).ravel() ** 0.25)
    variances, directions = np.linalg.eigh(np.cov(x[best], y[best], bias=True))
    minor, major = np.sqrt(2 * variances)
    return np.array([*centres[best], major, minor, np.arctan2(*directions[::-1, 1]), 0])


def _find_rings(
    image: np.ndarray, depth: np.ndarray, is_boxed: np.ndarray, weight: np.ndarray
) -> list[np.ndarray]:
    """Return closed rings without a box, and set the `weight` of doubtful ones to 0."""
    angles = np.linspace(0, 2 * np.pi, 24, endpoint=False)
    circle = np.array([np.cos(angles), np.sin(angles)])
    rings: list[np.ndarray] = []
    centres, shapes, strengths, _ = read_features(image).loops
    for number in np.argsort(-strengths)[: np.count_nonzero(strengths > MIN_RING_STRENGTH)]:
        centre, shape = centres[number], shapes[number]
        (minor, major), directions = np.linalg.eigh(shape)
        is_known = any(np.hypot(*(centre - ring[:2])) < ring[2] for ring in rings)
        if is_known or minor < max(3.5, 0.6 * major) or is_boxed[*centre[::-1].astype(int)]:
            continue
        inner, *rims, outer = (
            ndimage.map_coordinates(
                depth, (factor * shape @ circle + centre[:, None])[::-1], order=1
            )
            for factor in (0.3, 0.85, 1.0, 1.15, 1.8)
        )
        contrast = np.max(rims, axis=0) - max(np.median(inner), np.median(outer))
        if np.percentile(contrast, 10) > MIN_RIM_DEPTH:
            angle = np.arctan2(*directions[::-1, 1])
            rings.append(np.array([*centre, major, minor, angle, 0]))
        elif np.percentile(contrast, 25) > 0:
            weight[disk(centre[::-1], 2 + 0.4 * major, shape=image.shape)] = 0
    return rings


def _find_solids(depth: np.ndarray, is_boxed: np.ndarray, weight: np.ndarray) -> list[np.ndarray]:
    """Return clear dots and edge-on loops, and set the `weight` of doubtful ones to 0."""
    solids = []
    padded = np.pad(depth, WINDOW_PX)
    for row, column in peak_local_max(depth, 3, MIN_DOT_DEPTH):
        window = padded[row : row + 2 * WINDOW_PX + 1, column : column + 2 * WINDOW_PX + 1]
        peak = depth[row, column]
        labels = ndimage.label(window > 0.6 * peak)[0]
        mask = labels == labels[WINDOW_PX, WINDOW_PX]
        is_whole = mask.sum() == mask[1:-1, 1:-1].sum()
        if is_boxed[row, column] or not is_whole or window[mask].max() > peak or mask.sum() < 6:
            continue
        blob = regionprops(mask.view(np.uint8))[0]
        major, minor = blob.axis_major_length / 2, max(blob.axis_minor_length / 2, 0.5)
        y, x = np.add(blob.centroid, (row - WINDOW_PX, column - WINDOW_PX))
        filling = blob.area / (np.pi * major * minor)
        near = ndimage.maximum_filter(mask, 2 * round(0.5 * minor) + 3)
        around = window[ndimage.maximum_filter(near, 5) & ~near]
        is_clear = (
            filling > MIN_FILLING and np.percentile(around, 93) < MAX_SURROUNDING_DEPTH * peak
        )
        is_dot = major < MAX_DOT_ASPECT * minor
        is_edge_on = major > max(MIN_EDGE_ON_ASPECT * minor, 4) and peak > MIN_EDGE_ON_DEPTH
        if is_clear and (is_dot or is_edge_on):
            solids.append(np.array([x, y, major, minor, np.pi / 2 - blob.orientation, is_dot]))
        elif filling > 0.8:
            weight[disk((y, x), 2.5 + 0.3 * major, shape=weight.shape)] = 0
    return solids
