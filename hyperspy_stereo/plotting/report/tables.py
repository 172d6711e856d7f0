"""The tables of reports: those of a result, and that of its settings."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from markupsafe import Markup

from hyperspy_stereo.crystal.indices import bar_indices_in_html
from hyperspy_stereo.runtime.markup import html_paragraphs, render

MAX_ROWS = 500
MAX_UNSCROLLED_ROWS = 60
HEADS = {
    "burgers": "Burgers vector",
    "abs_g_dot_b": "|g·b|",
    "g_dot_b": "g·b",
    "g_dot_b_probability": "P(g·b)",
}
UNLISTED_SETTINGS = ("warnings", "doubts", "edits", "notes", "poses", "fingerprints", "reachable_g")


def table_html(table: Any, units: str, note: str = "") -> str:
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
    table = table.drop(columns="label", errors="ignore")
    if "line" in table and "name" not in table:
        table = table.sort_values("line", kind="stable")
    shown = table.head(MAX_ROWS).rename(
        columns=lambda name: HEADS.get(name, name.replace("_", " "))
    )
    classes = "prose" if "reason" in table and "remedy" in table else None
    html = shown.to_html(index=False, na_rep="", float_format=_number, border=0, classes=classes)
    html = html.replace("%, ", "%<br>")  # each candidate vector on a row of its own
    html = Markup(bar_indices_in_html(html))  # pandas has escaped the cells
    is_long = len(table) > MAX_UNSCROLLED_ROWS
    return html_paragraphs([note], "note") + render("scrolling", html, is_long)


def list_settings(tree: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, str]]:
    for name, value in tree.items():
        if isinstance(value, dict):
            yield from list_settings(value, f"{prefix}{name}.")
        elif name not in UNLISTED_SETTINGS and value not in (None, "", []):
            yield prefix + name, _short(value)


def _number(value: float) -> str:
    if abs(value) >= 100:
        return f"{value:.0f}"
    return f"{value:.3g}" if abs(value) >= 10 else f"{value:.2g}"


def _short(value: Any) -> str:
    if isinstance(value, list):
        return "(" + ", ".join(map(_short, value)) + ")"
    return f"{value:.5g}" if isinstance(value, float) else str(value)
