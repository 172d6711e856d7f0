"""A doubt is known by its code, whatever the words of its warning."""

import warnings

import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning, load
from hyperspy_stereo.runtime.doubt_records import (
    doubt_codes_of,
    records_doubts,
    set_doubts,
    warnings_of,
    withdraw_doubts,
)
from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, report_doubt, watch_doubts
from hyperspy_stereo.runtime.provenance import record_of
from hyperspy_stereo.series.remarks import Remarks

pytestmark = pytest.mark.filterwarnings("ignore::hyperspy_stereo.CalibrationWarning")


def make_image(title):
    return hs.signals.Signal2D(np.zeros((2, 2)), metadata={"General": {"title": title}})


@records_doubts("step")
def doubted(image):
    report_doubt("Any\n words.", CalibrationWarning, DoubtCode.FLIP_UNKNOWN)
    report_doubt("Any words.", CalibrationWarning, DoubtCode.FLIP_UNKNOWN)
    return image


def test_a_loop_warns_once_of_each_image_by_name_and_at_the_users_line():
    with warnings.catch_warnings(record=True) as shown:
        warnings.simplefilter("default")
        for title in "ab":
            doubted(make_image(title))
    assert [str(each.message) for each in shown] == ["Any words. [a]", "Any words. [b]"]
    assert {each.filename for each in shown} == {__file__}


def test_a_hidden_warning_is_recorded_all_the_same():
    assert warnings_of(doubted(make_image("foil"))) == ["Any words."]


def test_a_step_that_fails_still_warns():
    with pytest.warns(CalibrationWarning), pytest.raises(ZeroDivisionError), watch_doubts():
        doubted(make_image("foil"))
        divmod(1, 0)


def test_a_code_goes_from_a_step_through_files_into_the_result(network, tmp_path):
    with pytest.warns(CalibrationWarning, match="^Any words"):
        doubted(make_image("foil")).save(tmp_path / "s.hspy")
    signal = hs.load(tmp_path / "s.hspy")
    network.provenance = record_of(signal.metadata, {})
    for suffix in ("npz", "csv", "vtp"):
        assert doubt_codes_of(load(network.save(tmp_path / f"lines.{suffix}"))) == {"flip_unknown"}
    withdraw_doubts(signal, "step", DoubtCode.FLIP_UNKNOWN)
    assert not doubt_codes_of(signal) and not warnings_of(signal)


def test_a_series_keeps_the_codes_of_its_scans_until_it_settles_them(network):
    remarks = Remarks()
    with remarks.of("scans[1]"):
        for doubt in (DoubtCode.G_UNCHECKED, DoubtCode.ROTATION_UNCERTAIN):
            report_doubt(doubt.name, CalibrationWarning, doubt)
    remarks.withdraw(DoubtCode.ROTATION_UNCERTAIN)
    set_doubts(network, remarks.doubts)
    assert doubt_codes_of(network) == {"g_unchecked"}


def test_an_old_record_gets_its_codes_from_its_words(network):
    network.note(warnings=["scans[0]: The depths may be mirrored: by their contrast, ..."])
    assert doubt_codes_of(network) == {"depths_mirrored"}


def test_a_warning_follows_its_lines_and_goes_with_them(network):
    refuted = Doubt("It refutes line 0, 2: false.", code=DoubtCode.LINES_REFUTED)
    set_doubts(network, [refuted, Doubt("line 2")])
    two = network.keep(network.line_index != 0)
    assert warnings_of(two) == ["It refutes line 1: false.", "line 2"]
    one = two.keep(two.line_index != 1)
    assert warnings_of(one) == ["line 2"] and not doubt_codes_of(one)
