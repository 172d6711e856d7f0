"""The main job on many-beam contrast: the dense foil of the demo, calibrated blind."""

import re
import warnings

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.command import demo
from hyperspy_stereo.datasets.demo_scan import load_demo_scan


@pytest.mark.slow
def test_the_truth_scores_in_full_and_a_wrong_depth_does_not():
    _, truth = load_demo_scan()
    points = np.concatenate(truth.lines)
    line_index = np.repeat(np.arange(len(truth.lines)), [len(line) for line in truth.lines])

    def score(points):
        return truth.score(DislocationNetwork(points, line_index, pixel_size=truth.step))

    assert score(points)[:2] == (1, 1)
    assert score(points + np.array([0, 0, 40])).offset == pytest.approx(40, abs=1)
    assert max(score(points * (1, 1, -1))[:2]) < 0.5


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_most_lines_are_found_at_their_depth_without_a_warning(seed):
    scan, truth = load_demo_scan(seed)
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        lines = scan.reconstruct(defocus_sign=1)
    score = truth.score(lines)
    assert score.found > 0.7
    assert score.right > 0.87
    assert score.depth_error < 6.5  # nm
    assert abs(score.offset) < 6.5
    assert scan.metadata.Stereo.scan_rotation == pytest.approx(truth.scan_rotation, abs=4)


@pytest.mark.long
def test_the_demo_compares_with_the_truth_and_warns_of_nothing(tmp_path, capsys):
    assert demo.main(["--out", str(tmp_path)]) == 0
    printed = capsys.readouterr()
    assert "3D recall" in printed.out
    assert printed.err == ""
    pictures = {"anaglyph", "comparison", "detection", "network", "overlay", "refocused"}
    assert {path.stem for path in tmp_path.glob("*.png")} == pictures


@pytest.fixture(scope="module")
def part():
    return load_demo_scan()[0].inav[30:78, 48:96].deepcopy()


@pytest.fixture(scope="module")
def report(part, tmp_path_factory):
    """The report of saved lines, from a scan with four hot pixels."""
    folder = tmp_path_factory.mktemp("report")
    scan = part.deepcopy()
    scan.data[:, :, 12:14, 20:22] = 65535
    path = scan.reconstruct(defocus_sign=1, min_length=30).save(folder / "lines.npz")
    return DislocationNetwork.load(path).report(folder / "report.html").read_text("utf-8")


@pytest.mark.slow
def test_the_methods_of_a_scan_say_how_its_lines_were_chosen(report):
    assert "Points with a confidence below" not in report
    assert "mean probability of at least 0.5 and a projected length of at least 30 nm" in report
    assert "halves of the electrons" in report


@pytest.mark.slow
def test_the_report_shows_what_was_cleaned_also_after_saving(report):
    assert "the mean pattern with the disc" in report
    assert re.search(r"<li>[^<]*not used: 4\.</li>", report)


@pytest.mark.slow
def test_the_panel_of_a_light_field_finds_the_lines_of_its_scan(part):
    scan = part.deepcopy()
    lines = scan.reconstruct(defocus_sign=1)
    assert lines.n_lines > 0
    panel = scan.virtual_stereo("light field").gui(display=False, augment=True)["ipywidgets"][
        "panel"
    ]
    panel.run()
    assert repr(panel) == "<ReconstructionPanel: align, detect, match, view done>"
    np.testing.assert_allclose(panel.network.points, lines.points, atol=1e-3)
    assert panel.controls["augment"].disabled and panel.controls["threshold"].disabled
    assert panel.steps.summary("detect").count("%") == 1
    assert "unconfirmed" not in panel.steps.summary("match")
