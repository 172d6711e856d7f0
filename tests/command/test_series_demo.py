"""The demos of a series, from their simulated scans or images to the report."""

import re
import shutil

import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo, load
from hyperspy_stereo.command import outputs
from hyperspy_stereo.command.__main__ import main as run_command
from hyperspy_stereo.command.demo import main
from hyperspy_stereo.datasets import example_series, write_example
from hyperspy_stereo.datasets.demo_images import load_demo_truth, load_field_truth
from hyperspy_stereo.simulation.scoring import TrueFoil
from tests.command.whole_jobs import fraction_with_true_vector, run_demo_once


@pytest.mark.parametrize("example", ["--series", "--images", "--field"])
def test_it_takes_no_files_of_the_user(example, capsys):
    assert main([example, "--scan", "mine.mib"]) == 2
    assert "hyperspy-stereo series" in capsys.readouterr().err


def test_a_measured_scan_of_the_same_name_is_not_replaced(tmp_path, capsys):
    Diffraction4DStereo(np.ones((2, 2, 4, 4))).save(tmp_path / "nickel_b.hspy")
    assert main(["--series", "--out", str(tmp_path)]) == 2
    assert "nickel_b.hspy exists" in capsys.readouterr().err
    assert [path.name for path in tmp_path.iterdir()] == ["nickel_b.hspy"]


def test_the_notes_of_a_user_are_not_replaced(tmp_path, capsys):
    (tmp_path / "notes.csv").write_text("file,g\n")
    assert main(["--images", "--out", str(tmp_path)]) == 2
    assert "notes.csv exists" in capsys.readouterr().err
    assert [path.read_text() for path in tmp_path.iterdir()] == ["file,g\n"]


def test_the_field_is_written_beside_other_notes_but_not_over_changed_ones(tmp_path, capsys):
    write_example("images", tmp_path)
    *_, notes = write_example("field", tmp_path)
    notes.write_text("file,g\n")
    assert main(["--field", "--out", str(tmp_path)]) == 2
    assert "notes.csv exists" in capsys.readouterr().err
    assert notes.read_text() == "file,g\n"


def check_demo(folder, printed, truth, min_found, min_signed_lines):
    """Check the files, the printed score and the signed vectors of a demo; return its network."""
    expected = {"comparison.png", *outputs.RESULT_FILES, *outputs.SERIES_FILES}
    assert {path.name for path in folder.iterdir()} > expected
    assert int(re.search(r"(\d+)% of all length", printed)[1]) >= 100 * min_found
    assert int(re.search(r"(\d+)% of the points", printed)[1]) >= 85

    network = load(folder / "network.npz")
    is_signed = np.isfinite(network.burgers[:, 0])
    assert len(set(network.line_index[is_signed])) >= min_signed_lines
    assert fraction_with_true_vector(network, network.burgers, truth) > 0.8
    for wrong in (-network.burgers, np.roll(network.burgers, 1, axis=1)):
        assert fraction_with_true_vector(network, wrong, truth) < 0.2
    return network


# Not marked slow: make test shall run the main job once.
def test_a_field_and_its_patterns_give_a_checked_network_with_vectors(tmp_path_factory):
    folder, printed = run_demo_once("field", tmp_path_factory)
    assert re.search("validation +passed", printed)
    assert re.search("contrast +not fitted", printed)
    assert (folder / outputs.PATTERNS_FIGURE).exists()
    check_demo(folder, printed, load_field_truth(), min_found=0.85, min_signed_lines=35)


@pytest.mark.long
def test_six_images_give_a_checked_network_with_vectors(tmp_path_factory):
    folder, printed = run_demo_once("images", tmp_path_factory)
    assert re.search("validation +passed", printed)
    truth = load_demo_truth()
    network = check_demo(folder, printed, truth, min_found=0.8, min_signed_lines=3)
    assert (network.contrast_table().burgers != "").sum() >= 4
    assert network.series.matches
    assert network.foil_thickness == pytest.approx(truth.thickness, rel=0.2)


def true_foil_of_the_series():
    """The truth of the first scan, with the vector of each of its lines."""
    _, truth = example_series()
    dislocations = truth.specimen.dislocations
    assert len(dislocations) == len(truth.lines)
    burgers = np.array([dislocation.burgers for dislocation in dislocations])
    frame = truth.pixel_size, truth.clean.shape[1:], truth.scan_rotation
    return TrueFoil(truth.lines, truth.thickness, *frame, np.ones(len(burgers), bool), burgers)


@pytest.mark.long
def test_three_scans_give_a_checked_network_with_vectors(tmp_path_factory):
    folder, printed = run_demo_once("series", tmp_path_factory)
    assert re.search("tilt check +passed", printed)
    check_demo(folder, printed, true_foil_of_the_series(), min_found=0.85, min_signed_lines=5)


@pytest.mark.long
@pytest.mark.parametrize("example", ["images", "series"])
def test_it_may_run_again_in_its_folder(example, tmp_path, tmp_path_factory, monkeypatch):
    folder, _ = run_demo_once(example, tmp_path_factory)
    shutil.copytree(folder, tmp_path, dirs_exist_ok=True)
    network = load(folder / "network.npz")
    monkeypatch.setattr("hyperspy_stereo.command.demo.reconstruct_jobs", lambda *_: network)

    def write_only_lines(result, staging, **_):
        result.network.save(staging / "network.npz")

    monkeypatch.setattr("hyperspy_stereo.command.demo.write_files", write_only_lines)
    assert main([f"--{example}", "--out", str(tmp_path)]) == 0
    results = {path.name for path in tmp_path.iterdir()} & set(outputs.KINDS)
    assert results == {"network.npz", "comparison.png"}


@pytest.fixture
def command_for_images(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_example("images")
    return "series --notes notes.csv --crystal Ni --alpha 10 --holder-axis 81"


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--g 2,0,0", "--g is a column of the table"),
        ("--alpha 12", "give --alpha once"),
        ("--roi 90,0,10,50", "left,top,right,bottom"),
        ("--collection-angle wide", "semi-angle of the bright-field detector"),
    ],
)
def test_options_that_do_not_suit_its_images_are_refused(
    command_for_images, options, message, capsys
):
    assert run_command(f"{command_for_images} {options}".split()) == 2
    assert message in capsys.readouterr().err
