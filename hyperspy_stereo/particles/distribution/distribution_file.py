"""A radial distribution as ``.csv``."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import check_format, whole_file
from hyperspy_stereo.files.tables import write_described_table
from hyperspy_stereo.files.text_table import TextTable, decoded
from hyperspy_stereo.runtime.provenance import plain

if TYPE_CHECKING:
    from hyperspy_stereo.particles.distribution.radial_distribution import RadialDistribution

FORMAT = "hyperspy_stereo radial distribution"
VERSION = 3
COLUMNS = "r", "error", "counts", "expected"
ATTRIBUTES = "units", "correction", "n_points", "sigma_z", "thickness", "overlap"
# The first line of versions 1 and 2; that of 1 ended after the thickness.
START = "# r in "
SETTINGS = re.compile(
    START + r"(.*); correction: (\w+); particles: (\d+); sigma_z: ([^;]+); thickness: ([^;]+)"
    r"(?:; overlap: ([^;]+); rows: (\d+); version: 2)?"
)


def save_distribution(distribution: RadialDistribution, path: Path) -> Path:
    """Write the table of a g(r) and its settings."""
    kinds.DISTRIBUTION.check_target(path)
    settings = plain({name: getattr(distribution, name) for name in ATTRIBUTES})
    description = {"format": FORMAT, "version": VERSION, **settings}
    return write_described_table(path, distribution.to_dataframe(), description)


def load_distribution(cls: type[RadialDistribution], path: Path) -> RadialDistribution:
    """Read what `save_distribution` wrote; the pairs that `deconvolved` uses are not saved."""
    with whole_file(path, "file written by RadialDistribution.save"):
        text = decoded(path.read_bytes())
        if text.lstrip().startswith(START):
            rows, settings = _read_earlier_version(text)
        else:
            table = TextTable(path)
            check_format(table.description, FORMAT, VERSION)
            table.check_end()
            rows = table.columns(COLUMNS)
            settings = {name: table.description[name] for name in ATTRIBUTES}
        r, error, counts, expected = rows.T
        half_width = (r[1] - r[0]) / 2 if len(r) > 1 else r[0]
        edges = np.append(r - half_width, r[-1] + half_width)
        variance = (error * expected) ** 2
        return cls(edges=edges, counts=counts, expected=expected, variance=variance, **settings)


def _read_earlier_version(text: str) -> tuple[np.ndarray, dict[str, Any]]:
    first, names, *rows = filter(None, text.splitlines())
    if (settings := SETTINGS.fullmatch(first)) is None:
        raise ValueError("its first line is not as it was saved")
    units, correction, n_points, sigma_z, thickness, overlap, n_rows = settings.groups()
    if not text.endswith("\n") or int(n_rows or len(rows)) != len(rows):
        raise ValueError(f"it ends in row {len(rows)}, and was saved with {n_rows or 'more'}")
    columns = [names.split(",").index(name) for name in COLUMNS]
    return np.loadtxt(rows, delimiter=",", usecols=columns, ndmin=2), {
        "units": json.loads(units) if units.startswith('"') else units,
        "correction": correction,
        "n_points": int(n_points),
        "sigma_z": float(sigma_z),
        "thickness": float(thickness),
        "overlap": float(overlap or 0),
    }
