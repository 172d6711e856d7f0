"""Numbers, Miller indices and names of files as people type them, in an option or in a cell."""

from __future__ import annotations

import math
import re
import unicodedata
from pathlib import Path

ENERGY_LIMITS_KEV = (10.0, 3000.0)
DASHES = re.compile("[\u2010-\u2015\u2212]")
INVISIBLE = re.compile("[\u200b-\u200f\u202a-\u202e\u2060\ufeff]")
# A digit under a combining bar, after a macron or an overline, or in LaTeX.
BARRED = re.compile(r"(\d)[\u0304\u0305]|[\u00af\u203e](\d)|\\(?:bar|overline)\s*\{?(\d)\}?")
DOTTED = re.compile(r"(-?\d) ?(-?\d) ?[.·*] ?(-?\d)")
WHOLE_DECIMAL = re.compile(r"(-?\d+)[.,]00?")  # a spreadsheet writes 200 as 200.0


def plain_text(text: str) -> str:
    """Return a text with ASCII digits and signs, and without a spreadsheet's marks of text."""
    text = text.replace("\N{MASCULINE ORDINAL INDICATOR}", "°").replace("\N{RING ABOVE}", "°")
    text = DASHES.sub("-", INVISIBLE.sub("", unicodedata.normalize("NFKC", text))).strip()
    return re.sub(r'^="(.*)"$', r"\1", text).lstrip("'").strip()


def read_number(text: str) -> float:
    """Read a number with a decimal point or comma."""
    value = float(plain_text(text).replace(",", ".").removesuffix("°"))
    if not math.isfinite(value):
        raise ValueError
    return value


def read_indices(text: str) -> tuple[int, ...]:
    """Read indices such as 1,-1,0 or [1 -1 0]; single digits need nothing between them: 1-10.

    A dot stands for the third of four hexagonal indices, so that 11.0 is 11-20.
    """
    text = BARRED.sub(lambda match: f"-{match[match.lastindex or 0]}", text)
    text = plain_text(text).strip("()[]{}<>⟨⟩$ ")
    if dotted := DOTTED.fullmatch(text):
        h, k, last = map(int, dotted.groups())
        return h, k, -h - k, last
    parts = re.split(r"[\s,;]+", text)
    if len(parts) == 1 and re.fullmatch(r"(-[1-9]|\d)+", text):  # -0 is part of a date
        parts = re.findall(r"-?\d", text)
    if len(parts) not in (3, 4):
        raise ValueError
    return tuple(map(int, parts))


def read_index_cell(text: str, hexagonal: bool = False) -> tuple[int, ...]:
    """Read indices from a cell that a spreadsheet may have taken for a number: 11 is 011.

    So is 11.0, unless the crystal is `hexagonal`.
    """
    number = plain_text(text)
    if hexagonal and re.fullmatch(r"\d\.\d", number):  # 00.2 has lost its first zero
        return read_indices(f"0{number}")
    if (match := WHOLE_DECIMAL.fullmatch(number)) and not (hexagonal and DOTTED.fullmatch(number)):
        text = number = match[1]
    return read_indices(number.zfill(3) if number.isdecimal() else text)


def locate(name: str, folder: Path) -> Path:
    """Return the absolute path of a file, whose name may have been written on Windows."""
    path = folder / Path(name).expanduser()
    return (
        path if path.exists() else folder / Path(name.replace("\\", "/")).expanduser()
    ).absolute()
