"""A step that fails leaves the calibration of its inputs as it was."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from hyperspy.misc.utils import DictionaryTreeBrowser

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

AXIS_ATTRIBUTES = ("name", "scale", "offset", "units")


class Snapshot:
    """The metadata and the axes of a signal at one moment; no value is copied."""

    def __init__(self, signal: Signal2D) -> None:
        self._nodes = list(_walk(signal.metadata))
        manager = signal.axes_manager
        self._axes = [
            (axis, {name: getattr(axis, name) for name in AXIS_ATTRIBUTES})
            for axis in (*manager.navigation_axes, *manager.signal_axes)
            if axis.is_uniform
        ]

    @property
    def values(self) -> list[dict[str, Any]]:
        """The entries of each node of the metadata, and the attributes of each axis."""
        return [
            {
                name: value
                for name, value in entries.items()
                if not isinstance(value, DictionaryTreeBrowser)
            }
            for _, entries in (*self._nodes, *self._axes)
        ]

    def is_of(self, signal: Signal2D) -> bool:
        """Return whether a signal has the very metadata that `restore` writes to."""
        return self._nodes[0][0] is signal.metadata

    def restore(self) -> None:
        """Put the signal back to that moment, in place."""
        for node, entries in self._nodes:
            for name in set(node.keys()) - set(entries):
                delattr(node, name)
            for name, value in entries.items():
                if node.get_item(name) is not value:
                    node[name] = value
        for axis, attributes in self._axes:
            axis.trait_set(**attributes)


def _walk(node: DictionaryTreeBrowser) -> Iterator[tuple[DictionaryTreeBrowser, dict[str, Any]]]:
    """Yield each node with its entries; ``as_dictionary`` would turn markers into plain values."""
    entries = {name: node[name] for name in list(node.keys())}
    yield node, entries
    for value in entries.values():
        if isinstance(value, DictionaryTreeBrowser):
            yield from _walk(value)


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
