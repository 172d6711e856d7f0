"""Removes the texture of the faces from registered images, where it hides faint lines.

Each image loses what the *other* images show on the two faces, so that its own lines and its own
noise stay as they are.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from scipy import ndimage, sparse
from scipy.sparse.linalg import lsqr

from hyperspy_stereo.engines.joint_fit.images.detecting import Detection
from hyperspy_stereo.engines.joint_fit.images.placement import Placement
from hyperspy_stereo.engines.multiview.recorded import RecordedImage

MIN_IMAGES = 4  # three others must tell the two faces apart
LINE_PROBABILITY, LINE_MARGIN_PX = 0.3, 2  # of the pixels that tell nothing of the faces
SLOW_PX = 4.0  # standard deviation of the changes of brightness that are left alone
MAX_SIGMAS = 3.0  # stronger detail is that of lines
DAMPING, N_ITERATIONS = 0.55, 12  # of the least squares for the layers


def remove_face_texture(
    images: Sequence[RecordedImage], detections: Sequence[Detection], placement: Placement
) -> list[RecordedImage]:
    """Return the images without the texture that they share on the faces of a placement."""
    are_clear = [_find_clear(*each).ravel() for each in zip(images, detections, strict=True)]
    details = [_detail(*each).ravel() for each in zip(images, are_clear, strict=True)]
    scales = [detail[is_clear].std() for detail, is_clear in zip(details, are_clear, strict=True)]
    readings = _reading_matrices(images, placement)

    cleaned = []
    for number, image in enumerate(images):
        others = [n for n in range(len(images)) if n != number and scales[n] > 0]
        matrix = sparse.vstack([readings[n][are_clear[n]] for n in others], "csr")
        values = np.concatenate([details[n][are_clear[n]] / scales[n] for n in others])
        values = values.clip(-MAX_SIGMAS, MAX_SIGMAS)
        layers = lsqr(matrix, values, DAMPING, iter_lim=N_ITERATIONS)[0]
        texture = readings[number] @ layers
        clear = are_clear[number] * texture
        factor = max(clear @ details[number] / (clear @ clear + 1e-12), 0.0)
        intensity = image.intensity - factor * texture.reshape(image.intensity.shape)
        cleaned.append(replace(image, intensity=intensity.astype(np.float32)))
    return cleaned


def _find_clear(image: RecordedImage, detection: Detection) -> np.ndarray:
    is_line = ndimage.binary_dilation(detection.lines > LINE_PROBABILITY, iterations=LINE_MARGIN_PX)
    is_clear = image.is_valid & ~is_line & ~detection.is_boundary
    return is_clear if is_clear.any() else image.is_valid


def _detail(image: RecordedImage, is_clear: np.ndarray) -> np.ndarray:
    """Return an image less the slow brightness of its clear pixels."""
    weights = is_clear.reshape(image.intensity.shape).astype(float)
    slow = ndimage.gaussian_filter(weights * image.intensity, SLOW_PX)
    return image.intensity - slow / (ndimage.gaussian_filter(weights, SLOW_PX) + 1e-12)


def _reading_matrices(images: Sequence[RecordedImage], placement: Placement) -> list:
    """Return for each image the matrix from the px of both layers to its own, by interpolation."""
    positions = []
    for image, pose in zip(images, placement.poses, strict=True):
        y, x = image.step * np.indices(image.intensity.shape).reshape(2, -1)
        starts, beam = pose.forward(np.column_stack([x, y, 0 * x])), pose.rotation[:, 2]
        normals = np.column_stack([-placement.faces[:, 1:], np.ones(2)])
        paths = (placement.faces[:, :1] - normals @ starts.T) / (normals @ beam)[:, None]
        positions.append((starts + paths[..., None] * beam)[..., :2] / placement.step)
    together = np.hstack(positions)
    corner = together.min(axis=(0, 1))
    width, height = (np.ptp(together, axis=(0, 1)) + 2).astype(int)

    matrices = []
    for xy in positions:
        corners = np.floor(xy - corner)[:, :, None] + np.array([(0, 0), (1, 0), (0, 1), (1, 1)])
        weights = (1 - np.abs((xy - corner)[:, :, None] - corners)).prod(axis=3)
        face, pixel, _ = np.indices(weights.shape)
        x, y = np.moveaxis(corners.astype(int), -1, 0)
        columns = (face * height + y) * width + x
        entries = weights.ravel(), (pixel.ravel(), columns.ravel())
        matrices.append(sparse.csr_array(entries, shape=(xy.shape[1], 2 * height * width)))
    return matrices
