"""A warning for crystals whose file has another cell than microscopists index them in."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.slip.structure_types import (
    L1_0_AXES,
    STRUCTURE_TYPES,
    symmetry_of_atoms,
    vectors_of_structure_type,
)
from hyperspy_stereo.crystal.structure import PRESETS, Crystal
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

EXAMPLES = ((2, 0, 0), (0, 0, 2), (2, 2, 0))  # reflections that any centring allows
METRIC_TOLERANCE = 0.005  # of the largest squared edge; c and a of L1_0 may differ by only 1 %


def warn_of_unusual_cell(crystal: Crystal) -> None:
    """Warn of a known structure in another cell, such as a primitive one, or L1_0 of two atoms."""
    if crystal in PRESETS.values() or not vectors_of_structure_type(crystal):
        return
    symmetry = symmetry_of_atoms(crystal)
    to_usual = symmetry.transformation_matrix
    if symmetry.number == STRUCTURE_TYPES["L1_0"].space_group:
        to_usual = np.linalg.solve(L1_0_AXES, to_usual)
    usual_axes = np.linalg.solve(to_usual.T, crystal.direct)
    metric = crystal.direct @ crystal.direct.T
    if np.allclose(usual_axes @ usual_axes.T, metric, atol=METRIC_TOLERANCE * metric.max()):
        return
    examples = [
        f"{plane_label(hkl, False)} is {plane_label(np.rint(hkl @ to_usual).astype(int), False)}"
        for hkl in EXAMPLES
    ]
    report_doubt(
        f"{crystal.name} has a cell of {_edges(crystal.direct)}, but this structure is usually "
        f"indexed in a cell of {_edges(usual_axes)}. All indices in the acquisition parameters, in "
        "the result and of a load refer to the first cell, in which the usual "
        f"{', '.join(examples)}. If your indices are the usual ones, give a crystal with the usual "
        "cell.",
        CalibrationWarning,
    )


def _edges(axes: np.ndarray) -> str:
    return " x ".join(f"{edge:.3f}" for edge in np.linalg.norm(axes, axis=1)) + " nm"
