"""Chooses among the meetings by an integer programme, which SciPy's HiGHS solves.

There is one unknown for each meeting: whether it is chosen. Each end is in one meeting at most, and
both ends of a piece give it the same vector. A piece whose ends are in none is no line.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy import sparse
from scipy.optimize import Bounds, LinearConstraint, milp

from hyperspy_stereo.engines.joint_fit.topology.meetings import Meeting
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.solvers import SolverError
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

TOLERANCE = 1e-6
MAX_NODES = 2000  # of the branching; a limit of time would make results depend on the load
COARSE_DECIMALS = 2  # of the costs, which are log odds, in the last attempt


def choose_meetings(meetings: Sequence[Meeting], log_odds: np.ndarray) -> list[Meeting]:
    """Return consistent meetings, for the `log_odds` (pieces, K) of the vectors.

    They are the likeliest ones, except in knots, where only some combinations are tried.
    """
    sizes = np.array([len(meeting.ends) for meeting in meetings])
    columns = np.repeat(np.arange(len(meetings)), sizes)
    pieces, sides = np.divmod([end for meeting in meetings for end in meeting.ends], 2)
    vectors = np.array([vector for meeting in meetings for vector in meeting.vectors])
    costs = np.array([meeting.cost for meeting in meetings])
    costs -= np.bincount(columns, log_odds[pieces, vectors]) / 2

    states = np.ravel_multi_index((pieces, vectors), log_odds.shape)
    constraints = [
        LinearConstraint(sparse.csc_matrix((1 - 2 * sides, (states, columns))), 0, 0),
        LinearConstraint(sparse.csc_matrix((sides, (pieces, columns))), 0, 1),
    ]
    # The linear relaxation is whole but for a few knots. Branching only there is much faster.
    chosen = _minimise(costs, constraints, Bounds(0, 1), is_integer=False)
    is_fraction = np.abs(chosen - chosen.round()) > TOLERANCE
    if is_fraction.any():
        is_undecided = np.isin(pieces, pieces[is_fraction[columns]])
        is_allowed = (chosen > TOLERANCE) | ((np.bincount(columns, is_undecided) > 0) & (sizes < 3))
        chosen = _minimise(costs, constraints, Bounds(0, is_allowed), is_integer=True)
    return [meetings[number] for number in np.flatnonzero(chosen > 0.5).tolist()]


def _minimise(
    costs: np.ndarray, constraints: list[LinearConstraint], bounds: Bounds, is_integer: bool
) -> np.ndarray:
    """Return the unknowns by the first way in which HiGHS finds any.

    Choosing no meeting is always feasible, so a failure is one of rounding, or of the node limit.
    """
    limit: dict[str, float] = {"node_limit": MAX_NODES} if is_integer else {}
    attempts: list[tuple[np.ndarray, dict[str, float]]] = [
        (costs, limit),
        (costs, limit | {"presolve": False}),
        (costs.round(COARSE_DECIMALS), {"mip_rel_gap": np.inf}),  # takes the first solution
    ]
    for number, (values, options) in enumerate(attempts, 1):
        result = milp(
            values,
            constraints=constraints,
            integrality=int(is_integer),
            bounds=bounds,
            options=dict(options),
        )
        if result.x is None:
            continue
        if is_integer and number == len(attempts):
            report_doubt(
                "HiGHS found no best way to link the lines, and the first consistent one was "
                "taken. Lines may be missing: compare the result with its images by inspect().",
                RecordedWarning,
            )
        return result.x
    raise SolverError(f"HiGHS could not link the lines: {result.message}")
