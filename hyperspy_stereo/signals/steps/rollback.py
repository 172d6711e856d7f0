"""A step that fails leaves the calibration of its inputs as it was."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

AXIS_ATTRIBUTES = ("name", "scale", "offset", "units")


class Snapshot:
    """The metadata and the axes of a signal at one moment; its data are not copied."""

    def __init__(self, signal: Signal2D) -> None:
        self._signal = signal
        self._metadata = signal.metadata.as_dictionary()
        manager = signal.axes_manager
        self._axes = [
            (axis, {name: getattr(axis, name) for name in AXIS_ATTRIBUTES})
            for axis in (*manager.navigation_axes, *manager.signal_axes)
            if axis.is_uniform
        ]

    def restore(self) -> None:
        """Put the signal back to that moment, in place."""
        metadata = self._signal.metadata
        for branch in list(metadata.keys()):
            delattr(metadata, branch)
        metadata.add_dictionary(self._metadata)
        for axis, attributes in self._axes:
            axis.trait_set(**attributes)


@contextmanager
def restore_on_failure(*signals: Signal2D) -> Iterator[None]:
    """Undo what a block has written to some signals if it raises, or is interrupted."""
    snapshots = [Snapshot(signal) for signal in signals]
    try:
        yield
    except BaseException:
        for snapshot in snapshots:
            snapshot.restore()
        raise
