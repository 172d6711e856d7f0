"""Write tables of numbers as ``.csv``, in the form that `text_table` reads."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from typing import Any

import numpy as np

END_KEY = "end"
END_MARK = f'# {END_KEY}: "of the table"'
BLOB_WIDTH = 120
JSON_STRING = re.compile(r'"((?:[^"\\]|\\.)*)"')
# Within a string: what would end a cell of a spreadsheet, and what would begin a formula.
UNSAFE = re.compile(r"\\.|[,;]|^ *[-+=@]")


def table_text(
    description: Mapping[str, Any],
    columns: Mapping[str, np.ndarray],
    blob: str = "",
    blob_title: str = "",
) -> str:
    """Return lines ``# key: JSON``, the columns, any base64 `blob`, and a mark of the end."""
    lines = [f"# {key}: {inert_json(value)}" for key, value in description.items()]
    lines.append(",".join(columns))
    rows: Iterable[tuple] = zip(*(column.tolist() for column in columns.values()), strict=True)
    # The repr of a float is the shortest text that reads back as the same number.
    lines += [",".join(map(repr, row)) for row in rows]
    if blob:
        lines.append(f"# {blob_title}:")
        lines += [f"#@{blob[at : at + BLOB_WIDTH]}" for at in range(0, len(blob), BLOB_WIDTH)]
    return "\n".join([*lines, END_MARK]) + "\n"


def inert_json(value: Any) -> str:
    """Return JSON whose strings a spreadsheet neither splits into cells nor computes."""

    def escaped(match: re.Match) -> str:
        text = match[0]
        if text.startswith("\\") and text != '\\"':
            return text
        return "".join(f"\\u{ord(letter):04x}" for letter in text.removeprefix("\\"))

    return JSON_STRING.sub(lambda string: f'"{UNSAFE.sub(escaped, string[1])}"', json.dumps(value))
