"""The thickness of a foil, from the fringes of a pattern or from a map."""

import hyperspy.api as hs
import numpy as np
import pytest
from scipy import ndimage

from benchmarks.detection.thickness import simulate_pattern
from hyperspy_stereo import DislocationMap, Micrograph, fit_thickness
from hyperspy_stereo.datasets.study_images import G, simulate_fringes

WEDGE_NM = np.tile(np.linspace(52.5, 247.5, 40), (20, 1))  # under 100 x 200 px


@pytest.fixture(scope="module")
def pattern():
    return simulate_fringes(150, np.random.default_rng(0)).astype(float)


@pytest.fixture
def maps():
    mask = np.zeros((100, 200))
    mask[10:90, 30:33] = 1
    image = Micrograph(np.random.default_rng(0).normal(100, 3, mask.shape), pixel_size="0.002 µm")
    return DislocationMap.from_masks(mask, image)


@pytest.mark.long
@pytest.mark.parametrize(
    "change",
    [np.asarray, np.negative, np.fliplr, np.sqrt, lambda image: ndimage.zoom(image.T, 3, order=1)],
)
def test_a_pattern_gives_its_thickness_however_it_is_recorded(pattern, change):
    assert fit_thickness(change(pattern), "Al", G, 200).thickness == pytest.approx(150, rel=0.02)


@pytest.mark.slow
def test_a_fit_with_many_beams_goes_into_a_density(maps):
    many = simulate_pattern("Ni", G, 200, 120, np.random.default_rng(1))
    fit = fit_thickness(many, "Ni", "220", 200)
    assert abs(fit.thickness - 120) < 2 * fit.error < 6
    assert len(fit.plot().lines) == 4 and "<img" in fit._repr_html_()
    lines = maps.measure(thickness=fit)
    assert (lines.thickness, lines.thickness_error) == pytest.approx(
        (fit.thickness / 1000, fit.error / 1000)
    )


@pytest.mark.long
def test_what_decides_no_thickness_is_refused(pattern):
    rng = np.random.default_rng(0)
    for image, message in (
        (simulate_fringes(25, rng), "fringes"),
        (ndimage.gaussian_filter(pattern, 9), "discs|fringes"),
        (pattern[:, :185], "discs|fringes"),
        (rng.normal(size=(200, 300)), "discs|fringes"),
    ):
        with pytest.raises(ValueError, match=message):
            fit_thickness(image, "Al", G, 200)
    with pytest.raises(ValueError, match="extinction distance"):
        fit_thickness(pattern, "Al", (2, 0, 0), 200)
    with pytest.raises(ValueError, match="beam_energy=200"):
        fit_thickness(pattern, "Al", G)
    calibrated = hs.signals.Signal2D(pattern)
    calibrated.axes_manager.signal_axes.set(scale=6.98 / 160, units="1/nm")
    with pytest.raises(ValueError, match="Check g"):
        fit_thickness(calibrated, "Al", (2, 0, 0), 200)


def test_a_wedge_has_the_volume_of_its_valid_area(maps):
    editor = maps.edit(thickness=WEDGE_NM)
    assert editor.lines.thickness == pytest.approx(0.150, rel=0.01)
    thin_half = editor.exclude((99.5, -1), (99.5, 100), (200, 100), (200, -1)).lines
    assert thin_half.thickness == pytest.approx(0.100, rel=0.01)


def test_a_map_of_eels_is_placed_by_its_axes(maps):
    eels = hs.signals.BaseSignal(WEDGE_NM).T
    eels.axes_manager.navigation_axes.set(scale=20, offset=10, units="nm")  # twice the image
    assert maps.measure(thickness=eels).thickness == pytest.approx(0.100, rel=0.02)
    with pytest.raises(ValueError, match="covers only"):
        maps.measure(thickness=eels.inav[10:])
    with pytest.raises(ValueError, match="mean free path"):
        maps.measure(thickness=eels / 100)
    with pytest.raises(ValueError, match="another shape"):
        maps.measure(thickness=WEDGE_NM.T)


def as_signal(values, scale=10, quantity=""):
    signal = hs.signals.Signal2D(values, metadata={"Signal": {"quantity": quantity}})
    signal.axes_manager.signal_axes.set(scale=scale, units="nm")
    return signal


def test_what_a_map_has_not_measured_is_no_thickness(maps):
    spiked, stopped = WEDGE_NM.copy(), WEDGE_NM.copy()
    spiked[::6, 2::7], stopped[12:] = 1e4, 0
    masked = np.ma.masked_greater(spiked, 1e3)
    for thickness in (masked, masked.filled(0), as_signal(masked.filled(-1)).as_lazy()):
        assert maps.measure(thickness).thickness == pytest.approx(0.150, rel=0.01)
    with pytest.raises(ValueError, match="covers only 60%"):
        maps.measure(stopped)


def test_a_map_that_is_not_under_the_image_is_refused(maps):
    with pytest.raises(ValueError, match="larger than the image"):
        maps.measure(as_signal(WEDGE_NM, scale=1000))
    with pytest.raises(ValueError, match="covers only"):
        maps.measure(as_signal(np.tile(WEDGE_NM, 2)).isig[20:60, :])


@pytest.mark.parametrize("quantity", ["Thickness [Å]", "t (Angstrom)", "thickness in Å", "t / Å"])
def test_a_map_has_the_unit_of_its_quantity(maps, quantity):
    thickness = as_signal(10 * WEDGE_NM, quantity=quantity)
    assert maps.measure(thickness).thickness == pytest.approx(0.150, rel=0.01)


@pytest.mark.parametrize(
    ("thickness", "error"),
    [("150 µm", 0), ("0.15 nm", 0), ("0.15 µm", 0.02), ("1500 Å", 100), (150, 0.2)],
)
def test_a_mistyped_or_forgotten_unit_is_refused(maps, thickness, error):
    with pytest.raises(ValueError, match="unit"):
        maps.measure(thickness, error, pixel_size="2 nm")


def test_the_invisible_lines_are_added_for_a_crystal_and_its_g(maps):
    lines = maps.measure("100 nm", crystal="Ni", g="1 -1 1")
    assert lines.corrected_density == pytest.approx(2 * lines.density)
    assert "equally frequent" in lines._repr_html_() and "With those lines" in lines.methods
    assert np.isnan(maps.measure("100 nm").corrected_density)
    with pytest.raises(ValueError, match="need both"):
        maps.measure("100 nm", g=(2, 0, 0))
