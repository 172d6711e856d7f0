"""What looks the same at every excitation is no dislocation."""

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.engines.light_field.focal_stack.rules import is_texture
from hyperspy_stereo.simulation import simulate_scan

PATH = np.column_stack([np.arange(5.0, 35), np.full(30, 16.0)])
STRIPE = -np.exp(-0.5 * ((np.arange(32) - 16) / 1.5) ** 2)[:, None] * np.ones(40)


@pytest.mark.parametrize(
    ("by_zone", "expected"),
    [
        ([1, 1, 1, 1, 1, 1, 1, 1], True),
        ([0.4, 0.6, 0.8, 1, 1.1, 1.2, 1.3, 1.4], True),
        ([0.2, 0.6, 0.8, 1, 1, 0.8, 0.6, 0.2], False),
        ([0.5, 1, 2, -1, -1, 2, 1, 0.5], False),
    ],
    ids=["even", "phase contrast", "fading from the band", "rocking curve"],
)
def test_texture_is_told_by_its_zones(by_zone, expected):
    dirt = ndimage.gaussian_filter(np.random.default_rng(0).normal(size=STRIPE.shape), 1)
    zones = np.multiply.outer(by_zone, STRIPE)[:, None] + dirt
    assert is_texture(PATH, np.zeros(len(PATH)), zones) is expected


@pytest.mark.long
@pytest.mark.parametrize("angle", [20.0, 60.0])
def test_lines_that_every_part_of_the_disc_shows_alike_are_not_reported(angle):
    drawn = simulate_scan((44, 44), (32, 32), n_lines=3, band_width=30.0, convergence_angle=angle)
    scan = Diffraction4DStereo(drawn.stack).calibrate_disc(angle).calibrate_kikuchi(0.0)
    assert scan.calibrate_rotation(drawn.scan_rotation).reconstruct().n_lines == 0
