"""Faults of detector and scan: each is corrected, or named, and a clean scan has none."""

import re
import warnings

import hyperspy.api as hs
import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.scan import fit_disc

SHAPE, SIZE, CENTRE, RADIUS = (36, 40), 40, 19.6, 13.0
DISTANCE = np.hypot(*(np.indices((SIZE, SIZE)) - CENTRE))
DISC = 60 / (1 + np.exp(3 * (DISTANCE - RADIUS)))
SPECIMEN = 1 + 0.8 * ndimage.gaussian_filter(np.random.default_rng(0).normal(size=SHAPE), 1.5)
EXPECTED = SPECIMEN[..., None, None] * (0.6 * DISC + 1.0)
COUNTS = np.random.default_rng(1).poisson(EXPECTED).astype(np.uint16)


def put(index, value, counts=COUNTS):
    changed = counts.copy()
    changed[index] = value
    return changed


def dosed(dose):
    return np.random.default_rng(2).poisson(EXPECTED * dose).astype(np.uint16)


def calibrated(counts):
    return Diffraction4DStereo(counts).calibrate_disc(60, descan=False, show_progressbar=False)


def contrast_error(scan, layout="light field", specimen=SPECIMEN):
    """Largest error of the sum of all views, and of single views, relative to their level."""
    views = np.asarray(scan.virtual_stereo(layout, direction=0.0, rotation=0.0).data)
    total, specimen = views.sum(axis=0), specimen / specimen.mean()
    each = views / np.median(views, axis=(1, 2), keepdims=True) - specimen
    return np.abs(total / total.mean() - specimen).max(), np.abs(each).max()


def notes(scan):
    return " ".join(scan.metadata.Stereo.Cleaning.notes)


FAULTS = {
    "hot cluster": (put(np.s_[..., 17:20, 22:25], 65535), "stuck or hidden .*: 9"),
    "dead cluster": (put(np.s_[..., 17:20, 22:25], 0), "stuck or hidden .*: 9"),
    "stuck near the level": (put(np.s_[..., 17:19, 22:24], 45), "stuck or hidden .*: 4"),
    "gaps": (put(np.s_[..., 21:24], 4095), "stuck or hidden"),
    "bright seam": (put(np.s_[..., 15:17, :], 1.5 * COUNTS[..., 15:17, :]), "stuck or hidden"),
    "spikes": (put(([3, 18, 30], [5, 20, 7], [12, 20, 25], [20, 14, 22]), 9000), "Spikes .*: 3"),
    "dark level": (COUNTS * 6 + 500, r"dark level of (49\d|50\d)"),
    "negative dark level": (COUNTS.astype(np.float32) - 20, r"dark level of -(19|20)"),
    "flyback": (put(np.s_[:, :2], 5 * COUNTS[:, :2]), "Flyback .* column 0, 1"),
    "one dim row": (dosed(np.where(np.arange(36) == 9, 0.5, 1)[:, None, None, None]), "row to row"),
}


def test_a_clean_scan_is_left_alone():
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        scan = calibrated(COUNTS)
    assert notes(scan) == ""
    assert (scan.metadata.Stereo.Cleaning.dose == 1).all()
    assert contrast_error(scan)[0] < 0.04


@pytest.mark.slow
@pytest.mark.parametrize("layout", ["light field", "band"])
@pytest.mark.parametrize("name", FAULTS)
def test_a_fault_is_corrected_and_recorded(name, layout):
    counts, note = FAULTS[name]
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        scan = calibrated(counts)
    assert re.search(note, notes(scan))
    specimen = put(np.s_[:, :2], SPECIMEN[:, 2:3], SPECIMEN) if name == "flyback" else SPECIMEN
    total, single = contrast_error(scan, layout, specimen)
    assert total < 0.1
    assert single < 1.2


