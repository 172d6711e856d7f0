"""Lines that thread a hexagonal crystal along its c axis, and so get a class but no single vector.

The vectors of one class then differ only by a rotation about the line. No glide plane tells them
apart, and the reflection with g·b = 0 is the one with the strongest residual contrast, g·(b × u).
Such lines also run side by side, so that one often gets the verdict of its neighbour.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.engines.multiview.polylines import normalise
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.verdicts import EXTINCT, MIN_VISIBLE_G_DOT_B, SHOWN, Verdict
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

MAX_THREADING_ANGLE_DEG = 35.0  # between a line and the c axis
MIN_THREADING_FRACTION = 0.5  # of the length of all lines with depths
MAX_OVERLAPPED_FRACTION = 1 / 3  # of the images of a line that is confirmed as <c>
DOUBTED_FRACTION = 0.5  # of the probability of <c>, that an unconfirmed line hands to the others


def are_threading(network: LineSet) -> bool:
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


def pool_classes(
    probability: np.ndarray, classes: np.ndarray, verdicts: np.ndarray, g_dot_b: np.ndarray
) -> np.ndarray:
    """Return probabilities (L, K) that are equal within each of the `classes` (K,).

    The class <c> has only one ±b, and its contrast is much like that of <c+a>. So it keeps its
    probability only where the `verdicts` (L, S) confirm its `g_dot_b` (S, K).
    """
    is_alike = classes[:, None] == classes
    n_alike = is_alike.sum(axis=0)
    pooled = probability @ is_alike / n_alike

    is_shown = np.isin(verdicts, SHOWN)
    is_extinct = np.isin(verdicts, EXTINCT)
    should_show = np.abs(g_dot_b) > MIN_VISIBLE_G_DOT_B
    is_contradicted = (is_shown @ ~should_show) | (is_extinct @ should_show)
    is_tested = is_shown.any(axis=1) & is_extinct.any(axis=1)
    is_tested &= np.mean(verdicts == Verdict.OVERLAPPED, axis=1) <= MAX_OVERLAPPED_FRACTION
    has_rivals = n_alike > 2  # besides the opposite vector
    is_doubted = ~has_rivals & (is_contradicted | ~is_tested[:, None])
    withdrawn = DOUBTED_FRACTION * pooled * is_doubted
    to_others = has_rivals / max(has_rivals.sum(), 1)
    return pooled - withdrawn + np.outer(withdrawn.sum(axis=1), to_others)


def warn_of_threading_lines(network: LineSet) -> None:
    """Say why lines have only their class."""
    if SeriesMetadata(network).are_lines_threading:
        report_doubt(
            "Most lines thread the crystal along its c axis, where the invisibility criterion "
            "rarely tells the vectors of one class apart. So <a> and <c+a> lines get only their "
            "class: see class_table().",
            ImageQualityWarning,
        )
