"""Typed access to the metadata of a series."""

import pytest

from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.depthless import has_depths, lacks_depth
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import series_of


@pytest.fixture
def lines():
    return LineSet([[0, 0, 0], [30, 0, 40]], [0, 0])


def test_lines_of_no_series_have_the_defaults(lines):
    metadata = SeriesMetadata(lines)
    assert metadata.kind == "scans"
    assert metadata.courses is None
    assert has_depths(lines)
    assert not lacks_depth(lines).any()


def test_entries_follow_the_metadata(lines):
    metadata = SeriesMetadata(lines)
    lines.note(Series={"kind": "images", "min_probability": 0.7})
    assert (metadata.kind, metadata.min_probability) == ("images", 0.7)

    lines.metadata.Stereo.Series.min_probability = 0.9
    assert metadata.min_probability == 0.9


def test_lines_of_images_without_tilts_have_no_depths(lines):
    lines.note(Series={"depth_advice": "Tilt by 10°."})
    assert not has_depths(lines)
    assert lacks_depth(lines).all()


def test_a_step_that_needs_a_series_says_so(lines):
    with pytest.raises(ValueError, match="This step needs the lines of several scans or images"):
        series_of(lines)
