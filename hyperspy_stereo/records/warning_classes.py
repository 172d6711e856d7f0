"""The kinds of warning, for ``warnings.filterwarnings(..., category=...)``, and their record."""

from __future__ import annotations

import inspect
import sys
import warnings
import weakref
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, TypeVar

from hyperspy_stereo.records.doubts import Doubt, doubt_of, restore_flags, reword, store_flags

Recorded = TypeVar("Recorded")
WARNINGS, DOUBTS = "Stereo.Warnings", "Stereo.Doubts"

# dask hands the context on to its threads, and jobs that run side by side have one each.
_open_logs: ContextVar[tuple[weakref.ref[WarningLog], ...]] = ContextVar("logs", default=())
_is_deferring: ContextVar[bool] = ContextVar("is_deferring", default=False)


class WarningLog:
    """Collects this package's warnings while it exists, even those that are hidden.

    A step opens one in its first line, and writes it to what it returns. Unlike
    ``warnings.catch_warnings``, it changes nothing about how they are shown.

    Parameters
    ----------
    *inputs
        Signals or results whose warnings are taken over, as the step does not copy their metadata.
    """

    def __init__(self, *inputs: object) -> None:
        self.messages = [message for each in inputs for message in warnings_of(each)]
        #: The class of each message that was given while the log existed.
        self.categories: dict[str, type[Warning]] = {}
        #: The identity of the frame of the step.
        self.opened_in = id(sys._getframe(1))
        still_open = [log for log in _open_logs.get() if log() is not None]
        _open_logs.set((*still_open, weakref.ref(self)))

    def recorded_in(self, signal: Recorded, step: str) -> Recorded:
        """Write the warnings to a signal, in place of those of an earlier run that is undone.

        Those of a step that ran within this one stay with it, and go when it is undone.
        """
        by_step = _by_step(signal.metadata)  # type: ignore[attr-defined]  # a signal
        of_others = {text for name in by_step.keys() - {step} for text in by_step[name]}
        write_warnings(signal, step, [text for text in self.messages if text not in of_others])
        return signal

    def added_to(self, result: Recorded, step: str) -> Recorded:
        """Write the warnings to a signal or result, after all that it has already."""
        if not self.messages:
            return result
        if hasattr(result, "provenance"):
            set_warnings(result, [*warnings_of(result), *self.messages])
        elif hasattr(result, "metadata"):
            write_warnings(result, step, [*_by_step(result.metadata).get(step, []), *self.messages])
        return result


class _MatchesDeferred(type):
    def __subclasscheck__(cls, category: type) -> bool:
        return _is_deferring.get() and issubclass(category, RecordedWarning)


class _DeferredWarning(Warning, metaclass=_MatchesDeferred):
    """The category of a filter that matches only within `defer_warnings`."""


@contextmanager
def defer_warnings() -> Iterator[WarningLog]:
    """Send this package's warnings of a block to one log, and neither show nor record them.

    Unlike ``warnings.catch_warnings``, this leaves the warnings of other threads alone.
    """
    warnings.simplefilter("ignore", _DeferredWarning)
    outer_logs = _open_logs.set(())
    outer_state = _is_deferring.set(True)
    try:
        yield WarningLog()
    finally:
        _is_deferring.reset(outer_state)
        _open_logs.reset(outer_logs)


def warn_user(message: str, category: type[RecordedWarning]) -> None:
    """Warn from the user's own line, however deep the step is; one call shows a message once."""
    frame, callers = inspect.currentframe(), []
    while frame is not None and frame.f_globals.get("__name__", "").startswith("hyperspy_stereo."):
        callers.append(id(frame))
        frame = frame.f_back
    logs = [log for reference in _open_logs.get() if (log := reference()) is not None]
    # The log of a step that has failed lives on in its traceback, and is none of this call.
    if any(log.opened_in in callers and message in log.categories for log in logs):
        category(message)  # which the logs of inner steps must still record
    else:
        warnings.warn(message, category, stacklevel=len(callers) + 1)


