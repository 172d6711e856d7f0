"""The names and values that the card and the report of one micrograph's lines show."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.runtime.summaries import format_with_error

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.projected import ProjectedLines

CONFIRMATION, FROM_IMAGEJ = "editor.confirm()", "ImageJ: "  # among the edits of a result
LOOP_METHOD = (
    "Open and edge-on loops were found as ellipses by a further U-Net, and count if their centre "
    "is in the area. Their diameter is the major axis, through the middle of the contrast. Black "
    "dots and invisible loops were not counted."
)
ASSUMPTION = "if all Burgers vectors of a kind are equally frequent"


def list_figures(result: ProjectedLines) -> list[tuple[str, str]]:
    """Return the key figures of a result."""
    from hyperspy_stereo.lines.loops import describe_loops

    figures = [("density", result._describe_density())] if result._has_thickness else []
    if corrected := describe_corrected_density(result):
        figures.append(("with invisible lines", corrected))
    if result._has_thickness and result.density > 0:
        figures.append(("its error", describe_budget(result)))
    if len(result._ellipses):
        figures += [*describe_loops(result.small_loops()), ("black dots", "not counted")]
    area = result._with_unit(result.area, power=2)
    if result.picture is not None:
        area += f", {result.picture.is_valid.mean():.0%} of the image"
    figures += [
        ("lines", f"{len(result.lines)}, {result._describe_check()}"),
        ("projected length", result._with_unit(result.total_length)),
        ("removed length", result._with_unit(result.removed_length)),
        ("unsure length", result._with_unit(result.unsure_length)),
        ("hidden by crowding", result._with_unit(result.hidden_length)),
        ("valid area", area),
    ]
    if result._has_thickness:
        error = f" ± {result.thickness_error:.3g}" if result.thickness_error else ""
        figures.append(("thickness", f"{result.thickness:.4g}{error} {result.units}"))
    return figures


def describe_budget(result: ProjectedLines) -> str:
    """Return the relative error by each cause, and what would lower it most."""
    errors = result._split_error().items()
    parts = [f"{cause} {error / result.density:.0%}" for cause, error in errors if error]
    return f"{', '.join(parts)}. {result.error_advice}"


def describe_corrected_density(result: ProjectedLines) -> str:
    """Return the density that includes the lines with g·b = 0, or "" if it is not known."""
    if not (result._has_thickness and result.lines and np.isfinite(result.corrected_density)):
        return ""
    numbers = result.corrected_density, result.corrected_density_error
    return f"{format_with_error(*numbers, result.density_units)}, {ASSUMPTION}"
