"""Lines that thread a hexagonal crystal along its c axis, and so get a class but no single vector.

The vectors of one class then differ only by a rotation about the line. No glide plane tells them
apart, and the reflection with g·b = 0 is the one with the strongest residual contrast, g·(b × u).
Such lines also run side by side, so that one often gets the verdict of its neighbour.
"""

from __future__ import annotations

import warnings

import numpy as np

from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.kinds import series_entry
from hyperspy_stereo.lines.series.verdicts import Verdict
from hyperspy_stereo.multiview.polylines import normalise
from hyperspy_stereo.warning_classes import ImageQualityWarning

MAX_THREADING_ANGLE_DEG = 35.0  # between a line and the c axis
MIN_THREADING_FRACTION = 0.5  # of the length of all lines with depths


def are_threading(network: DislocationNetwork) -> bool:
    """Return whether most of the length of a network runs along a hexagonal c axis."""
    frame = network.crystal_frame
    if frame is None or not frame.hexagonal:
        return False
    has_depth = ~find_depthless_lines(network)[network.line_index]
    is_step = (np.diff(network.line_index) == 0) & has_depth[1:]
    steps = np.diff(network.points, axis=0)[is_step]
    lengths = np.linalg.norm(steps, axis=1)
    along_c = np.abs(steps @ normalise(frame.cell[2]))
    is_threading = along_c > np.cos(np.radians(MAX_THREADING_ANGLE_DEG)) * lengths
    return bool(lengths @ is_threading > MIN_THREADING_FRACTION * lengths.sum())


def pool_classes(probability: np.ndarray, classes: np.ndarray, verdicts: np.ndarray) -> np.ndarray:
    """Return probabilities (L, K) that are equal within each of the `classes` (K,).

    The class <c> has only one ±b. So that this is not given to a bundle, the probabilities of a
    line also fall with the fraction of its `verdicts` (L, S) that are overlapped.
    """
    is_alike = classes[:, None] == classes
    pooled = probability @ is_alike / is_alike.sum(axis=0)
    n_in_view = np.count_nonzero(verdicts != Verdict.OUTSIDE, axis=1)
    n_overlapped = np.count_nonzero(verdicts == Verdict.OVERLAPPED, axis=1)
    return pooled * (1 - n_overlapped / n_in_view.clip(1))[:, None]


def warn_of_threading_lines(network: DislocationNetwork) -> None:
    """Say why lines have only their class."""
    if series_entry(network, "are_lines_threading"):
        warnings.warn(
            "Most lines thread the crystal along its c axis, where the visibility tells the "
            "vectors of one class apart too rarely. So <a> and <c+a> lines get only their class: "
            "see class_table().",
            ImageQualityWarning,
            stacklevel=3,
        )
