"""Lengths are taken with their unit, and bare numbers that no foil has are refused."""

import numpy as np
import pint
import pytest

from hyperspy_stereo import DislocationNetwork, Micrograph, ParticleCloud, StereoPair
from hyperspy_stereo.geometry.lengths import as_foil_thickness, as_length, as_lengths
from hyperspy_stereo.series.given_thickness import GivenThickness

UNITS = pint.get_application_registry()


@pytest.mark.parametrize(
    "typed",
    ["150 nm", "150nm", " 1.5e2 NM ", "0.15 µm", "0.15 um", "1500 A", "1500 Å", "1.5e-5 cm"],
)
def test_a_length_is_read_as_people_type_it(typed):
    assert as_length(typed, "thickness", "nm") == pytest.approx(150)
    assert as_length(typed, "thickness", "micron") == pytest.approx(0.15)


def test_quantities_are_taken_alone_and_in_arrays():
    assert as_length(150 * UNITS.nm, "thickness", "µm") == 0.15
    assert as_lengths(np.array([1, 2]) * UNITS.um, "depths", "nm") == [1000, 2000]
    assert as_lengths(("1 µm", 30), "depths", "nm") == [1000, 30]


@pytest.mark.parametrize(
    ("typed", "units", "cause"),
    [
        ("1,5 nm", "nm", "such as"),
        ("150", "nm", "such as"),
        ("150 keV", "nm", "no length"),
        ("150 thick", "nm", "no length"),
        ("10 px", "nm", "as a length"),
        ("150 nm", "px", "no pixel size"),
    ],
)
def test_what_is_no_length_of_the_data_is_refused(typed, units, cause):
    with pytest.raises((TypeError, ValueError), match=cause):
        as_length(typed, "thickness", units)


@pytest.mark.parametrize(("thickness", "units"), [(150, "µm"), (150, "m"), (0.15, "nm")])
def test_a_bare_thickness_that_no_foil_has_is_refused(thickness, units):
    with pytest.raises(ValueError, match="no foil is"):
        as_foil_thickness(thickness, 0, units)


def test_a_bare_error_in_another_unit_is_refused():
    with pytest.raises(ValueError, match="exceeds the thickness"):
        as_foil_thickness("150 nm", 20, "µm")


def test_a_quantity_is_read_however_it_prints():
    registry = pint.UnitRegistry()
    registry.formatter.default_format = "~L"
    assert as_length(registry.Quantity(0.15, "um"), "thickness", "nm") == 150


def test_results_and_images_take_lengths_with_units():
    network = DislocationNetwork([[0, 0, 0], [0.3, 0, 0.1]], [0, 0], units="µm", pixel_size=0.002)
    assert network.set_foil_thickness("150 nm", "20 nm").foil_thickness_error == 0.02
    assert network.rescale("4 nm").total_length == pytest.approx(2000 * network.total_length)
    with pytest.raises(ValueError, match="no foil is 150 µm"):
        network.set_foil_thickness(150)
    cloud = ParticleCloud([[0, 0, 0], [6, 0, 0]], radius=[1, 1], units="nm")
    assert cloud.set_thickness("0.05 µm").thickness == 50
    assert cloud.coordination_number("70 Å").tolist() == [1, 1]
    assert GivenThickness.checked(("0.15 µm", "8 nm")) == (150, 8)

    left, right = np.random.default_rng(0).random((2, 32, 32))
    for signal in (
        Micrograph(left, pixel_size="2.5 nm"),
        StereoPair.from_images(left, right, 8, pixel_size=25 * UNITS.angstrom, units="nm"),
    ):
        axis = signal.axes_manager.signal_axes[0]
        assert (axis.scale, axis.units) == (2.5, "nm")
