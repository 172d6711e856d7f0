"""What the titles of images say about the segments of a detector, as Velox and others name them."""

from __future__ import annotations

import re
from collections.abc import Sequence

# A difference or what is computed from it, after the name of a detector or before an ending.
_DERIVED = re.compile(r"(\w+[ _-])?([A-D] ?[-−] ?[A-D]|[id]DPC|(DPC|C[Oo]M) ?[xyXY]?)(\.\w+)?")
_QUADRANT = re.compile(r"(.+?)[ _-]+([A-D])")
_NUMBER = re.compile(r"(\d+)")


def is_derived(title: str) -> bool:
    """Return whether a title names a difference of segments, or what is computed from those.

    Examples
    --------
    >>> [is_derived(title) for title in ("DF4-A", "A-C", "iDPC", "DPCx", "foil A-B, DPC 1")]
    [False, True, True, True, False]
    """
    return _DERIVED.fullmatch(title) is not None


def find_quadrants(titles: Sequence[str]) -> list[int]:
    """Return the numbers of the titles that name quadrants A to D of one detector, in that order.

    Examples
    --------
    >>> find_quadrants(["iDPC", "DF4-C", "DF4-B", "A-C", "DF4-A", "DF4-D", "HAADF"])
    [4, 2, 1, 5]
    """
    matches = {n: _QUADRANT.fullmatch(title) for n, title in enumerate(titles)}
    names = {n: match.groups() for n, match in matches.items() if match}
    numbers = sorted((n for n in names if not is_derived(titles[n])), key=names.__getitem__)
    detectors = {names[number][0] for number in numbers}
    letters = "".join(names[number][1] for number in numbers)
    return numbers if len(detectors) == 1 and letters == "ABCD" else []


def sort_by_title(titles: Sequence[str]) -> list[int]:
    """Return the order of titles that differ in their quadrant or their numbers; else as given.

    Examples
    --------
    >>> sort_by_title(["segment_1", "segment_10", "segment_2"]), sort_by_title(["up", "down"])
    ([0, 2, 1], [0, 1])
    """
    quadrants = find_quadrants(titles)
    if len(quadrants) == len(titles):
        return quadrants
    parts = [_NUMBER.split(title) for title in titles]
    numbers = [tuple(map(int, pieces[1::2])) for pieces in parts]
    has_one_pattern = len({tuple(pieces[::2]) for pieces in parts}) == 1
    if has_one_pattern and len(set(numbers)) == len(titles):
        return sorted(range(len(titles)), key=numbers.__getitem__)
    return list(range(len(titles)))
