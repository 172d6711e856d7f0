"""The commands leave inputs and other files alone, and say so before they begin."""

from pathlib import Path

import numpy as np
import pytest
from matplotlib.figure import Figure
from PIL import Image

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.command import __main__ as command
from hyperspy_stereo.command import batch, demo
from hyperspy_stereo.command.outputs import Result, save_figure


@pytest.fixture(autouse=True)
def jobs(tmp_path, monkeypatch, reports_without_figures):
    """The jobs that were begun."""
    begun = []

    def reconstruct(job):
        begun.append(job)
        return Result(DislocationNetwork([[0, 0, 0], [9, 9, 9]], [0, 0]))

    for module in (command, batch, demo):
        monkeypatch.setattr(module, "reconstruct", reconstruct)
    monkeypatch.chdir(tmp_path)
    Path("grain").mkdir()
    np.save("scan.npy", np.ones((2, 2, 4, 4)))
    return begun


@pytest.mark.parametrize("name", ["scan", "demo"])
@pytest.mark.parametrize("file", ["calibration.json", "job.json", "network.npz", "match.png"])
def test_a_folder_with_other_files_is_refused_first(name, file, jobs, capsys):
    Path("grain", file).write_text("mine")
    assert command.main([name, "--scan", "scan.npy", "--out", "grain"]) == 2
    assert file in capsys.readouterr().err
    assert [path.read_text() for path in Path("grain").iterdir()] == ["mine"]
    assert not jobs


@pytest.mark.parametrize("out", ["scan.npy", "scan.npy/results"])
def test_a_file_is_no_folder(out, jobs):
    assert command.main(["scan", "scan.npy", "--out", out]) == 2
    assert not jobs


def test_a_job_replaces_its_earlier_results_unless_it_reads_one(jobs, capsys):
    for _ in range(2):
        assert command.main(["scan", "scan.npy"]) == 0
    assert command.main(["scan", "results/network.npz"]) == 2
    assert "is an input" in capsys.readouterr().err
    assert len(jobs) == 2


@pytest.mark.parametrize("alpha", ["60", "sixty"])
def test_a_failing_row_removes_neither_its_input_nor_other_files(alpha, jobs):
    np.savez("grain/network.npz", counts=np.ones((2, 2, 4, 4)))
    Path("grain/calibration.json").write_text("of the microscope")
    Path("jobs.csv").write_text(f"name,scan,alpha\ngrain,grain/network.npz,{alpha}\nb,scan.npy,60")
    assert command.main(["batch", "jobs.csv", "--out", "."]) == 1
    assert {path.name for path in Path("grain").iterdir()} == {"network.npz", "calibration.json"}
    assert len(jobs) == 1


@pytest.mark.parametrize("table", ["summary.csv", "jobs.csv"])
def test_the_summary_replaces_no_other_table(table, jobs):
    for name in ("summary.csv", "jobs.csv"):
        Path(name).write_text("scan\nscan.npy\n")
    assert command.main(["batch", table, "--out", "."]) == 2
    assert Path("summary.csv").read_text() == "scan\nscan.npy\n"
    assert not jobs


def draw_own_figure(path, program):
    if program == "Matplotlib":
        Figure().savefig(path)
    else:
        Image.new("RGB", (8, 8), "red").save(path)
    return Path(path).read_bytes()


@pytest.mark.parametrize("program", ["Matplotlib", "a painter"])
@pytest.mark.parametrize("has_receipt", [False, True])
def test_a_figure_of_the_user_is_neither_replaced_nor_deleted(program, has_receipt, jobs):
    if has_receipt:
        Path("grain/job.json").write_text('{"job": 0, "summary": {"median_sigma": 0}}')
    figure = draw_own_figure("grain/overlay.png", program)
    assert command.main(["scan", "scan.npy", "--out", "grain"]) == 2
    assert Path("grain/overlay.png").read_bytes() == figure
    assert not jobs


def test_figures_of_a_job_are_known_by_their_mark_or_else_by_their_company():
    assert command.main(["scan", "scan.npy"]) == 0
    draw_own_figure("results/match.png", "Matplotlib")  # as a version before 0.8 has left it
    assert command.main(["scan", "scan.npy"]) == 0
    assert not Path("results/match.png").exists()

    save_figure(Figure(), Path("results/overlay.png"))
    draw_own_figure("results/match.png", "Matplotlib")
    assert command.main(["scan", "scan.npy"]) == 2