@pytest.mark.slow
@pytest.mark.parametrize("shape", [(36, 1, 1, 1), (36, 40, 1, 1)], ids=["rows", "positions"])
def test_a_flickering_current_is_divided_out(shape):
    flat = np.random.default_rng(3).normal(1, 0.08, shape) * EXPECTED.mean(axis=(0, 1))
    counts = np.random.default_rng(4).poisson(np.broadcast_to(flat, COUNTS.shape))
    scan = calibrated(counts)
    assert "The dose changes" in notes(scan)
    total = scan.virtual_stereo("light field", direction=0.0, rotation=0.0).data.sum(axis=0)
    assert total.std() / total.mean() < 0.025


def rough_with_a_particle():
    """Return a transmission (Ny, Nx) with a white roughness of 2 %, and a particle of 17 %."""
    y, x = np.indices(SHAPE)
    particle = 0.17 * np.exp(-((y - 18) ** 2 + (x - 20) ** 2) / 8)
    return np.random.default_rng(6).normal(1, 0.02, SHAPE) - particle


def test_a_rough_specimen_is_not_taken_for_flicker():
    transmission = rough_with_a_particle()[..., None, None]
    counts = np.random.default_rng(7).poisson(transmission * DISC + 20 * (1.15 - transmission))
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        assert "between positions" not in notes(calibrated(counts))


def test_flicker_that_may_be_roughness_warns_and_spares_a_particle():
    transmission = rough_with_a_particle()
    counts = np.random.default_rng(7).poisson(transmission[..., None, None] * DISC)
    with pytest.warns(UserWarning, match=r"rough specimen.*clean=False"):
        scan = calibrated(counts)
    total = scan.virtual_stereo("light field", direction=0.0, rotation=0.0).data.sum(axis=0)
    assert 1 - total[17:20, 19:22].mean() / np.median(total) > 0.11  # of 0.14


def test_a_current_that_jumps_within_rows_is_divided_out():
    jumps = np.zeros(SHAPE)
    jumps[[4, 5, 13, 20, 27], [11, 30, 22, 8, 17]] = -0.15, 0.15, -0.2, 0.2, -0.12
    current = np.exp(np.cumsum(jumps)).reshape(*SHAPE, 1, 1)
    counts = np.random.default_rng(4).poisson(current * EXPECTED.mean(axis=(0, 1)))
    with pytest.warns(UserWarning, match="jumps within rows, 5 times"):
        scan = calibrated(counts)
    total = scan.virtual_stereo("light field", direction=0.0, rotation=0.0).data.sum(axis=0)
    for axis in (0, 1):
        assert np.abs(np.diff(np.log(total), axis=axis)).max() < 0.06


@pytest.mark.slow
@pytest.mark.parametrize("length", [5, 7])
def test_a_line_that_darkens_the_whole_disc_is_no_jump_of_the_current(length):
    """So it is under a small probe."""
    transmission = np.ones(SHAPE)
    transmission[14, 12 : 12 + length] = 0.75
    transmission = ndimage.gaussian_filter(transmission, 0.6)
    expected = transmission.reshape(*SHAPE, 1, 1) * EXPECTED.mean(axis=(0, 1))
    assert "jumps" not in notes(calibrated(np.random.default_rng(2).poisson(expected)))


def test_many_small_jumps_of_the_current_are_named():
    rng = np.random.default_rng(8)
    is_high = np.cumsum(rng.random(SHAPE) < 0.04) % 2 == 1
    current = 1 + 0.04 * is_high.reshape(*SHAPE, 1, 1)
    with pytest.warns(UserWarning, match="jumps? within rows"):
        calibrated(rng.poisson(current * EXPECTED.mean(axis=(0, 1))))


