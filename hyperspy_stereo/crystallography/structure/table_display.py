"""Tables as a notebook shows them: what matters first, with units, on one row each."""

from __future__ import annotations

from typing import Any

import pandas as pd

LEADING = (
    "line",
    "label",
    "name",
    "length",
    "diameter",
    "diameter_error",
    "burgers",
    "abs_g_dot_b",
    "g_dot_b",
    "g_dot_b_probability",
    "support",
    "refuted",
    "character",
    "z",
    "sigma",
)
LENGTHS = (
    *("length", "diameter", "diameter_error"),
    *("x", "y", "z", "scan_x", "scan_y", "z_min", "z_max", "sigma"),
)
ANGLES = ("azimuth", "scan_azimuth", "inclination", "direction_error", "plane_error", "character")
WHOLE_TABLE = {"line", "length", "z_min", "z_max", "inclination", "direction_error", "confidence"}
STYLE = "<style>table.stereo-lines td, table.stereo-lines th { white-space: nowrap; }</style>"


class LineTable(pd.DataFrame):
    """A DataFrame that differs only in how it is shown; its columns keep their names and order."""

    @property
    def _constructor(self) -> Any:
        return LineTable

    def _repr_html_(self) -> str | None:
        table = pd.DataFrame(self)
        if not table.columns.is_unique or not set(table.columns) >= WHOLE_TABLE:
            return table._repr_html_()  # the user's own choice of columns
        leading = [name for name in LEADING if name in table]
        table = table[[*leading, *table.columns.drop(leading)]]
        units = dict.fromkeys(LENGTHS, self.attrs.get("units")) | dict.fromkeys(ANGLES, "°")
        names = {name: f"{name} ({unit})" for name, unit in units.items() if unit}
        return _as_html(table.rename(columns=names), has_index=False)


class UnbrokenTable(pd.DataFrame):
    """A DataFrame whose cells a notebook does not wrap: that would break indices."""

    @property
    def _constructor(self) -> Any:
        return UnbrokenTable

    def _repr_html_(self) -> str:
        return _as_html(pd.DataFrame(self), has_index=True)


def as_table(table: pd.DataFrame, units: str) -> pd.DataFrame:
    """Return a table for a user, with the unit of its lengths."""
    table = UnbrokenTable(table)
    table.attrs["units"] = units
    return table


def _as_html(table: pd.DataFrame, has_index: bool) -> str:
    if "label" in table:  # after a deletion, the index is not the number that figures print
        table, has_index = table.drop(columns="label"), False
    html = table.to_html(
        index=has_index,
        na_rep="",
        float_format=_short_number,
        classes="stereo-lines",
        border=0,
        max_rows=pd.get_option("display.max_rows"),
    )
    return f'<div style="overflow-x: auto">{STYLE}{html}</div>'


def _short_number(value: float) -> str:
    return f"{value:.0f}" if 100 <= abs(value) < 1e6 else f"{value:.3g}"
