"""How many lines, and how much of their length, each class of Burgers vectors has."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
import pandas as pd

from hyperspy_stereo.crystallography.structure.table_display import as_table
from hyperspy_stereo.lines.density import network_density
from hyperspy_stereo.lines.series.answers import UNDECIDED, list_answers, list_classes
from hyperspy_stereo.lines.series.unplaced import find_unplaced_lines

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet


def tabulate_classes(network: LineSet) -> pd.DataFrame:
    """See `DislocationNetwork.class_table`."""
    of_lines = np.array([each.vector_class or UNDECIDED for each in list_answers(network)], str)
    is_counted = ~find_unplaced_lines(network)
    counted_length = network.line_lengths[is_counted].sum()
    rows = []
    for name in [*list_classes(network), UNDECIDED]:
        is_member = is_counted & (of_lines == name)
        length = network.line_lengths[is_member].sum()
        fraction = length / (counted_length or np.nan)
        rows.append((name, is_member.sum(), length, fraction, *network_density(network, is_member)))
    columns = ["class", "lines", "length", "fraction", "density", "density_error"]
    table = as_table(pd.DataFrame(rows, columns=columns), network.units)
    table.attrs["density_units"] = network.density_units
    return table
