"""The demos of a series, from their simulated scans or images to the report."""

import re

import numpy as np
import pytest
from scipy.spatial import KDTree

from hyperspy_stereo import Diffraction4DStereo, load
from hyperspy_stereo.command import outputs
from hyperspy_stereo.command.__main__ import main as run_command
from hyperspy_stereo.datasets import write_example
from hyperspy_stereo.datasets.demo_images import load_demo_truth
from hyperspy_stereo.demo import main


@pytest.mark.parametrize("example", ["--series", "--images"])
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


def fraction_with_true_vector(network, burgers, truth):
    """Of the points with a signed vector, those that have the vector of the nearest true line."""
    true_vectors = np.repeat(truth.burgers, list(map(len, truth.lines)), axis=0)
    true_tangents = np.vstack(
        [np.gradient(line, axis=0) if len(line) > 1 else 0 * line for line in truth.lines]
    )
    tangents = np.vstack([np.gradient(line, axis=0) for line in network.lines])
    points = truth.step * network.points_in_scan - (0, 0, truth.score(network).offset)
    _, nearest = KDTree(np.vstack(truth.lines)).query(points)
    sense = np.sign(np.vecdot(tangents, true_tangents[nearest]))
    errors = burgers @ network.crystal_frame.cell - sense[:, None] * true_vectors[nearest]
    is_true = np.linalg.norm(errors, axis=1) < 0.05  # nm; the next vector differs by 0.25
    return is_true[np.isfinite(burgers[:, 0])].mean()


# Not marked slow: make test shall run the main job once.
def test_six_images_give_a_checked_network_with_vectors(tmp_path, capsys):
    write_example("images", tmp_path)  # as an earlier run leaves them
    assert main(["--images", "--out", str(tmp_path)]) == 0
    printed = capsys.readouterr().out
    assert re.search("prediction +passed", printed)
    assert int(re.search(r"(\d+)% of all length", printed)[1]) >= 80
    assert int(re.search(r"(\d+)% of the points", printed)[1]) >= 85
    network = load(tmp_path / "network.npz")
    truth = load_demo_truth()
    assert (network.line_table().burgers != "").sum() >= 4
    assert fraction_with_true_vector(network, network.burgers, truth) > 0.8
    for wrong in (-network.burgers, np.roll(network.burgers, 1, axis=1)):
        assert fraction_with_true_vector(network, wrong, truth) < 0.2
    expected = {"notes.csv", "comparison.png", *outputs.RESULT_FILES, *outputs.SERIES_FILES}
    assert {path.name for path in tmp_path.iterdir()} > expected


@pytest.mark.slow
def test_it_finds_the_network_and_may_run_again(tmp_path, capsys, monkeypatch):
    arguments = ["--series", "--out", str(tmp_path)]
    assert main(arguments) == 0
    printed = capsys.readouterr().out
    assert re.search("tilt check +passed", printed)
    assert int(re.search(r"(\d+)% of all length", printed)[1]) >= 85

    network = load(tmp_path / "network.npz")
    monkeypatch.setattr("hyperspy_stereo.demo.reconstruct_jobs", lambda jobs: network)
    assert main(arguments) == 0
    expected = {"nickel_c.hspy", "comparison.png", *outputs.RESULT_FILES, *outputs.SERIES_FILES}
    assert {path.name for path in tmp_path.iterdir()} > expected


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


@pytest.mark.slow
@pytest.mark.usefixtures("reports_without_figures")
def test_its_images_take_a_measured_thickness(command_for_images):
    truth = load_demo_truth()
    assert run_command(f"{command_for_images} --thickness {truth.thickness}".split()) == 0
    network = load("results/network.npz")
    assert network.foil_thickness == pytest.approx(truth.thickness)
    assert truth.score(network).found > 0.8
