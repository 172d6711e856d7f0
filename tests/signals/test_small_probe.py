"""A scan under a small probe is ordinary data, though half of its disc is dark."""

import numpy as np
import pytest
from scipy.special import erfc

from benchmarks.scans.line_scores import line_scores
from benchmarks.scans.proving_ground import load_scan
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.bands.in_pattern import find_filling_band
from hyperspy_stereo.scan.disc import Disc, fit_disc

CENTRE, RADIUS = (19.3, 20.2), 14.5


def two_beam_pattern(azimuth):
    """A direct disc with its rocking curve and a crossing line, and the diffracted disc over it."""
    y, x = np.indices((40, 40)) - np.reshape(CENTRE[::-1], (2, 1, 1))
    cos, sin = np.cos(np.radians(azimuth)), np.sin(np.radians(azimuth))
    along, across = (x * cos + y * sin) / RADIUS, (y * cos - x * sin) / RADIUS

    def aperture(offset):
        return erfc((np.hypot(along, across - offset) - 1) * RADIUS) / 2

    curve = 0.25 + 0.75 * np.exp(-(((across + 0.55) / 0.45) ** 2))
    crossing = 1 - 0.15 * np.exp(-(((along + 0.4 * across - 0.2) / 0.06) ** 2))
    return 100 * (0.02 + aperture(0) * curve * crossing + 0.35 * aperture(1.5))


@pytest.mark.parametrize("azimuth", [20.0, 95.0, 160.0])
def test_disc_and_band_are_found_under_a_diffracted_disc(azimuth):
    pattern = two_beam_pattern(azimuth)
    disc = fit_disc(pattern)
    np.testing.assert_allclose([*disc.centre, disc.radius], [*CENTRE, RADIUS], atol=0.5)
    assert find_filling_band(pattern, disc, None).azimuth == pytest.approx(azimuth, abs=1.5)


def test_an_even_disc_is_filled_by_no_band():
    pattern = np.random.default_rng(0).poisson(1e4, (40, 40))
    assert find_filling_band(pattern, Disc(CENTRE, RADIUS, 0.5), None) is None


@pytest.mark.slow
def test_a_probe_of_10_mrad_gives_depths_without_a_doubt_of_its_angle(shared_data):
    path = shared_data / "small_probe" / "steel_10.json"
    if not path.exists():
        pytest.skip("the scans under a small probe are not there")
    scan, truth = load_scan(path)
    lines = scan.reconstruct(truth["alpha_mrad"], truth["defocus_sign"])
    flat = lines.replaced(points=lines.points * (1, 1, 0))
    assert line_scores(lines, truth)["depth"] > line_scores(flat, truth)["depth"] + 0.15
    assert not any("semi-angle" in warning for warning in warnings_of(lines))


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::hyperspy_stereo.runtime.warning_classes.RecordedWarning")
def test_a_probe_below_those_of_the_training_is_advised_to_tilt():
    corner = load_demo_scan()[0].inav[:48, 48:96].deepcopy()
    with pytest.warns(ImageQualityWarning, match="trained on 8 to 100 mrad.*tilt the specimen"):
        corner.calibrate_disc(5).reconstruct(defocus_sign=1)
