"""Burgers vectors that a series of images decides but for their sign, and which are given as ±b."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from scipy.spatial.distance import cdist

from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.lines.series.record import is_of_images, series_record

if TYPE_CHECKING:
    from hyperspy_stereo.crystal.frame import CrystalFrame
    from hyperspy_stereo.lines.network import DislocationNetwork

MAX_INDEX_ERROR = 1e-4  # of two candidates that are opposite


def open_sign_vectors(network: DislocationNetwork) -> np.ndarray:
    """Return the vector (N, 3) with its likelier sign where it is given as ±b; elsewhere NaN.

    A vector is given as ±b if it has no signed one, but b and -b together are as probable as a
    signed vector has to be. Only networks of images have such vectors.
    """
    vectors = np.full((len(network.points), 3), np.nan)
    series = network.series
    if series is None or network.burgers is None or not is_of_images(network):
        return vectors
    is_opposite = cdist(series.candidates, -series.candidates) < MAX_INDEX_ERROR
    of_opposite = series.probability @ is_opposite
    of_either_sign = np.where(
        series.probability >= of_opposite, series.probability + of_opposite, 0
    )
    probability = of_either_sign.max(axis=1)
    is_probable = (probability >= series_record(network)["min_probability"]) & (probability > 0)
    is_open = is_probable & np.isnan(network.burgers[:, 0])
    vectors[is_open] = series.candidates[of_either_sign[is_open].argmax(axis=1)]
    return vectors


def has_open_sign(network: DislocationNetwork) -> np.ndarray:
    """Return which points (N,) have a vector that is given as ±b."""
    return np.isfinite(open_sign_vectors(network)[:, 0])


def lines_with_open_sign(network: DislocationNetwork) -> list[int]:
    """Return the indices of the lines whose vector is given as ±b."""
    return np.unique(network.line_index[has_open_sign(network)]).tolist()


def vectors_up_to_sign(network: DislocationNetwork) -> np.ndarray:
    """Return the signed vectors (N, 3) together with those given as ±b; NaN where there is none."""
    vectors = open_sign_vectors(network)
    if network.burgers is None:
        return vectors
    return np.where(np.isnan(network.burgers), vectors, network.burgers)


def unsigned_label(uvw: np.ndarray, frame: CrystalFrame) -> str:
    """Return the label that b and -b share, such as ±1/2[1-10]; "" for NaN."""
    if np.isnan(uvw).any():
        return ""
    return f"±{frame.vector_label(uvw if is_positive(uvw.tolist()) else 0.0 - uvw)}"
