"""The tutorials whose solutions contain code run, and that code runs after them."""

import re
from pathlib import Path

import nbformat
import pytest
from nbclient import NotebookClient

NOTEBOOKS = Path(__file__).parents[1] / "notebooks"
WITH_SOLUTIONS = ["02_two_virtual_views.ipynb", "03_from_scan_to_lines.ipynb"]


def read_solutions(notebook):
    texts = [cell.source for cell in notebook.cells if "<summary>Solution" in cell.source]
    return re.findall(r"^```python\n(.*?)^```", "\n".join(texts), re.DOTALL | re.MULTILINE)


def test_no_other_tutorial_has_code_in_its_solutions():
    paths = sorted(NOTEBOOKS.glob("*.ipynb"))
    assert [path.name for path in paths if read_solutions(nbformat.read(path, 4))] == WITH_SOLUTIONS


@pytest.mark.parametrize("name", WITH_SOLUTIONS)
def test_the_solutions_run_after_their_tutorial(name, tmp_path):
    notebook = nbformat.read(NOTEBOOKS / name, 4)
    notebook.cells += map(nbformat.v4.new_code_cell, read_solutions(notebook))
    NotebookClient(notebook, timeout=600, resources={"metadata": {"path": tmp_path}}).execute()
    assert notebook.cells[-1].execution_count is not None
