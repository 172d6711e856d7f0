"""The reference of the manual lists what the code offers."""

import re
import runpy
from importlib.resources import files
from pathlib import Path

import pytest
import yaml

from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.crystal.structure import PRESETS

DOCS = Path(__file__).resolve().parents[1] / "docs"
PACKAGE = Path(str(files("hyperspy_stereo")))


def read_reference(name: str) -> str:
    """Return a page of the reference with its generated tables."""
    insert_tables = runpy.run_path(str(DOCS / "generated_tables.py"))["insert_tables"]
    return insert_tables((DOCS / "reference" / f"{name}.md").read_text("utf-8"))


def test_the_api_has_every_signal():
    signals = yaml.safe_load((PACKAGE / "hyperspy_extension.yaml").read_text("utf-8"))["signals"]
    listed = re.findall(r"^   ~?(?:\w+\.)*(\w+)$", read_reference("api"), re.MULTILINE)
    assert {name.removeprefix("Lazy") for name in signals} <= set(listed)


def test_every_entry_that_a_series_records_is_typed_and_listed():
    from hyperspy_stereo.series.micrographs.record import OF_IMAGES, OF_NOTES

    listed = re.findall(r"^\| `(\w+)` \|", read_reference("metadata"), re.MULTILINE)
    assert {*OF_IMAGES, *OF_NOTES, "thickness_nm"} <= set(listed)


def test_every_shipped_model_is_listed():
    models = {re.sub(r"-\d+$", "", card.stem) for card in (PACKAGE / "weights").rglob("*.md")}
    listed = re.findall(r"^\| `([a-z-]+?)(?:-\d+)?` \|", read_reference("formats"), re.MULTILINE)
    assert len(models) > 5
    assert models <= set(listed)


def test_every_preset_crystal_is_listed_with_its_slip_systems():
    page = read_reference("crystals")
    assert all(f'`"{crystal.name}"`' in page for crystal in PRESETS.values())
    assert "1/2⟨110⟩ on {111}" in page
    assert "1/3⟨2−1−13⟩ on {10−11}, {11−22}" in page


@pytest.mark.parametrize("command", ["demo", "scan", "series", "pair", "batch"])
def test_every_option_of_a_command_is_listed(command, capsys):
    with pytest.raises(SystemExit):
        main([command, "--help"])
    options = set(re.findall(r"^  (--[a-z-]+)", capsys.readouterr().out, re.MULTILINE))
    section = read_reference("command_line").split(f"## hyperspy-stereo {command}")[1]
    assert options
    assert options <= set(re.findall(r"`(--[a-z-]+)`", section.split("\n## ")[0]))
