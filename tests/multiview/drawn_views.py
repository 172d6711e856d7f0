"""Arcs that cross a foil, drawn under distorted cameras; a pixel is a working pixel of 3 nm."""

import numpy as np
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.multiview.cameras import beam_directions, project
from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.views.line_view import LineView

SIDE_PX = 224
STEP_NM = 3.0
TILTS = [(-8, 3), (6, -14), (14, 9), (8, 4), (-5, -4), (2, 18)]
GROUPS = np.array([0, 1, 2, 0, 1, 2])


def rotations_of(tilts, axis=30):
    return Rotation.from_euler("ZXY", [(axis, *each) for each in tilts], degrees=True).as_matrix()


def draw_arcs(seed=0, thickness=60.0, slope=0.0, count=22):
    rng = np.random.default_rng(seed)
    along = np.linspace(-0.5, 0.5, 20)
    arcs = []
    for _ in range(count):
        course = rng.uniform(35, 70) * along + 1j * rng.normal(0, 25) * along**2
        xy = course * np.exp(2j * np.pi * rng.random()) + rng.uniform(-75, 75, 2) @ (1, 1j)
        z = thickness * along + slope * xy.real
        arcs.append(resample(np.column_stack([xy.real, xy.imag, z])))
    return arcs


def distort(rotations):
    """Return cameras with errors of magnification and rotation, and with shifts."""
    rng = np.random.default_rng(1)
    scale, turn = rng.normal(0, 0.006, (2, len(rotations)))
    similarity = np.transpose([[1 + scale, -turn], [turn, 1 + scale]], (2, 0, 1))
    shifts = SIDE_PX / 2 + rng.uniform(-18, 18, (len(rotations), 2))
    return np.dstack([similarity @ rotations[:, :2], shifts])


def draw_lines(lines, camera, sigma):
    positions = project(camera, np.vstack([resample(line, 0.5) for line in lines]))
    pixels = np.dstack(np.indices((SIDE_PX, SIDE_PX))[::-1])
    distances, _ = cKDTree(positions).query(pixels, distance_upper_bound=4 * sigma)
    return np.exp(-0.5 * (distances / sigma) ** 2).astype(np.float32)


def draw_view(lines, camera):
    probability = draw_lines(lines, camera, 1.3)
    return LineView(probability, probability, np.ones(probability.shape, bool), np.zeros(2))


def draw_images(lines, cameras):
    rng = np.random.default_rng(2)
    images = []
    for index, camera in enumerate(cameras):
        counts = rng.poisson(500 - 200 * draw_lines(lines, camera, 2.0)).astype(np.float32)
        grid = np.ones(counts.shape, bool), STEP_NM, 1, counts.shape
        images.append(RecordedImage(f"image {index}", counts, *grid, "", [], mode="BF-TEM"))
    return images


def compare(lines, camera, true_lines, true_camera, scale=1.0):
    """Return the fractions of the true length that is found, and of the found that is true."""

    def in_view(lines, camera):
        points = np.vstack(lines)
        return np.column_stack([project(camera, points), points @ beam_directions(camera)])

    found = scale * in_view(lines, camera) / (3, 3, 7)
    true = in_view(true_lines, true_camera) / (3, 3, 7)
    nearest = cKDTree(true[:, :2]).query(found[:, :2])[1]
    found[:, 2] += np.median(true[nearest, 2] - found[:, 2])
    return np.mean(cKDTree(found).query(true)[0] < 1), np.mean(cKDTree(true).query(found)[0] < 1)
