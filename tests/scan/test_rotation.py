"""Blind scan rotation: accuracy, handedness, and what it refuses."""

import dask.array as da
import numpy as np
import pytest
from scipy.ndimage import gaussian_filter, shift

from hyperspy_stereo.scan import parallax
from hyperspy_stereo.scan.disc import fit_disc
from hyperspy_stereo.scan.rotation import fit_rotation, scan_rotation
from hyperspy_stereo.simulation import Microscope, random_specimen
from hyperspy_stereo.simulation.geometric.scan import simulate_scan
from hyperspy_stereo.simulation.imaging.scan_stack import scan_stack

ONE_ROW = np.column_stack([np.zeros(7, int), np.arange(7)])
VIEWS = np.ones((8, 32, 32))
INCIDENCE = np.random.default_rng(0).normal(size=(8, 2))


def difference(a, b):
    return (a - b + 180) % 360 - 180


@pytest.fixture(scope="module")
def scan():
    return simulate_scan((80, 80), (24, 24), seed=1)


@pytest.fixture(scope="module")
def fit(scan):
    return measure(scan)


def measure(scan, stack=None, **changes):
    band = {"w0": scan.band_centre * scan.disc_radius, "width": scan.band_width * scan.disc_radius}
    settings = {
        "descan": scan.descan,
        "convergence_angle": 60.0,
        "pixel_size": scan.pixel_size,
        "scan_flip": scan.scan_flip,
        "defocus_sign": 1,
    }
    disc = fit_disc(scan.vacuum.sum((0, 1)))
    stack = scan.stack if stack is None else stack
    return scan_rotation(stack, disc, scan.kikuchi_azimuth, band, **{**settings, **changes})


@pytest.mark.parametrize(
    ("views", "incidence", "sign", "words"),
    [
        (VIEWS[:4], INCIDENCE[:4], None, "at least 6"),
        (VIEWS[:, :8], INCIDENCE, None, "24 x 24"),
        (VIEWS, INCIDENCE[:5], None, "one .x, y. in mrad"),
        (VIEWS, INCIDENCE * (1, 0), None, "one line"),
        (VIEWS, INCIDENCE, 0, "defocus_sign"),
        (np.where(INCIDENCE[:, :1, None] > 0, np.nan, VIEWS), INCIDENCE, None, "NaN"),
        (VIEWS, INCIDENCE, None, "Give the scan"),
    ],
)
def test_bad_input_is_named(views, incidence, sign, words):
    with pytest.raises(ValueError, match=words):
        fit_rotation(views, incidence, defocus_sign=sign)


def test_rotation_and_defocus(scan, fit):
    assert abs(difference(fit.angle, scan.scan_rotation)) < 1.5
    assert 0 < fit.sigma < 2
    # the foil's middle lies 60 nm beyond the focus plane
    assert fit.defocus == pytest.approx(60, abs=25)
    assert fit.residual < 0.2


@pytest.mark.slow
def test_sign_of_defocus_chooses_between_opposite_angles(scan, fit):
    over, under = fit, measure(scan, defocus_sign=-1)
    assert abs(difference(over.angle, under.angle)) == pytest.approx(180)
    assert under.defocus == pytest.approx(-over.defocus)
    free = measure(scan, defocus_sign=None)
    assert -90 < free.angle <= 90


@pytest.mark.long
@pytest.mark.parametrize(
    ("rotation", "flip", "azimuth"), [(130.0, False, 100.0), (-75.0, True, 5.0)]
)
def test_any_rotation_and_a_flip(rotation, flip, azimuth):
    rotated = simulate_scan(
        (96, 96), (32, 32), seed=0, scan_rotation=rotation, scan_flip=flip, kikuchi_azimuth=azimuth
    )
    assert abs(difference(measure(rotated).angle, rotation)) < 1.5


@pytest.mark.slow
def test_shift_of_contrast_does_not_pull_it():
    shifting = simulate_scan((80, 80), (24, 24), seed=1, contrast_shift=3.0)
    assert abs(difference(measure(shifting).angle, shifting.scan_rotation)) < 2


