"""The densities of several micrographs, and their mean."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
import pandas as pd

from hyperspy_stereo.geometry.pixel_size import METRES

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.projected import ProjectedLines

MICROMETRES_PER_METRE = 1e6


def pool_densities(results: list[ProjectedLines]) -> pd.DataFrame:
    """Return the table of `ProjectedLines.pool`; lengths are in µm, and densities in m⁻²."""
    if len(results) < 2:
        raise ValueError(f"A mean needs two or more images, and {len(results)} were given.")
    for number, result in enumerate(results):
        if result.units not in METRES or np.isnan(result.thickness):
            raise ValueError(
                f"Result {number} has no density in m⁻²: give it by measure(thickness=..., "
                "pixel_size=...)."
            )
    to_um = MICROMETRES_PER_METRE * np.array([METRES[each.units] for each in results])
    sources = [each.provenance.get("Stereo", {}).get("sources", []) for each in results]
    table = pd.DataFrame(
        {
            "density": [each.density for each in results],
            "density_error": [each.density_error for each in results],
            "lines": [len(each.lines) for each in results],
            "length_um": to_um * [each.total_length for each in results],
            "area_um2": to_um**2 * [each.area for each in results],
            "thickness_um": to_um * [each.thickness for each in results],
            "checked": [each.is_checked for each in results],
        },
        index=[", ".join(names) or f"image {number}" for number, names in enumerate(sources)],
    )

    densities = table.density.to_numpy()
    volumes = (table.area_um2 * table.thickness_um).to_numpy()
    weights = volumes / volumes.sum()
    mean = weights @ densities
    by_scatter = np.linalg.norm(weights * (densities - mean)) / np.sqrt(1 - weights @ weights)
    by_counting = np.linalg.norm(weights * [each._counting_error() for each in results])
    of_thickness = (weights * densities) @ [e.thickness_error / e.thickness for e in results]
    last_row = {
        "density": mean,
        "density_error": np.hypot(max(by_scatter, by_counting), of_thickness),
        **{name: table[name].sum() for name in ("lines", "length_um", "area_um2")},
        "thickness_um": volumes.sum() / table.area_um2.sum(),
        "checked": table.checked.all(),
    }
    return pd.concat([table, pd.DataFrame(last_row, index=["mean"])]).assign(units="m^-2")
