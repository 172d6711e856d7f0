"""A batch never confuses its jobs. A stand-in for the reconstruction keeps these tests fast."""

import csv
import os
import shutil
from pathlib import Path

import h5py
import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning, DislocationNetwork, load
from hyperspy_stereo.command import batch, workers
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.command.batch import read_job_table
from hyperspy_stereo.command.job import Job
from hyperspy_stereo.command.outputs import RESULT_FILES, Result, write_result
from hyperspy_stereo.files.companions import files_behind
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.markup import render
from hyperspy_stereo.simulation.files import write_mib

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
REPORT = str(render("report", "", "", ["a test"], {}, {}))


def counted_lines(job):
    """Return as many lines as the last file behind the scan says."""
    report_doubt("The step is unknown.", CalibrationWarning)
    n_lines = int(files_behind(job.scan)[-1].read_text())
    points = np.random.default_rng(0).uniform(0, 50, (2 * n_lines, 3))
    return Result(DislocationNetwork(points, np.repeat(np.arange(n_lines), 2)))


@pytest.fixture(autouse=True)
def fast_jobs(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(batch, "reconstruct", counted_lines)
    monkeypatch.setattr(DislocationNetwork, "report", lambda _, path: write_file(path, REPORT))


def write_scan(name, content):
    """Write a file with the same time as all others, as after copying."""
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(str(content))
    os.utime(name, (1.7e9, 1.7e9))


def run(*lines):
    Path("jobs.csv").write_text("\n".join(lines))
    main(["batch", "jobs.csv", "--out", "out"])
    with Path("out/summary.csv").open(encoding="utf-8-sig") as file:
        return list(csv.DictReader(file))


def test_names_that_begin_with_a_hash_are_jobs_and_comments_are_named(capsys):
    table = 'name,scan\n#1,a.mib\n# of Monday, mostly\n"#3 annealed",c.mib\n'
    Path("jobs.csv").write_text(table)
    assert [row["name"] for row in read_job_table(Path("jobs.csv"))] == ["#1", "#3 annealed"]
    write_scan("#2.mib", 1)
    Path("jobs.csv").write_text("# scan,alpha\nscan,alpha\n#2.mib,60\n#off.mib,60\n")
    assert read_job_table(Path("jobs.csv")) == [{"scan": "#2.mib", "alpha": "60"}]
    said = capsys.readouterr().err
    assert "# of Monday" in said and "#off.mib" in said


@pytest.mark.parametrize("notes", [('"thin', "thick"), ('"', '"')])
def test_a_stray_quotation_mark_hides_no_row(notes):
    Path("jobs.csv").write_text("scan,alpha,notes\na.mib,60,{}\nb.mib,60,{}\n".format(*notes))
    with pytest.raises(ValueError, match=r"hides the row 'b\.mib"):
        read_job_table(Path("jobs.csv"))


def test_a_row_does_not_get_the_result_of_a_deleted_one(capsys):
    write_scan("monday/a.dat", 1)
    write_scan("tuesday/a.dat", 4)
    assert [row["lines"] for row in run("scan", "monday/a.dat", "tuesday/a.dat")] == ["1", "4"]
    assert [row["lines"] for row in run("scan", "tuesday/a.dat")] == ["4"]
    assert "no row of the table: a_2." in capsys.readouterr().out


@pytest.mark.parametrize(
    ("named", "changed"), [("a.raw",) * 2, ("a.rpl", "a.raw"), ("a*", "a.rpl")]
)
def test_a_job_runs_again_when_a_file_behind_its_name_changes(named, changed, capsys):
    write_scan("a.raw", 1)
    write_scan("a.rpl", 1)
    run("scan", named)
    assert run("scan", named)[0]["lines"] == "1"
    assert "1 done before" in capsys.readouterr().out
    write_scan(changed, 4)
    assert run("scan", named)[0]["lines"] == "4"


def test_headers_and_parts_stand_behind_a_scan(tmp_path):
    def names(name):
        return {file.name for file in files_behind(tmp_path / name)}

    write_mib(tmp_path / "merlin.mib", np.ones((2, 3, 8, 8), int), (2, 3))
    assert names("merlin.mib") == {"merlin.mib", "merlin.hdr"}
    for name in ("b_data_000001.h5", "b.h5", "c.raw", "d_000.tvips", "d_001.tvips", "e.zspy/0.0"):
        write_scan(name, 1)
    with h5py.File("b_master.h5", "w") as master:
        master["entry/data/data_000001"] = h5py.ExternalLink("b_data_000001.h5", "data")
    assert names("b_master.h5") == {"b_master.h5", "b.h5", "b_data_000001.h5"}
    write_scan("scan.xml", '<root><raw_file filename="c.raw"/></root>')
    assert names("scan.xml") == {"scan.xml", "c.raw"}
    assert names("d_000.tvips") == {"d_000.tvips", "d_001.tvips"}
    assert names("e.zspy") == {"0.0"}


def test_results_are_kept_when_moved_but_not_by_another_version(tmp_path, monkeypatch, capsys):
    Path("here").mkdir()
    monkeypatch.chdir("here")
    write_scan("a.dat", 2)
    run("scan", "a.dat")
    monkeypatch.chdir(shutil.copytree(tmp_path / "here", tmp_path / "there"))
    run("scan", "a.dat")
    assert "1 done before" in capsys.readouterr().out
    monkeypatch.setattr(batch, "__version__", "99")
    run("scan", "a.dat")
    assert "0 done before" in capsys.readouterr().out


def test_a_folder_that_another_command_wrote_to_is_not_finished():
    write_scan("a.dat", 2)
    run("scan", "a.dat")
    write_result(Result(DislocationNetwork([[0, 0, 0], [9, 9, 9]], [0, 0])), Path("out/a"))
    run("scan", "a.dat")
    assert load("out/a/network.npz").n_lines == 2


@pytest.mark.parametrize(("alpha", "content"), [("sixty", 2), ("60", "damaged")])
def test_a_row_that_fails_leaves_no_result(alpha, content):
    write_scan("a.dat", 2)
    run("scan,alpha", "a.dat,60")
    assert all(Path("out/a", name).exists() for name in RESULT_FILES)
    Path("out/a/notes.txt").write_text("mine")
    write_scan("a.dat", content)
    (row,) = run("scan,alpha", f"a.dat,{alpha}")
    assert (row["status"], row["lines"]) == ("failed", "")
    assert [file.name for file in Path("out/a").iterdir()] == ["notes.txt"]
    assert row["warnings"] == ("The step is unknown." if alpha == "60" else "")


def test_each_row_has_the_folder_that_it_asks_for_if_all_systems_allow_it():
    write_scan("a.dat", 1)
    names = ["", "a", "A", "a_2", "aux", "../up", "#1"]
    rows = run("name,scan", *(f"{name},a.dat" for name in names))
    assert [row["name"] for row in rows] == ["a_3", "a", "A_4", "a_2", "job_aux", "up", "#1"]


def test_a_summary_that_is_out_of_date_is_an_error(monkeypatch, capsys):
    def refuse(*_):
        raise PermissionError

    write_scan("a.dat", 1)
    run("scan", "a.dat")
    monkeypatch.setattr(batch, "write_file", refuse)
    assert main(["batch", "jobs.csv", "--out", "out"]) == 2
    assert "out of date" in capsys.readouterr().err


def test_a_scheduler_file_that_is_not_there_is_no_address(monkeypatch):
    monkeypatch.setattr(workers, "SCHEDULER_FILE_SECONDS", 0)
    with (
        pytest.raises(FileNotFoundError, match=r"No scheduler wrote scheduler\.json"),
        workers.client_of("scheduler.json", None),
    ):
        pass


def test_a_result_outlives_its_archived_scan():
    write_scan("a.dat", 3)
    write_scan("b.dat", 2)
    run("scan", "a.dat")
    Path("a.dat").unlink()
    kept, added = run("scan", "a.dat", "b.dat")
    assert (kept["status"], kept["lines"], added["lines"]) == ("done", "3", "2")
    assert "could not be checked: a.dat is missing" in kept["warnings"]
    assert load("out/a/network.npz").n_lines == 3


def test_the_file_of_a_crystal_lies_beside_the_table_and_counts_by_its_content():
    write_scan("day/a.dat", 1)
    write_scan("day/alloy.cif", "iron")
    texts = {
        "scan": "a.dat",
        "crystal": "alloy.cif",
        "zone_axis": "011",
        "g": "200",
        "azimuth": "0",
    }
    job = Job.of_texts(texts, Path("day"))
    before = batch.signature_of(job, Path("out").absolute())
    write_scan("day/alloy.cif", "aluminium")
    assert job.crystal.is_file()
    assert batch.signature_of(job, Path("out").absolute()) != before


def test_indices_may_begin_with_a_minus_and_volts_are_refused_at_once(capsys):
    options = ["--crystal", "Ni", "--zone-axis", "-1,1,0", "--g", "-2,-2,0", "--azimuth", "-42"]
    assert main(["scan", "missing.mib", *options, "--beam-energy", "300000"]) == 2
    assert "keV" in capsys.readouterr().err
