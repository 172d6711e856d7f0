"""Put a report together: one HTML file that needs no other."""

from __future__ import annotations

from collections.abc import Iterator
from html import escape
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo.crystal.indices import bar_indices_in_html
from hyperspy_stereo.crystallography.evidence_table.rows import FOOTNOTES
from hyperspy_stereo.crystallography.metallurgy.glide import UNKNOWN
from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import path_to_write
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.record import recording_noun
from hyperspy_stereo.lines.summary import summary_figures
from hyperspy_stereo.particles.summary import cloud_figures
from hyperspy_stereo.plotting.report.calibration import calibration_of, calibration_rows
from hyperspy_stereo.plotting.report.figures import (
    agreement_html,
    character_html,
    evidence_html,
    figures_html,
    has_vectors,
    indexed_pattern_html,
    match_html,
    micrograph_html,
    overview_html,
    prediction_html,
    rotatable_html,
    scene_html,
    series_matches_html,
)
from hyperspy_stereo.plotting.report.findings import (
    describe_specimen,
    key_figures_html,
    verdict_html,
    warnings_html,
)
from hyperspy_stereo.plotting.report.image_tables import image_table
from hyperspy_stereo.plotting.report.methods import edits_and_fits, methods_of
from hyperspy_stereo.runtime.progress import running_clock
from hyperspy_stereo.runtime.summaries import html_table

