"""The probabilities of the Burgers vectors of traced lines, without a simulation of contrast."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.visibility.candidates import (
    list_candidates,
    tabulate_indices,
)
from hyperspy_stereo.engines.multiview.visibility.evidence import MeasuredField, load_calibration
from hyperspy_stereo.engines.multiview.visibility.reader import load_readers
from hyperspy_stereo.runtime.threads import one_blas_thread


class NamedLines(NamedTuple):
    """M segments of one Burgers vector each.

    Attributes
    ----------
    line : (M,) int ndarray
        Index of the line to which each segment belongs.
    spans : (M, 2) int ndarray
        First point of each segment in its line, and the one after its last. Neighbours share one.
    candidates : (K, 3) ndarray
        Indices of the vectors; the second half is opposite to the first.
    probability : (M, K) ndarray
        Probability of each vector for the sense of the line. A row adds up to 1 at most.
    """

    line: np.ndarray
    spans: np.ndarray
    candidates: np.ndarray
    probability: np.ndarray


@one_blas_thread()
def name_vectors(
    geometry: Geometry,
    foils: Sequence[FoilOrientation | None],
    modes: Sequence[str],
    crystal_to_foil: np.ndarray | None,
    *,
    may_cut: bool = True,
) -> NamedLines:
    """Weigh the Burgers vectors of all lines. Without two directions of g, all probabilities are 0.

    Parameters
    ----------
    geometry : Geometry
        The lines and their views.
    foils : sequence of FoilOrientation or None
        Crystal and reflection of each view. A view with None is ignored.
    modes : sequence of str
        Imaging mode of each view.
    crystal_to_foil : (3, 3) ndarray or None
        Rotation from the Cartesian frame of the crystal to the frame of the geometry, if known.
    may_cut : bool
        Whether a line is cut where its visibility changes.
    """
    segments = lines = Polylines(geometry.lines)
    indexed = [foil for foil in foils if foil is not None]
    candidates = tabulate_indices(list_candidates(indexed[0], np.eye(3)) if indexed else [])
    probability = np.zeros((len(geometry.lines), len(candidates)))
    has_two_rows = any(np.cross(foil.g, indexed[0].g).any() for foil in indexed)
    if geometry.lines and has_two_rows and crystal_to_foil is not None:
        calibration = load_calibration()
        field = MeasuredField(geometry, foils, modes, crystal_to_foil)
        if may_cut:
            segments = field.cut(calibration)
        probability = field.weigh(segments, calibration, load_readers()).combine(calibration)

    line = lines.line[segments.starts]
    starts = segments.starts - lines.starts[line]
    stops = np.minimum(starts + segments.sizes + 1, lines.sizes[line])
    return NamedLines(line, np.column_stack([starts, stops]), candidates, probability)
