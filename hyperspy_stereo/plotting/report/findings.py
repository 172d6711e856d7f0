"""The texts with which a report begins: the key figures, and how far they can be trusted."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from hyperspy_stereo.lines.density import has_measured_volume, visible_fraction_of
from hyperspy_stereo.lines.series.agreement import VERDICTS
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.runtime.markup import html_paragraphs, html_table

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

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
