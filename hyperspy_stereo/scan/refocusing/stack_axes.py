"""The axes of a stack of refocused images, as dictionaries for HyperSpy."""

from __future__ import annotations

import numpy as np


def describe_row_axis(incidence: list[float]) -> dict:
    """Return the axis of rows that are evenly spaced, up to the pixels of the detector."""
    axis = {"name": "row", "size": len(incidence), "navigate": True}
    if len(incidence) < 2:
        return axis
    scale, offset = np.polyfit(np.arange(len(incidence)), incidence, 1)
    return axis | {"units": "mrad", "scale": float(scale), "offset": float(offset)}


def describe_depth_axis(depths: np.ndarray, units: str) -> dict:
    """Return the axis of some depths, which is uniform if they are evenly spaced."""
    axis = {"name": "depth", "units": units, "navigate": True}
    steps = np.diff(depths)
    if len(depths) == 1 or (steps[0] and np.allclose(steps, steps[0])):
        scale = steps[0] if len(steps) else 1.0
        return axis | {"size": len(depths), "offset": depths[0], "scale": scale}
    if not ((steps > 0).all() or (steps < 0).all()):
        raise ValueError(f"depths must rise or fall, got {depths.tolist()}: sort them.")
    return axis | {"axis": depths}
