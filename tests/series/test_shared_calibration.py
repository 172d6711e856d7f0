"""One camera and one indexing, from what each scan of a series has measured alone."""

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal import FoilOrientation, crystal
from hyperspy_stereo.crystal.one_grain import Option, index_alike
from hyperspy_stereo.crystal.symmetry import proper_rotations
from hyperspy_stereo.scan.bands.shared_camera import BandDirections, fit_camera

IRON = crystal("Fe")
TWIN = Rotation.from_rotvec(np.pi * np.ones(3) / np.sqrt(3)).as_matrix()


def bands(rotation, flip, errors, azimuths=(10, 65, 130)):
    return [
        BandDirections(rotation + (-azimuth if flip else azimuth) + error, azimuth, 3.0, None)
        for azimuth, error in zip(azimuths, errors, strict=True)
    ]


@pytest.mark.parametrize("flip", [False, True])
@pytest.mark.parametrize("rotation", [-40, 179])
def test_bands_show_the_flip_and_share_one_rotation(rotation, flip):
    camera = fit_camera(bands(rotation, flip, (3, -4, 1.5)), is_signed=True)
    assert (camera.flip, camera.shows_flip) == (flip, True)
    assert abs((camera.rotation - rotation + 180) % 360 - 180) < 1
    assert camera.sigma < 2


def test_one_wrong_rotation_does_not_pull_the_others():
    assert fit_camera(bands(20, False, (1, -1, 35)), True).rotation == pytest.approx(20, abs=1)


def test_perpendicular_bands_show_the_flip_only_with_the_side_of_the_focus():
    crossed = bands(20, True, (0, 0), azimuths=(10, 100))
    assert fit_camera(crossed, is_signed=True)[2:] == (True, True)
    assert fit_camera(crossed, is_signed=False)[2:] == (False, False)
    stated = [crossed[0]._replace(flip=True), crossed[1]]
    assert fit_camera(stated, is_signed=False)[2:] == (True, False)


def tilted():
    first = FoilOrientation(IRON, (5, 5, 7), (1, -1, 0), 30).matrix
    tilts = Rotation.from_rotvec([[0, 0, 0], [12, 5, 0], [-3, 14, 1]], degrees=True)
    return tilts.as_matrix() @ first


def test_orientations_get_the_indices_of_the_first():
    true = tilted()
    named = true @ proper_rotations(IRON)[[0, 7, 19]]
    indexings = index_alike(IRON, [[Option(matrix, 0.0)] for matrix in named])
    for matrix, indexing, expected in zip(named, indexings, true, strict=True):
        np.testing.assert_allclose(
            matrix @ indexing.symmetry @ named[0].T, expected @ true[0].T, atol=1e-9
        )
    assert [round(each.tilt) for each in indexings] == [0, 13, 14]


def test_a_sure_pattern_decides_the_twins_of_the_others():
    a, b, c = tilted()
    options = [
        [Option(a @ TWIN, 0.0), Option(a, 1.8)],
        [Option(b @ TWIN, 0.0), Option(b, 0.1)],
        [Option(c, 0.0), Option(c @ TWIN, 10.0)],
    ]
    indexings = index_alike(IRON, options)
    assert [each.choice for each in indexings] == [1, 1, 0]
    assert min(each.costs[1 - each.choice] for each in indexings) > 2
    alike = index_alike(IRON, options[:2])
    assert alike[0].choice == 0 and alike[0].costs[1] == pytest.approx(1.9)
