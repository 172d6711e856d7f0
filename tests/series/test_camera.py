"""The camera of scans that were rotated against each other, from their bands and their lines."""

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.engines.joint_fit.camera import OwnCamera, guess_setup
from hyperspy_stereo.engines.joint_fit.camera_check import TracedScan, check_setup
from hyperspy_stereo.engines.joint_fit.registration import Curves
from hyperspy_stereo.scan.bands.shared_camera import wrapped
from hyperspy_stereo.scan.indexing.typed_orientation import detector_to_scan

ROTATION = 25.0
BAND_AZIMUTHS = (10.0, 65.0, 130.0)
ERRORS = (1.5, -2.5, 2.0)  # of the rotation that each scan measures
TILTS = Rotation.from_rotvec([[0, 0, 0], [9, 5, 0], [-3, 11, 0]], degrees=True).as_matrix()


def guessed_and_checked(flip, offsets, sides, seeds=(0, 0, 0)):
    """Return both setups of scans that each assume no flip, and a focus above the foil."""
    cameras = []
    for offset, side, azimuth, error in zip(offsets, sides, BAND_AZIMUTHS, ERRORS, strict=False):
        rotation = wrapped(ROTATION + offset + error - 2 * azimuth * flip + 180 * side)
        cameras.append(OwnCamera(rotation, 2.0, azimuth, False, "assumed"))
    guess = guess_setup(cameras, is_signed=True)
    scans = {}
    for index, rotation in enumerate(guess.fit_rotations()[0]):
        ends = np.random.default_rng(seeds[index]).uniform(-1, 1, (12, 2, 3)) * (130, 130, 60)
        visible = ends[np.arange(12) % 3 != index].reshape(-1, 3)
        points = visible @ (detector_to_scan(ROTATION + offsets[index], flip) @ TILTS[index]).T
        points[:, 2] *= 1 if guess.is_reversed[index] == sides[index] else -1
        lines = DislocationNetwork(points, np.arange(16) // 2, units="nm", pixel_size=5)
        orientation = detector_to_scan(rotation, guess.flip) @ TILTS[index]
        scans[index] = TracedScan(Curves.of_network(lines), orientation)
    return guess, check_setup(guess, scans, is_signed=True)


def test_given_rotations_hold_although_a_mirrored_camera_would_make_them_one():
    cameras = [
        OwnCamera(25, None, 10, False, "assumed"),
        OwnCamera(-85, None, 65, False, "assumed"),
    ]
    setup = guess_setup(cameras, is_signed=True)
    assert (setup.flip, setup.flip_source) == (False, "assumed")
    np.testing.assert_allclose(setup.fit_rotations()[0], [25, -85], atol=0.05)


@pytest.mark.long
@pytest.mark.parametrize(
    ("flip", "offsets", "sides"),
    [
        pytest.param(True, [0, 0, 0], [0, 0, 0], id="one rotation"),
        pytest.param(False, [0, -110], [0, 0], id="as if mirrored"),
        pytest.param(True, [0, 40], [0, 0], id="mirrored and rotated"),
        pytest.param(False, [0, 180], [0, 0], id="as if beyond the focus"),
        pytest.param(False, [0, 0, 0], [1, 0, 0], id="beyond the focus"),
        pytest.param(False, [0, 0, -9], [0, 0, 0], id="camera length"),
        pytest.param(True, [0, 70, -120], [0, 1, 0], id="all at once", marks=pytest.mark.slow),
    ],
)
def test_the_lines_decide_flip_rotations_and_sides(flip, offsets, sides):
    _, setup = guessed_and_checked(flip, offsets, sides)
    assert (setup.flip, setup.flip_source) == (flip, "measured")
    assert setup.is_reversed.tolist() == sides
    np.testing.assert_array_equal(setup.offsets == 0, np.equal(offsets, 0))
    np.testing.assert_allclose(wrapped(setup.offsets - offsets), 0, atol=0.7)
    np.testing.assert_allclose(setup.fit_rotations()[0][0], ROTATION, atol=2)


@pytest.mark.slow
def test_lines_of_another_area_decide_nothing():
    guess, setup = guessed_and_checked(True, [0, 40], [0, 0], seeds=(0, 1))
    assert setup.flip_source == "assumed"
    np.testing.assert_array_equal(setup.offsets, guess.offsets)
