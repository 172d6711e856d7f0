"""The report of the lines of one micrograph, and the sentences of its methods."""

from __future__ import annotations

import base64
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import path_to_write
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.plotting.report.page import FOLDED, PAGE, STYLE, _flattened, _numbered, _table
from hyperspy_stereo.runtime.summaries import html_table

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.projected import ProjectedLines

DETECTORS = {
    "unet": "were detected by a U-Net",
    "ridge": "were detected by a ridge filter",
    "masks": "were traced from a given mask",
    "edited": "were traced from a corrected map",
}
FIGURE = '<figure><img alt="{caption}" src="{source}"><figcaption>{caption}</figcaption></figure>'
CAPTION = (
    "The lines that count are orange, and purple lines were removed. The detector is unsure of "
    "dotted lines. Green parts are no part of the area."
)


def describe_methods(result: ProjectedLines) -> str:
    """Return how a result was made, in sentences for a paper."""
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
    sentences.append(f"The lines were {result._describe_check()}.")
    sentences.append(
        f"Their projected length is L = {result._with_unit(result.total_length)}, in an area of "
        f"A = {result._with_unit(result.area, power=2)} that could show lines."
    )
    if result.hidden_length:
        hidden = result._with_unit(result.hidden_length)
        sentences.append(f"Crowding is expected to hide {hidden}, which are added to L.")
    if result._has_thickness and result.lines and np.isfinite(result.density):
        causes = ["counting the lines"]
        causes += ["false and missed lines"] * bool(result.length_error)
        causes += ["the thickness"] * bool(result.thickness_error)
        error = f" ± {result.thickness_error:g}" if result.thickness_error else ""
        sentences.append(
            f"With a foil thickness of t = {result.thickness:g}{error} {result.units}, and all "
            "line directions assumed equally frequent, the density is 4L/(πAt) = "
            f"{result._describe_density()} (Bailey and Hirsch, Phil. Mag. 5, 1960, 485). The error "
            f"is that of {' and of '.join(causes)}; lines that are invisible in this image are "
            "not included."
        )
    elif result._has_thickness:
        sentences.append(f"The density is {result._describe_density()}.")
    return " ".join(sentences)


def write_single_report(result: ProjectedLines, path: str | Path) -> Path:
    """Write one HTML file with the result, its picture, and its record."""
    path, _ = path_to_write(path, (".html",))
    kinds.REPORT.check_target(path)
    record = result.provenance.get("Stereo", {})
    picture = result._png(width=8.0, dpi=150.0)
    source = f"data:image/png;base64,{base64.b64encode(picture).decode('ascii')}"
    warnings = [f'<p class="warning">{escape(text)}</p>' for text in record.get("warnings", [])]
    shown = {
        "Result": html_table("", result._list_figures()) + "".join(warnings),
        "What is counted": FIGURE.format(caption=CAPTION, source=source),
        "Methods": f"<p>{escape(result.methods)}</p>",
    }
    table = result.table().drop(columns="units")
    folded = {
        "Corrections": _numbered(record.get("edits", [])),
        "Lines": _table(table, result.units, f"Lengths and positions are in {result.units}."),
        "All settings": html_table("", list(_flattened(result.provenance))),
    }
    sections = [f"<h2>{name}</h2>\n{html}" for name, html in shown.items()]
    sections += [FOLDED.format(name=name, html=html) for name, html in folded.items() if html]
    sources = ", ".join(record.get("sources", [])) or "data that name no file"
    page = PAGE.format(
        title="Dislocations in one image",
        style=STYLE,
        specimen="",
        sources=escape(f"From {sources}"),
        sections="\n".join(sections),
    )
    return write_file(path, page)
