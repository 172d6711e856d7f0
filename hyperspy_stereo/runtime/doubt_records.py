"""Where signals and results keep their doubts: a signal by step, a result in one list."""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Iterable, Mapping
from functools import wraps
from typing import Any

from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, watch_doubts
from hyperspy_stereo.runtime.garbage import seldom_collecting_garbage

WARNINGS, DOUBTS = "Stereo.Warnings", "Stereo.Doubts"

# Files that have no codes yet have these words in their warnings.
_WORDS_OF_OLD_FILES = {
    DoubtCode.FOCUS_SIDE_UNKNOWN: "The depth may be mirrored",
    DoubtCode.DEPTHS_MIRRORED: "depths? (may be|seem to be|is) mirrored",
    DoubtCode.FLIP_UNKNOWN: "whether the detector is mirrored",
    DoubtCode.ROTATION_UNCERTAIN: "The rotation is uncertain by",
    DoubtCode.ROTATION_CONTRADICTED: "given rotation .* does not fit",
    DoubtCode.G_UNCHECKED: "If g points the other way",
    DoubtCode.TILT_CHECK_FAILED: "^The check by tilting",
    DoubtCode.LINES_REFUTED: "^The scan refutes line",
    DoubtCode.JOINS_CONTRADICTED: "^The scan contradicts a join",
    DoubtCode.VECTOR_CONTRADICTED: "^A vector that was set by hand is contradicted",
    DoubtCode.VACUUM_DIFFERS: "vacuum pattern",
}


