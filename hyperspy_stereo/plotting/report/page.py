"""Put a report together: one HTML file that needs no other."""

from __future__ import annotations

from collections.abc import Iterator
from html import escape
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import path_to_write
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.record import is_by_geometry, recording_noun
from hyperspy_stereo.lines.summary import summary_figures
from hyperspy_stereo.particles.summary import cloud_figures
from hyperspy_stereo.plotting.annotated.scans import MAX_PANELS
from hyperspy_stereo.plotting.report.calibration import calibration_of, calibration_rows
from hyperspy_stereo.plotting.report.figures import (
    agreement_html,
    figures_html,
    indexed_pattern_html,
    match_html,
    overview_html,
    prediction_html,
    series_matches_html,
)
from hyperspy_stereo.plotting.report.image_tables import contrast_tables, image_table
from hyperspy_stereo.plotting.report.methods import edits_and_fits, methods_of
from hyperspy_stereo.summaries import html_table

MAX_ROWS = 500
MAX_UNSCROLLED_ROWS = 60
CRYSTAL_COLUMNS = (
    *("burgers", "g_dot_b", "g_dot_b_probability", "support", "refuted", "character"),
    *("direction", "plane", "plane_error", "loop", "next_g", "candidates"),
)
HEADS = {"burgers": "Burgers vector", "g_dot_b": "g·b", "g_dot_b_probability": "P(g·b)"}
UNLISTED_SETTINGS = ("warnings", "doubts", "edits", "notes", "poses", "fingerprints")
STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; color: #1d2433; max-width: 52rem; margin: 2rem auto;
  padding: 0 1rem; background: white }
