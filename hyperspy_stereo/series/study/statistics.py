"""From images to areas, to specimens, and to their ratio. The area is the unit of replication."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

import numpy as np
import pandas as pd
from scipy import stats

from hyperspy_stereo.image.fingerprint import is_same_image
from hyperspy_stereo.lines.projected.budget import OF_IMAGE as ERRORS
from hyperspy_stereo.lines.projected.pooling import Mean, average_areas, describe_area
from hyperspy_stereo.runtime.summaries import printable
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.series.study.images import Outcome
from hyperspy_stereo.series.study.notes import Entry
from hyperspy_stereo.signals.results.projected import ProjectedLines

CONFIDENCE = 0.95
# Assumed, between the common errors of the detection in two specimens.
DETECTION_CORRELATION = 0.9
OF_WITHHELD = 2.0  # the sigma of an unsure image, over its counted and its unsure length
UNSURE, NO_THICKNESS = "unsure until it is checked", "no thickness"


@dataclass(frozen=True)
class Comparison:
    """The density of a specimen over that of another one.

    Attributes
    ----------
    numerator, denominator : str
        The specimens.
    ratio, low, high : float
        The ratio, and the ends of its 95 % interval. They are NaN if there is a `remark` why.
    remark : str
        What limits the result.
    """

    numerator: str
    denominator: str
    ratio: float
    low: float = np.nan
    high: float = np.nan
    remark: str = ""

    def __str__(self) -> str:
        text = f"{self.numerator} / {self.denominator}"
        text += f" = {self.ratio:.2f}" if np.isfinite(self.ratio) else " is not known"
        text += f" (95 % interval: {self.low:.2f} to {self.high:.2f})" * bool(self.low > 0)
        return f"{text}; {self.remark}" if self.remark else text

    def __repr__(self) -> str:
        return printable(f"<Comparison: {self}>")


def tabulate_images(entries: Sequence[Entry], outcomes: Mapping[str, Outcome]) -> pd.DataFrame:
    """Return a row for each image, with the parts of its error."""
    rows = []
    for entry, area in zip(entries, _name_areas(entries, outcomes), strict=True):
        result = outcomes[entry.name]
        row = {"image": entry.name, "specimen": entry.row.specimen, "area": area}
        row["g"] = " ".join(map(str, entry.row.g or ()))
        rows.append(
            row
            | (
                {"status": result, "warnings": ""}
                if isinstance(result, str)
                else describe_image(result)
            )
        )
    numbers = [
        "density",
        "density_error",
        "lines",
        "loops",
        "length_um",
        "area_um2",
        "thickness_nm",
    ]
    further = ["visible_fraction", "checked", "doubt", "status", "warnings", "volume", *ERRORS]
    table = pd.DataFrame(rows, columns=["image", "specimen", "area", "g", *numbers, *further])
    table["checked"] = table.checked.eq(True)
    return table.set_index("image")


def describe_image(result: ProjectedLines) -> dict[str, object]:
    """Return the numbers and the status of one image."""
    length, to_um = result.total_length, METRES[result.units] * 1e6
    status = ""
    if np.isnan(result.length_error):  # to leave out a tangle would lower the mean
        error = OF_WITHHELD * (length + result.hidden_length + result.unsure_length)
        result, status = replace(result, length_error=error), UNSURE
    doubtful_length = result.length_error + result.removed_length / 2
    row: dict[str, object] = {
        "lines": len(result.lines),
        "loops": len(result._ellipses),
        "length_um": length * to_um,
        "area_um2": result.area * to_um**2,
        "checked": result.is_checked,
        "doubt": doubtful_length / length if length else np.inf,
        "status": status if result._has_thickness else NO_THICKNESS,
        "warnings": " ".join(result.provenance["Stereo"].get("warnings", [])),
    }
    if result._has_thickness:
        row |= describe_area(result) | {"density_error": result.density_error}
        row["thickness_nm"] = result.thickness * to_um * 1e3
        row["visible_fraction"] = result.visible_fraction
    return row


def _name_areas(entries: Sequence[Entry], outcomes: Mapping[str, Outcome]) -> list[str]:
    """Return the area of each image: that of its notes, of the same picture, or its own name."""
    areas: list[str] = []
    earlier_images: list[tuple[Entry, str, str]] = []
    for entry in entries:
        result, area = outcomes[entry.name], entry.row.area or entry.name
        if not isinstance(result, str):
            fingerprint = result.provenance["Stereo"]["fingerprint"]
            for other, other_fingerprint, other_area in earlier_images:
                if not is_same_image(fingerprint, other_fingerprint):
                    continue
                if other.row.specimen != entry.row.specimen:
                    raise ValueError(
                        f"{other.name} of {other.row.specimen} and {entry.name} of "
                        f"{entry.row.specimen} are the same picture: remove the copy."
                    )
                area = other_area
            earlier_images.append((entry, fingerprint, area))
        areas.append(area)
    return areas


def tabulate_areas(images: pd.DataFrame, corrected: bool = False) -> pd.DataFrame:
    """Return a row for each area. Its views show the same lines, so they lessen no error."""
    measured = images[images.density.notna()].assign(unsure=lambda rows: rows.status == UNSURE)
    values = measured[["density", *ERRORS, "unsure"]].astype(float)
    if corrected:
        values[["density", *ERRORS]] /= measured.visible_fraction.to_numpy()[:, None]
    keys = [measured.specimen, measured.area]
    volumes = measured.volume.groupby(keys, sort=False)
    weights = measured.volume / volumes.transform("sum")
    areas = values.mul(weights, axis=0).groupby(keys, sort=False).sum()
    return areas.assign(volume=volumes.max(), images=volumes.size())


def average_specimen(areas: pd.DataFrame, name: str, counted: str = "lines") -> tuple[Mean, str]:
    """Return the mean of the areas of one specimen, and what keeps it from being compared."""
    specimen_areas = areas[areas.index.get_level_values("specimen") == name]
    if len(specimen_areas) == 0:
        return Mean(), "no image has a density" if counted == "lines" else "no loop was measured"
    if np.allclose(specimen_areas.unsure, 1):
        return Mean(), "all its images are unsure: check them in edit()"
    mean = average_areas(specimen_areas)
    if mean.density == 0:
        return mean, f"it has no {counted}; twice the error is its upper limit"
    return mean, "one area does not show how much areas differ" if len(specimen_areas) == 1 else ""


def compare_specimens(
    areas: pd.DataFrame, names: Sequence[str], is_common: bool, counted: str = "lines"
) -> Comparison:
    """Return the ratio of two specimens; `is_common` says whether their thicknesses err alike."""
    (first, second), remarks = zip(
        *(average_specimen(areas, name, counted) for name in names), strict=True
    )
    ratio = first.density / (second.density or np.nan)
    if any(remarks):
        named = (f"{name}: {remark}" for name, remark in zip(names, remarks, strict=True) if remark)
        return Comparison(names[0], names[1], ratio, remark="; ".join(named))
    # What the detection loses in an unsure image is not lost alike in the other specimen.
    unsure = max(areas.unsure[name].mean() for name in names)
    factor = estimate_factor(first, second, is_common, (1 - unsure) * DETECTION_CORRELATION)
    return Comparison(names[0], names[1], ratio, ratio / factor, ratio * factor)


def estimate_factor(first: Mean, second: Mean, is_common: bool, correlation: float) -> float:
    """Return the factor by which a ratio may be off; `correlation` is that of the detection."""
    densities, *errors, freedoms = np.array([first[:-1], second[:-1]]).T
    sampling, detection, thickness, scatter = errors / densities
    level = (1 + CONFIDENCE) / 2
    # Few areas tell their scatter poorly (Welch and Satterthwaite), but counting is known.
    squared_width = stats.norm.ppf(level) ** 2 * (sampling @ sampling)
    if scatter.any():
        freedom = (scatter @ scatter) ** 2 / np.sum(scatter**4 / freedoms)
        squared_width = max(squared_width, stats.t.ppf(level, freedom) ** 2 * (scatter @ scatter))
    uncancelled = detection @ detection - 2 * correlation * detection.prod()
    uncancelled += thickness @ thickness - 2 * is_common * thickness.prod()
    return float(np.exp(np.sqrt(squared_width + stats.norm.ppf(level) ** 2 * uncancelled)))
