"""Blank margins are told from backgrounds that merely have one value."""

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo.image.margins import blank_margins

PICTURE = np.random.default_rng(0).normal(150, 8, (90, 120)).astype("u1")
Y, X = np.indices(PICTURE.shape)


@pytest.mark.parametrize("fill", [0, 128, 255])
@pytest.mark.parametrize("angle", [4, 40])
def test_corners_of_any_grey_are_blank(fill, angle):
    rotated = ndimage.rotate(PICTURE, angle, order=1, cval=fill)
    assert (~blank_margins(rotated)).sum() == pytest.approx(PICTURE.size, rel=0.03)


def test_a_margin_of_one_row_is_blank():
    assert blank_margins(np.pad(PICTURE, ((1, 0), (0, 0)))).sum() == PICTURE.shape[1]


@pytest.mark.parametrize(
    "image",
    [
        pytest.param(PICTURE, id="noise"),
        pytest.param(PICTURE // 16, id="few grey levels"),
        pytest.param(np.random.default_rng(0).poisson(0.4, X.shape), id="single electrons"),
        pytest.param(np.where(X % 20 < 3, 40, 200), id="drawn lines"),
        pytest.param(np.where((X > 60) & (Y % 20 > 3), 255, PICTURE), id="lines on saturation"),
        pytest.param(np.maximum(44 - np.hypot(X - 60, Y - 45), 0), id="particle in vacuum"),
        pytest.param(
            np.sqrt(np.maximum(400 - (X - 24) ** 2 - (Y - 24) ** 2, 0))[:48, :48], id="ball"
        ),
        pytest.param(np.full(X.shape, 7), id="one value"),
    ],
)
def test_backgrounds_are_not_blank(image):
    assert not blank_margins(image).any()
