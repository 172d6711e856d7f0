"""Doubts about a result, and their way from a computation up to the call that the user has made.

A check can lie a dozen calls below that one, in a thread, or in a job that then fails. So it hands
its doubt to the step that is running, and no function in between can drop it.
"""

from __future__ import annotations

import inspect
import warnings
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from enum import StrEnum, auto


class DoubtCode(StrEnum):
    """A kind of doubt that later steps act on; files contain its name in lower case."""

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
    VACUUM_DIFFERS = auto()
    LINES_UNCHECKED = auto()


@dataclass(frozen=True)
class Doubt:
    """A reason to distrust a result.

    Attributes
    ----------
    text : str
        What is doubtful and what to do, in one row.
    category : type or None
        Class of its warning; None if it was read from a record, so that the user has been told.
    code : DoubtCode or None
        What later steps test.
    """

    text: str
    category: type[Warning] | None = field(default=None, compare=False)
    code: DoubtCode | None = None


# dask and `in_threads` hand the context on to their threads; jobs side by side have one each.
_of_running_step: ContextVar[list[Doubt] | None] = ContextVar("doubts", default=None)


def report_doubt(text: str, category: type[Warning], code: DoubtCode | None = None) -> None:
    """Hand a doubt to the running step; outside of any step, warn of it at once."""
    report_doubts([Doubt(" ".join(text.split()), category, code)])


def report_doubts(doubts: Iterable[Doubt], subject: str = "") -> None:
    """Do as `report_doubt` for several. Each is told once, with the name of its `subject`."""
    if (of_step := _of_running_step.get()) is not None:
        of_step.extend(doubts)
        return
    for doubt in dict.fromkeys(each for each in doubts if each.category is not None):
        # Python shows equal words only once, so that a loop over files would lose warnings.
        message = doubt.text if subject in doubt.text else f"{doubt.text} [{subject}]"
        warnings.warn(message, doubt.category, stacklevel=_find_level_of_user())


@contextmanager
def collect_doubts() -> Iterator[list[Doubt]]:
    """Gather the doubts of a block in a list and tell nobody, as a trial run needs it."""
    doubts: list[Doubt] = []
    token = _of_running_step.set(doubts)
    try:
        yield doubts
    finally:
        _of_running_step.reset(token)


@contextmanager
def watch_doubts(subject: str = "") -> Iterator[list[Doubt]]:
    """Gather the doubts of a block in a list, and report them when it ends, even by an error."""
    try:
        with collect_doubts() as doubts:
            yield doubts
    finally:
        report_doubts(doubts, subject)


def _find_level_of_user() -> int:
    """Return the stack level of the first line outside this package, as the caller counts it."""
    frame, level = inspect.currentframe(), 0
    inner_modules = "hyperspy_stereo.", "contextlib"
    while frame is not None and frame.f_globals.get("__name__", "").startswith(inner_modules):
        frame = frame.f_back
        level += 1
    return level
