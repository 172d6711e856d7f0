"""The report of the lines of one micrograph, and the sentences of its methods."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import path_to_write
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.lines.projected.wording import (
    LOOP_METHOD,
    describe_corrected_density,
    list_figures,
)
from hyperspy_stereo.plotting.report.tables import list_settings, table_html
from hyperspy_stereo.runtime.markup import (
    html_list,
    html_paragraphs,
    html_table,
    png_address,
    render,
)

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.projected import ProjectedLines

DETECTORS = {
    "unet": "were detected by a U-Net",
    "ridge": "were detected by a ridge filter",
    "masks": "were traced from a given mask",
    "edited": "were traced from a corrected map",
}
CAPTION = (
    "The lines that count are orange, and purple lines were removed. The detector is unsure of "
    "dotted lines. Loops are yellow. Green parts are no part of the area."
)


def describe_detection(result: ProjectedLines) -> list[str]:
    """Return the sentences on how the lines of a result were found."""
    record = result.provenance.get("Stereo", {})
    detection = record.get("Detection", {})
    how = DETECTORS.get(detection.get("method"), "were traced")
    if name := detection.get("weights", {}).get("name"):
        how += f" (weights {name})"
    sentences = [f"Dislocation lines {how} with hyperspy_stereo {record.get('version')}."]
    if "artefacts" in detection or "encoder" in detection.get("weights", {}):
        sentences.append(
            "Boundaries, fringes and particles were told from them by features of DINOv2 (Oquab et "
            "al., arXiv:2304.07193)."
        )
    return sentences


def describe_methods(result: ProjectedLines) -> str:
    """Return how a result was made, in sentences for a paper."""
    sentences = [*describe_detection(result), f"The lines were {result._describe_check()}."]
    sentences.append(
        f"Their projected length is L = {result._with_unit(result.total_length)}, in an area of "
        f"A = {result._with_unit(result.area, power=2)} that could show lines."
    )
    if result.hidden_length:
        hidden = result._with_unit(result.hidden_length)
        sentences.append(f"Crowding is expected to hide {hidden}, which are added to L.")
    if result._has_thickness and result.lines and np.isfinite(result.density):
        causes = "counting"
        causes += ", the thickness" * bool(result.thickness_error)
        causes += " and false, missed and hidden lines" * bool(result.length_error)
        error = f" ± {result.thickness_error:.3g}" if result.thickness_error else ""
        sentences.append(
            f"With a foil thickness of t = {result.thickness:.4g}{error} {result.units}, and all "
            "line directions assumed equally frequent, the density is 4L/(πAt) = "
            f"{result._describe_density()} (Bailey and Hirsch, Phil. Mag. 5, 1960, 485). The error "
            f"includes {causes}. Lines that are invisible in this image are not included."
        )
        if corrected := describe_corrected_density(result):
            sentences.append(f"With those lines, the density is {corrected}.")
    elif result._has_thickness:
        sentences.append(f"The density is {result._describe_density()}.")
    if len(result._ellipses):
        sentences.append(LOOP_METHOD)
    return " ".join(sentences)


def write_single_report(result: ProjectedLines, path: str | Path) -> Path:
    """Write one HTML file with the result, its picture, and its record."""
    path, _ = path_to_write(path, (".html",))
    kinds.REPORT.check_target(path)
    record = result.provenance.get("Stereo", {})
    picture = png_address(result._png(width=8.0, dpi=150.0))
    doubts = html_paragraphs(record.get("warnings", []), "warning")
    shown = {
        "Result": html_table("", list_figures(result)) + doubts,
        "What is counted": render("figure", picture, CAPTION),
        "Methods": html_paragraphs([result.methods]),
    }
    table = result.table().drop(columns="units")
    loops = result.small_loops().table if len(result._ellipses) else table[:0]
    folded = {
        "Corrections": html_list(record.get("edits", []), is_numbered=True),
        "Lines": table_html(table, result.units, f"Lengths and positions are in {result.units}."),
        "Loops": table_html(loops, result.units, "Angles are in degrees.") if len(loops) else "",
        "All settings": html_table("", list(list_settings(result.provenance))),
    }
    page = render(
        "report", "Dislocations in one image", "", record.get("sources", []), shown, folded
    )
    return write_file(path, page)
