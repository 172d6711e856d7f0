"""Keeps the failure of a numerical step from ending a long fit.

A step first tries another way. If that fails too, it is left out with a recorded warning, and the
fit goes on from its result so far.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

import numpy as np

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

MIN_RELATIVE_EIGENVALUE = 1e-12  # to which those of a singular matrix are raised
# SciPy has no classes of its own for these failures: SuperLU, the checks of `scipy.linalg`,
# `least_squares`, `milp`, and `cKDTree`.
SCIPY_FAILURES = re.compile(
    "Factor is exactly singular|must not contain infs or NaNs|not finite in the initial point"
    "|array of finite numbers|must be finite, check for nan"
)


class SolverError(RuntimeError):
    """A solver has returned without a solution."""


def is_solver_failure(error: BaseException) -> bool:
    """Return whether an error comes from the numbers, and not from a mistake in the program."""
    if isinstance(error, SolverError | np.linalg.LinAlgError | FloatingPointError):
        return True
    return isinstance(error, RuntimeError | ValueError) and bool(SCIPY_FAILURES.search(str(error)))


@contextmanager
def skip_if_solver_fails(step: str) -> Iterator[None]:
    """Leave a block with a warning if a solver fails in it; `step` says what it does."""
    try:
        yield
    except Exception as error:
        if not is_solver_failure(error):
            raise
        report_doubt(
            f"A solver failed ({error}), so the step '{step.replace('_', ' ')}' was left out once "
            "or more. The fit went on from its result so far, and may be less accurate: compare "
            "the lines with the images.",
            RecordedWarning,
        )


def solve_symmetric(matrix: np.ndarray, right_side: np.ndarray) -> np.ndarray:
    """Solve normal equations like `numpy.linalg.solve`, also if rounding has made them singular."""
    try:
        return np.linalg.solve(matrix, right_side)
    except np.linalg.LinAlgError:
        return np.linalg.pinv(matrix, hermitian=True) @ right_side


def invert_symmetric(matrix: np.ndarray) -> np.ndarray:
    """Invert precisions (..., n, n); a direction without any precision gets a huge variance."""
    try:
        return np.linalg.inv(matrix)
    except np.linalg.LinAlgError:
        root = _inverse_root(matrix)
        return root @ root.swapaxes(-1, -2)


def whitening_matrix(covariance: np.ndarray) -> np.ndarray:
    """Return a matrix W for which Wᵀ C W is the identity, even if C is hardly positive definite."""
    try:
        return np.linalg.inv(np.linalg.cholesky(covariance)).T
    except np.linalg.LinAlgError:
        return _inverse_root(covariance)


def _inverse_root(matrix: np.ndarray) -> np.ndarray:
    eigenvalues, eigenvectors = np.linalg.eigh(matrix)
    smallest = MIN_RELATIVE_EIGENVALUE * eigenvalues[..., -1:]
    if not (smallest > 0).all():
        raise SolverError("a matrix has no positive eigenvalue")
    return eigenvectors / np.sqrt(np.maximum(eigenvalues, smallest))[..., None, :]