def records_doubts[**Arguments, Result](
    step: str, replaces: bool = False
) -> Callable[[Callable[Arguments, Result]], Callable[Arguments, Result]]:
    """Decorate a public step, so that it stores its doubts in its result and then warns of them.

    A step that `replaces` the work of its earlier run, as a calibration does, drops those doubts.
    """

    def decorate(function: Callable[Arguments, Result]) -> Callable[Arguments, Result]:
        @wraps(function)
        def run(*args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
            with seldom_collecting_garbage(), watch_doubts(name_subject(*args)) as doubts:
                result = function(*args, **kwargs)
                return add_doubts(result, step, doubts, replaces)

        signature = inspect.signature(function)
        if "cls" in signature.parameters:  # unwrapping a bound class method would unbind it
            vars(run)["__signature__"] = signature
            del vars(run)["__wrapped__"]
        return run

    return decorate


def name_subject(*inputs: Any) -> str:
    """Return the files of the first signal among some inputs, or else its title."""
    paths = "Stereo.sources", "General.original_filename", "General.title"
    signals = (each for each in inputs if hasattr(each, "axes_manager"))
    names = (signal.metadata.get_item(path) for signal in signals for path in paths)
    return ", ".join(str(next(filter(None, names), "")).splitlines())


def doubts_of(source: Any) -> list[Doubt]:
    """Return the doubts of all steps that led to a signal or a result; an array has none."""
    if hasattr(source, "provenance"):
        return _read_record(source.provenance.get("Stereo", {}))
    return doubts_in(source.metadata) if hasattr(source, "axes_manager") else []


def doubts_in(metadata: Any) -> list[Doubt]:
    """Return the doubts in the metadata of a signal, each once."""
    return list(dict.fromkeys(each for doubts in _read_steps(metadata).values() for each in doubts))


def warnings_of(source: Any) -> list[str]:
    """Return the texts of the doubts of a signal or a result."""
    return [doubt.text for doubt in doubts_of(source)]


def doubt_codes_of(source: Any) -> set[str]:
    """Return the codes of the doubts of a signal or a result."""
    if hasattr(source, "provenance"):
        return doubt_codes_in_record(source.provenance.get("Stereo", {}))
    return set(_group_by_code(doubts_in(source.metadata)))


def doubt_codes_in_record(stereo: Mapping[str, Any]) -> set[str]:
    """Return the codes in the ``Stereo`` record of a result."""
    return set(stereo.get("doubts") or _group_by_code(_read_record(stereo)))


def add_doubts[Result](
    target: Result, step: str, doubts: Iterable[Doubt], replaces: bool = False
) -> Result:
    """Store doubts in a signal or a result, and return it; see `records_doubts`."""
    if hasattr(target, "provenance"):
        if doubts := list(doubts):
            set_doubts(target, [*doubts_of(target), *doubts])
    elif hasattr(target, "metadata"):
        by_step = _read_steps(target.metadata)
        earlier = by_step.pop(step, [])
        # Those of a step that ran within this one stay with it, and go when it is undone.
        of_others = {doubt for each in by_step.values() for doubt in each}
        added = [doubt for doubt in doubts if doubt not in of_others]
        _write_step(target.metadata, step, added if replaces else [*earlier, *added])
    return target


def set_doubts(result: Any, doubts: Iterable[Doubt]) -> None:
    """Replace the doubts of a result."""
    record = result.provenance
    write_record(record.setdefault("Stereo", {}), doubts)
    result.provenance = record


def withdraw_doubts(signal: Any, step: str, code: DoubtCode | None = None) -> None:
    """Remove the doubts of a step whose work is undone, or only those of a `code`."""
    recorded = [] if code is None else _read_steps(signal.metadata).get(step, [])
    _write_step(signal.metadata, step, [doubt for doubt in recorded if doubt.code != code])


def write_record(stereo: dict[str, Any], doubts: Iterable[Doubt]) -> None:
    """Write doubts, each once, into the ``Stereo`` record of a result."""
    distinct = list(dict.fromkeys(doubts))
    stereo["warnings"] = [doubt.text for doubt in distinct]
    stereo.pop("doubts", None)
    if by_code := _group_by_code(distinct):
        stereo["doubts"] = by_code


def drop_doubts(stereo: dict[str, Any], code: DoubtCode) -> None:
    """Take the doubts of one code out of the ``Stereo`` record of a result."""
    write_record(stereo, [doubt for doubt in _read_record(stereo) if doubt.code != code])


def _write_step(metadata: Any, step: str, doubts: list[Doubt]) -> None:
    for node in (WARNINGS, DOUBTS):
        if metadata.has_item(f"{node}.{step}"):
            delattr(metadata.get_item(node), step)
    # One text for each step: HyperSpy's formats do not all keep a list of strings.
    if distinct := list(dict.fromkeys(doubts)):
        metadata.set_item(f"{WARNINGS}.{step}", "\n".join(doubt.text for doubt in distinct))
    for code, text in _group_by_code(distinct).items():
        metadata.set_item(f"{DOUBTS}.{step}.{code}", text)


def _group_by_code(doubts: Iterable[Doubt]) -> dict[str, str]:
    """Return the codes of some doubts, each with their texts as rows."""
    texts: dict[str, list[str]] = {}
    for doubt in doubts:
        if doubt.code is not None:
            texts.setdefault(doubt.code.value, []).append(doubt.text)
    return {code: "\n".join(rows) for code, rows in texts.items()}


def _read_record(stereo: Mapping[str, Any]) -> list[Doubt]:
    return [_restore(text, stereo.get("doubts")) for text in stereo.get("warnings", [])]


def _read_steps(metadata: Any) -> dict[str, list[Doubt]]:
    def read(path: str) -> dict[str, Any]:
        return metadata.get_item(path).as_dictionary() if metadata.has_item(path) else {}

    codes = read(DOUBTS)
    return {
        step: [_restore(text, codes.get(step)) for text in str(rows).splitlines()]
        for step, rows in read(WARNINGS).items()
    }


def _restore(text: str, by_code: Mapping[str, str] | None) -> Doubt:
    """Return a stored text with the code that `_group_by_code` gave it; an old file has None."""
    if by_code is None:
        codes = [code for code, words in _WORDS_OF_OLD_FILES.items() if re.search(words, text)]
    else:
        codes = [code for code in DoubtCode if text in by_code.get(code, "").splitlines()]
    return Doubt(text, code=codes[0] if codes else None)
