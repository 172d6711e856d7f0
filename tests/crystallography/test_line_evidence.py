"""From a reconstructed line and its views to |g.b| and the absolute depth."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.simulation import Dislocation, FoilOrientation, bright_dark_field

THICKNESS, TOP, SIDE, PIXEL = 110.0, 30.0, 44, 1.5
THETA = np.array([[35.0, 0.0], [-35.0, 0.0]])
FOIL = FoilOrientation("Al", zone_axis=(0, 0, 1), g=(2, 2, 0), azimuth=90)


def imaged(burgers, units="nm", per_nm=1):
    """A network of one line whose depth is relative, and its two views with counting noise."""
    t = np.linspace(0, 1, 40)[:, None]
    points = [14, 16, 0] + t * [36, 30, 45]  # nm
    line = Dislocation(points[[0, -1]] + np.array([0, 0, TOP]), FOIL.burgers(burgers))
    grid, beam = np.arange(SIDE) * PIXEL, FOIL.two_beam(s=0.008)
    images = [
        bright_dark_field(line, beam, THICKNESS, grid, grid, np.tan(theta / 1000), TOP)[0]
        for theta in THETA
    ]
    rng = np.random.default_rng(0)
    points = points + rng.normal(0, 1, (40, 1)) * [0, 0, 1.5]
    network = DislocationNetwork(
        points * per_nm, [0] * 40, np.full(40, 1.5 * per_nm), units=units,
        pixel_size=PIXEL * per_nm, incidence=THETA, image_shape=(SIDE, SIDE),
    )  # fmt: skip
    return network, rng.poisson(2000 * np.array(images)).astype(float)


def test_refusals_name_what_is_missing():
    network, views = imaged((0.5, 0.5, 0))
    lines = network.in_crystal(FOIL)
    with pytest.raises(ValueError, match="set_foil_thickness"):
        lines.burgers_evidence(0, views, s=0.0)
    with pytest.raises(ValueError, match="lines 0 to 0"):
        lines.burgers_evidence(1, views, s=0.0, thickness=99)
    with pytest.raises(ValueError, match="same pair"):
        lines.burgers_evidence(0, views[:, 1:], s=0.0, thickness=99)
    bare, views = imaged((0.5, 0.5, 0), units="px")
    with pytest.raises(ValueError, match="pixel_size"):
        bare.in_crystal(FOIL).burgers_evidence(0, views, s=0.0, thickness=99)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("burgers", "answer", "units", "per_nm"),
    [
        ((0.5, 0.5, 0), 2.0, "Angstrom", 10),
        ((0.5, 0, 0.5), 1.0, "\N{GREEK SMALL LETTER MU}m", 1e-3),
    ],
)
def test_a_pair_in_any_unit_gives_burgers_vector_and_depth(burgers, answer, units, per_nm):
    network, views = imaged(burgers, units, per_nm)
    found = network.in_crystal(FOIL).burgers_evidence(0, views, 0.008, thickness=THICKNESS * per_nm)
    assert found.answer == pytest.approx(answer)
    best = int(found.chi2.argmin())
    assert found.g_dot_b[best] == pytest.approx(answer)
    assert found.depth[best] == pytest.approx(TOP, abs=10)
    assert len(found.labels) == len(found.chi2) == 6
