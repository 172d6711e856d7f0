"""Every command in the README and the pages runs, in order, on small files and with small numbers.

That takes minutes, so `make notebook-tests` runs this file, and `make test` does not.
"""

import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from distributed import Client
from tifffile import imwrite

from hyperspy_stereo import load
from hyperspy_stereo.command.__main__ import main as run_command
from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.simulation.files import write_dm4, write_mib

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
SMALLER = {"--count": "2", "--workers": "1"}
pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


def blocks(page: Path, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", page.read_text("utf-8"), re.DOTALL | re.M)


def commands(page: Path) -> list[list[str]]:
    lines = "".join(blocks(page, "bash")).splitlines()
    return [words for line in lines if (words := shlex.split(line, comments=True))]


def smaller(words: list[str]) -> list[str]:
    return [SMALLER.get(before, word) for before, word in zip(["", *words], words, strict=False)]


def test_all_pages_with_commands_are_tested_here():
    pages = {page.name for page in DOCS.rglob("*.md") if commands(page)}
    assert pages == {"index.md", "batches.md", "contributing.md"}
    assert [page.name for page in DOCS.rglob("*.md") if blocks(page, "json")] == []


@pytest.mark.parametrize(
    "page", [ROOT / "README.md", DOCS / "contributing.md"], ids=lambda p: p.name
)
def test_targets_of_make_exist(page):
    for program, *targets in commands(page):
        assert program == "make"
        subprocess.run(["make", "--dry-run", *targets], cwd=ROOT, capture_output=True, check=True)


def test_the_installation_finds_all_it_needs():
    """`make fresh` installs in earnest, and `make demo` runs the demo."""
    install, demo = commands(DOCS / "index.md")
    assert install[:4] == ["python", "-m", "pip", "install"]
    assert demo == ["hyperspy-stereo", "demo", "--field"]
    trial = [sys.executable, *install[1:], "--dry-run", "--no-index", "--no-build-isolation"]
    done = subprocess.run(trial, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert "does not provide the extra" not in done.stderr


@pytest.mark.usefixtures("jobs_without_figures")
def test_jobs_and_batches(tmp_path, monkeypatch):
    page = DOCS / "other" / "batches.md"
    monkeypatch.chdir(tmp_path)
    counts = load_demo_scan()[0].data[50:90, 40:80]
    write_mib("scan.mib", counts, counts.shape[:2])
    for name, image in zip("ab", stereo_pair().data, strict=True):
        write_dm4(f"{name}.dm4", image, 1.0)
        imwrite(f"{name}.tif", image)
    table = re.findall(r"^\| ((?:name|grain_\d) .*)\|$", page.read_text("utf-8"), re.MULTILINE)
    Path("jobs.csv").write_text("\n".join(row.replace("|", ",") for row in table))

    demo, *jobs = commands(page)
    assert demo == ["hyperspy-stereo", "demo", "--out", "demo"]  # which test_main_job.py runs
    settings = {"processes": False, "n_workers": 1, "threads_per_worker": 1}
    with Client(**settings, dashboard_address=None, set_as_default=False) as client:
        client.write_scheduler_file("scheduler.json")
        for program, *arguments in jobs:
            assert program == "hyperspy-stereo"
            assert run_command(smaller(arguments)) == 0, arguments
            out = Path(arguments[arguments.index("--out") + 1])
            networks = [load(path) for path in out.rglob("network.npz")]
            assert len(networks) == (2 if arguments[0] == "batch" else 1)
            assert all(network.n_lines > 0 for network in networks)
            shutil.rmtree(out)
