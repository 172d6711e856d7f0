"""The loops of a study. Their figures are averaged and compared as the densities of lines are."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
import pandas as pd

from hyperspy_stereo.geometry.ellipses import MAJOR
from hyperspy_stereo.lines.projected.budget import OF_IMAGE as ERRORS
from hyperspy_stereo.lines.projected.loops import average_diameters, count_per_volume, remove_loops
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.series.study import statistics
from hyperspy_stereo.series.study.images import Outcome
from hyperspy_stereo.signals.results.projected import ProjectedLines

NUMBER, DIAMETER, WITHOUT = FIGURES = "number_density", "mean_diameter", "density_without"
LENGTHS = ["x", "y", "diameter", "major_axis", "minor_axis"]


def tabulate_figure(
    images: pd.DataFrame, outcomes: Mapping[str, Outcome], figure: str
) -> pd.DataFrame:
    """Return the table of the images, with one of the `FIGURES` in the place of their density."""
    results = {name: each for name, each in outcomes.items() if not isinstance(each, str)}
    rows = [_describe(result, figure) for result in results.values()]
    values = pd.DataFrame(rows, list(results), ["density", "volume", *ERRORS], float)
    table = images[["specimen", "area", "status", "visible_fraction"]].join(values)
    return table if figure == WITHOUT else table.assign(status="")  # lines alone can be unsure


def _describe(result: ProjectedLines, figure: str) -> Mapping[str, object]:
    assert result.loops is not None  # the cache has no results of other versions
    if figure == DIAMETER:  # each loop counts alike
        mean, errors = average_diameters(result.loops[:, MAJOR] * _to_nm(result))
        return {"density": mean, "volume": len(result.loops), **errors}
    if figure == WITHOUT:
        return statistics.describe_image(remove_loops(result, result.loops))
    density, errors = count_per_volume(result, len(result.loops))
    volume = result.area * result.thickness * METRES[result.units] ** 3
    return {"density": density, "volume": volume, **errors}


def _to_nm(result: ProjectedLines) -> float:
    return METRES[result.units] / METRES["nm"]


def tabulate_specimens(images: pd.DataFrame, outcomes: Mapping[str, Outcome]) -> pd.DataFrame:
    """See `Study.small_loops`."""
    table = images.groupby("specimen", sort=False)[["loops"]].sum().astype(int)
    for figure in FIGURES:
        areas = statistics.tabulate_areas(tabulate_figure(images, outcomes, figure))
        means = [statistics.average_specimen(areas, name)[0] for name in table.index]
        table[figure] = [mean.density for mean in means]
        table[f"{figure}_error"] = [mean.error for mean in means]
    return table


def tabulate_loops(images: pd.DataFrame, outcomes: Mapping[str, Outcome]) -> pd.DataFrame:
    """See `Study.loops`."""
    names, tables = [], [np.zeros((0, 6))]
    for name, result in outcomes.items():
        if not isinstance(result, str) and result.loops is not None:
            names += [name] * len(result.loops)
            lengths = result.loops[:, [0, 1, 2, 2, 3]] * _to_nm(result)
            tables.append(np.column_stack([lengths, result.loops[:, 4]]))
    table = pd.DataFrame(np.vstack(tables), columns=[*LENGTHS, "angle"])
    table.insert(0, "image", names)
    table.insert(1, "specimen", images.specimen[names].to_numpy())
    return table
