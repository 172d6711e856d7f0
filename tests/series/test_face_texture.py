"""Faces from painted textures."""

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo.engines.joint_fit.moves.face_texture import fit_face_texture
from hyperspy_stereo.engines.refinement.views import scan_positions
from tests.series.modelled_series import SIDE, STEP, junction


def face_images(strengths):
    rng, images = np.random.default_rng(0), []
    layers = ndimage.gaussian_filter(rng.normal(size=(2, 100, 100)), (0, 1, 1))
    xy = scan_positions((SIDE, SIDE), STEP)
    for scan in junction().scans:
        image = rng.normal(0, 0.05, len(xy))
        for layer, strength, depths in zip(
            layers, strengths, scan.model.foil.faces(xy), strict=True
        ):
            on_face = scan.pose.forward(np.column_stack([xy, depths]))[:, :2] / STEP
            image += strength * ndimage.map_coordinates(layer, on_face.T, mode="grid-wrap")
        images.append(np.array(2 * [image.reshape(SIDE, SIDE)]))
    return images


@pytest.mark.parametrize("has_texture", [(True, True), (True, False), (False, False)])
def test_a_face_with_texture_is_found_and_a_clean_one_stays(has_texture):
    true = junction().faces
    start = true.moved(np.outer([-22, 13], np.eye(6)[0]))
    fit = fit_face_texture(junction().scans, start, face_images(has_texture))
    assert tuple(fit.has_face) == has_texture
    expected = np.where(has_texture, true.terms[:, 0], start.terms[:, 0])
    np.testing.assert_allclose(fit.faces.terms[:, 0], expected, atol=4)
