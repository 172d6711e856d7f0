"""Burgers vectors that are decided but for their sign, and which are given as ±b."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from scipy.spatial.distance import cdist

from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import is_by_geometry
from hyperspy_stereo.runtime.doubts import DoubtCode
from hyperspy_stereo.runtime.provenance import stereo_entry

if TYPE_CHECKING:
    from hyperspy_stereo.crystal.frame import CrystalFrame
    from hyperspy_stereo.lines.line_set import LineSet

MAX_INDEX_ERROR = 1e-4  # of two candidates that are opposite
MIN_PROBABILITY = 0.65  # of a vector that images give by default; nine in ten are then right
MIN_SIGNED_PROBABILITY = 0.75  # without a fit of the contrast, whatever the user asks of ±b
ALL = slice(None)
DOUBTS_OF_SIGNS = {
    DoubtCode.FOCUS_SIDE_UNKNOWN: "the depths may be mirrored",
    DoubtCode.DEPTHS_MIRRORED: "the depths may be mirrored",
    DoubtCode.FLIP_UNKNOWN: "the detector may be mirrored",
    DoubtCode.ROTATION_CONTRADICTED: "the scan rotation does not fit the data",
    DoubtCode.G_UNCHECKED: "the direction of g was not checked",
}


def min_signed_probability(network: LineSet, min_probability: float | None = None) -> float:
    """Return the probability from which a vector is given with its sign.

    It is infinite while the mirror image or the sign of g is open. `min_probability` is that of
    ±b, by default as it is recorded.
    """
    if len(SeriesMetadata(network).open) or not has_depths(network) or has_doubted_signs(network):
        return np.inf
    if min_probability is None:
        min_probability = SeriesMetadata(network).min_probability
    return max(min_probability, MIN_SIGNED_PROBABILITY if is_by_geometry(network) else 0.0)


def open_sign_vectors(network: LineSet, points: np.ndarray | slice = ALL) -> np.ndarray:
    """Return the vector (N, 3) with its likelier sign where it is given as ±b; elsewhere NaN.

    A vector is given as ±b if it has no signed one, but b and -b together reach the recorded
    ``min_probability``, or if one scan has given it without its sign. `points` selects the rows.
    """
    if network._open_vectors is not None:
        return network._open_vectors[points]
    vectors = np.full(network.points[points].shape, np.nan)
    series = network.series
    if series is None or network.burgers is None or not may_have_open_signs(network):
        return vectors
    if len(series.candidates) == 0:
        return vectors
    is_opposite = cdist(series.candidates, -series.candidates) < MAX_INDEX_ERROR
    signed = series.probability[points]
    of_opposite = signed @ is_opposite
    of_either_sign = np.where(signed >= of_opposite, signed + of_opposite, 0)
    probability = of_either_sign.max(axis=1)
    is_probable = (probability >= SeriesMetadata(network).min_probability) & (probability > 0)
    is_open = is_probable & np.isnan(network.burgers[points, 0])
    vectors[is_open] = series.candidates[of_either_sign[is_open].argmax(axis=1)]
    return vectors


def may_have_open_signs(network: LineSet) -> bool:
    """Return whether a network is of a kind that gives vectors as ±b."""
    if kind_of(network).has_open_signs or network._open_vectors is not None:
        return True
    return network.series is not None and has_doubted_signs(network)


def has_doubted_signs(network: LineSet) -> bool:
    """Return whether the calibration of the scans may have reversed all signs."""
    # Tables ask for each line, and `doubt_codes_of` would copy the whole record.
    return any(stereo_entry(network, "doubts", code, default=None) for code in DOUBTS_OF_SIGNS)


def has_unsigned_match(network: LineSet) -> bool:
    """Return whether the fit to one scan has given only ±b and the magnitude of g·b."""
    return network.match is not None and network._open_vectors is not None


def has_open_sign(network: LineSet) -> np.ndarray:
    """Return which points (N,) have a vector that is given as ±b."""
    return np.isfinite(open_sign_vectors(network)[:, 0])


def lines_with_open_sign(network: LineSet) -> list[int]:
    """Return the indices of the lines whose vector is given as ±b."""
    return np.unique(network.line_index[has_open_sign(network)]).tolist()


def vectors_up_to_sign(network: LineSet, points: np.ndarray | slice = ALL) -> np.ndarray:
    """Return the signed vectors (N, 3) together with those given as ±b; NaN where there is none."""
    vectors = open_sign_vectors(network, points)
    if network.burgers is None:
        return vectors
    return np.where(np.isnan(network.burgers[points]), vectors, network.burgers[points])


def match_up_to_sign(some: np.ndarray, others: np.ndarray) -> np.ndarray:
    """Return which of some vectors (n, 3) are equal or opposite to which others (m, 3)."""
    return np.minimum(cdist(some, others), cdist(some, -others)) < MAX_INDEX_ERROR


def format_g_dot_b(g_dot_b: float, network: LineSet) -> str:
    """Return a value of g·b with its sign, or with ± if the network leaves that open."""
    if g_dot_b == 0:
        return "0"
    return f"±{g_dot_b:g}" if has_unsigned_match(network) else f"{g_dot_b:+g}"


def unsigned_label(uvw: np.ndarray, frame: CrystalFrame | None) -> str:
    """Return the label that b and -b share, such as ±1/2[1-10]; "" for NaN."""
    if frame is None or np.isnan(uvw).any():
        return ""
    return f"±{frame.vector_label(uvw if is_positive(uvw.tolist()) else 0.0 - uvw)}"
