"""Text for streams that lack most signs, as redirected output on Windows does."""

from __future__ import annotations

import codecs
import re
import sys
import unicodedata
from typing import TextIO

SPELLING_OUT = "hyperspy_stereo.spell_out"  # the name of an error handler of `codecs`
EXPONENT = re.compile("[⁻⁰¹²³⁴⁵⁶⁷⁸⁹]+")
PLAIN_SIGNS = {
    "±": "+/-",
    "×": "x",
    "·": ".",
    "−": "-",
    "–": "-",
    "⁻": "-",
    "→": "->",
    "°": " deg",
    "µ": "u",
    "Å": "A",
    "½": "1/2",
    "⅓": "1/3",
}


def printable(text: str, stream: TextIO | None = None) -> str:
    """Return a text with the same numbers that a stream can encode; by default standard output."""
    encoding = getattr(stream or sys.stdout, "encoding", None) or "utf-8"
    if codecs.lookup(encoding).name.startswith("utf"):
        return text
    # Code pages have a few raised digits only, and an exponent must be written in one style.
    text = EXPONENT.sub(lambda exponent: "^" + "".join(map(_spell_out, exponent[0])), text)
    return text.encode(encoding, SPELLING_OUT).decode(encoding)


def _replace_missing(error: UnicodeError) -> tuple[str, int]:
    assert isinstance(error, UnicodeEncodeError)
    missing = error.object[error.start : error.end]
    return "".join(map(_spell_out, missing)), error.end


def _spell_out(character: str) -> str:
    """Return a character in ASCII: as a plain sign, by its name, without accent, or as its code."""
    if character in PLAIN_SIGNS:
        return PLAIN_SIGNS[character]
    greek = re.fullmatch(r"GREEK \w+ LETTER (\w+)", unicodedata.name(character, ""))
    if greek:
        return greek[1].lower()
    without_accent = unicodedata.normalize("NFKD", character).encode("ascii", "ignore")
    return (without_accent or character.encode("ascii", "backslashreplace")).decode()


codecs.register_error(SPELLING_OUT, _replace_missing)
