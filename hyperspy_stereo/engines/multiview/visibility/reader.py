"""Small perceptrons that read g·b from the profiles across a line.

``python -m benchmarks fields calibration`` trains them on simulated fields.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy import sparse
from scipy.special import expit

from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.visibility.appearance import (
    COARSE_OFFSETS_PX,
    FINE_OFFSETS_PX,
    Appearance,
)
from hyperspy_stereo.image.inputs.modes import has_dark_lines, is_scanned

READER_FILE = Path(__file__).with_suffix(".json")
MAX_STRENGTH = 1.6
END_POINTS = 3.0  # within which a face or a node changes the contrast of a line
LONG_POINTS = 4.0  # of full weight, at which a stretch is half way to a long one
SILENT_POINTS = 0.3  # of full weight, below which the outputs vanish
# The last inputs and terms change their sign with the sense of a line.
N_ODD_INPUTS = len(FINE_OFFSETS_PX) + 3 * len(COARSE_OFFSETS_PX)
N_ODD_TERMS = 3


class Inputs(NamedTuple):
    """The `values` (S, N, F) of N points in S images, and whether each point `is_inside`."""

    values: np.ndarray
    is_inside: np.ndarray


class Reading(NamedTuple):
    """The `log_odds` (S, M) that g·b is not 0, and `factors` (S, M, T) of the `expand_terms`.

    The sum of their products is the log likelihood of a vector.
    """

    log_odds: np.ndarray
    factors: np.ndarray


class Reader(NamedTuple):
    """The matrices of three layers, each with its bias as the last row.

    The first layer describes each point, and gives it a weight in the mean along its segment.
    """

    of_points: np.ndarray
    of_segments: np.ndarray
    of_outputs: np.ndarray

    def read(self, inputs: Inputs, segments: Polylines) -> np.ndarray:
        """Return the outputs (S, M, 1 + T) for segments that consist of the points."""
        n_images, n_points, n_inputs = inputs.values.shape
        described = _apply(self.of_points, inputs.values.reshape(-1, n_inputs))
        weights = expit(described[:, 0]) * inputs.is_inside.ravel()
        starts = segments.starts + n_points * np.arange(n_images)[:, None]
        pooling = sparse.csr_matrix(
            (weights, np.arange(len(weights)), np.append(starts, len(weights)))
        )
        totals = np.asarray(pooling.sum(axis=1))
        means = (pooling @ np.maximum(described, 0, out=described))[:, 1:] / (totals + 1e-6)
        hidden = _apply(self.of_segments, np.hstack([means, totals / (totals + LONG_POINTS)]))
        outputs = _apply(self.of_outputs, hidden.clip(0)) * totals / (totals + SILENT_POINTS)
        return outputs.reshape(*starts.shape, -1)

    def reversed(self) -> Reader:
        """Return a reader that follows each line from its other end."""
        of_points = self.of_points.copy()
        of_points[-N_ODD_INPUTS - 1 : -1] *= -1
        of_outputs = self.of_outputs.copy()
        of_outputs[:, -N_ODD_TERMS:] *= -1
        return Reader(of_points, self.of_segments, of_outputs)


def _apply(layer: np.ndarray, values: np.ndarray) -> np.ndarray:
    outputs = values @ layer[:-1]
    outputs += layer[-1]
    return outputs


@cache
def load_readers() -> tuple[Reader, ...]:
    """Read the perceptrons of the package, each of which has learned from other fields."""
    stored = json.loads(READER_FILE.read_text(encoding="utf-8"))
    return tuple(Reader(*(np.array(layer, np.float32) for layer in each)) for each in stored)


def read_segments(readers: Sequence[Reader], inputs: Inputs, segments: Polylines) -> Reading:
    """Return the mean reading of some readers, in both senses of the segments."""
    both_senses = [*readers, *map(Reader.reversed, readers)]
    outputs = np.mean([reader.read(inputs, segments) for reader in both_senses], axis=0)
    return Reading(outputs[..., 0], outputs[..., 1:])


def expand_terms(terms: np.ndarray, g_dot_b: np.ndarray) -> np.ndarray:
    """Return the `terms` (C, R, M, T) of the law, and three with the sign of `g_dot_b` (C, R)."""
    even = terms[..., 1:]  # "invisible" is the complement of "visible"
    odd = np.sign(g_dot_b)[..., None, None] * even[..., :N_ODD_TERMS]
    return np.concatenate([even, odd], axis=3, dtype=np.float32)


def list_inputs(appearance: Appearance, lines: Polylines, modes: Sequence[str]) -> Inputs:
    """Return what a reader is told of some lines in images of some modes."""
    strengths = appearance.strengths.clip(max=MAX_STRENGTH)
    # The eye also compares a line with itself, in the images that show it best.
    prominence = (appearance.clearance * appearance.detection)[:, None] * strengths**4
    at_its_best = ((prominence * strengths).sum(axis=0) + 0.01) / (prominence.sum(axis=0) + 0.01)
    steps = np.arange(len(lines.points)) - lines.starts[lines.line]
    from_end = np.minimum(steps, lines.sizes[lines.line] - 1 - steps)
    columns = np.broadcast_arrays(
        *appearance.even.swapaxes(0, 1),
        *strengths.swapaxes(0, 1),
        *at_its_best,
        appearance.detection,
        appearance.clearance,
        appearance.lengths,
        np.tanh(appearance.background / 2),
        np.exp(-from_end / END_POINTS),
        [[is_scanned(mode)] for mode in modes],
        [[has_dark_lines(mode)] for mode in modes],
        *appearance.odd.swapaxes(0, 1),
    )
    values = np.moveaxis(np.array(columns, np.float32), 0, 2)
    return Inputs(values, appearance.clearance > 0)
