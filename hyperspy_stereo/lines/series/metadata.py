"""Typed access to ``metadata.Stereo.Series``, with the values that older files imply."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Generic, Literal, TypeVar

from hyperspy_stereo.records.provenance import stereo_entry

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

Value = TypeVar("Value")


class Entry(Generic[Value]):
    """An attribute that reads the entry of its name, or gives a default where that is absent."""

    def __init__(self, default: Value) -> None:
        self.default = default

    def __set_name__(self, owner: type, name: str) -> None:
        self.name = name

    def __get__(self, metadata: SeriesMetadata, owner: type) -> Value:
        value: Value = stereo_entry(metadata.network, "Series", self.name, default=self.default)
        return value


@dataclass(frozen=True)
class SeriesMetadata:
    """The entries that the package acts on; the manual's page on metadata describes them.

    Each is read when it is asked for, so that the metadata remain the only home of this state.
    A network of one scan or of a pair has the defaults.
    """

    network: LineSet

    # The recordings.
    kind = Entry[Literal["scans", "images"]]("scans")
    names = Entry[Sequence[str]](())
    mode = Entry[Sequence[str]](())
    is_negative = Entry[Sequence[bool]](())
    image_rotation = Entry[Sequence[float]](())
    left_out = Entry[Sequence[str]](())
    image_indices = Entry[Sequence[int] | None](None)
    is_placed = Entry[Sequence[bool] | None](None)
    binning = Entry[Sequence[int] | None](None)
    working_pixel_nm = Entry[float | None](None)
    reachable_g = Entry[Sequence[int]](())

    # What the user has chosen.
    roi = Entry[object](None)
    keeps_look_alikes = Entry[bool](False)
    marked_points = Entry[Sequence[Sequence[float]]](())
    artefacts = Entry[str | None](None)
    outlines = Entry[Sequence[Sequence[float]]](())
    chosen_fraction = Entry[float](1.0)

    # Their poses and the foil.
    poses = Entry[Sequence[float] | None](None)
    foil_slope = Entry[Sequence[float]]((0, 0))
    thickness_nm = Entry[float | None](None)
    depth_advice = Entry[str | None](None)
    open = Entry[Sequence[str]](())

    # The model of contrast, if there is one.
    courses = Entry[Literal["contrast", "geometry", "parallax"] | None](None)
    explained = Entry[Sequence[float]](())
    explained_before = Entry[Sequence[float] | None](None)

    # What was concluded.
    min_probability = Entry[float](0.0)
    foreign_fraction = Entry[float](0.0)
    found_fraction = Entry[float | None](None)
    length_without_depth_px = Entry[float](0.0)
    are_indices_refuted = Entry[bool](False)
    are_lines_threading = Entry[bool](False)
    why_no_interval = Entry[str | None](None)
