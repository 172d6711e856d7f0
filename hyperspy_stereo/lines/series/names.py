"""The one name of an image in warnings, tables and figures."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import compress
from typing import TYPE_CHECKING

from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet


def name_image(index: int, files: Sequence[str] = ()) -> str:
    """Return a name such as "image 3 (c.dm4)" for the image of an index among the given ones."""
    return f"image {index + 1}" + (f" ({files[0]})" if files else "")


def list_images(names: Sequence[str], is_meant: Iterable[bool]) -> str:
    """Return the names of some images for a message, or "each image" if all are meant."""
    meant = list(compress(names, is_meant))
    return "each image" if len(meant) == len(names) else ", ".join(meant)


def image_number(network: LineSet, index: int) -> int:
    """Return the number in the name of a result's image; it stays if other images are left out."""
    given_indices = SeriesMetadata(network).image_indices
    return int(index if given_indices is None else given_indices[index]) + 1


def name_recording(network: LineSet, index: int) -> str:
    """Return a name such as "image 3" or "scan 2" for a recording of a result."""
    return f"{kind_of(network).noun} {image_number(network, index)}"


@contextmanager
def prefix_refusals(name: str) -> Iterator[None]:
    """Begin each ValueError with the name of the image or the pattern that it is about."""
    try:
        yield
    except ValueError as refusal:
        raise ValueError(f"{name}: {refusal}") from None
