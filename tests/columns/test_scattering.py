"""Cross-sections of columns for annular detectors."""

import numpy as np
import pytest

from hyperspy_stereo.columns import ScanSettings, cross_sections, projected
from hyperspy_stereo.columns.counting import count_by_cross_section
from hyperspy_stereo.columns.mixture import Mixture
from hyperspy_stereo.crystal import crystal


def test_a_detector_within_the_probe_is_refused():
    with pytest.raises(ValueError, match="lies outside the probe"):
        cross_sections(projected(crystal("Pt")), ScanSettings(detector_angles=(10, 100)))


@pytest.mark.slow
def test_they_are_those_of_a_converged_run_of_abtem():
    """The two values are printed by ``python -m benchmarks columns against-abtem``."""
    own = cross_sections(projected(crystal("Au")), ScanSettings(200, 25, (70, 160)), 7)
    np.testing.assert_allclose(own[[1, 7]], [0.01164, 0.1249], rtol=0.025)


def test_the_error_of_a_curve_lowers_the_probability_of_thick_columns():
    curve = np.arange(21) / 100
    exact, unsure = (count_by_cross_section([0.15], [1e-4], curve, error) for error in (0, 0.03))
    assert unsure.argmax() == 15 and unsure.max() < exact.max() - 0.1
    measured = 1.05 * curve[1:16].repeat(4)
    counts = count_by_cross_section(measured, np.full(60, 1e-4), curve, 0.03).argmax(axis=1)
    assert counts.tolist() == np.arange(1, 16).repeat(4).tolist()


def test_two_components_on_one_peak_have_one_count():
    mixture = Mixture(np.array([1.0, 2, 2.02, 3, 4, 5]), np.full(6, 1 / 6), 0.1, 0.0)
    assert mixture.atoms.tolist() == [1, 2, 2, 3, 4, 5]
    thick = Mixture(np.arange(8.0, 14), np.full(6, 1 / 6), 0.1, 0.0)
    assert thick.probability(np.array([8.0])).max() < 0.7  # nothing shows where the counts begin


def test_a_heavier_column_scatters_more():
    platinum, ceria = (
        cross_sections(projected(crystal(name)), most=3, waves=3) for name in ("Pt", "CeO2")
    )
    assert platinum[0] == 0 and (np.diff(platinum) > 0).all()
    assert platinum[1] > 1.2 * ceria[1]
