"""Scans without a Kikuchi band: their calibration, and `refocus()`."""

import json
import warnings

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo import CalibrationWarning, Diffraction4DStereo

STEP, ANGLE, DEFOCUS, SIDE = 2.0, 30.0, 250.0, 56
TEXTURE = ndimage.gaussian_filter(np.random.default_rng(0).normal(size=(SIDE, SIDE)), 1.2)


def film(rotation, flip=False, picture=1 + 0.4 * TEXTURE, spherical=0.0, astigmatism=0j):
    """A scan of a thin film beyond the focus."""
    v, u = (np.indices((24, 24)) - 11.5) / 9
    rays = (u + 1j * (-v if flip else v)) * np.exp(1j * np.deg2rad(rotation))
    angles = rays.ravel() * ANGLE / 1000
    errors = spherical * np.abs(angles) ** 2 * angles + astigmatism * angles.conj()
    shifts = -(DEFOCUS * angles + errors) / STEP
    views = [ndimage.shift(picture, (shift.imag, shift.real), mode="nearest") for shift in shifts]
    disc = 80 / (1 + np.exp(25 * (np.hypot(u, v) - 1)))
    expected = np.stack(views, axis=-1).reshape(SIDE, SIDE, 24, 24) * disc
    scan = Diffraction4DStereo(np.random.default_rng(1).poisson(expected).astype(np.uint8))
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = STEP, "nm"
    return scan.calibrate_disc(ANGLE)


@pytest.fixture(scope="module")
def scan():
    return film(125.0)


def likeness(image):
    return np.corrcoef(image[6:-6, 6:-6].ravel(), TEXTURE[6:-6, 6:-6].ravel())[0, 1]


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"upsample": 0}, ValueError, "whole number from 1 to 8"),
        ({"rows": [1, 2]}, TypeError, "True or False"),
        ({"depths": [0.0, 1e5]}, ValueError, "do not overlap"),
        ({"depths": [[1.0]]}, ValueError, "one number or a sequence"),
        ({"depths": 100.0}, ValueError, "calibrate_rotation"),
    ],
)
def test_bad_input_says_what_to_do(scan, arguments, error, message):
    with pytest.raises(error, match=message):
        scan.refocus(**arguments)


@pytest.mark.slow
@pytest.mark.parametrize(("rotation", "flip"), [(125.0, False), (-40.0, True)])
def test_rotation_flip_and_defocus_need_no_band(rotation, flip):
    stereo = film(rotation, flip).calibrate_rotation(defocus_sign=1).metadata.Stereo
    assert stereo.scan_rotation == pytest.approx(rotation, abs=1.0)
    assert stereo.scan_flip == flip
    assert stereo.defocus == pytest.approx(DEFOCUS, rel=0.03)
    assert not stereo.has_item("kikuchi_azimuth")


@pytest.mark.slow
def test_curtains_do_not_turn_the_rotation():
    y, x = np.indices(TEXTURE.shape)
    curtains = sum(np.exp(-((x - at - 0.1 * y) ** 2) / 3) for at in (8, 21, 30, 44))
    scan = film(50.0, picture=(1 + 0.1 * TEXTURE) * (1 - 0.3 * curtains))
    rotation = scan.calibrate_rotation(defocus_sign=1).metadata.Stereo.scan_rotation
    assert rotation == pytest.approx(50, abs=2)


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"rotation": -125.0}, "does not fit the data"),
        ({"rotation": 125.0, "scan_flip": True}, "with scan_flip=False"),
        ({"rotation": -55.0, "defocus_sign": 1}, "but defocus_sign is 1"),
    ],
)
def test_what_is_given_is_checked_against_the_data(scan, given, message):
    with pytest.warns(CalibrationWarning, match=message):
        checked = scan.deepcopy().calibrate_rotation(**given)
    assert checked.metadata.Stereo.scan_rotation == given["rotation"]


def test_a_right_rotation_passes_and_gives_the_defocus(scan):
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        stereo = scan.deepcopy().calibrate_rotation(127.0, defocus_sign=1).metadata.Stereo
    assert stereo.defocus == pytest.approx(DEFOCUS, rel=0.03)


