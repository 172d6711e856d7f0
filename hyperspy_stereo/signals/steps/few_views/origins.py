"""What a signal was made from, for as long as it is unchanged.

The default pair of a scan leads back to all views of that scan, and a lazy map to the views that it
will be detected in. Such a reference is kept outside `metadata`, which every copy would inherit.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.image.fingerprint import digest_of

if TYPE_CHECKING:
    from hyperspy_stereo.signals.view_stack import ViewStack

# Entries of the metadata that a user may edit, and that decide about the result.
SETTINGS = "Stereo.incidence", "Stereo.geometry", "Stereo.Detection.threshold"


@dataclass(frozen=True, eq=False)
class Origin:
    """The `source` of a signal, and the `stamp` that the signal had when it was made.

    A source that `outlives_changes` is still needed by a crop of the signal, or in another process.
    """

    source: Any
    stamp: str
    outlives_changes: bool = False


def stamp_of(signal: ViewStack) -> str:
    """Return a text that changes with the pixels and directions of some views; nothing is read."""
    pixels = signal.data.name if signal._lazy else signal.data
    settings = [np.asarray(signal.metadata.get_item(name, default="")) for name in SETTINGS]
    return digest_of([pixels, *settings])


def set_source(signal: ViewStack, source: Any, outlives_changes: bool = False) -> None:
    """Let a signal lead back to its source until it is changed."""
    signal._origin = Origin(source, stamp_of(signal), outlives_changes)


def release_source(signal: ViewStack) -> None:
    """Free the memory of a source that a changed signal cannot use; it knows that it had one."""
    if signal._origin is not None and not signal._origin.outlives_changes:
        signal._origin = Origin(None, "")


def source_of(signal: ViewStack) -> Any:
    """Return the source of an unchanged signal, or None."""
    origin = signal._origin
    return origin.source if origin is not None and origin.stamp == stamp_of(signal) else None