h1 { font-size: 1.6rem; margin-bottom: 0 } h2 { font-size: 1.15rem; margin-top: 2rem }
figure { margin: 1.5rem 0; break-inside: avoid } img { max-width: 100% }
figcaption, .note { color: #566074; font-size: 0.88rem; overflow-wrap: anywhere }
table { border-collapse: collapse; font-size: 0.85rem; font-variant-numeric: tabular-nums }
th, td { padding: 0.15rem 0.6rem; text-align: right; border: 0; border-bottom: 1px solid #e3e6ec }
th { font-weight: 600 } thead th { border-bottom: 1px solid #1d2433 } .wide { overflow-x: auto }
.wide .dataframe td { white-space: nowrap } .wide .dataframe :is(td, th) { padding: 0.15rem 0.4rem }
@media screen { .long { max-height: 24rem; overflow-y: auto }
  .long thead th { position: sticky; top: 0; background: white; box-shadow: 0 1px #1d2433 } }
.warning { border-left: 3px solid #D55E00; padding-left: 0.8rem }
"""
PAGE = """<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><title>{title}</title>
<meta name="viewport" content="width=device-width, initial-scale=1"><style>{style}</style></head>
<body><h1>{title}</h1><p class="note">{sources}</p>
{sections}
</body></html>
"""


def write_report(result: Any, path: str | Path) -> Path:
    """Write the report of a network or a cloud."""
    path, _ = path_to_write(path, (".html",))
    kinds.REPORT.check_target(path)
    record = result.provenance
    stereo = record.get("Stereo", {})
    is_network = hasattr(result, "line_index")
    things = "Dislocations" if is_network else "Particles"
    methods, references = methods_of(result, things)
    warnings = [f'<p class="warning">{escape(text)}</p>' for text in stereo.get("warnings", [])]
    is_series = getattr(result, "series", None) is not None
    kind = kind_of(result)
    matches = {f"Match with each {kind.noun}": series_matches_html(result)} if is_series else {}
    has_notes = is_series and kind.oriented_by == "notes"
    sections = {
        "Check by prediction": prediction_html(result) if is_series else "",
        "Check by tilting": agreement_html(result) if is_series else "",
        **({} if has_notes else matches),
        "Match with the scan": match_html(result.match) if is_network else "",
        "Summary": html_table("", (summary_figures if is_network else cloud_figures)(result)),
        "Warnings": "".join(warnings) or "<p>None were recorded.</p>",
        **({"Images": _table(image_table(result), "nm"), **matches} if has_notes else {}),
        "Calibration and cleaning of the scan": _scan_section(result, record),
        "Figures": figures_html(result),
        "Methods": "".join(f"<p>{escape(text)}</p>" for text in methods.split("\n\n")),
        "What to cite": _numbered(references),
        "Edits": _numbered(edits_and_fits(stereo)),
        things: _line_tables(result) if is_network else _table(result.to_dataframe(), result.units),
        **(_series_tables(result) if is_series else {}),
        "Detected length that was kept or left out": _rejected(result) if is_network else "",
        "All settings": f'<div class="wide">{html_table("", list(_flattened(record)))}</div>',
    }
    sources = ", ".join(stereo.get("sources", []))
    page = PAGE.format(
        title=f"{things} in 3D" if len(result.incidence) > 1 or is_network else things,
        style=STYLE,
        sources=escape(f"From {sources}" if sources else "From data that name no file"),
        sections="\n".join(f"<h2>{name}</h2>\n{html}" for name, html in sections.items() if html),
    )
    return write_file(path, page)


def _line_tables(network: Any) -> str:
    """Return the crystallography of the lines and their geometry, in tables that fit the page."""
    table = network.line_table()
    numbers = [name for name in ("line", "label") if name in table]
    of_crystal = [name for name in CRYSTAL_COLUMNS if name in table]
    if not of_crystal:
        return _table(table, network.units)
    if "refuted" in table:
        table["refuted"] = table["refuted"].map({True: "yes", False: ""})
    used = [name for name in of_crystal if (table[name].notna() & (table[name] != "")).any()]
    geometry = _table(table.drop(columns=of_crystal), network.units)
    return _table(table[[*numbers, "length", *used]], network.units) + geometry


def _series_tables(network: Any) -> dict[str, str]:
    """Return the sections that only the lines of a series have."""
    sections = {"Contrast under each reflection": _contrast_section(network)}
    if network.crystal_frame is not None:
        sections |= _metallurgy_tables(network)
    if network.series.is_open is not None:
        sections["Open places"] = _table(network.open_places(), network.units)
    return sections


def _metallurgy_tables(network: Any) -> dict[str, str]:
    slip = network.slip_table()
    densities = zip(slip.density, slip.pop("density_error"), strict=True)
    unit = network.density_units
    slip["density"] = [f"{value:.2g} ± {error:.1g} {unit}" for value, error in densities]
    junctions = network.junction_table()
    junctions["balanced"] = junctions.balanced.map({True: "yes", False: "no"}).fillna("unknown")
    return {
        "Whole dislocations": _table(network.dislocation_table(), network.units),
        "Slip systems": _table(slip, network.units),
        "Junctions": _table(junctions, network.units),
    }


def _contrast_section(network: Any) -> str:
    by_image, by_reflection = contrast_tables(network)
    noun = recording_noun(network)
    measured = f"Lengths are in {network.units}."
    if np.isfinite(network.series.g_dot_b).any():
        measured += f" In brackets is the g·b that one {noun} alone gives."
    if is_by_geometry(network) and network.crystal_frame is not None:
        measured += " Residual means that a line is detected where its vector has g·b = 0."
    if len(network.series.steps) > MAX_PANELS:
        measured += f" These are {MAX_PANELS} of the {noun}s; contrast_table() has all."
    if network.crystal_frame is None:
        return _table(by_image, network.units, measured)
    decided = "The g·b of each line's vector."
    if kind_of(network).has_open_signs:
        decided += " The probability of ±b is that of both signs together."
    return _table(by_image, network.units, measured) + _table(by_reflection, network.units, decided)


def _scan_section(result: Any, record: dict[str, Any]) -> str:
    """Return the calibration, the picture and the corrections of a scan; of other data nothing."""
    calibration = calibration_of(record)
    if calibration["disc_centre_px"] is None:
        return ""
    html = html_table("", calibration_rows(calibration, result.units))
    notes = calibration["corrections"]
    if (overview := getattr(result, "scan_overview", None)) is not None:
        html += overview_html(overview)
        notes = list(overview.notes)
        html += "" if notes else "<p>Nothing had to be corrected.</p>"
    if notes:
        html += "<ul>" + "".join(f"<li>{escape(note)}</li>" for note in notes) + "</ul>"
    if (indexed := getattr(result, "indexed_pattern", None)) is not None:
        html += indexed_pattern_html(indexed)
    return html


def _numbered(items: list[str]) -> str:
    return "<ol>" + "".join(f"<li>{escape(item)}</li>" for item in items) + "</ol>" if items else ""


def _number(value: float) -> str:
    return (
        f"{value:.0f}"
        if abs(value) >= 100
        else f"{value:.3g}"
        if abs(value) >= 10
        else f"{value:.2g}"
    )


def _table(table: Any, units: str, note: str = "") -> str:
    if len(table) == 0:
        return ""
    note = note or f"Lengths are in {units}, and angles in degrees."
    if len(table) > MAX_ROWS:
        note += f" These are the first {MAX_ROWS} of {len(table)} rows."
    elif len(table) > MAX_UNSCROLLED_ROWS:
        note += f" The table scrolls through {len(table)} rows."
    if "lines" in table:
        table = table.assign(lines=[str(lines).strip("(,)") for lines in table["lines"]])
    in_scan = {name: name.removeprefix("scan_") for name in table if name.startswith("scan_")}
    if in_scan:  # as in all figures, and not in the rotated views
        order = dict.fromkeys(in_scan.get(name, name) for name in table)
        table = table.drop(columns=list(in_scan.values())).rename(columns=in_scan)[list(order)]
    if "label" in table:  # as in all figures
        table = table.assign(line=table.label).drop(columns="label").sort_values("line")
    shown = table.head(MAX_ROWS).rename(
        columns=lambda name: HEADS.get(name, name.replace("_", " "))
    )
    html = shown.to_html(index=False, na_rep="", float_format=_number, border=0)
    html = html.replace("%, ", "%<br>")  # each candidate vector on a row of its own
    classes = "wide long" if len(table) > MAX_UNSCROLLED_ROWS else "wide"
    return f'<p class="note">{escape(note)}</p><div class="{classes}">{html}</div>'


def _rejected(network: Any) -> str:
    rows = [
        (row.reason, f"{row.length:.0f} {network.units} ({row.share:.0%})")
        for row in network.rejected.itertuples()
        if row.points
    ]
    return html_table("", rows) if rows else ""


def _flattened(tree: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, str]]:
    for name, value in tree.items():
        if isinstance(value, dict):
            yield from _flattened(value, f"{prefix}{name}.")
        elif name not in UNLISTED_SETTINGS and value not in (None, "", []):
            yield prefix + name, _short(value)


def _short(value: Any) -> str:
    if isinstance(value, list):
        return "(" + ", ".join(map(_short, value)) + ")"
    return f"{value:.5g}" if isinstance(value, float) else str(value)