def test_cleaning_can_be_switched_off_and_stays_off():
    counts = put(np.s_[:, 0], 4 * COUNTS[:, 0], FAULTS["spikes"][0]) + 500
    scan = Diffraction4DStereo(counts).calibrate_disc(60, descan=False, clean=False)
    assert notes(scan.calibrate_disc(50, descan=False)) == "The cleaning is switched off."
    masks = np.array([np.indices((SIZE, SIZE))[1] > 25, DISTANCE < 30])
    views = scan.virtual_stereo(masks=masks, rotation=0.0).data
    np.testing.assert_array_equal(views[1], counts.sum(axis=(2, 3)))
    assert "dark level" in notes(scan.calibrate_disc(60, clean=True))


def subtracted_in_place(scan):
    scan.data = scan.data - 500.0
    return scan


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [
        lambda scan: scan - 500.0,
        lambda scan: scan / 6,
        lambda scan: scan * 3.0,
        subtracted_in_place,
    ],
    ids=["subtracted", "divided", "multiplied", "in place"],
)
@pytest.mark.parametrize("lazy", [False, True])
def test_the_cleaning_follows_arithmetic(change, lazy):
    scan = calibrated(FAULTS["spikes"][0] * 6 + 500)
    assert contrast_error(change(scan.as_lazy() if lazy else scan))[0] < 0.05


def test_faults_together_are_all_found():
    counts = dosed(np.random.default_rng(3).normal(1, 0.06, (36, 1, 1, 1)))
    counts[:, 0] *= 8
    found = notes(calibrated(put(np.s_[..., 17:19, 22:24], 65535, counts)))
    assert all(fault in found for fault in ("stuck", "Flyback", "row to row"))


def test_a_serpentine_scan_is_put_in_order_and_cannot_be_cropped_along_x():
    with pytest.warns(UserWarning, match="serpentine"):
        scan = calibrated(put(np.s_[1::2], COUNTS[1::2, ::-1]))
    assert contrast_error(scan)[0] < 0.04
    assert contrast_error(scan.inav[:, 3:], specimen=SPECIMEN[3:])[0] < 0.04
    with pytest.raises(ValueError, match="Reverse the rows"):
        contrast_error(scan.inav[5:, :])


@pytest.mark.parametrize(
    ("counts", "message"),
    [
        (COUNTS.reshape(48, 30, SIZE, SIZE), r"navigation_shape=\(40, 36\)"),
        (np.minimum(COUNTS, 31), r"saturated: \d+% .* read 31"),
        (COUNTS * (DISTANCE > 5), "beam stop"),
    ],
    ids=["shape", "saturation", "beam stop"],
)
def test_what_cannot_be_corrected_is_named(counts, message):
    with pytest.warns(UserWarning, match=message):
        calibrated(counts)


def test_the_arm_of_a_beam_stop_does_not_move_the_disc():
    y, x = np.indices((SIZE, SIZE)) - CENTRE
    shadow = (DISTANCE < 4.5) | ((np.abs(x) < 2) & (y > 0))
    with pytest.warns(UserWarning, match="beam stop"):
        disc = Diffraction4DStereo(COUNTS * ~shadow).calibrate_disc(60).metadata.Stereo.Disc
    np.testing.assert_allclose(disc.centre, CENTRE, atol=0.1)
    assert np.abs(disc.descan).max() < 0.005


def test_an_elliptical_disc_gives_the_directions_of_a_round_one():
    y, x = np.indices((SIZE, SIZE)) - CENTRE
    stretch = np.array([[1.1, 0.08], [0.08, 0.915]])
    u, v = np.tensordot(np.linalg.inv(stretch), [x, y], 1)
    # The brightness rises along u, so that each view tells where it looks from.
    pattern = (100 + 2 * u) / (1 + np.exp(3 * (np.hypot(u, v) - RADIUS)))
    scan = calibrated(np.broadcast_to(pattern, (8, 8, SIZE, SIZE)))
    np.testing.assert_allclose(scan.metadata.Stereo.Disc.stretch, stretch, atol=0.015)
    views = scan.virtual_stereo("light field", direction=0.0, rotation=0.0)
    brightness = views.data[:, 4, 4] / views.metadata.Stereo.Detector.area
    inner = np.hypot(*views.incidence.T) < 45
    expected = 100 + 2 * RADIUS * views.incidence[:, 0] / 60
    np.testing.assert_allclose(brightness[inner], expected[inner], atol=1.0)


