"""Either pair of columns of positions in a table may be edited."""

import numpy as np
import pytest

from hyperspy_stereo import load


@pytest.fixture
def rotated(network):
    return network.replaced(to_scan=[[0.8, -0.6, 20], [0.6, 0.8, -7]], scan_shape=(90, 90))


def shift_last_line(network, folder, **shifts):
    path = network.save(folder / "lines.csv")
    rows = [row.split(",") for row in path.read_text().splitlines()]
    names = next(row for row in rows if row[0] == "line")
    for row in (row for row in rows if row[0] == "2"):
        for name, shift in shifts.items():
            row[names.index(name)] = str(float(row[names.index(name)]) + shift)
    path.write_text("".join(",".join(row) + "\n" for row in rows))
    return load(path).to_dataframe() - network.to_dataframe()


@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize("column", ["x", "y", "z", "scan_x", "scan_y"])
def test_a_changed_column_moves_the_points(rotated, tmp_path, column):
    change = shift_last_line(rotated, tmp_path, **{column: 4})
    np.testing.assert_allclose(change[column], 4 * (rotated.line_index == 2), atol=1e-6)


def test_changes_that_contradict_each_other_warn(rotated, tmp_path):
    with pytest.warns(UserWarning, match="40 rows .* x and y are used"):
        change = shift_last_line(rotated, tmp_path, y=9, scan_y=-8)
    assert change.y.max() == pytest.approx(9)