MAX_ROWS = 500
MAX_UNSCROLLED_ROWS = 60
CRYSTAL_COLUMNS = (
    *("burgers", "g_dot_b", "g_dot_b_probability", "support", "refuted", "character"),
    *("direction", "plane", "plane_error", "loop", "next_g", "candidates"),
)
HEADS = {"burgers": "Burgers vector", "g_dot_b": "g·b", "g_dot_b_probability": "P(g·b)"}
UNLISTED_SETTINGS = ("warnings", "doubts", "edits", "notes", "poses", "fingerprints", "reachable_g")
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
tbody th { white-space: nowrap; vertical-align: top }
.bar { text-decoration: overline; margin: 0 0.04em } .bar span { font-size: 0 }
details { border-top: 1px solid #e3e6ec; padding: 0.4rem 0 }
details:first-of-type { margin-top: 2.5rem }
summary { cursor: pointer } summary h2 { display: inline; font-size: 1rem }
.warning { border-left: 3px solid #D55E00; padding-left: 0.8rem }
"""
PAGE = """<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><title>{title}</title>
<meta name="viewport" content="width=device-width, initial-scale=1"><style>{style}</style></head>
<body><h1>{title}</h1><p>{specimen}</p><p class="note">{sources}</p>
{sections}
</body></html>
"""
FOLDED = "<details><summary><h2>{name}</h2></summary>\n{html}\n</details>"


def write_report(result: Any, path: str | Path) -> Path:
    """Write the report of a network or a cloud."""
    from hyperspy.api import preferences

    path, _ = path_to_write(path, (".html",))
    kinds.REPORT.check_target(path)
    with running_clock("Writing the report", preferences.General.show_progressbar):
        return write_file(path, _compose_page(result))


def _compose_page(result: Any) -> str:
    is_network = hasattr(result, "line_index")
    things = "Dislocations" if is_network else "Particles"
    results, details = _network_sections(result) if is_network else _cloud_sections(result)
    details |= _record_sections(result, things)
    sections = [f"<h2>{name}</h2>\n{html}" for name, html in results.items() if html]
    sections += [FOLDED.format(name=name, html=html) for name, html in details.items() if html]
    sources = ", ".join(result.provenance.get("Stereo", {}).get("sources", []))
    is_in_space = has_depths(result) if is_network else len(result.incidence) > 1
    return PAGE.format(
        title=f"{things} in 3D" if is_in_space else things,
        style=STYLE,
        specimen=escape(describe_specimen(result)),
        sources=escape(f"From {sources}" if sources else "From data that name no file"),
        sections="\n".join(sections),
    )


def _network_sections(network: Any) -> tuple[dict[str, str], dict[str, str]]:
    """Return the results of a network, and the details that are folded away, by their headings."""
    summary = summary_figures(network)
    is_in_space = has_depths(network)
    overview = scene_html(network) if is_in_space else figures_html(network)
    results = {"Network": micrograph_html(network) + key_figures_html(network, summary) + overview}
    if "classes" in dict(summary) or not is_in_space:
        classes = network.class_table()[["class", "lines", "length", "fraction"]]
        note = f"Lengths are in {network.units}."
        results["Classes of Burgers vectors"] = _table(classes, network.units, note)
    if is_in_space and network.series is not None and has_vectors(network):
        results["Slip systems"] = _slip_section(network)
        results["Character and directions"] = character_html(network)
    results["Validation"] = verdict_html(network, summary)

    details = {"Rotate the network": rotatable_html(network) if is_in_space else ""}
    details |= {} if network.series is None else _series_evidence(network)
    details["Match with the scan"] = match_html(network.match)
    details["Overlays and distributions"] = figures_html(network) if is_in_space else ""
    details["Summary"] = html_table("", summary)
    details["Lines"] = _line_tables(network)
    if network.series is not None:
        details |= _series_tables(network)
    details["Detected length that was kept or left out"] = _rejected(network)
    return results, details


def _cloud_sections(cloud: Any) -> tuple[dict[str, str], dict[str, str]]:
    """Return the same for particles."""
    summary = html_table("", cloud_figures(cloud))
    results = {
        "Summary": micrograph_html(cloud) + summary + scene_html(cloud) + figures_html(cloud),
        "Warnings": warnings_html(cloud),
    }
    return results, {"Particles": _table(cloud.to_dataframe(), cloud.units)}


def _record_sections(result: Any, things: str) -> dict[str, str]:
    """Return the sections on how a result was made."""
    record = result.provenance
    methods, references = methods_of(result, things)
    return {
        "Calibration and cleaning of the scan": _scan_section(result, record),
        "Methods": "".join(f"<p>{escape(text)}</p>" for text in methods.split("\n\n")),
        "What to cite": _numbered(references),
        "Edits": _numbered(edits_and_fits(result)),
        "All settings": f'<div class="wide">{html_table("", list(_flattened(record)))}</div>',
    }


def _line_tables(network: Any) -> str:
    """Return the crystallography of the lines and their geometry, in tables that fit the page."""
    table = network.line_table()
    if not has_depths(network):
        table = table.dropna(axis="columns", how="all") if len(table) else table
    numbers = [name for name in ("line", "label") if name in table]
    of_crystal = [name for name in CRYSTAL_COLUMNS if name in table]
    if not of_crystal:
        return _table(table, network.units)
    if "refuted" in table:
        table["refuted"] = table["refuted"].map({True: "yes", False: ""})
    used = [name for name in of_crystal if (table[name].notna() & (table[name] != "")).any()]
    geometry = _table(table.drop(columns=of_crystal), network.units)
    return _table(table[[*numbers, "length", *used]], network.units) + geometry


def _slip_section(network: Any) -> str:
    """Return the slip systems with their fractions of the one density, the longest first."""
    table = network.slip_table()[["burgers", "plane", "lines", "length", "fraction"]]
    table = table.iloc[np.lexsort([-table.length, table.burgers == UNKNOWN])]
    table = table.assign(fraction=table.fraction.map("{:.0%}".format))
    note = (
        f"Lengths are in {network.units}, within the volume that all {recording_noun(network)}s "
        "share. A plane is named only where the lines decide it."
    )
    return _table(table, network.units, note)


def _series_evidence(network: Any) -> dict[str, str]:
    """Return the sections that support the vectors and the depths of a series."""
    footnotes = "; ".join(f"{mark} {meaning}" for mark, meaning in FOOTNOTES.items())
    note = f"The contrast of each line, with the g·b of its vector in brackets; {footnotes}."
    table = _table(network.evidence_table(answers=True), network.units, note)
    return {
        "Contrast under each reflection": evidence_html(network) + table,
        "Cross-validation": prediction_html(network),
        "Check by tilting": agreement_html(network),
        f"Match with each {recording_noun(network)}": series_matches_html(network),
    }


def _series_tables(network: Any) -> dict[str, str]:
    """Return the further tables that only a series has."""
    sections = {}
    if network.crystal_frame is not None and has_depths(network):
        junctions = network.junction_table()
        junctions["balanced"] = junctions.balanced.map({True: "yes", False: "no"}).fillna("unknown")
        sections["Whole dislocations"] = _table(network.dislocation_table(), network.units)
        sections["Junctions"] = _table(junctions, network.units)
    if network.series.is_open is not None and has_depths(network):
        sections["Dangling ends and unbalanced nodes"] = _table(
            network.open_places(), network.units
        )
    if kind_of(network).oriented_by == "notes":
        sections["Images"] = _table(image_table(network), "nm")
    return sections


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
    if abs(value) >= 100:
        return f"{value:.0f}"
    return f"{value:.3g}" if abs(value) >= 10 else f"{value:.2g}"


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
    html = bar_indices_in_html(html)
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
