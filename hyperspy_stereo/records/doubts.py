"""The doubts that later steps act on. Each is stored as a flag beside the warning that tells it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from enum import StrEnum, auto


class Doubt(StrEnum):
    """A flag; files contain its name in lower case."""

    FOCUS_SIDE_UNKNOWN = auto()
    DEPTHS_MIRRORED = auto()
    FLIP_UNKNOWN = auto()
    ROTATION_UNCERTAIN = auto()
    ROTATION_CONTRADICTED = auto()
    G_UNCHECKED = auto()
    TILT_CHECK_FAILED = auto()
    ONE_ZONE = auto()
    NEW_INDICES = auto()
    POORLY_TRACED = auto()
    NEARLY_FLAT = auto()
    VIEWS_UNFIT = auto()
    REFLECTION_CONTRADICTED = auto()
    LINES_REFUTED = auto()
    JOINS_CONTRADICTED = auto()
    VECTOR_CONTRADICTED = auto()

    def flag(self, text: str) -> str:
        """Return the text of a warning with this flag, which it keeps when it is recorded."""
        message = _FlaggedMessage(text)
        message.doubt = self
        return message


class _FlaggedMessage(str):
    doubt: Doubt


# The files of versions up to 0.5 have no flags, and these words in their warnings.
_WORDS_OF_OLD_FILES = {
    Doubt.FOCUS_SIDE_UNKNOWN: "The depth may be mirrored",
    Doubt.DEPTHS_MIRRORED: "depths? (may be|seem to be|is) mirrored",
    Doubt.FLIP_UNKNOWN: "whether the detector is mirrored",
    Doubt.ROTATION_UNCERTAIN: "The rotation is uncertain by",
    Doubt.ROTATION_CONTRADICTED: "given rotation .* does not fit",
    Doubt.G_UNCHECKED: "If g points the other way",
    Doubt.TILT_CHECK_FAILED: "^The check by tilting",
    Doubt.LINES_REFUTED: "^The scan refutes line",
    Doubt.JOINS_CONTRADICTED: "^The scan contradicts a join",
    Doubt.VECTOR_CONTRADICTED: "^A vector that was set by hand is contradicted",
}


def doubt_of(message: object) -> Doubt | None:
    """Return the flag of a message, if it has one."""
    return message.doubt if isinstance(message, _FlaggedMessage) else None


def reword(message: object, text: str) -> str:
    """Return another text with the flag of a message."""
    doubt = doubt_of(message)
    return text if doubt is None else doubt.flag(text)


def store_flags(messages: Iterable[str]) -> dict[str, str]:
    """Return the flags of some messages for a record, each with its messages as rows of a text."""
    by_flag: dict[str, list[str]] = {}
    for message in messages:
        if doubt := doubt_of(message):
            by_flag.setdefault(doubt.value, []).append(str(message))
    return {flag: "\n".join(texts) for flag, texts in by_flag.items()}


def restore_flags(texts: Iterable[str], stored: Mapping[str, str] | None) -> list[str]:
    """Return recorded warnings with the flags of `store_flags`; an old file has None stored."""

    def has_flag(text: str, doubt: Doubt) -> bool:
        if stored is not None:
            return text in stored.get(doubt, "").splitlines()
        return doubt in _WORDS_OF_OLD_FILES and bool(re.search(_WORDS_OF_OLD_FILES[doubt], text))

    messages = []
    for text in texts:
        doubts = [doubt for doubt in Doubt if has_flag(text, doubt)]
        messages.append(doubts[0].flag(text) if doubts else text)
    return messages
