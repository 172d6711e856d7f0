"""A step that fails, or is interrupted, leaves metadata and axes as they were."""

import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo.scan.calibration.rollback import restore_on_failure


def test_changed_added_and_deleted_entries_are_restored():
    metadata = {"Stereo": {"scan_flip": False, "Disc": {"radius": 9}}, "Dose (e/px.)": 3}
    signal = hs.signals.Signal2D(np.zeros((2, 4, 4)), metadata=metadata)
    marker = hs.plot.markers.Points([[1, 1]])
    signal.add_marker(marker, permanent=True, plot_marker=False)
    before = repr(signal.metadata)
    with pytest.raises(KeyboardInterrupt), restore_on_failure(signal):
        signal.metadata.Stereo.scan_flip = True
        signal.metadata.set_item("Stereo.Crystal.name", "Ni")
        del signal.metadata.Stereo.Disc
        signal.axes_manager[-1].scale = 7
        raise KeyboardInterrupt
    assert repr(signal.metadata) == before
    assert signal.metadata.Markers.Points is marker
    assert signal.axes_manager[-1].scale == 1
