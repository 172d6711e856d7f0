"""Lines that have a position in each image but no depth, and what they cannot be asked.

A *planar* series has only such lines, at z = 0. A tilted series has some on request, in the middle
of its foil.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.lines.series.metadata import SeriesMetadata

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

NO_DEPTH = "no depth"
LENGTH_PER_PROJECTED = 4 / np.pi  # for lines that run in all directions alike


def has_depths(network: LineSet) -> bool:
    """Return whether any depths were measured; images without tilts give none."""
    return SeriesMetadata(network).depth_advice is None


def lacks_depth(network: LineSet) -> np.ndarray:
    """Return which points (N,) have no measured depth."""
    if not has_depths(network):
        return np.ones(len(network.points), bool)
    series = network.series
    if series is None or series._lacks_depth is None:
        return np.zeros(len(network.points), bool)
    return series._lacks_depth.astype(bool)


def find_depthless_lines(network: LineSet) -> np.ndarray:
    """Return which lines (n_lines,) have no measured depth."""
    return np.bincount(network.line_index, lacks_depth(network), network.n_lines) > 0


def require_depths(network: LineSet, wanted: str) -> None:
    """Refuse what is `wanted` of a planar series, and say what would give it."""
    if not has_depths(network):
        raise ValueError(
            f"{wanted} needs depths, and these lines have none. "
            f"{SeriesMetadata(network).depth_advice} Without depths, see class_table(), "
            "evidence_table() and plot_scans()."
        )
