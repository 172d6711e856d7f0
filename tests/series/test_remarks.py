"""Series that run side by side keep their own warnings."""

import warnings
from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

import pytest

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.remarks import Remarks


def warn(text):
    report_doubt(text, CalibrationWarning)


def test_two_threads_keep_their_warnings_and_later_ones_are_shown():
    barrier = Barrier(2)

    def collect(name):
        remarks = Remarks()
        with remarks.of():
            barrier.wait()
            in_threads(warn, [f"{name}1", f"{name}2"])
            barrier.wait()
        return sorted(doubt.text for doubt in remarks.doubts)

    with pytest.warns(CalibrationWarning) as shown, ThreadPoolExecutor(2) as pool:
        assert list(pool.map(collect, "ab")) == [["a1", "a2"], ["b1", "b2"]]
        warn("later")
    assert [str(each.message) for each in shown] == ["later"]


def test_a_discarded_attempt_leaves_no_warning_but_those_of_other_libraries():
    outer = Remarks()
    with pytest.warns(RuntimeWarning), outer.of(), Remarks().of():
        warn("refuted")
        warnings.warn("foreign", RuntimeWarning, stacklevel=1)
    assert outer.doubts == []
