"""What the titles of images say about the segments of a detector, as Velox and others name them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from hyperspy.signals import BaseSignal

# A difference or what is computed from it, after the name of a detector or before an ending.
_DERIVED = re.compile(r"(\w+[ _-])?([A-D] ?[-−] ?[A-D]|[id]DPC|(DPC|C[Oo]M) ?[xyXY]?)(\.\w+)?")
_QUADRANT = re.compile(r"(.+?)[ _-]+([A-D])")
_NUMBER = re.compile(r"(\d+)")
_RING_NAMES = ("inner", "middle", "outer")
_NAMED_RING = re.compile(rf"(.*)({'|'.join(_RING_NAMES)})[ _-]?(\d+)", re.IGNORECASE)
_BEFORE_RING = re.compile(r"(?<![a-z])r[ _-]?$|ring[ _-]?$", re.IGNORECASE)
_BEFORE_SECTOR = re.compile(
    r"(?<![a-z])[qs][ _-]?$|(quadrant|sector|segment)[ _-]?$", re.IGNORECASE
)

#: In the metadata of a stack of segments that `load` has made: the title of each image, in rows.
TITLES = "Stereo.segment_titles"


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


def find_segments(titles: Sequence[str]) -> list[int]:
    """Return the numbers of the titles of a detector's quadrants, or of its named rings in order.

    Examples
    --------
    >>> find_segments(["S_Outer1", "S_Inner2", "HAADF", "S_Outer2", "S_Inner1"])
    [4, 1, 0, 3]
    """
    matches = {n: _NAMED_RING.fullmatch(title) for n, title in enumerate(titles)}
    places = {
        number: (match[1], _RING_NAMES.index(match[2].lower()), int(match[3]))
        for number, match in matches.items()
        if match
    }
    is_one_detector = len({detector for detector, _, _ in places.values()}) == 1
    if is_one_detector and len(set(places.values())) == len(places) > 1:
        return sorted(places, key=places.__getitem__)
    return find_quadrants(titles)


def name_detector(title: str) -> str:
    """Return the title of one of `find_segments` without its quadrant, or its ring and number."""
    match = _NAMED_RING.fullmatch(title)
    return (match[1] if match else title[:-1]).rstrip(" _-")


def sort_by_title(titles: Sequence[str], n_rings: int | None = None) -> list[int]:
    """Return the order, ring by ring, of titles that name or number segments; else as given.

    Examples
    --------
    >>> sort_by_title(["segment_1", "segment_10", "segment_2"]), sort_by_title(["up", "down"])
    ([0, 2, 1], [0, 1])
    >>> sort_by_title(["Q1_R1", "Q1_R2", "Q2_R1", "Q2_R2"])
    [0, 2, 1, 3]
    """
    segments = find_segments(titles)
    if len(segments) == len(titles):
        return segments
    parts = [_NUMBER.split(title) for title in titles]
    numbers = [tuple(map(int, pieces[1::2])) for pieces in parts]
    has_one_pattern = len({tuple(pieces[::2]) for pieces in parts}) == 1
    if not has_one_pattern or len(set(numbers)) < len(titles):
        return list(range(len(titles)))

    def rate_as_ring(place: int) -> tuple[bool, bool, bool]:
        before, n_values = parts[0][2 * place], len({each[place] for each in numbers})
        is_named = n_values > 1 and bool(_BEFORE_RING.search(before))
        return is_named, n_values == n_rings, n_values > 1 and not _BEFORE_SECTOR.search(before)

    ring = max(range(len(numbers[0])), key=rate_as_ring)
    return sorted(range(len(titles)), key=lambda n: (numbers[n][ring], numbers[n]))


def read_titles(given: Any, images: Sequence[Any]) -> list[str]:
    """Return the title of each image, or the name of its file; refuse differences of segments."""
    titles = [_title_of(image) for image in images]
    if isinstance(given, BaseSignal):
        stored = str(given.metadata.get_item(TITLES, default="")).splitlines()
        titles = stored if len(stored) == len(images) else [""] * len(images)
    derived = [title for title in titles if is_derived(title)]
    if derived and len(set(titles)) > 1:  # one title for all is that of the specimen
        quadrants = ", ".join(titles[number] for number in find_quadrants(titles))
        raise ValueError(
            f"The images {', '.join(derived)} are differences of segments, or are computed from "
            "those. Depths need the intensity of each segment: "
            + (f"give only {quadrants}." if quadrants else "save and give those.")
            + " hyperspy_stereo.load() takes them out of a Velox file."
        )
    return titles


def _title_of(image: Any) -> str:
    if not isinstance(image, BaseSignal):
        return ""
    known = image.metadata.get_item
    return str(known("General.title") or known("General.original_filename", default=""))
