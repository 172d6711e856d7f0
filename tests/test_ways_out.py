"""Other programs take what the manual hands them; each is tried where it is installed."""

from pathlib import Path

import numpy as np
import pytest

from hyperspy_stereo import ParticleCloud, StereoPair

FORMATS_PAGE = Path(__file__).parents[1] / "docs" / "reference" / "formats.md"


def documented_etspy_input(series):
    page = FORMATS_PAGE.read_text(encoding="utf-8")
    names = {"series": series}
    exec(page.split("## To ETSpy and back")[1].split("```")[1].removeprefix("python"), names)
    return names["images"], names["tilts"]


@pytest.fixture
def tilted_spot():
    """A spot at x, y, z = 30, 10, 7 px, in pixels of 2 nm."""
    tilts = np.arange(-70.0, 71.0, 5.0)
    series = StereoPair(np.zeros((len(tilts), 40, 48), np.float32)).set_incidence(tilts, "tilt")
    y, x = np.mgrid[:40, :48]
    for view, ((a, b),) in zip(
        series.data, series.view_geometry.project([[30, 10, 7]]), strict=True
    ):
        view[:] = np.exp(-((x - a) ** 2 + (y - b) ** 2) / 4)
    for axis in series.axes_manager.signal_axes:
        axis.scale, axis.units = 2.0, "nm"
    return series


def test_images_for_etspy_are_rotated_and_keep_their_pixel_size(tilted_spot):
    images, _ = documented_etspy_input(tilted_spot)
    rotations = [np.rot90(tilted_spot.data, turns, axes=(1, 2)) for turns in (1, 3)]
    assert any(np.array_equal(images.data, rotated) for rotated in rotations)
    assert {(axis.scale, axis.units) for axis in images.axes_manager.signal_axes} == {(2.0, "nm")}


def test_etspy_puts_a_spot_where_it_is(tilted_spot):
    etspy = pytest.importorskip("etspy.api")  # brings CUDA libraries, so make does not install it
    images, tilts = documented_etspy_input(tilted_spot)
    stack = etspy.TomoStack(images, tilts=tilts[:, None])
    volume = stack.reconstruct("FBP", cuda=False, ncores=1, show_progressbar=False)
    zyx = volume.data[::-1].swapaxes(0, 1)
    assert np.unravel_index(zyx.argmax(), zyx.shape) == pytest.approx((23.5 + 7, 10, 30), abs=0.6)
    assert volume.axes_manager[-1].scale == 2.0


def test_exspy_quantifies_the_spectra_of_particles():
    signals = pytest.importorskip("exspy.signals")
    energy = np.arange(1000) / 100
    iron, nickel = (np.exp(-(((energy - line) / 0.06) ** 2)) for line in (6.404, 7.478))
    share = np.where(np.indices((20, 20))[1] < 10, 0.8, 0.3)[..., None]
    si = signals.EDSTEMSpectrum(100 * (share * iron + (1 - share) * nickel))
    si.axes_manager[-1].scale, si.axes_manager[-1].units = 0.01, "keV"
    si.set_microscope_parameters(beam_energy=200)
    si.set_lines(["Fe_Ka", "Ni_Ka"])
    spectra = ParticleCloud([[4, 9, 0], [15, 9, 0]], radius=[3, 2]).spectra(si)
    found = spectra.quantification(spectra.get_lines_intensity(), "CL", [1, 1], "weight")
    np.testing.assert_allclose(found[0].data, [80, 30], atol=1)
