"""Plain ``make demo`` runs both examples of the README."""

import re
import shutil
import subprocess
from pathlib import Path

import hyperspy.api as hs
import pytest
from PIL import Image

from hyperspy_stereo import DislocationNetwork, load
from hyperspy_stereo.command.readme_examples import FILE_KINDS, main
from tests.command.whole_jobs import run_demo_once

ROOT = Path(__file__).parents[1]


@pytest.mark.parametrize("name", FILE_KINDS)
def test_a_file_of_the_user_is_not_replaced(name, tmp_path, capsys):
    (tmp_path / name).write_text("mine")
    assert main(["--out", str(tmp_path)]) == 2
    assert f"{name} exists" in capsys.readouterr().err
    assert [path.read_text() for path in tmp_path.iterdir()] == ["mine"]


@pytest.mark.skipif(shutil.which("make") is None, reason="make is not installed")
@pytest.mark.parametrize(
    ("variables", "command"),
    [
        ([], "hyperspy_stereo.command.readme_examples --out demo"),
        (["FIELD=1"], "hyperspy_stereo.command.demo --out demo --field"),
        (["DEVICE=cpu"], 'hyperspy_stereo.command.demo --out demo --field --device "cpu"'),
        (["REFINE=1"], "hyperspy_stereo.command.demo --out demo --crystal Ni"),
    ],
)
def test_make_runs_both_examples_only_without_options(variables, command):
    dry_run = ["make", "--dry-run", "--no-print-directory", "demo", *variables]
    printed = subprocess.check_output(dry_run, cwd=ROOT, text=True)
    assert printed.strip().endswith(command)


@pytest.mark.slow
def test_a_log_gets_a_few_lines_that_name_two_pictures(
    tmp_path, tmp_path_factory, monkeypatch, capsys
):
    # The demo of the field has made this network and its report already.
    earlier, _ = run_demo_once("field", tmp_path_factory)

    def load_network(folder, crystal, **angles):
        assert (folder / "notes.csv").exists()
        assert (crystal, angles) == ("Ni", {"holder_axis": 123, "pattern_rotation": 25})
        return load(earlier / "network.npz")

    def copy_report(_, path):
        shutil.copy(earlier / "report.html", path)

    monkeypatch.setattr("hyperspy_stereo.reconstruct_series", load_network)
    monkeypatch.setattr(DislocationNetwork, "report", copy_report)
    monkeypatch.setattr(hs.preferences.General, "show_progressbar", True)
    capsys.readouterr()
    assert main(["--out", str(tmp_path)]) == 0

    printed = capsys.readouterr()
    assert printed.err == ""
    assert "\r" not in printed.out
    assert len(printed.out.splitlines()) <= 8
    assert hs.preferences.General.show_progressbar
    of_scan, of_field = map(int, re.findall(r"3D recall (\d+)%", printed.out))
    assert of_scan > 70
    assert of_field >= 85
    assert {path.name for path in tmp_path.glob("*.png")} == {"scan.png", "micrographs.png"}
    for name, kind in FILE_KINDS.items():
        assert str(tmp_path / name) in printed.out
        assert kind.is_in(tmp_path / name)  # so that the next run replaces it
    for picture in tmp_path.glob("*.png"):
        with Image.open(picture) as image:
            assert image.width > 1000
