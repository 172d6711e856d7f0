"""What the contract in pyproject.toml cannot say, and that lazily loaded names exist."""

import ast
import importlib
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
PACKAGE = ROOT / "hyperspy_stereo"
STUBS = sorted(".".join(stub.parent.relative_to(ROOT).parts) for stub in PACKAGE.rglob("*.pyi"))


def test_imports_that_go_up_are_few_and_inside_functions():
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]
    allowed = [entry.split(" -> ") for entry in settings["contracts"][0]["ignored_imports"]]
    assert len(allowed) <= 20
    for importer, imported in allowed:
        tree = ast.parse((ROOT / f"{importer.replace('.', '/')}.py").read_text(encoding="utf-8"))
        assert imported not in [getattr(node, "module", None) for node in tree.body], importer


def test_no_folder_has_more_than_twenty_files():
    for folder in (PACKAGE, *PACKAGE.rglob("*")):
        if folder.is_dir() and folder.name != "__pycache__":
            assert sum(path.is_file() for path in folder.iterdir()) <= 20, folder


def test_the_top_of_the_package_is_a_short_table_of_contents():
    entries = [path for path in PACKAGE.iterdir() if not path.name.startswith("_")]
    subjects = [path for path in entries if path.suffix == ".py" or any(path.glob("*.py"))]
    assert len(subjects) <= 25


@pytest.mark.parametrize("name", STUBS)
def test_every_name_of_a_stub_can_be_imported(name):
    package = importlib.import_module(name)
    assert [each for each in package.__all__ if not hasattr(package, each)] == []


def test_the_light_field_can_be_imported_before_the_scan():
    command = [sys.executable, "-c", "import hyperspy_stereo.signals.light_field"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
