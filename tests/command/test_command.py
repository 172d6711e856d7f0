"""The command: single jobs, tables as spreadsheets save them, and batches that go on."""

import csv
import json
import os
import shutil
import sys

import numpy as np
import pandas as pd
import pytest
from tifffile import imwrite

from hyperspy_stereo import Diffraction4DStereo, DislocationNetwork, load
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.command.batch import read_job_table
from hyperspy_stereo.command.job import Job
from hyperspy_stereo.command.outputs import save_figure
from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.plotting.style import new_figure
from hyperspy_stereo.simulation.files import write_mib

TABLE = """name,left,right,angle,pixel,align
one,a.tif,b.tif,6,2,no
broken,a.tif,broken.tif,6,2,no
typo,a.tif,b.tif,six,2,no
two,a.tif,b.tif,3,2,no
"""


@pytest.fixture(scope="module")
def counts():
    return load_demo_scan()[0].data[50:90, 40:80]


@pytest.fixture
def folder(tmp_path):
    for name, image in zip("ab", stereo_pair().data, strict=True):
        imwrite(tmp_path / f"{name}.tif", image[:128, :128])
    (tmp_path / "broken.tif").write_bytes((tmp_path / "b.tif").read_bytes()[:300])
    (tmp_path / "jobs.csv").write_text(TABLE)
    return tmp_path


def batch(folder, *options, out="out"):
    status = main(["batch", str(folder / "jobs.csv"), "--out", str(folder / out), *options])
    with (folder / out / "summary.csv").open(encoding="utf-8-sig") as file:
        return status, {row["name"]: row for row in csv.DictReader(file)}


@pytest.mark.slow
@pytest.mark.usefixtures("reports_without_figures")
def test_a_batch_goes_on_after_failures_and_does_only_what_is_missing(folder, capsys):
    status, rows = batch(folder)
    assert status == 1
    assert [row["status"] for row in rows.values()] == ["done", "failed", "failed", "done"]
    assert "broken.tif" in rows["broken"]["error"] and "'six'" in rows["typo"]["error"]
    assert load(folder / "out/one/network.vtp").n_lines == int(rows["one"]["lines"]) > 0
    written = (folder / "out/one/report.html").stat().st_mtime_ns

    shutil.copy(folder / "b.tif", folder / "broken.tif")
    (folder / "jobs.csv").write_text(TABLE.replace("typo,a.tif,b.tif,six,2,no\n", ""))
    status, again = batch(folder)
    assert status == 0 and again["one"] == rows["one"]
    assert "2 done before, 1 to run" in capsys.readouterr().out
    assert (folder / "out/one/report.html").stat().st_mtime_ns == written


@pytest.mark.slow
@pytest.mark.skipif(
    sys.platform == "win32" and "WINEPREFIX" in os.environ,
    reason="dask.distributed waits for the coarse clock of Windows, which Wine does not have",
)
@pytest.mark.usefixtures("reports_without_figures")
def test_a_cluster_gives_the_same_results(folder):
    from distributed import Client

    _, here = batch(folder)
    with Client(
        processes=False, n_workers=2, threads_per_worker=1, dashboard_address=None
    ) as client:
        status, there = batch(folder, "--scheduler", client.scheduler.address, out="cluster")
    assert status == 1 and there == here


@pytest.mark.parametrize(
    ("text", "encoding"),
    [
        ("left,right,angle,pixel\nµ a.tif,b.tif,8.5,1.25\n", "utf-8"),
        ("sep=;\r\nLeft;RIGHT; Angle ;pixel;;\r\nµ a.tif;b.tif;8,5;1,25;;\r\n;;;;;\r\n", "cp1252"),
        ("left\tright\tangle\tpixel\rµ a.tif\tb.tif\t8.5\t1.25", "utf-16"),
        ('\n"pixel","left","right","angle"\n"1,25", "µ a.tif","b.tif","8.5°"\n\n', "utf-8-sig"),
    ],
)
def test_tables_are_read_as_spreadsheets_save_them(text, encoding, tmp_path):
    (tmp_path / "jobs.csv").write_bytes(text.encode(encoding))
    (record,) = read_job_table(tmp_path / "jobs.csv")
    expected = Job(tmp_path / "µ a.tif", tmp_path / "b.tif", 8.5, pixel=1.25)
    assert Job.of_texts(record, tmp_path) == expected


@pytest.mark.slow
def test_a_pair_names_its_sources(folder, monkeypatch):
    monkeypatch.chdir(folder)
    assert main(["pair", "a.tif", "b.tif", "--angle", "6", "--geometry", "tiltless"]) == 0
    assert load("results/network.npz").metadata.Stereo.sources == ["a.tif", "b.tif"]


@pytest.mark.slow
@pytest.mark.usefixtures("reports_without_figures")
def test_a_scan_follows_the_sign_of_its_defocus(folder, counts, monkeypatch):
    monkeypatch.chdir(folder)
    write_mib(folder / "scan.mib", counts, scan=counts.shape[:2])
    depths = []
    for sign in ("1", "-1"):
        assert (
            main(["scan", "scan.mib", "--alpha", "60", "--pixel", "3", "--defocus-sign", sign]) == 0
        )
        depths.append(np.median(load("results/network.vtp").points[:, 2]))
    assert depths[0] > 0 > depths[1]


