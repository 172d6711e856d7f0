"""The rows of a pair from the texture of two faces."""

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo.geometry.affine import apply_affine, rotation_affine
from hyperspy_stereo.image.burnt_in import data_strips
from hyperspy_stereo.registration.by_texture import Rows, fit_rows_to_texture

SHAPE = 128, 128
VALID = [np.ones(SHAPE, bool)] * 2


def draw_faces(axis, across):
    """Return two images of two faces that move 6 px either way, and both some px `across`."""
    faces = ndimage.gaussian_filter(np.random.default_rng(0).normal(size=(2, *SHAPE)), (0, 1, 1))
    shifts = apply_affine(rotation_affine(axis), [(-6, across), (6, across)])[:, ::-1]
    moved = [ndimage.shift(*each, mode="wrap") for each in zip(faces, shifts, strict=True)]
    return faces.sum(axis=0), np.sum(moved, axis=0)


def test_rows_give_back_their_similarity():
    matrix = 1.02 * rotation_affine(4.0, (10, 20))
    right = np.array([0.6, 0.8, 3.0])
    rows = Rows(right @ np.vstack([matrix, (0, 0, 1)]), right)
    point = np.array([30.0, 50.0])
    off_its_row = apply_affine(matrix, point) + 2 * right[:2]
    np.testing.assert_allclose(rows.similarity(point, off_its_row), matrix, atol=1e-9)


@pytest.mark.parametrize("axis", [-50, 20])
def test_two_faces_tell_the_axis_and_the_offset_across_it(axis):
    fit = fit_rows_to_texture(draw_faces(axis, 2.5), VALID, np.eye(2, 3), 12)
    assert fit.best_axis == pytest.approx(axis, abs=4) and fit.margin > 4
    centre = np.array([64.0, 64.0])
    shift = apply_affine(fit.rows.similarity(centre, centre), centre) - centre
    np.testing.assert_allclose(shift, apply_affine(rotation_affine(axis), (0, 2.5)), atol=0.4)


def test_unrelated_textures_tell_no_axis():
    images = np.random.default_rng(1).normal(size=(2, *SHAPE))
    assert fit_rows_to_texture(images, VALID, np.eye(2, 3), 12).margin < 4


def test_the_blank_corners_of_an_aligned_image_are_no_data_strip():
    image = np.random.default_rng(2).normal(100, 2, (256, 256))
    for column in range(4, 250, 12):  # short lines along the edges, which look like letters
        image[4:14, column : column + 3] = image[-14:-4, column : column + 3] = 20
    assert not data_strips(ndimage.rotate(image, 8, order=0, cval=100)).any()
