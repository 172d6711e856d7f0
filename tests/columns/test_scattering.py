"""Cross-sections of columns for annular detectors."""

import numpy as np
import pytest

from hyperspy_stereo.columns import ScanSettings, cross_sections, projected
from hyperspy_stereo.crystal import crystal


def test_a_detector_within_the_probe_is_refused():
    with pytest.raises(ValueError, match="lies outside the probe"):
        cross_sections(projected(crystal("Pt")), ScanSettings(detector_angles=(10, 100)))


@pytest.mark.slow
def test_they_are_those_of_a_scanned_slab(shared_data):
    with np.load(shared_data.parent / "reference/columns/cross_sections_pt110.npz") as file:
        slow = file["smoothed"]
    settings = ScanSettings(detector_angles=(60, 157.7))
    own = cross_sections(projected(crystal("Pt")), settings, len(slow) - 1, waves=24)
    np.testing.assert_allclose(own[3:], slow[3:], rtol=0.08)


def test_a_heavier_column_scatters_more():
    platinum, ceria = (
        cross_sections(projected(crystal(name)), most=3, waves=3) for name in ("Pt", "CeO2")
    )
    assert platinum[0] == 0 and (np.diff(platinum) > 0).all()
    assert platinum[1] > 1.2 * ceria[1]
