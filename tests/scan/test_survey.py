"""The pass over a scan sums and bins exactly, in whichever type it counts."""

import numpy as np
import pytest

from hyperspy_stereo.scan.cleaning import frame_reader
from hyperspy_stereo.scan.cleaning.frame_reader import FrameReader
from hyperspy_stereo.scan.cleaning.survey import survey_scan


@pytest.mark.parametrize("ceiling", [9000, 60000], ids=["16 bits", "floats"])
def test_sums_beyond_16_bits_are_exact(ceiling, monkeypatch):
    counts = np.random.default_rng(0).integers(8000, 9000, (32, 40, 25, 30), np.uint16)
    monkeypatch.setattr(frame_reader, "BATCH_BYTES", 3 * counts[0, 0].nbytes)
    counts[1, 2] = 61000  # bright as a whole
    expected = counts.astype(float)
    counts[5, 6, 7, 8], expected[5, 6, 7, 8] = 65000, ceiling  # a spike

    survey = survey_scan(counts, counts[10], ceiling)
    np.testing.assert_array_equal(survey.sums.sum(axis=(0, 1)), expected.sum(axis=(0, 1)))
    for position in ((0, 0), (1, 2), (5, 6)):
        thumbnail = survey.reader.binned(expected[position])
        np.testing.assert_array_equal(survey.thumbnails[position], thumbnail)
    assert np.argwhere(survey.n_above).tolist() == [[1, 2], [5, 6]]


def test_the_last_bins_of_a_window_have_fewer_pixels():
    counts = np.random.default_rng(0).integers(100, size=(1, 2, 20, 24), dtype=np.uint16)
    reader = FrameReader(range(2, 19), range(3, 22), binning=3)
    expected = [reader.binned(pattern) for pattern in counts[0]]
    np.testing.assert_array_equal(reader.read(counts)[0], expected)