def test_a_bright_patch_is_not_taken_for_the_disc():
    y, x = np.indices((96, 96))
    distance, patch = np.hypot(x - 47, y - 48), 200.0 * (np.hypot(x - 58, y - 48) < 13)
    disc = (35 + 25 * np.sin(x / 3) * np.cos(y / 4)) * (distance < 30)
    assert fit_disc(ndimage.gaussian_filter(disc + patch, 0.7)).radius == pytest.approx(30, abs=0.5)
    # The diffuse background that the hole of a dark-field detector lets through is no disc.
    background = 10.0 * (distance < 30)
    assert fit_disc(ndimage.gaussian_filter(background + patch, 0.7)).radius < 14


def test_discs_that_overlap_the_direct_one_are_not_taken_for_it():
    y, x = np.indices((32, 32)) - 15.4
    discs = ((0, 0, 30), (3, 0, 6), (-3, 0, 6), (0, 3, 6), (0, -3, 6))
    pattern = sum(level * (np.hypot(x - dx, y - dy) < 12.5) for dx, dy, level in discs)
    assert fit_disc(ndimage.gaussian_filter(1.0 * pattern, 0.8)).radius < 13.5


def test_vacuum_is_found_by_what_it_does_not_scatter():
    counts = put(np.s_[:, 28:], np.random.default_rng(5).poisson(1.4 * DISC, COUNTS[:, 28:].shape))
    vacuum = calibrated(counts).metadata.Stereo.Cleaning.vacuum
    assert (vacuum == (np.arange(40) >= 28)).mean() > 0.97
    bright_grain = dosed(np.where(np.arange(40) >= 28, 2.3, 1)[:, None, None])
    assert not calibrated(bright_grain).metadata.has_item("Stereo.Cleaning.vacuum")


@pytest.mark.slow
def test_the_cleaning_follows_crops_binning_and_files(tmp_path):
    scan = calibrated(put(np.s_[:, 0], 4 * COUNTS[:, 0]) * 6 + 500)
    specimen = put(np.s_[:, 0], SPECIMEN[:, 1], SPECIMEN)
    assert contrast_error(scan.inav[:30, 4:].isig[2:, :], specimen=specimen[4:, :30])[0] < 0.04
    assert contrast_error(scan.rebin(scale=(1, 1, 2, 2)), specimen=specimen)[0] < 0.05
    scan.save(tmp_path / "scan.hspy")
    again = hs.load(tmp_path / "scan.hspy", lazy=True)
    assert notes(again) == notes(scan)
    assert contrast_error(again, specimen=specimen)[0] < 0.04


def test_a_scan_that_winds_along_its_columns_is_put_in_order():
    with pytest.warns(UserWarning, match="every second column"):
        scan = calibrated(put(np.s_[:, 1::2], COUNTS[::-1, 1::2]))
    assert contrast_error(scan)[0] < 0.04
    assert contrast_error(scan.inav[3:, :], specimen=SPECIMEN[:, 3:])[0] < 0.04
    with pytest.raises(ValueError, match="Reverse the columns"):
        contrast_error(scan.inav[:, 5:])


