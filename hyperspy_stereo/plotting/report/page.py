"""Put a report together: one HTML file that needs no other."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd

from hyperspy_stereo.crystallography.evidence_table.rows import FOOTNOTES
from hyperspy_stereo.crystallography.metallurgy.glide import UNKNOWN
from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import path_to_write
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.lines.density import has_measured_volume, visible_fraction_of
from hyperspy_stereo.lines.series.agreement import VERDICTS
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import image_number
from hyperspy_stereo.lines.series.record import recording_noun, series_of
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
from hyperspy_stereo.plotting.report.methods import edits_and_fits, methods_of
from hyperspy_stereo.plotting.report.tables import list_settings, table_html
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.runtime.markup import html_list, html_paragraphs, html_table, render
from hyperspy_stereo.runtime.progress import announce
from hyperspy_stereo.runtime.summaries import is_judged

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

CRYSTAL_COLUMNS = (
    *("burgers", "abs_g_dot_b", "g_dot_b", "g_dot_b_probability", "support", "refuted"),
    *("character", "direction", "plane", "plane_error", "loop", "next_g", "candidates"),
)
OF_UNDECIDED = "vectors", "class", "reason", "remedy"  # columns of the evidence
OF_FAVOURITES = "The probability is that of the favourite. The visibilities allow the vectors."
# Names of rows in the summary of a network.
DENSITY = "density of found lines"
CHECK_NAMES = {"tilting": "check by tilting", "prediction": "cross-validation"}
KEY_FIGURES = (
    "lines",
    "lines with a Burgers vector",
    "junctions",
    "small loops",
    "stacking faults",
    "total length",
    "length in the image",
    "foil thickness",
    DENSITY,
    "density",
)
OF_THE_VERDICT = (
    "cross-validation",
    "check by tilting",
    "contrast explained",
    "depth sigma (median)",
    "without a depth",
    "excluded artefacts",
    "area chosen by hand",
    "boundaries",
    "signs of b and handedness",
    "still open",
    "lines that fit no candidate",
    "next reflection",
)
# For entries of the record with a value for each image: the head of the column, and its format.
COLUMNS: dict[str, tuple[str, Callable[[Any], str]]] = {
    "names": ("file", lambda name: re.sub(r"^image \d+(?: \((.*)\))?$", r"\1", name)),
    "mode": ("mode", str),
    "g": ("g", lambda label: label or "unknown"),
    "zone_axis": ("zone axis", str),
    "g_azimuth": ("arrow of g", lambda angle: "" if np.isnan(angle) else f"{angle:.0f}"),
    "holder_angles": (
        "holder α,\N{NO-BREAK SPACE}β",
        lambda angles: ", ".join(f"{angle:.1f}" for angle in np.atleast_1d(angles)),
    ),
    "tilt": ("tilt from the first", "{:.1f}".format),
    "deviation_mrad": ("deviation (mrad)", "{:.1f}".format),
    "explained": ("explained", lambda fraction: f"{fraction:.0%}" if is_judged(fraction) else ""),
}


def write_report(result: Any, path: str | Path) -> Path:
    """Write the report of a network or a cloud."""

    path, _ = path_to_write(path, (".html",))
    kinds.REPORT.check_target(path)
    with announce("Writing the report"):
        return write_file(path, _compose_page(result))


def _compose_page(result: Any) -> str:
    is_network = hasattr(result, "line_index")
    things = "Dislocations" if is_network else "Particles"
    results, details = _network_sections(result) if is_network else _cloud_sections(result)
    details |= _record_sections(result, things)
    sources = result.provenance.get("Stereo", {}).get("sources", [])
    is_in_space = has_depths(result) if is_network else len(result.incidence) > 1
    title = f"{things} in 3D" if is_in_space else things
    return render("report", title, describe_specimen(result), sources, results, details)


def _network_sections(network: Any) -> tuple[dict[str, str], dict[str, str]]:
    """Return the results of a network, and the details that are folded away, by their headings."""
    summary = summary_figures(network)
    is_in_space = has_depths(network)
    overview = scene_html(network) if is_in_space else figures_html(network)
    results = {"Network": micrograph_html(network) + key_figures_html(network, summary) + overview}
    if "classes" in dict(summary) or (network.series is not None and not is_in_space):
        classes = network.class_table()[["class", "lines", "length", "fraction"]]
        note = f"Lengths are in {network.units}."
        results["Classes of Burgers vectors"] = table_html(classes, network.units, note)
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
    return results, {"Particles": table_html(cloud.to_dataframe(), cloud.units)}


def _record_sections(result: Any, things: str) -> dict[str, str]:
    """Return the sections on how a result was made."""
    record = result.provenance
    methods, references = methods_of(result, things)
    return {
        "Calibration and cleaning of the scan": _scan_section(result, record),
        "Methods": html_paragraphs(methods.split("\n\n")),
        "What to cite": html_list(references, is_numbered=True),
        "Edits": html_list(edits_and_fits(result), is_numbered=True),
        "All settings": render("scrolling", html_table("", list(list_settings(record)))),
    }


def _line_tables(network: Any) -> str:
    """Return the crystallography of the lines and their geometry, in tables that fit the page."""
    table = network.line_table()
    if "name" in table:
        table = table.iloc[np.lexsort([table.line, table.name, table.name == ""])]
    if not has_depths(network):
        table = table.dropna(axis="columns", how="all") if len(table) else table
    numbers = [name for name in ("line", "name") if name in table]
    of_crystal = [name for name in CRYSTAL_COLUMNS if name in table]
    if not of_crystal:
        return table_html(table, network.units)
    if "refuted" in table:
        table["refuted"] = table["refuted"].map({True: "yes", False: ""})
    used = [name for name in of_crystal if (table[name].notna() & (table[name] != "")).any()]
    geometry = table_html(table.drop(columns=of_crystal), network.units)
    return table_html(table[[*numbers, "length", *used]], network.units) + geometry


def _slip_section(network: Any) -> str:
    """Return the slip systems with their fractions of the one density, the longest first."""
    table = network.slip_table()[["burgers", "plane", "lines", "length", "fraction"]]
    table = table.iloc[np.lexsort([-table.length, table.burgers == UNKNOWN])]
    table = table.assign(fraction=table.fraction.map("{:.0%}".format))
    note = (
        f"Lengths are in {network.units}, within the volume that all {recording_noun(network)}s "
        "share. A plane is named only where the lines decide it."
    )
    return table_html(table, network.units, note)


def _series_evidence(network: Any) -> dict[str, str]:
    """Return the sections that support the vectors and the depths of a series."""
    footnotes = "; ".join(f"{mark} {meaning}" for mark, meaning in FOOTNOTES.items())
    note = f"The contrast of each line, with the g·b of its vector in brackets; {footnotes}."
    evidence = network.evidence_table("all", answers=True)
    contrast = evidence.drop(columns=list(OF_UNDECIDED), errors="ignore")
    undecided = evidence[evidence.reason != ""] if "reason" in evidence else evidence[:0]
    undecided = undecided.filter(["line", "name", "favourite", "probability", *OF_UNDECIDED])
    return {
        "Contrast under each reflection": evidence_html(network)
        + table_html(contrast, network.units, note),
        "Undecided lines": table_html(undecided, network.units, OF_FAVOURITES),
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
        sections["Whole dislocations"] = table_html(network.dislocation_table(), network.units)
        sections["Junctions"] = table_html(junctions, network.units)
    if network.series.is_open is not None and has_depths(network):
        sections["Dangling ends and unbalanced nodes"] = table_html(
            network.open_places(), network.units
        )
    if kind_of(network).oriented_by == "notes":
        sections["Images"] = table_html(image_table(network), "nm")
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
        html += "" if notes else html_paragraphs(["Nothing had to be corrected."])
    html += html_list(notes)
    if (indexed := getattr(result, "indexed_pattern", None)) is not None:
        html += indexed_pattern_html(indexed)
    return html


def _rejected(network: Any) -> str:
    rows = [
        (row.reason, f"{row.length:.0f} {network.units} ({row.share:.0%})")
        for row in network.rejected.itertuples()
        if row.points
    ]
    return html_table("", rows) if rows else ""


def describe_specimen(result: Any) -> str:
    """Return the material, the beam energy and the date of a recording, if they are known."""
    record = result.provenance
    general = record.get("General", {})
    frame = getattr(result, "crystal_frame", None)
    energy = record.get("Acquisition_instrument", {}).get("TEM", {}).get("beam_energy")
    energy = SeriesMetadata(result).beam_energy or energy
    parts = [
        general.get("title"),
        None if frame is None else frame.name,
        f"{energy:g} keV" if isinstance(energy, int | float) else None,
        f"recorded on {general['date']}" if general.get("date") else None,
    ]
    return ", ".join(dict.fromkeys(filter(None, parts)))


def key_figures_html(network: DislocationNetwork, summary: list[tuple[str, str]]) -> str:
    """Return the rows of a `summary` that a paper quotes, and the verdict in a few words."""
    values = dict(summary)
    if DENSITY in values and has_measured_volume(network) and visible_fraction_of(network) != 1:
        values[DENSITY] += ", without the invisible lines (g·b = 0)"
    rows = [(name, values[name]) for name in KEY_FIGURES if name in values]

    if not has_depths(network) and "depths" in values:
        rows.append(("depths", values["depths"]))
    outcomes = []
    series = network.series
    if series is not None and (check := series.prediction or series.agreement) is not None:
        outcomes.append(f"{CHECK_NAMES[kind_of(network).check]} {VERDICTS[check.passed]}")
    if "still open" in values:
        outcomes.append("questions remain open")
    if n_warnings := len(warnings_of(network)):
        outcomes.append("1 warning" if n_warnings == 1 else f"{n_warnings} warnings")
    if outcomes:
        rows.append(("validation result", "; ".join(outcomes) + " (see below)"))
    return html_table("", rows)


def verdict_html(network: DislocationNetwork, summary: list[tuple[str, str]]) -> str:
    """Return the rows of a `summary` on checks and open questions, and all warnings."""
    values = dict(summary)
    rows = [(name, values[name]) for name in OF_THE_VERDICT if name in values]
    return html_table("", rows) + warnings_html(network)


def warnings_html(result: Any) -> str:
    """Return the recorded warnings of a network or a cloud."""
    doubts = html_paragraphs(warnings_of(result), "warning")
    return doubts or html_paragraphs(["No warnings were recorded."])


def image_table(network: DislocationNetwork) -> pd.DataFrame:
    """Return a row for each image, with its notes and what the fit has found in it."""
    record = SeriesMetadata(network)
    numbers = [image_number(network, index) for index in range(len(record.g))]
    table = pd.DataFrame({"image": numbers})
    for key, (head, format_value) in COLUMNS.items():
        values = getattr(record, key) or []
        cells = ["" if value is None else format_value(value) for value in values]
        if any(cells):
            table[head] = cells
    if (prediction := series_of(network, "report").prediction) is not None:
        table["off the prediction (nm)"] = prediction.distances
    return table
