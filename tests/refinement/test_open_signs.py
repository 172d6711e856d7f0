"""A scan whose flip nobody knows gives ±b and |g·b|, which are right for either flip."""

import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo, load
from hyperspy_stereo.datasets.demo_scan import ORIENTATION, load_demo_scan
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.plotting.report.methods import methods_of
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

pytestmark = pytest.mark.slow


def crop_without_flip() -> Diffraction4DStereo:
    whole, foil = load_demo_scan()
    scan = whole.inav[16:68, 60:112]
    scan.calibrate_disc().calibrate_rotation(rotation=foil.scan_rotation, scan_flip=False)
    scan.metadata.Stereo.scan_flip_source = "assumed"
    return scan


@pytest.fixture(scope="module")
def signed():
    scan = crop_without_flip()
    scan.metadata.Stereo.scan_flip_source = "given"
    return scan.refine(scan.reconstruct(), ORIENTATION)


@pytest.fixture(scope="module")
def unsigned():
    scan = crop_without_flip()
    with pytest.warns(CalibrationWarning, match="b and g·b get no sign"):
        return scan.refine(scan.reconstruct(), ORIENTATION)


def test_only_the_signs_are_withheld(signed, unsigned):
    assert np.isfinite(signed.burgers).any() and np.isnan(unsigned.burgers).all()
    np.testing.assert_array_equal(vectors_up_to_sign(unsigned), signed.burgers)
    with_signs, table = signed.line_table(), unsigned.line_table()
    assert "abs_g_dot_b" not in with_signs and table.g_dot_b.isna().all()
    np.testing.assert_array_equal(table.abs_g_dot_b, with_signs.g_dot_b.abs())
    np.testing.assert_array_equal(table.character, with_signs.character)
    np.testing.assert_array_equal(table.burgers.str.startswith("±"), with_signs.burgers != "")
    candidates = ", ".join(filter(None, table.candidates)).split(", ")
    assert all(each.startswith("±") for each in candidates)
    assert "up to their sign" in methods_of(unsigned, "Dislocations")[0]


@pytest.mark.parametrize("suffix", [".npz", ".csv", ".vtp"])
def test_a_file_keeps_the_signs_open(unsigned, tmp_path, suffix):
    reopened = load(unsigned.save(tmp_path / f"lines{suffix}"))
    assert np.isnan(reopened.burgers).all()
    assert reopened.line_table().burgers.tolist() == unsigned.line_table().burgers.tolist()


@pytest.mark.filterwarnings("ignore::hyperspy_stereo.runtime.warning_classes.RecordedWarning")
def test_a_file_for_paradis_has_all_lines_with_one_assumed_sign(signed, unsigned, tmp_path):
    with pytest.warns(CalibrationWarning, match="reversed together"):
        text = unsigned.save(tmp_path / "unsigned.data").read_text(encoding="utf-8")
    expected = signed.save(tmp_path / "signed.data").read_text(encoding="utf-8")
    assert text.partition("nodalData")[2] == expected.partition("nodalData")[2]
    assert "Signs of b are not known" in text


@pytest.mark.long
def test_refining_again_gives_the_signs_once_the_flip_is_known(unsigned):
    scan = crop_without_flip()
    again = scan.refine(unsigned, ORIENTATION)
    assert again.line_table().equals(unsigned.line_table())
    scan.calibrate_rotation(rotation=scan.metadata.Stereo.scan_rotation, scan_flip=False)
    known = scan.refine(unsigned, ORIENTATION)
    assert np.isfinite(known.burgers).any() and known.line_table().g_dot_b.notna().any()
    assert not known.line_table().burgers.str.startswith("±").any()
