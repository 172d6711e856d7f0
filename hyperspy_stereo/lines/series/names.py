"""The one name of an image in warnings, tables and figures."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import compress
from typing import TYPE_CHECKING

from hyperspy_stereo.lines.series.record import series_record

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork


def name_image(index: int, files: Sequence[str] = ()) -> str:
    """Return a name such as "image 3 (c.dm4)" for the image of an index among the given ones."""
    return f"image {index + 1}" + (f" ({files[0]})" if files else "")


def list_images(names: Sequence[str], is_meant: Iterable[bool]) -> str:
    """Return the names of some images for a message, or "each image" if all are meant."""
    meant = list(compress(names, is_meant))
    return "each image" if len(meant) == len(names) else ", ".join(meant)


def image_number(network: DislocationNetwork, index: int) -> int:
    """Return the number in the name of a result's image; it stays if other images are left out."""
    given_indices = series_record(network).get("image_indices")
    return int(index if given_indices is None else given_indices[index]) + 1
