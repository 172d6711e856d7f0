"""Sizes of pixels that are none, and the spellings of lengths."""

import numpy as np
import pytest

from hyperspy_stereo.runtime.units import METRES, known_pixel_size, length_name


@pytest.mark.parametrize("scale", [0, -1, -0.5, np.nan, np.inf, -np.inf, 1e17, 1e-17, 84667.0])
def test_placeholders_are_no_size(scale):
    assert not known_pixel_size(scale, "nm")


@pytest.mark.parametrize(
    ("scale", "units"),
    [(0.5, "nm"), (2e-3, "µm"), (8, "pm"), (0.08, "Å"), (1e-9, "m"), (3e-6, "mm"), (2.5, "n_m")],
)
def test_sizes_of_pixels_are_known(scale, units):
    assert known_pixel_size(scale, units) is True


@pytest.mark.parametrize("units", ["px", "", None, "1/nm", "mrad", "s", 3, "m/s"])
def test_what_is_no_length_tells_no_size(units):
    assert length_name(units) is None
    assert not known_pixel_size(1.0, units)


@pytest.mark.parametrize(
    ("metres", "spellings"),
    [
        (1e-12, "pm p_m picometers"),
        (1e-10, "A Å \N{ANGSTROM SIGN} Angstrom angstroms ANGSTROM"),
        (1e-9, "nm n_m [nm] nanometers Nanometre"),
        (1e-6, "um u_m \N{MICRO SIGN}m \N{GREEK SMALL LETTER MU}m micron microns Micrometer"),
        (1e-3, "mm millimetre"),
    ],
)
def test_spellings_of_a_length(metres, spellings):
    assert {METRES[length_name(name)] for name in spellings.split()} == {metres}
