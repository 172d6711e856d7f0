"""A failing solver is replaced or skipped, and no other error is."""

import numpy as np
import pytest
from scipy import linalg, optimize, sparse
from scipy.sparse.linalg import splu
from scipy.spatial import cKDTree

from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.runtime.solvers import (
    invert_symmetric,
    skip_if_solver_fails,
    solve_symmetric,
    whitening_matrix,
)
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

SINGULAR = np.ones((2, 2))
NOT_FINITE = np.full((2, 2), np.nan)


def test_singular_matrices_are_solved_in_another_way():
    np.testing.assert_allclose(solve_symmetric(SINGULAR, np.array([2.0, 2.0])), [1, 1])
    known, unknown = np.array([[1, 1], [1, -1]]) / np.sqrt(2)
    (covariance,) = invert_symmetric(SINGULAR[None])
    assert known @ covariance @ known == pytest.approx(0.5, rel=1e-3)
    assert unknown @ covariance @ unknown > 1e9
    assert np.linalg.norm(known @ whitening_matrix(SINGULAR)) == pytest.approx(0.5**0.5, rel=1e-3)


@pytest.mark.parametrize(
    "fail",
    [
        lambda: np.linalg.cholesky(-SINGULAR),
        lambda: invert_symmetric(0 * SINGULAR),
        lambda: linalg.lstsq(NOT_FINITE, np.ones(2)),
        lambda: splu(sparse.csc_matrix(SINGULAR)),
        lambda: optimize.least_squares(lambda x: x * np.nan, np.ones(2)),
        lambda: optimize.milp(NOT_FINITE[0]),
        lambda: cKDTree(NOT_FINITE),
    ],
)
def test_the_failures_of_the_libraries_skip_a_step_with_a_recorded_warning(fail):
    with collect_doubts() as doubts, skip_if_solver_fails("seek_lines"):
        fail()
    assert "'seek lines' was left out" in doubts[0].text
    assert doubts[0].category is RecordedWarning


@pytest.mark.parametrize(
    "error",
    [KeyboardInterrupt(), MemoryError(), IndexError(), ValueError("shapes"), RuntimeError()],
)
def test_other_errors_pass(error):
    with pytest.raises(type(error)), skip_if_solver_fails("a step"):
        raise error
