"""The thickness of a tilted pair, from the texture of its faces."""

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo import StereoPair
from hyperspy_stereo.registration.face_parallax import measure_face_parallax

SHAPE, TOP, BOTTOM = (256, 512), -9, 11  # px; the last two are disparities


def textured_pair(strengths, seed=0):
    """Return two noisy images of six dark lines between two faces."""
    rng = np.random.default_rng(seed)
    layers = ndimage.gaussian_filter(rng.normal(size=(2, *SHAPE)), (0, 1.2, 1.2), mode="wrap")
    layers *= np.reshape(strengths, (2, 1, 1)) / layers.std()
    moved = np.roll(layers[0], TOP, axis=1) + np.roll(layers[1], BOTTOM, axis=1)
    images = np.array([layers.sum(axis=0), moved]) + rng.normal(100, 1, (2, *SHAPE))
    y, x = np.indices(SHAPE)
    for column, disparity in zip(range(50, 500, 80), np.linspace(-5, 7, 6), strict=True):
        course = column + 10 * np.sin(y / 40 + column)
        for image, shift in zip(images, (0, disparity), strict=True):
            image -= 30 * np.exp(-((x - course - shift) ** 2) / 8)
    return images


def test_two_faces_give_their_distance():
    images = textured_pair((1.5, 1.0))
    distance, error = measure_face_parallax(images, np.ones(images.shape, bool))
    assert distance == pytest.approx(BOTTOM - TOP, abs=1)
    assert error < 1


@pytest.mark.parametrize("strengths", [(0, 0), (2, 0)])
@pytest.mark.parametrize("seed", range(3))
def test_lines_and_a_single_face_give_no_thickness(strengths, seed):
    images = textured_pair(strengths, seed)
    assert measure_face_parallax(images, np.ones(images.shape, bool)) is None


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_tilted_pair_takes_its_thickness_from_the_faces_and_keeps_it(tmp_path):
    pair = StereoPair.from_images(*textured_pair((1.5, 1.0)), 8, geometry="tilt")
    lines = pair.detect_dislocations(method="ridge").reconstruct()
    expected = (BOTTOM - TOP) / (2 * np.sin(np.radians(4)))
    assert lines.foil_thickness == pytest.approx(expected, rel=0.05)
    assert "surface texture" in lines._repr_html_()

    lines.save(tmp_path / "lines.npz")
    assert type(lines).load(tmp_path / "lines.npz").foil_thickness == lines.foil_thickness
    in_nm = lines.rescale(pixel_size=2.0, units="nm")
    assert in_nm.foil_thickness == pytest.approx(2 * expected, rel=0.05)
    assert in_nm.set_foil_thickness(400).foil_thickness == 400
