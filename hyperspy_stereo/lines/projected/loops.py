"""The loops of one micrograph: their number density, their sizes, and the lines without them."""

from __future__ import annotations

from dataclasses import replace
from math import hypot
from typing import TYPE_CHECKING

import numpy as np
import pandas as pd
from scipy.spatial import KDTree

from hyperspy_stereo.geometry.ellipses import MAJOR, outline_ellipses
from hyperspy_stereo.geometry.lengths import Length
from hyperspy_stereo.geometry.polyline import measure_lengths, runs
from hyperspy_stereo.lines.loops import SmallLoops, check_max_diameter
from hyperspy_stereo.lines.projected.budget import COUNTING, FALSE, HIDDEN, MISSED, THICKNESS
from hyperspy_stereo.lines.series.answers import UNDECIDED
from hyperspy_stereo.runtime.units import METRES

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.projected import ProjectedLines

# Relative errors against people's ellipses, bias included: `python -m benchmarks detection loops`.
COUNT_ERROR = 0.25  # of the number in one image, by false and missed loops alike
DIAMETER_ERROR = 0.25
MEAN_DIAMETER_ERROR = 0.23
USUAL_SCATTER = 0.4  # of the diameters, relative to their mean, where one loop cannot tell
MAX_UNSEEN_LOOPS = 3.0  # the mean number at which 5 % of all areas have none
RIM_WIDTH_PX = 3.5  # of the detector, on either side of an ellipse
RIM_WIDTH_DIAMETERS = 0.06  # more, since a large loop is no exact ellipse
MIN_PARALLEL_COSINE = 0.7  # of a line that runs along a rim, and does not cross it
MIN_COVERED_FRACTION = 0.7  # of a line, for all of it to belong to loops
NO_LOOPS = "These lines were saved before loops were counted. Measure the image again."


def measure_loops(result: ProjectedLines, max_diameter: Length | None) -> SmallLoops:
    """See `ProjectedLines.small_loops`."""
    if result.loops is None:
        raise ValueError(NO_LOOPS)
    limit = np.inf if max_diameter is None else check_max_diameter(max_diameter, result.units)
    ellipses = result.loops[result.loops[:, MAJOR] < limit]
    diameters = ellipses[:, MAJOR]
    mean_diameter = _sum_errors(*average_diameters(diameters))
    number_density = density_without = np.nan, np.nan
    if result._has_thickness:
        number_density = _sum_errors(*count_per_volume(result, len(ellipses)))
        others = remove_loops(result, ellipses)
        density_without = others.density, others.density_error
    table = pd.DataFrame(ellipses, columns=["x", "y", "major_axis", "minor_axis", "angle"])
    table.insert(2, "diameter", diameters)
    classes = {"class": UNDECIDED, "loops": len(table), "mean_diameter": mean_diameter[0]}
    classes |= {"number_density": number_density[0], "number_density_error": number_density[1]}
    return SmallLoops(
        lines=np.full(len(ellipses), -1),
        diameters=diameters,
        diameter_errors=DIAMETER_ERROR * diameters,
        mean_diameter=mean_diameter,
        number_density=number_density,
        density_without=density_without,
        max_diameter=limit,
        units=result.units,
        table=table,
        classes=pd.DataFrame([classes]),
    )


def _sum_errors(value: float, errors: dict[str, float]) -> tuple[float, float]:
    return value, hypot(*errors.values())


def count_per_volume(result: ProjectedLines, count: int) -> tuple[float, dict[str, float]]:
    """Return the number density of some loops of an image, and its error by each cause."""
    volume = result.area * result.thickness * METRES.get(result.units, 1.0) ** 3
    density = count / volume
    errors = {
        COUNTING: (count**0.5 or MAX_UNSEEN_LOOPS / 2) / volume,
        THICKNESS: density * result.thickness_error / result.thickness,
        **dict.fromkeys((FALSE, MISSED), density * COUNT_ERROR / 2**0.5),
    }
    return density, errors | {HIDDEN: 0.0}


def average_diameters(diameters: np.ndarray) -> tuple[float, dict[str, float]]:
    """Return the mean of some diameters, and its error by each cause."""
    if len(diameters) == 0:
        return np.nan, {COUNTING: np.nan}
    mean = float(diameters.mean())
    scatter = diameters.std(ddof=1) if len(diameters) > 1 else USUAL_SCATTER * mean
    errors = {
        COUNTING: float(scatter / np.sqrt(len(diameters))),
        **dict.fromkeys((FALSE, MISSED), mean * MEAN_DIAMETER_ERROR / 2**0.5),
    }
    return mean, errors | {THICKNESS: 0.0, HIDDEN: 0.0}


def remove_loops(result: ProjectedLines, ellipses: np.ndarray) -> ProjectedLines:
    """Return a result without the parts of its lines that run along some ellipses."""
    if len(ellipses) == 0 or result.total_length == 0:
        return result
    settings = result.provenance.get("Stereo", {}).get("Reconstruction", {})
    pixel = settings.get("working_pixel", 1.0) * settings.get("pixel_size", 1.0)
    outlines = outline_ellipses(ellipses)
    rims = KDTree(outlines[:, 1:].reshape(-1, 2))
    tangents = np.diff(outlines, axis=1).reshape(-1, 2)
    widths = RIM_WIDTH_PX * pixel + RIM_WIDTH_DIAMETERS * ellipses[:, MAJOR]
    widths = np.repeat(widths, outlines.shape[1] - 1)

    lines, index = [], []
    for line, dislocation in zip(
        result.lines, result.dislocation_index or range(len(result.lines)), strict=True
    ):
        distances, nearest = rims.query(line)
        is_near = distances < widths[nearest]
        if is_near.mean() > MIN_COVERED_FRACTION:
            continue
        steps, along = np.gradient(line, axis=0), tangents[nearest]
        lengths = np.hypot(*steps.T) * np.hypot(*along.T)
        is_parallel = np.abs(np.sum(steps * along, axis=1)) > MIN_PARALLEL_COSINE * lengths
        kept = runs(np.flatnonzero(~(is_near & is_parallel)), np.zeros(len(line)))
        parts = [line[run] for run in kept if len(run) > 1]
        lines += parts
        index += [dislocation] * len(parts)

    fraction = float(measure_lengths(lines).sum()) / result.total_length
    errors = {cause: fraction * error for cause, error in result.length_errors.items()}
    of_loops = COUNT_ERROR * (1 - fraction) * result.total_length
    errors["false"] = hypot(errors.get("false", 0.0), of_loops)
    return replace(
        result,
        lines=lines,
        dislocation_index=index,
        hidden_length=fraction * result.hidden_length,
        length_error=float(np.hypot(fraction * result.length_error, of_loops)),
        length_errors=errors,
    )
