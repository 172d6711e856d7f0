"""A doubt is known by its flag, whatever the words of its warning."""

import warnings

import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning, load
from hyperspy_stereo.records.doubts import Doubt
from hyperspy_stereo.records.provenance import record_of
from hyperspy_stereo.records.warning_classes import (
    WarningLog,
    doubts_of,
    set_warnings,
    warnings_of,
    withdraw_warnings,
)
from hyperspy_stereo.series.remarks import Remarks

pytestmark = pytest.mark.filterwarnings("ignore::hyperspy_stereo.CalibrationWarning")


def test_a_flag_goes_from_a_step_through_files_into_the_result(network, tmp_path):
    log = WarningLog()
    warnings.warn(Doubt.FLIP_UNKNOWN.flag("Any\n words."), CalibrationWarning, stacklevel=1)
    log.recorded_in(hs.signals.Signal2D(np.zeros((2, 2))), "step").save(tmp_path / "s.hspy")
    signal = hs.load(tmp_path / "s.hspy")
    network.provenance = record_of(signal.metadata, {})
    for suffix in ("npz", "csv", "vtp"):
        assert doubts_of(load(network.save(tmp_path / f"lines.{suffix}"))) == {"flip_unknown"}
    withdraw_warnings(signal, "step", Doubt.FLIP_UNKNOWN)
    assert not doubts_of(signal) and not warnings_of(signal)


def test_a_series_keeps_the_flags_of_its_scans_until_it_settles_them(network):
    remarks = Remarks()
    with remarks.of("scans[1]"):
        for doubt in (Doubt.G_UNCHECKED, Doubt.ROTATION_UNCERTAIN):
            warnings.warn(doubt.flag(doubt.name), CalibrationWarning, stacklevel=1)
    remarks.withdraw(Doubt.ROTATION_UNCERTAIN)
    set_warnings(network, [text for text, _ in remarks.messages])
    assert doubts_of(network) == {"g_unchecked"}


def test_an_old_record_gets_its_flags_from_its_words(network):
    network.note(warnings=["scans[0]: The depths may be mirrored: by their contrast, ..."])
    assert doubts_of(network) == {"depths_mirrored"}


def test_a_warning_follows_its_lines_and_goes_with_them(network):
    set_warnings(network, [Doubt.LINES_REFUTED.flag("It refutes line 0, 2: false."), "line 2"])
    two = network.keep(network.line_index != 0)
    assert warnings_of(two) == ["It refutes line 1: false.", "line 2"]
    one = two.keep(two.line_index != 1)
    assert warnings_of(one) == ["line 2"] and not doubts_of(one)
