"""The kinds of warning, for ``warnings.filterwarnings(..., category=...)``, and their record."""

from __future__ import annotations

import weakref
from contextvars import ContextVar
from typing import Any, TypeVar

Recorded = TypeVar("Recorded")
WARNINGS = "Stereo.Warnings"

# dask hands the context on to its threads, and jobs that run side by side have one each.
_open_logs: ContextVar[tuple[weakref.ref[WarningLog], ...]] = ContextVar("logs", default=())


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
        still_open = [log for log in _open_logs.get() if log() is not None]
        _open_logs.set((*still_open, weakref.ref(self)))

    def recorded_in(self, signal: Recorded, step: str) -> Recorded:
        """Write the warnings to a signal, in place of those of an earlier run that is undone.

        Those of a step that ran within this one stay with it, and go when it is undone.
        """
        by_step = _by_step(signal.metadata)  # type: ignore[attr-defined]  # a signal
        of_others = {text for name in by_step.keys() - {step} for text in by_step[name]}
        _write(signal, step, [text for text in self.messages if text not in of_others])
        return signal

    def added_to(self, result: Recorded, step: str) -> Recorded:
        """Write the warnings to a signal or result, after all that it has already."""
        if not self.messages:
            return result
        if hasattr(result, "provenance"):
            messages = list(dict.fromkeys([*warnings_of(result), *self.messages]))
            result.note(warnings=messages)  # type: ignore[attr-defined]  # a `WithProvenance`
        elif hasattr(result, "metadata"):
            _write(result, step, [*_by_step(result.metadata).get(step, []), *self.messages])
        return result


def warnings_of(source: Any) -> list[str]:
    """Return the warnings of all steps that led to a signal or a result; an array has none."""
    if hasattr(source, "provenance"):
        return list(source.provenance.get("Stereo", {}).get("warnings", []))
    return warnings_in(source.metadata) if hasattr(source, "axes_manager") else []


def warnings_in(metadata: Any) -> list[str]:
    """Return the warnings in the metadata of a signal, each once."""
    return list(dict.fromkeys(text for texts in _by_step(metadata).values() for text in texts))


def withdraw_warnings(signal: Any, step: str, message: str | None = None) -> None:
    """Remove the warnings of a step whose work is undone, or only one that was settled."""
    recorded = _by_step(signal.metadata).get(step, [])
    _write(signal, step, [] if message is None else [text for text in recorded if text != message])


def _by_step(metadata: Any) -> dict[str, list[str]]:
    node = metadata.get_item(WARNINGS)
    texts = {} if node is None else node.as_dictionary()
    return {step: str(text).splitlines() for step, text in texts.items()}


def _write(signal: Any, step: str, messages: list[str]) -> None:
    # One text for each step: HyperSpy's formats do not all keep a list of strings.
    if messages:
        signal.metadata.set_item(f"{WARNINGS}.{step}", "\n".join(dict.fromkeys(messages)))
    elif signal.metadata.has_item(f"{WARNINGS}.{step}"):
        delattr(signal.metadata.get_item(WARNINGS), step)


class RecordedWarning(UserWarning):
    """A warning that enters every open `WarningLog`; itself for what fits none of its kinds."""

    def __init__(self, *arguments: object) -> None:
        super().__init__(*arguments)
        for reference in _open_logs.get():
            if (log := reference()) is not None:
                log.messages.append(" ".join(str(self).split()))


class CalibrationWarning(RecordedWarning):
    """An angle, a pixel size or a unit is missing, uncertain or contradicts another."""


class AlignmentWarning(RecordedWarning):
    """Views do not lie where their directions say, or could not be registered reliably."""


class ImageQualityWarning(RecordedWarning):
    """The images are too noisy, incomplete, or unlike those that a method was made for."""