def test_the_sharpest_image_needs_no_rotation_and_leaves_none(scan):
    image = scan.as_lazy().refocus()
    assert likeness(scan.data.sum(axis=(2, 3))) < 0.7
    assert likeness(image.data) > 0.99
    assert abs(image.metadata.Stereo.Refocus.depth) == pytest.approx(DEFOCUS, rel=0.03)
    assert not scan.metadata.has_item("Stereo.scan_rotation")


@pytest.mark.slow
def test_the_lens_is_measured_and_corrected(scan):
    astigmatism = 60 * np.exp(2j * np.radians(25))
    blurred = film(125.0, spherical=3e5, astigmatism=astigmatism).calibrate_rotation(125.0)
    image = blurred.refocus()
    lens = image.metadata.Stereo.Lens
    assert likeness(image.data) > 0.99
    assert lens.spherical_aberration == pytest.approx(3e5, rel=0.1)
    assert lens.astigmatism == pytest.approx(60, rel=0.1)
    assert lens.astigmatism_azimuth == pytest.approx(25, abs=3)
    assert image.metadata.Stereo.Refocus.depth == pytest.approx(DEFOCUS, rel=0.08)
    perfect = scan.refocus().metadata.Stereo.Lens
    assert perfect.spherical_aberration == perfect.astigmatism == 0


@pytest.mark.slow
def test_depths_upsampling_and_rows_have_their_axes(scan):
    known = scan.deepcopy().calibrate_kikuchi(azimuth=20).calibrate_rotation(125.0)
    stack = known.refocus([0, 250, 500], upsample=2)
    assert stack.data.shape == (3, 2 * SIDE, 2 * SIDE)
    assert stack.axes_manager["depth"].axis.tolist() == [0, 250, 500]
    assert (stack.axes_manager["x"].scale, stack.axes_manager["x"].offset) == (1.0, -0.5)
    scores = [likeness(image) for image in stack.rebin(scale=(1, 2, 2)).data]
    assert scores[1] > 0.99 > 0.8 > max(scores[0], scores[2])
    rows = known.refocus([100, 250, 300], rows=True)
    across = rows.metadata.Stereo.Refocus.row_incidence
    assert rows.data.shape == (3, len(across), SIDE, SIDE)
    assert (np.diff(across) > 0).all()
    assert likeness(rows.data[1, len(across) // 2]) > 0.95


def test_axes_that_count_downwards_have_a_step(scan):
    image = scan.deepcopy().calibrate_rotation(125.0).inav[:, ::-1].refocus()
    assert likeness(image.data[::-1]) > 0.99
    assert [(axis.scale, axis.units) for axis in image.axes_manager.signal_axes] == [(2, "nm")] * 2


@pytest.mark.slow
def test_the_measured_scan(shared_data):
    folder = shared_data / "real_scan"
    if not folder.is_dir():
        pytest.skip("the measured scan is not there")
    known = json.loads((folder / "reference.json").read_text())
    scan = Diffraction4DStereo(np.load(folder / "scan.npz")["counts"])
    with pytest.warns(UserWarning, match="almost no parallax"):
        scan.calibrate_disc(known["alpha_mrad"])
    stereo = scan.calibrate_rotation(defocus_sign=1).metadata.Stereo
    assert stereo.scan_rotation == pytest.approx(known["rotation_deg"], abs=1.5)
    assert stereo.defocus * known["step_nm"] == pytest.approx(known["defocus_nm"], rel=0.05)


@pytest.mark.slow
def test_the_defocus_follows_the_axes(scan):
    known = scan.deepcopy().calibrate_rotation(defocus_sign=1)
    for coarser in (known.inav[::2, ::2], known.rebin(scale=(2, 2, 1, 1))):
        assert coarser.refocus().metadata.Stereo.Refocus.depth == pytest.approx(DEFOCUS, rel=0.1)
    known.axes_manager.convert_units("navigation", "µm")
    image = known.refocus()
    assert likeness(image.data) > 0.99
    assert known.metadata.Stereo.defocus == pytest.approx(DEFOCUS / 1000, rel=0.03)
