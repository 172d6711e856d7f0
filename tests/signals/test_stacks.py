"""Each recording of a stack keeps its own settings, and the published network gives lines."""

import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning, Diffraction4DStereo, StereoPair
from hyperspy_stereo.datasets import stereo_pair

ANGLES = 6, 3, 2


def stack_of(signals):
    return hs.stack(signals, show_progressbar=False)


@pytest.fixture
def pairs():
    images = np.random.default_rng(0).random((2, 32, 32))
    return stack_of([StereoPair.from_images(*images, angle, "tiltless") for angle in ANGLES])


def scans_of(*angles):
    return [
        Diffraction4DStereo(np.ones((4, 4, 8, 8))).set_microscope_parameters(None, angle)
        for angle in angles
    ]


def test_pairs_keep_their_angles_through_slices_and_a_file(pairs, tmp_path):
    pairs.save(tmp_path / "stack.hspy")
    for stack in (pairs, pairs.as_lazy(), hs.load(tmp_path / "stack.hspy")):
        assert [stack.inav[:, n].stereo_angle for n in range(3)] == pytest.approx(ANGLES)
    assert pairs.inav[:, 1:].inav[:, 0].stereo_angle == pytest.approx(3)
    assert pairs.inav[:, ::-1].inav[:, 2].stereo_angle == pytest.approx(6)
    assert pairs.isig[:16, :16].inav[:, -1].stereo_angle == pytest.approx(2)


def test_scans_keep_their_angles_and_take_what_the_stack_is_given():
    stack = stack_of(scans_of(60, 30, None)).set_microscope_parameters(beam_energy=300)
    microscopes = [stack.inav[:, :, n].metadata.Acquisition_instrument.TEM for n in range(3)]
    assert [each.convergence_angle for each in microscopes] == [60, 30, 60]
    assert [each.beam_energy for each in microscopes] == [300] * 3


def test_one_angle_for_scans_that_differ_warns():
    stack = stack_of(scans_of(60, 30)).set_microscope_parameters(convergence_angle=45)
    with pytest.warns(CalibrationWarning, match="differ in convergence_angle"):
        second = stack.inav[:, :, 1]
    assert second.metadata.Acquisition_instrument.TEM.convergence_angle == 45


def test_one_step_for_two_is_refused():
    (scan,) = scans_of(60)
    with pytest.raises(ValueError, match="2 times as long along y"):
        scan.inav[:, ::2].set_microscope_parameters(step=3)


def test_a_scan_with_a_masked_pixel_has_a_summary():
    counts = np.random.default_rng(0).random((4, 4, 8, 8))
    counts[..., 3, 5] = np.nan
    assert "<img" in Diffraction4DStereo(counts)._repr_html_()


def test_films_of_two_views_keep_uneven_times():
    axes = [{"axis": np.array([0.0, 1, 5]), "navigate": True}, {"size": 16}, {"size": 16}]
    films = np.random.default_rng(0).random((2, 3, 16, 16))
    signals = [hs.signals.Signal2D(film, axes=[dict(axis) for axis in axes]) for film in films]
    series = StereoPair.from_images(*signals, 6, "tiltless")
    assert series.axes_manager["time"].axis.tolist() == [0, 1, 5]


@pytest.mark.slow
@pytest.mark.filterwarnings("error::FutureWarning", "error::DeprecationWarning:hyperspy_stereo")
def test_the_published_network_gives_the_depths_of_the_matcher():
    maps = stereo_pair().isig[:192, :192].detect_dislocations()
    default, published = maps.reconstruct(), maps.reconstruct(matcher="scm")
    assert published.metadata.Stereo.Reconstruction.engine == "scm"
    assert published.total_length > 0.5 * default.total_length
    offsets = published.points[:, None, :2] - default.points[:, :2]
    nearest = np.linalg.norm(offsets, axis=2).argmin(axis=1)
    assert np.corrcoef(published.points[:, 2], default.points[nearest, 2])[0, 1] > 0.6
    with pytest.raises(ValueError, match="published stereo network"):
        maps.reconstruct(matcher="SCM-Net")


def test_views_without_values_or_with_uneven_axes_show_themselves():
    pair = hs.signals.Signal2D(np.full((2, 8, 8), np.nan))
    pair.set_signal_type("StereoPair")
    assert "8 × 8 px" in pair._repr_html_()
    pair.axes_manager.signal_axes[0].units = "nm"
    pair.axes_manager.signal_axes[0].convert_to_non_uniform_axis()
    assert "not given" in pair._repr_html_()


def test_the_wavelength_follows_the_beam_energy():
    scan = hs.signals.Signal2D(np.ones((2, 2, 8, 8)))
    scan.set_signal_type("Diffraction4D-Stereo")
    scan.calibration.beam_energy = 300
    before = scan.calibration.wavelength
    scan.set_microscope_parameters(beam_energy=80)
    assert scan.calibration.wavelength / before == pytest.approx(2.12, abs=0.01)
