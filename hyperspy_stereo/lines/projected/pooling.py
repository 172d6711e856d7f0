"""The densities of several micrographs, and their mean."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import combinations
from math import hypot
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import pandas as pd

from hyperspy_stereo.lines.projected.budget import (
    COUNTING,
    FALSE,
    HIDDEN,
    MISSED,
    SCATTER,
    THICKNESS,
)
from hyperspy_stereo.lines.projected.length_errors import COMMON_FRACTION
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.projected import ProjectedLines

MICROMETRES_PER_METRE = 1e6
MAX_SHARED_FRACTION = 0.02  # of an area, as along the border of two regions


class Mean(NamedTuple):
    """The density of some areas, with the parts of its 1-sigma.

    That of `sampling` is that of the `scatter` between them, which has some degrees of `freedom`,
    or that which counting and the detection of each image give, if that is larger. The other two
    are common to all areas. The `budget` splits the same error by its causes.
    """

    density: float = np.nan
    sampling: float = np.nan
    detection: float = np.nan
    thickness: float = np.nan
    scatter: float = np.nan
    freedom: float = np.nan
    budget: Mapping[str, float] = {}

    @property
    def error(self) -> float:
        """The whole 1-sigma."""
        return float(np.linalg.norm([self.sampling, self.detection, self.thickness]))


def list_results(results: Iterable[Any]) -> list[ProjectedLines]:
    """Return some results as a list; an editor stands for its corrected lines."""
    return [each.lines if hasattr(each, "history") else each for each in results]


def add_result(result: ProjectedLines, others: list[ProjectedLines]) -> list[ProjectedLines]:
    """Return some results after a further one, unless they contain it or parts of it."""
    if result in others:
        return others
    if any(_share_area(result, other) for other in others):
        report_doubt(
            "The result on which pool() is called is left out, since those in the list count parts "
            "of the same area. ProjectedLines.pool([...]) pools a list alone.",
            RecordedWarning,
        )
        return others
    return [result, *others]


def _share_area(first: ProjectedLines, second: ProjectedLines) -> bool:
    if first.picture is None or second.picture is None:
        return first is second
    return first.picture.measure_shared_fraction(second.picture) > MAX_SHARED_FRACTION


def describe_area(result: ProjectedLines) -> dict[str, float]:
    """Return the density of a result, its volume in m³, and the parts of its error."""
    return {
        "density": result.density,
        "volume": result.area * result.thickness * METRES[result.units] ** 3,
        **result._split_error(),
    }


def average_areas(areas: pd.DataFrame) -> Mean:
    """Return the mean of some rows of `describe_area`, weighted by their volumes."""
    weights = (areas.volume / areas.volume.sum()).to_numpy()
    mean = float(weights @ areas.density)
    squares = weights @ weights
    by_scatter = hypot(*weights * (areas.density - mean)) / np.sqrt((1 - squares) or 1.0)
    by_counting = hypot(*weights * areas[COUNTING])
    if mean == 0:  # the upper limit is that of the whole area
        by_counting = 1 / np.sum(1 / areas[COUNTING])
    # Only a part of the false and missed length is alike in all images; the rest averages out.
    common = {cause: COMMON_FRACTION * (weights @ areas[cause]) for cause in (FALSE, MISSED)}
    own_fraction = np.sqrt(1 - COMMON_FRACTION**2)
    own = {cause: own_fraction * hypot(*weights * areas[cause]) for cause in common}
    expected_scatter = hypot(by_counting, *own.values())
    sampling = max(by_scatter, expected_scatter)
    budget = {
        COUNTING: by_counting,
        SCATTER: np.sqrt(sampling**2 - expected_scatter**2),
        THICKNESS: weights @ areas[THICKNESS],
        **{cause: hypot(common[cause], own[cause]) for cause in common},
        HIDDEN: weights @ areas[HIDDEN],
    }
    detection = hypot(*common.values(), budget[HIDDEN])
    return Mean(mean, sampling, detection, budget[THICKNESS], by_scatter, 1 / squares - 1, budget)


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
        if np.isnan(result.density):
            raise ValueError(f"The density of result {number} is {result._describe_density()}.")
    for (first, one), (second, other) in combinations(enumerate(results), 2):
        if _share_area(one, other):
            raise ValueError(
                f"Results {first} and {second} count the same part of one image, which would "
                "enter the mean twice. Leave one out, or give them regions that do not overlap."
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

    mean = average_areas(pd.DataFrame(map(describe_area, results)))
    last_row = {
        "density": mean.density,
        "density_error": mean.error,
        **{name: table[name].sum() for name in ("lines", "length_um", "area_um2")},
        "thickness_um": np.average(table.thickness_um, weights=table.area_um2),
        "checked": table.checked.all(),
    }
    return pd.concat([table, pd.DataFrame(last_row, index=["mean"])]).assign(units="m^-2")
