"""A calibration that is corrected afterwards gives what it would have given from the start."""

import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning, DislocationNetwork, ParticleCloud, StereoPair
from hyperspy_stereo.geometry import incidence_pair


@pytest.mark.parametrize("geometry", ["tilt", "tiltless"])
def test_rescaled_lines_are_those_of_the_true_calibration(lines, make_matches, geometry):
    matches = make_matches(*lines, incidence_pair(12), geometry)

    def reconstructed(angle, **calibration):
        frame = {
            "geometry": geometry,
            "incidence": incidence_pair(angle),
            "image_shape": (300, 400),
        }
        return DislocationNetwork.from_matches(matches, **frame, **calibration)

    true = reconstructed(12, pixel_size=0.5, units="nm")
    corrected = reconstructed(20).rescale(pixel_size=0.5, stereo_angle=12, units="nm")
    for name in ("points", "sigma", "incidence", "density", "pixel_size"):
        np.testing.assert_allclose(getattr(corrected, name), getattr(true, name), 1e-6, 1e-9)
    np.testing.assert_allclose(corrected.rejected.length, true.rejected.length, rtol=0.02)


def test_another_unit_changes_no_quantity(network):
    converted = network.rescale(units="µm")
    assert converted.density == pytest.approx(network.density)
    assert (converted.foil_thickness, network.foil_thickness) == pytest.approx((0.06, 60))
    assert network.rescale(pixel_size=4.0).foil_thickness == 60


def test_a_cloud_is_rescaled():
    cloud = ParticleCloud([[4, 2, 10]], [3], [[1, 1, 2]], incidence=incidence_pair(4))
    corrected = cloud.rescale(pixel_size=2, stereo_angle=2, units="nm")
    np.testing.assert_allclose(corrected.points, [[8, 4, 40]], rtol=1e-3)
    np.testing.assert_allclose(corrected.sigma, [[2, 2, 8]], rtol=1e-3)
    assert (corrected.diameter, cloud.diameter, cloud.units) == (12, 6, "px")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"units": "nm"}, "size of a pixel as well"),
        ({"units": "1/nm"}, "a length"),
        ({"pixel_size": 0}, "above 0"),
        ({"stereo_angle": 5}, "directions of its views"),
    ],
)
def test_what_cannot_be_rescaled_is_refused(arguments, message):
    with pytest.raises(ValueError, match=message):
        DislocationNetwork([[0, 0, 0], [1, 1, 1]], [0, 0]).rescale(**arguments)


def test_setting_a_calibration_names_the_way(network):
    with pytest.warns(CalibrationWarning, match="rescale"):
        network.pixel_size = 3.0


def test_an_edited_angle_is_not_shown_and_is_warned_of():
    pair = StereoPair.from_images(*np.random.default_rng(0).random((2, 16, 16)), 8)
    pair.metadata.Stereo.angle = 4.0
    assert "stereo angle 8°" in repr(pair)
    with pytest.warns(CalibrationWarning, match="set_incidence"):
        pair.view_geometry