def textured(seed):
    """Return expected counts in which each quarter of the disc shows a texture of its own."""
    noise = np.random.default_rng(seed).normal(size=(*SHAPE, 2, 2))
    quarters = 1 + 0.8 * ndimage.gaussian_filter(noise, (1.5, 1.5, 0, 0))
    return np.kron(quarters, np.ones((SIZE // 2, SIZE // 2))) * (0.6 * DISC + 1.0)


TEXTURED = textured(9)
# Expected counts, the crop that is advised, and the rows and columns that are added at either end.
FLYBACKS = {
    "on the way": (np.hstack([TEXTURED, TEXTURED[:, [30, 20, 10]]]), ":40, :", ((0, 0), (0, 3))),
    "smeared": (np.hstack([TEXTURED.mean(1, keepdims=True), TEXTURED]), "1:, :", ((0, 0), (1, 0))),
    "parked": (np.hstack([TEXTURED, TEXTURED[:, [0] * 5]]), ":40, :", ((0, 0), (0, 5))),
    "of the frame": (np.vstack([TEXTURED, TEXTURED[[24, 12]]]), ":, :36", ((0, 2), (0, 0))),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", FLYBACKS)
def test_frames_of_the_flyback_copy_their_neighbours(name):
    expected, crop, (rows, columns) = FLYBACKS[name]
    with pytest.warns(UserWarning, match=rf"flyback.*s\.inav\[{crop}\]"):
        scan = calibrated(np.random.default_rng(1).poisson(expected))
    image = scan.virtual_stereo("light field", direction=0.0, rotation=0.0).data.sum(axis=0)
    sound = image[rows[0] :, columns[0] :][: SHAPE[0], : SHAPE[1]]
    np.testing.assert_allclose(image, np.pad(sound, (rows, columns), mode="edge"), rtol=1e-5)


@pytest.mark.slow
@pytest.mark.parametrize("width", [1, 3, 6])
@pytest.mark.parametrize("beyond", ["vacuum", "grain"])
def test_a_strip_of_vacuum_or_of_another_grain_is_no_flyback(beyond, width):
    band = 1 + 0.2 * np.sin(np.arange(SIZE) / 3)
    other = (
        np.broadcast_to(0.7 * DISC, TEXTURED.shape) if beyond == "vacuum" else textured(3) * band
    )
    expected = put(np.s_[:, -width:], other[:, -width:], TEXTURED)
    assert "do not continue" not in notes(calibrated(np.random.default_rng(1).poisson(expected)))


def test_doubled_positions_are_no_flyback():
    doubled = np.random.default_rng(1).poisson(TEXTURED[:, :20]).repeat(2, axis=1)
    assert "do not continue" not in notes(calibrated(doubled))


@pytest.mark.parametrize("column", [1, 4, 35])
def test_a_line_along_the_edge_is_no_flyback(column):
    line = 1 - 0.5 * np.exp(-((np.arange(SHAPE[1]) - column) ** 2) / 2)
    in_band = np.abs(np.arange(SIZE) - CENTRE) < 5
    expected = TEXTURED * np.where(in_band, line[:, None, None], 1)
    assert "do not continue" not in notes(calibrated(np.random.default_rng(1).poisson(expected)))


@pytest.mark.slow
@pytest.mark.parametrize("lazy", [False, True])
@pytest.mark.parametrize("dark_level", [0, 300])
def test_an_array_whose_detector_axes_come_first_is_named(dark_level, lazy):
    scan = Diffraction4DStereo(COUNTS.transpose(2, 3, 0, 1) + dark_level)
    scan = scan.as_lazy() if lazy else scan
    with pytest.raises(ValueError, match=r"are exchanged.*s = s\.T"):
        scan.calibrate_disc(60)
    assert scan.T.calibrate_disc(60).metadata.Stereo.Disc.radius == pytest.approx(RADIUS, abs=0.2)


def test_a_round_hole_does_not_pass_for_the_disc():
    is_hole = np.hypot(*(np.indices(SHAPE) - 18)) < 11
    transmission = ndimage.gaussian_filter(np.where(is_hole, 1, 0.5), 1.5)
    counts = np.random.default_rng(1).poisson(transmission[..., None, None] * DISC)
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        calibrated(counts)
    with pytest.warns(UserWarning, match="may be exchanged"):
        calibrated(counts.transpose(2, 3, 0, 1))