def test_rotating_the_patterns_rotates_the_result(scan, fit):
    # a quarter turn of the patterns (x, y) -> (-y, x) is a rotation of the detector by 90 degrees
    stack = np.rot90(scan.stack, -1, axes=(2, 3))
    disc = fit_disc(np.rot90(scan.vacuum.sum((0, 1)), -1))
    plane = np.array([[0.0, -1], [1, 0]]) @ scan.descan
    band = {"w0": scan.band_centre * disc.radius, "width": scan.band_width * disc.radius}
    rotated = scan_rotation(
        stack, disc, scan.kikuchi_azimuth + 90, band, descan=plane, defocus_sign=1
    )
    assert difference(rotated.angle, fit.angle - 90) == pytest.approx(0, abs=0.5)


@pytest.mark.slow
def test_large_defocus():
    far = simulate_scan((80, 80), (24, 24), seed=1, focus_depth=-600.0)
    fit = measure(far)
    assert abs(difference(fit.angle, far.scan_rotation)) < 3
    assert fit.defocus == pytest.approx(600, abs=40)


def test_dask_agrees(scan, fit):
    lazy = da.from_array(scan.stack, chunks=(30, 80, 24, 24))
    assert measure(scan, lazy).angle == pytest.approx(fit.angle, abs=1e-6)


def test_no_lines_no_answer():
    empty = simulate_scan((48, 48), (32, 32), seed=1, n_lines=0)
    with pytest.raises(ValueError, match="Give the scan rotation"):
        measure(empty)


@pytest.mark.slow
def test_evenly_defocused_scans_warn_about_the_sign():
    even = simulate_scan((80, 80), (24, 24), seed=1, focus_depth=0.0)
    with pytest.warns(UserWarning, match="sign of"):
        measure(even)


@pytest.mark.long
def test_dynamical_contrast_that_moves_across_the_kikuchi_line():
    specimen = random_specimen(
        2, "GaN", (130.0, 130.0), 160.0, 8, "line", 300.0, distractors=False, n_boundaries=0
    )
    microscope = Microscope(dose=60_000.0, pixel_size=2.5, focus_depth=20.0)
    stack = scan_stack(
        specimen,
        microscope,
        detector_shape=(24, 24),
        scan_rotation=65.0,
        slice_thickness=8,
    )
    fit = scan_rotation(
        stack.stack,
        fit_disc(stack.vacuum.sum((0, 1))),
        stack.kikuchi_azimuth,
        {"w0": stack.band_centre * stack.disc_radius, "width": 0.15 * stack.disc_radius},
        descan=stack.descan,
        convergence_angle=60.0,
        pixel_size=2.5,
        defocus_sign=1,
    )
    # no line is followed over the whole disc: its contrast does not stay in position
    assert fit.n_lines == 0
    assert abs(difference(fit.angle, 65.0)) < min(8, 3 * fit.sigma)
    assert fit.sigma < 10
    assert fit.defocus == pytest.approx(60, abs=40)


def test_contrast_that_slides_along_parallel_lines_is_no_parallax():
    """As that of threading lines does."""
    y, x = np.mgrid[:90.0, :90.0]
    lines = sum(np.exp(-(((y - place) / 2) ** 2)) for place in range(5, 90, 16))
    incidence = np.linspace(-1, 1, 7)
    views = np.stack([1 + lines * (1 + 0.3 * np.cos((x - 2 * t) / 4 + y)) for t in incidence])
    views += np.random.default_rng(0).normal(0, 0.02, views.shape)
    with pytest.raises(ValueError, match="All lines run in one direction"):
        parallax.parallax_direction(views, ONE_ROW, incidence)


def test_of_a_large_scan_the_part_with_most_contrast_is_used(monkeypatch):
    monkeypatch.setattr(parallax, "PART_PX", 80)
    rng = np.random.default_rng(1)
    field = np.zeros((130, 100))
    field[60:125, 25:95] = gaussian_filter(rng.normal(size=(65, 70)), 2)
    incidence = np.linspace(-1, 1, 7)
    views = np.stack([1 + shift(field, (0.5 * t, 2 * t), mode="nearest") for t in incidence])
    found = parallax.parallax_direction(views, ONE_ROW, incidence)
    assert abs(found.azimuth - np.rad2deg(np.arctan2(0.5, 2))) < 3
    assert found.n_windows <= 14**2