@pytest.mark.slow
@pytest.mark.usefixtures("reports_without_figures")
def test_a_scan_gives_what_python_gives_and_its_image_and_calibration(counts, tmp_path):
    np.savez(tmp_path / "scan.npz", counts=counts)
    options = ["--alpha", "60", "--defocus-sign", "1", "--pixel", "3", "--device", "cpu"]
    assert main(["scan", str(tmp_path / "scan.npz"), *options, "--out", str(tmp_path)]) == 0

    scan = Diffraction4DStereo(counts)
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = 3.0, "nm"
    lines = scan.reconstruct(60, 1)
    np.testing.assert_allclose(load(tmp_path / "network.npz").points, lines.points, atol=1e-3)
    image = load(tmp_path / "refocused.hspy", lazy=False)
    np.testing.assert_allclose(image.data, scan.refocus().data, rtol=1e-5)
    assert (tmp_path / "refocused.png").is_file() and (tmp_path / "overlay.png").is_file()
    saved = DislocationNetwork.load(tmp_path / "network.npz")
    assert pd.read_csv(tmp_path / "lines.csv").length.sum() == pytest.approx(saved.total_length)
    calibration = json.loads((tmp_path / "calibration.json").read_text())
    found = scan.metadata.Stereo
    assert calibration["scan_rotation_deg"] == pytest.approx(found.scan_rotation)
    assert calibration["defocus"] == pytest.approx(found.defocus)
    assert f"{found.scan_rotation:.1f}° ± " in (tmp_path / "report.html").read_text("utf-8")


@pytest.mark.long
@pytest.mark.parametrize("more", [[], ["--flip", "yes"]])
def test_a_foil_without_lines_is_a_result(counts, tmp_path, capsys, more):
    mean = np.broadcast_to(counts.mean(axis=(0, 1)), (32, 32, *counts.shape[2:]))
    np.save(tmp_path / "scan.npy", np.random.default_rng(0).poisson(mean).astype(np.uint8))
    save_figure(new_figure(1, 1).add_subplot().figure, tmp_path / "refocused.png")  # stale
    options = ["--alpha", "60", "--defocus-sign", "1", "--out", str(tmp_path), *more]
    assert main(["scan", str(tmp_path / "scan.npy"), *options]) == 0
    assert " 0 lines" in capsys.readouterr().out
    assert json.loads((tmp_path / "calibration.json").read_text())["scan_rotation_deg"] is None
    assert not (tmp_path / "refocused.png").exists()
    assert "scan rotation 0.0°" not in (tmp_path / "report.html").read_text("utf-8")


@pytest.mark.slow
@pytest.mark.usefixtures("reports_without_figures")
def test_the_cleaning_can_be_switched_off(counts, tmp_path):
    np.save(tmp_path / "scan.npy", counts + np.uint16(50))
    options = ["--alpha", "60", "--defocus-sign", "1", "--clean", "no", "--out", str(tmp_path)]
    assert main(["scan", str(tmp_path / "scan.npy"), *options]) == 0
    page = (tmp_path / "report.html").read_text("utf-8")
    assert "cleaning is switched off" in page and "dark level of" not in page


@pytest.mark.slow
def test_a_measured_scan_without_a_band_is_refocused_and_calibrated(shared_data, tmp_path, capsys):
    scan = shared_data / "real_scan" / "scan.npz"
    options = ["--alpha", "1.03", "--pixel", "3.125", "--defocus-sign", "1", "--out", str(tmp_path)]
    assert main(["scan", str(scan), *options]) == 0
    printed = capsys.readouterr()
    assert " 0 lines" in printed.out and "No Kikuchi band" in printed.err
    reference = json.loads(scan.with_name("reference.json").read_text())
    calibration = json.loads((tmp_path / "calibration.json").read_text())
    assert calibration["kikuchi_azimuth_deg"] is None
    assert calibration["scan_rotation_deg"] == pytest.approx(reference["rotation_deg"], abs=3)
    assert calibration["defocus"] == pytest.approx(reference["defocus_nm"], rel=0.1)
    assert load(tmp_path / "refocused.hspy").data.shape == (127, 127)


@pytest.mark.slow
@pytest.mark.usefixtures("reports_without_figures")
def test_one_pixel_for_two_steps_of_the_file_is_refused(counts, tmp_path, capsys):
    scan = Diffraction4DStereo(counts[:32, :24])
    for axis, step in zip(scan.axes_manager.navigation_axes, (30, 60), strict=True):
        axis.scale, axis.units = step, "Å"
    scan.save(tmp_path / "scan.hspy")
    options = ["--alpha", "60", "--rotation", "-18", "--pixel", "3", "--out", str(tmp_path)]
    assert main(["scan", str(tmp_path / "scan.hspy"), *options]) == 2
    assert "steps of 3 nm in x and 6 nm in y" in capsys.readouterr().err


def test_an_unknown_device_is_refused(folder, capsys):
    files = [str(folder / "a.tif"), str(folder / "b.tif")]
    assert main(["pair", *files, "--angle", "6", "--align", "no", "--device", "abacus"]) == 2
    assert "'abacus', which torch cannot use" in capsys.readouterr().err


def test_bad_input_is_explained_without_a_traceback(folder, capsys):
    assert main(["pair", str(folder / "a.tif"), str(folder / "b.tif")]) == 2
    assert main(["batch", str(folder / "a.tif")]) == 2
    said = capsys.readouterr().err
    assert "angle (in degrees)" in said and "names of the columns" in said
