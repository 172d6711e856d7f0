"""Lines that have a position in each image but no depth, and what they cannot be asked.

A *planar* series has only such lines, at z = 0. A tilted series has some on request, in the middle
of its foil.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.lines.series.kinds import series_entry

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

NO_DEPTH = "no depth"
LENGTH_PER_PROJECTED = 4 / np.pi  # for lines that run in all directions alike


def is_planar(network: LineSet) -> bool:
    """Return whether a network comes from images without tilts."""
    return series_entry(network, "depth_advice") is not None


def lacks_depth(network: LineSet) -> np.ndarray:
    """Return which points (N,) have no measured depth."""
    series = network.series
    if series is None or series._lacks_depth is None or is_planar(network):
        return np.full(len(network.points), is_planar(network))
    return series._lacks_depth.astype(bool)


def find_depthless_lines(network: LineSet) -> np.ndarray:
    """Return which lines (n_lines,) have no measured depth."""
    return np.bincount(network.line_index, lacks_depth(network), network.n_lines) > 0


def require_depths(network: LineSet, wanted: str) -> None:
    """Refuse what is `wanted` of a planar series, and say what would give it."""
    if is_planar(network):
        raise ValueError(
            f"{wanted} needs depths, and these lines have none. "
            f"{series_entry(network, 'depth_advice')} Without depths, see class_table(), "
            "evidence_table() and plot_scans()."
        )
