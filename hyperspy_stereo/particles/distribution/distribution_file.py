"""A radial distribution as ``.csv``: one line of settings, then the table."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.files.tables import inert_json
from hyperspy_stereo.files.text_table import decoded
from hyperspy_stereo.files.writing import write_file

if TYPE_CHECKING:
    from hyperspy_stereo.particles.distribution.radial_distribution import RadialDistribution

START = "# r in "
# Version 1 ended after the thickness.
SETTINGS = re.compile(
    START + r"(.*); correction: (\w+); particles: (\d+); sigma_z: ([^;]+); thickness: ([^;]+)"
    r"(?:; overlap: ([^;]+); rows: (\d+); version: 2)?"
)


def save_distribution(distribution: RadialDistribution, path: Path) -> Path:
    """Write the table of a g(r) and its settings."""
    kinds.DISTRIBUTION.check_target(path)
    units = distribution.units if distribution.units.isalpha() else inert_json(distribution.units)
    settings = (
        f"{START}{units}; correction: {distribution.correction}; "
        f"particles: {distribution.n_points}; sigma_z: {distribution.sigma_z:g}; "
        f"thickness: {distribution.thickness:g}; overlap: {distribution.overlap:g}; "
        f"rows: {len(distribution.r)}; version: 2\n"
    )
    table = distribution.to_dataframe().to_csv(index=False, lineterminator="\n")
    return write_file(path, settings + table)


def load_distribution(cls: type[RadialDistribution], path: Path) -> RadialDistribution:
    """Read what `save_distribution` wrote; the pairs that `deconvolved` uses are not saved."""
    with whole_file(path, "file written by RadialDistribution.save"):
        text = decoded(path.read_bytes())
        first, names, *rows = filter(None, text.splitlines())
        if (settings := SETTINGS.fullmatch(first)) is None:
            raise ValueError("its first line is not as it was saved")
        units, correction, n_points, sigma_z, thickness, overlap, n_rows = settings.groups()
        if not text.endswith("\n") or int(n_rows or len(rows)) != len(rows):
            raise ValueError(f"it ends in row {len(rows)}, and was saved with {n_rows or 'more'}")
        table = dict(zip(names.split(","), np.loadtxt(rows, delimiter=",", ndmin=2).T, strict=True))
        r, expected = table["r"], table["expected"]
        half_width = (r[1] - r[0]) / 2 if len(r) > 1 else r[0]
        return cls(
            edges=np.append(r - half_width, r[-1] + half_width),
            counts=table["counts"],
            expected=expected,
            variance=(table["error"] * expected) ** 2,
            units=json.loads(units) if units.startswith('"') else units,
            sigma_z=float(sigma_z),
            thickness=float(thickness),
            n_points=int(n_points),
            correction=correction,
            overlap=float(overlap or 0),
        )
