"""The arguments g and zone_axis as people type them, and as the names of files repeat them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from numbers import Real
from pathlib import PureWindowsPath
from typing import Any

import numpy as np

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.files.cells import DOTTED, plain_text, read_indices
from hyperspy_stereo.lines.series.names import list_images
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import sources_of
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

MIN_RUN_TOGETHER = 100  # a number from which its digits are indices that lack their commas
EXAMPLES = "tuples such as (1, -1, 1), or texts such as '1-11' and '1 -1 1'"
LABEL = re.compile(r"^\s*(g|B|z)\s*=?\s*")
ONE_INDEX = re.compile(r"\s*-?\d{1,2}(/\d|\.\d+)?\s*")
# In a name, a minus may be written as "m" or "bar", and the indices may stand apart.
INDICES = r"(?:(?:-|m|bar)?\d[ ,]?){3,4}|(?:(?:-|m|bar)?\d_){2,3}(?:-|m|bar)?\d"
AFTER_G = re.compile(rf"(?<![A-Za-z])[gG][ _=(\[]*({INDICES})(?!\d)")
ALONE = re.compile(r"(?<![\d.])((?:[-m]?\d){3,4})(?![\d.])")


def read_typed_indices(value: Any, key: str) -> Any:
    """Return an argument with tuples in place of its texts, which are read as in a table."""
    if isinstance(value, str):
        return _read_text(value, key)
    if not hasattr(value, "__len__") or isinstance(value, dict) or getattr(value, "ndim", 1) == 0:
        return value
    entries = list(value)
    if any(abs(float(each)) >= MIN_RUN_TOGETHER for each in entries if isinstance(each, Real)):
        raise ValueError(
            f"{key}={value!r} was given, whose numbers look like indices without their commas. "
            f"Give {EXAMPLES}."
        )
    texts = [each for each in entries if isinstance(each, str)]
    if all(ONE_INDEX.fullmatch(text) and not DOTTED.fullmatch(text.strip()) for text in texts):
        return value
    return [_read_text(each, key) if isinstance(each, str) else each for each in entries]


def _read_text(text: str, key: str) -> tuple[int, ...] | None:
    if not plain_text(text):
        return None
    try:
        return read_indices(LABEL.sub("", text))
    except ValueError:
        raise ValueError(
            f"{key} has the text {text!r}, which is not three or four indices. Give {EXAMPLES}."
        ) from None


def warn_of_contradicting_names(signals: Sequence[Any], notes: Notes, crystal: Crystal) -> None:
    """Warn if the file names, or else the titles, of S images state other reflections than `notes`.

    A name often gives only the family of its reflection. So it contradicts its g if it has another
    spacing, or if the names give the typed reflections in another order. Digits without a "g"
    before them may be a counter, and count only in the second way.
    """
    g = notes.g
    titles = [next(iter(sources_of(each)), each.metadata.General.title) for each in signals]
    stems = [PureWindowsPath(title).stem for title in titles]
    after_g = np.array([_find_reflection(AFTER_G, stem, crystal) for stem in stems])
    alone = np.array([_find_reflection(ALONE, stem, crystal) for stem in stems])
    is_labelled = np.count_nonzero(after_g, axis=1) > 0
    named = np.where(is_labelled[:, None], after_g, alone)
    is_compared = named.any(axis=1) & g.any(axis=1)

    named_length = np.linalg.norm(named @ crystal.reciprocal, axis=1)
    typed_length = np.linalg.norm(g @ crystal.reciprocal, axis=1)
    # (S, S): whether the name of one image fits the g of another.
    is_of_family = np.isclose(named_length[:, None], typed_length)
    is_equal = (named[:, None] == g).all(axis=2) | (named[:, None] == -g).all(axis=2)
    # A weak-beam image may be named by the excited multiple of its g.
    is_in_row = ~np.cross(named, g).any(axis=1)

    is_wrong = is_compared & is_labelled & ~is_of_family.diagonal() & ~is_in_row
    for fits in (is_of_family, is_equal):
        is_misplaced = is_compared & ~fits.diagonal()
        among = fits[np.ix_(is_misplaced, is_misplaced)]
        is_complete = is_labelled[is_misplaced].all() or fits[is_compared].any(axis=1).all()
        if is_complete and among.any(axis=0).all() and among.any(axis=1).all():
            is_wrong |= is_misplaced
    if not is_wrong.any():
        return
    first = int(is_wrong.argmax())
    by_name, typed = (plane_label(hkl[first].tolist(), crystal.hexagonal) for hkl in (named, g))
    report_doubt(
        f"The names of {list_images(notes.names, is_wrong)} state other reflections than g does: "
        f"{stems[first]} is named {by_name}, and has g = {typed}. The given g are used. Check "
        "their order against that of the images: a wildcard sorts the files by their names.",
        CalibrationWarning,
    )


def _find_reflection(pattern: re.Pattern[str], stem: str, crystal: Crystal) -> tuple[int, int, int]:
    """Return the only reflection that a pattern finds in a name, or zeros."""
    reflections = set()
    for text in pattern.findall(plain_text(stem)):
        indices = [int(each) for each in re.findall(r"-?\d", re.sub("m|bar", "-", text))]
        is_hkil = crystal.hexagonal and len(indices) == 4 and sum(indices[:3]) == 0
        if len(indices) == 3 or is_hkil:
            reflections.add((indices[0], indices[1], indices[-1]))
    return reflections.pop() if len(reflections) == 1 else (0, 0, 0)
