"""Steps of single scans: their warnings, what is remembered of them, and the clock of their bar."""

import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning, Diffraction4DStereo
from hyperspy_stereo.runtime import progress
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.series.remarks import Remarks
from hyperspy_stereo.series.scans import scan_steps


@pytest.mark.parametrize("n_threads", [1, 2])
def test_only_a_changed_scan_is_done_again_and_each_keeps_its_warning(n_threads, monkeypatch):
    monkeypatch.setattr(scan_steps, "thread_count", lambda: n_threads)
    scans, calls = [Diffraction4DStereo(np.full((4, 4, 4, 4), n)) for n in range(3)], []

    def measure(scan):
        calls.append(int(scan.data.max()))
        report_doubt(f"It has {scan.data.max()}.", CalibrationWarning)
        return scan.data.max()

    def run():
        remarks = Remarks()
        steps = [scan_steps.Step(*each, measure, ()) for each in zip(scans, "abc", strict=True)]
        results = scan_steps.run_side_by_side(steps, progress.Stages(["All"], False), remarks)
        return results, [doubt.text for doubt in remarks.doubts]

    run()
    scans[1].data[1, 2] = 7
    scans[2].axes_manager[0].scale = 2
    assert run() == ([0, 7, 2], ["a: It has 0.", "b: It has 7.", "c: It has 2."])
    assert sorted(calls[3:]) == [2, 7]
