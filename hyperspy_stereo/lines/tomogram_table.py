"""The table of how far each line is from a tomogram's ridge."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.geometry.volume import Volume
from hyperspy_stereo.geometry.volume_ridges import background_of, ridge_offsets

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.lines.line_set import LineSet

COLUMNS = ("line", "length", "on_ridge", "distance", "depth", "sideways", "sigma")


def compare_with_tomogram(network: LineSet, tomogram: Any) -> pd.DataFrame:
    """Return the table that `DislocationNetwork.compare` describes."""
    import pandas as pd

    volume = Volume.of_signal(tomogram, network.units)
    background = background_of(volume)
    rows = []
    for number, (line, length) in enumerate(zip(network.lines, network.line_lengths, strict=True)):
        offsets = ridge_offsets(line, volume, background)
        is_found = np.isfinite(offsets[:, 0])
        medians = np.median(offsets[is_found], axis=0) if is_found.any() else np.full(3, np.nan)
        sideways, depth, distance = medians
        sigma = np.median(network.sigma[network.line_index == number])
        rows.append((number, length, is_found.mean(), distance, depth, sideways, sigma))
    table = pd.DataFrame(rows, columns=COLUMNS)
    table.attrs["units"] = network.units
    return table
