"""The settings of each recording in a stack, of which ``hs.stack`` keeps only the first one's.

HyperSpy stores the metadata of all recordings in ``original_metadata.stack_elements``. A recording
that is taken out of its stack gets its own back, except for what was since set on the whole stack.
"""

from __future__ import annotations

from copy import deepcopy
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    from hyperspy.signals import BaseSignal

ELEMENTS = "stack_elements"
STACKING_AXIS = "_HyperSpy.Stacking_history.axis"
# Nodes of the metadata whose entries are settings. A recording takes a missing entry of the
# microscope from the first one, but no missing part of a calibration.
MICROSCOPE, STEREO = "Acquisition_instrument.TEM", "Stereo"
NO_SETTINGS = {"warnings", "Warnings", "doubts", "Doubts", "sources"}


def restore_own_settings(stack: BaseSignal, part: BaseSignal, taken: tuple) -> None:
    """Give the `part` of a stack that some indices have `taken` the settings of its recordings."""
    elements = _list_elements(stack)
    if not elements:
        return
    numbers = np.atleast_1d(np.arange(len(elements))[taken[0]]).tolist()
    if numbers == list(range(len(elements))) and isinstance(taken[0], slice):
        return
    if numbers[0] != 0:
        first, own = (elements[number].metadata for number in (0, numbers[0]))
        for node in (MICROSCOPE, STEREO):
            _merge_node(part.metadata, first, own, node)
    delattr(part.original_metadata, ELEMENTS)
    if isinstance(taken[0], slice):
        for index, number in enumerate(numbers):
            entries = deepcopy(elements[number].as_dictionary())
            part.original_metadata.set_item(f"{ELEMENTS}.element{index}", entries)
    else:
        part.original_metadata.add_dictionary(
            deepcopy(elements[numbers[0]].original_metadata.as_dictionary())
        )


def _list_elements(stack: BaseSignal) -> list[Any]:
    """Return the nodes of the recordings, if these lie along the last navigation axis."""
    is_last = stack.metadata.get_item(STACKING_AXIS) == stack.axes_manager.navigation_dimension - 1
    elements = stack.original_metadata.get_item(ELEMENTS) if is_last else None
    if elements is None or len(elements) != len(stack.data):
        return []
    return [elements[f"element{number}"] for number in range(len(elements))]


def _merge_node(present: Any, first: Any, own: Any, node: str) -> None:
    """Replace the entries that the stack has from its first recording by those of another."""
    if not own.has_item(node):
        return
    of_stack, of_first, of_own = (_read_entries(tree, node) for tree in (present, first, own))
    overruled = []
    for name in of_first.keys() | of_own.keys():
        if _is_same(of_first.get(name), of_own.get(name)):
            continue
        if not _is_same(of_stack.get(name), of_first.get(name)):
            if name in of_own and not _is_same(of_stack.get(name), of_own[name]):
                overruled.append(name)
            continue
        if name in of_stack and (name in of_own or node == STEREO):
            delattr(present.get_item(node), name)
        if name in of_own:
            present.add_node(node)
            present.get_item(node).add_dictionary({name: deepcopy(of_own[name])})
    if names := sorted(set(overruled) - NO_SETTINGS):
        report_doubt(
            f"The recordings of this stack differ in {', '.join(names)}, but all get the settings "
            "that the stack was given after hs.stack(). To keep their own, calibrate and crop each "
            "recording before you stack them.",
            CalibrationWarning,
        )


def _read_entries(metadata: Any, node: str) -> dict[str, Any]:
    return metadata.get_item(node).as_dictionary() if metadata.has_item(node) else {}


def _is_same(first: Any, second: Any) -> bool:
    try:
        np.testing.assert_equal(first, second)
    except AssertionError, ValueError:
        return False
    return True
