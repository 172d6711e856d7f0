"""Fewer searches for garbage while a job runs or a library is imported."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

OBJECTS_PER_COLLECTION = 200_000  # new objects between two searches for garbage


@contextmanager
def seldom_collecting_garbage() -> Iterator[None]:
    """Save the seconds that Python spends on searching the objects of libraries for garbage."""
    thresholds = gc.get_threshold()
    if not 0 < thresholds[0] < OBJECTS_PER_COLLECTION:  # as an enclosing job or the user has set it
        yield
        return
    gc.set_threshold(OBJECTS_PER_COLLECTION)
    try:
        yield
    finally:
        gc.set_threshold(*thresholds)
