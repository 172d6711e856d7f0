"""Positions and lines that were edited in a table, also in one of format 19."""

import shutil
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

from hyperspy_stereo import load

EARLIER = Path(__file__).parents[1] / "released/data/5fc0f0c/rotated.csv"


@pytest.fixture
def rotated():
    return load(EARLIER)


def shift_last_line(network, folder, **shifts):
    path = Path(shutil.copy(EARLIER, folder))
    rows = [row.split(",") for row in path.read_text().splitlines()]
    names = next(row for row in rows if row[0] == "line")
    for row in (row for row in rows if row[0] == "2"):
        for name, shift in shifts.items():
            row[names.index(name)] = str(float(row[names.index(name)]) + shift)
    path.write_text("".join(",".join(row) + "\n" for row in rows))
    return load(path).to_dataframe() - network.to_dataframe()


def test_an_earlier_table_keeps_its_series_without_a_line(rotated, tmp_path):
    rows = [row for row in EARLIER.read_text().splitlines(True) if not row.startswith("1,")]
    (tmp_path / "edited.csv").write_text("".join(rows))
    edited, is_kept = load(tmp_path / "edited.csv"), rotated.line_index != 1
    np.testing.assert_array_equal(edited.burgers, rotated.burgers[is_kept])
    np.testing.assert_array_equal(edited.series.positions, rotated.series.positions[is_kept])


def test_a_plain_table_says_that_it_reads_x_and_y(rotated, tmp_path):
    table = pd.read_csv(rotated.save(tmp_path / "lines.csv"))
    table.assign(scan_x=table.scan_x + 4).to_csv(tmp_path / "lines.csv", index=False)
    with pytest.warns(UserWarning, match="36 rows .* x and y are used"):
        np.testing.assert_allclose(load(tmp_path / "lines.csv").points, rotated.points)


@pytest.mark.filterwarnings("ignore:Line 2 .* no Burgers vector")
@pytest.mark.parametrize("column", ["x", "y", "z", "scan_x", "scan_y"])
def test_a_changed_column_moves_the_points(rotated, tmp_path, column):
    change = shift_last_line(rotated, tmp_path, **{column: 4})
    np.testing.assert_allclose(change[column], 4 * (rotated.line_index == 2), atol=1e-6)


def test_changes_that_contradict_each_other_warn(rotated, tmp_path):
    with pytest.warns(UserWarning, match="12 rows .* x and y are used"):
        change = shift_last_line(rotated, tmp_path, y=9, scan_y=-8)
    assert change.y.max() == pytest.approx(9)
