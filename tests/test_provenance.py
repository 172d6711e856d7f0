"""Results know where they come from, and say so in a report."""

import copy
import pickle
import re
import warnings
from pathlib import Path

import numpy as np
import pytest
from tifffile import imwrite

import hyperspy_stereo
from hyperspy_stereo import DislocationNetwork, ParticleCloud, StereoPair, load
from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.plotting.report.methods import methods_of
from hyperspy_stereo.runtime.summaries import format_with_error


@pytest.fixture(scope="module")
def lines(tmp_path_factory):
    folder = tmp_path_factory.mktemp("images")
    for name, image in zip(("a<1>.tif", "b.tif"), stereo_pair().data, strict=True):
        imwrite(folder / name, image)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        pair = StereoPair.from_images(
            load(folder / "a<1>.tif"), load(folder / "b.tif"), 6, pixel_size=2
        )
        return pair.detect_dislocations().reconstruct(min_confidence=0.6)


@pytest.mark.parametrize("suffix", [".npz", ".vtp", ".csv"])
def test_the_record_survives_changes_and_saving(lines, suffix, tmp_path):
    changed = lines.keep(lines.line_index > 0).rescale(2.0, units="nm")
    changed.metadata.set_item("Sample.name", "foil 7, =as received")
    metadata = load(changed.save(tmp_path / f"lines{suffix}")).metadata
    stereo = metadata.Stereo
    assert stereo.sources == ["a<1>.tif", "b.tif"] and stereo.version == hyperspy_stereo.__version__
    assert stereo.Reconstruction.min_confidence == 0.6
    assert stereo.Detection.weights.name == "detector-lines-4"
    assert any("without its unit" in message for message in stereo.warnings)  # though it was hidden
    assert [edit[:4] for edit in stereo.edits] == ["keep", "resc"]
    assert metadata.Sample.name == "foil 7, =as received"
    assert not lines.metadata.has_item("Stereo.edits")


def test_warnings_of_later_changes_join_the_record(lines):
    other = copy.copy(lines)
    with pytest.warns(UserWarning, match="leaves all coordinates"):
        other.pixel_size = 3.0
    assert "leaves all coordinates" in other.metadata.Stereo.warnings[-1]

    views = np.random.default_rng(0).normal(100, 3, (2, 96, 96))
    views[0, :, 19:22] -= 40
    views[1, :, 21:24] -= 40
    editor = StereoPair.from_images(*views, 6, "tiltless").detect_dislocations().edit()
    with pytest.warns(UserWarning, match="do not both show"):
        drawn = editor.draw((60, 15), (80, 80)).lines
    assert "do not both show" in drawn.metadata.Stereo.warnings[-1]
    assert "do not both show" not in str(editor.undo().lines.metadata.Stereo.warnings)


def test_copies_have_a_record_of_their_own(lines):
    for other in (copy.copy(lines), pickle.loads(pickle.dumps(lines))):
        other.metadata.Stereo.version = "other"
        assert lines.metadata.Stereo.version != "other"


def test_clouds_have_a_record_and_a_report(tmp_path):
    y, x = np.mgrid[:96, :96]
    images = [200 - 90 * (np.hypot(x % 32 - 16 - shift, y % 32 - 16) < 4) for shift in (-1, 1)]
    pair = StereoPair.from_images(*np.random.default_rng(0).poisson(images), 8)
    cloud = load(pair.detect_particles(8).reconstruct().save(tmp_path / "cloud.csv"))
    assert cloud.metadata.Stereo.Detection.method == "matched"
    assert "matched filters" in cloud.report(tmp_path / "report.html").read_text("utf-8")


@pytest.mark.slow
def test_the_report_is_one_page_with_the_actual_settings(lines, tmp_path):
    page = lines.report(tmp_path / "report.html").read_text("utf-8")
    for part in (
        "a&lt;1&gt;.tif",
        "confidence below 0.6",
        "spanning 6°",
        "without its unit",
        "cite",
    ):
        assert part in page
    assert [address[:5] for address in re.findall('(?:src|href)="(.*?)"', page)] == ["data:"] * 3
    for empty in (DislocationNetwork(np.zeros((0, 3)), []), ParticleCloud(np.zeros((0, 3)))):
        assert "Nothing was found" in empty.report(tmp_path / "empty.html").read_text("utf-8")


def test_texts_are_short_and_read_as_in_a_paper(lines):
    assert len(repr(lines.fit)) < 100
    assert format_with_error(1.04e14, 6.2e13, "m^-2") == "(1.0 ± 0.6) × 10¹⁴ m⁻²"
    assert format_with_error(2.345e21, 2e19, "m^-3") == "(2.35 ± 0.02) × 10²¹ m⁻³"


@pytest.mark.parametrize(("version", "is_mentioned"), [("0.4.0.dev0", True), ("0.4.0", False)])
def test_a_report_names_a_development_version(version, is_mentioned):
    lines = hyperspy_stereo.DislocationNetwork([[0, 0, 0], [9, 9, 9]], [0, 0])
    lines.note(version=version)
    assert ("development version" in methods_of(lines, "Dislocations")[0]) == is_mentioned


def test_the_citation_has_the_version_of_the_package():
    citation = Path(__file__).parents[1].joinpath("CITATION.cff").read_text("utf-8")
    assert f"\nversion: {hyperspy_stereo.__version__}\n" in citation