def warnings_of(source: Any) -> list[str]:
    """Return the warnings of all steps that led to a signal or a result; an array has none."""
    if hasattr(source, "provenance"):
        return _warnings_in_record(source.provenance.get("Stereo", {}))
    return warnings_in(source.metadata) if hasattr(source, "axes_manager") else []


def warnings_in(metadata: Any) -> list[str]:
    """Return the warnings in the metadata of a signal, each once."""
    return list(dict.fromkeys(text for texts in _by_step(metadata).values() for text in texts))


def doubts_of(source: Any) -> set[str]:
    """Return the flags of a signal or a result; see `Doubt`."""
    if hasattr(source, "provenance"):
        return doubts_in_record(source.provenance.get("Stereo", {}))
    return doubts_in(source.metadata)


def doubts_in(metadata: Any) -> set[str]:
    """Return the flags in the metadata of a signal."""
    return set(store_flags(warnings_in(metadata)))


def doubts_in_record(stereo: Mapping[str, Any]) -> set[str]:
    """Return the flags in the ``Stereo`` record of a result."""
    return set(stereo.get("doubts") or store_flags(_warnings_in_record(stereo)))


def set_warnings(result: Any, messages: Iterable[str]) -> None:
    """Replace the warnings of a result, and their flags."""
    record = result.provenance
    record_warnings(record.setdefault("Stereo", {}), messages)
    result.provenance = record


def record_warnings(stereo: dict[str, Any], messages: Iterable[str]) -> None:
    """Write warnings, each once, and their flags into the ``Stereo`` record of a result."""
    distinct = list(dict.fromkeys(messages))
    stereo["warnings"] = [str(message) for message in distinct]
    stereo.pop("doubts", None)
    if flags := store_flags(distinct):
        stereo["doubts"] = flags


def withdraw_warnings(signal: Any, step: str, doubt: Doubt | None = None) -> None:
    """Remove the warnings of a step whose work is undone, or only those of a settled doubt."""
    recorded = [] if doubt is None else _by_step(signal.metadata).get(step, [])
    write_warnings(signal, step, [text for text in recorded if doubt_of(text) != doubt])


def write_warnings(signal: Any, step: str, messages: list[str]) -> None:
    """Replace the warnings of one step of a signal, and their flags."""
    metadata, distinct = signal.metadata, list(dict.fromkeys(messages))
    # One text for each step: HyperSpy's formats do not all keep a list of strings.
    if distinct:
        metadata.set_item(f"{WARNINGS}.{step}", "\n".join(map(str, distinct)))
    elif metadata.has_item(f"{WARNINGS}.{step}"):
        delattr(metadata.get_item(WARNINGS), step)
    if metadata.has_item(f"{DOUBTS}.{step}"):
        delattr(metadata.get_item(DOUBTS), step)
    for flag, text in store_flags(distinct).items():
        metadata.set_item(f"{DOUBTS}.{step}.{flag}", text)


def _warnings_in_record(stereo: Mapping[str, Any]) -> list[str]:
    return restore_flags(stereo.get("warnings", []), stereo.get("doubts"))


def _by_step(metadata: Any) -> dict[str, list[str]]:
    def read(path: str) -> dict[str, Any]:
        return metadata.get_item(path).as_dictionary() if metadata.has_item(path) else {}

    flags = read(DOUBTS)
    return {
        step: restore_flags(str(text).splitlines(), flags.get(step))
        for step, text in read(WARNINGS).items()
    }


class RecordedWarning(UserWarning):
    """A warning that enters every open `WarningLog`; itself for what fits none of its kinds."""

    def __init__(self, *arguments: object) -> None:
        super().__init__(*arguments)
        #: The text in one row, with its flag if it has one.
        self.text = reword(arguments[0] if arguments else None, " ".join(str(self).split()))
        for reference in _open_logs.get():
            if (log := reference()) is not None:
                log.messages.append(self.text)
                log.categories[self.text] = type(self)


class CalibrationWarning(RecordedWarning):
    """An angle, a pixel size or a unit is missing, uncertain or contradicts another."""


class AlignmentWarning(RecordedWarning):
    """Views do not lie where their directions say, or could not be registered reliably."""


class ImageQualityWarning(RecordedWarning):
    """The images are too noisy, incomplete, or unlike those that a method was made for."""
