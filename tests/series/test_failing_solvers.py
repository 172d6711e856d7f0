"""The fits go on where a solver is made to fail."""

from itertools import count
from types import SimpleNamespace

import numpy as np
import pytest
from scipy.optimize import milp
from scipy.sparse.linalg import splu

from hyperspy_stereo.engines.joint_fit.images.fitting import UnexplainedError
from hyperspy_stereo.engines.joint_fit.joint_search import JointSearch
from hyperspy_stereo.engines.joint_fit.moves import geometry
from hyperspy_stereo.engines.joint_fit.topology import programme
from hyperspy_stereo.engines.joint_fit.topology.meetings import Meeting
from hyperspy_stereo.runtime.solvers import skip_if_solver_fails
from hyperspy_stereo.runtime.warning_classes import RecordedWarning
from hyperspy_stereo.series.micrographs.by_contrast import unexplained_if_solver_fails
from tests.series.modelled_series import junction, segments_of
from tests.series.test_joint_fit import lowered

NO_SOLUTION = SimpleNamespace(x=None, message="model_status is Unknown")


def fail_in_numpy(*_, **__):
    raise np.linalg.LinAlgError("Singular matrix")


def test_a_first_solution_that_may_lack_lines_warns(monkeypatch):
    def solve(*arguments, options, **others):
        return milp(*arguments, **others) if "mip_rel_gap" in options else NO_SOLUTION

    monkeypatch.setattr(programme, "milp", solve)
    with pytest.warns(UserWarning, match="Lines may be missing"):
        programme._minimise(-np.ones(1), [], programme.Bounds(0, 1), is_integer=True)


@pytest.mark.parametrize("n_failures", [1, 2])
def test_the_programme_is_solved_in_another_way(monkeypatch, n_failures):
    calls = count()

    def solve(*arguments, **options):
        return NO_SOLUTION if next(calls) < n_failures else milp(*arguments, **options)

    monkeypatch.setattr(programme, "milp", solve)
    meetings = [
        Meeting(ends=(end,), vectors=(vector,), point=np.zeros(3), cost=1.0)
        for end in (0, 1)
        for vector in (0, 1)
    ]
    chosen = programme.choose_meetings(meetings, np.array([[3.0, 8.0]]))
    assert [(each.ends, each.vectors) for each in chosen] == [((0,), (1,)), ((1,), (1,))]


@pytest.mark.slow
def test_lines_that_cannot_be_linked_still_give_a_result(monkeypatch):
    monkeypatch.setattr(programme, "milp", lambda *_, **__: NO_SOLUTION)
    search = JointSearch(junction())
    with pytest.warns(RecordedWarning, match="HiGHS"), skip_if_solver_fails("choose_topology"):
        search.choose_topology()
    assert len(segments_of(search.state)) == 3


def test_the_junction_is_fitted_without_the_usual_factorisations(monkeypatch):
    def factorise(matrix, *arguments, options=None):
        if options:
            raise RuntimeError("Factor is exactly singular")
        return splu(matrix, *arguments)

    start = junction().with_arms(lowered(junction().arms, 4))
    expected = geometry.fit_geometry(start)
    monkeypatch.setattr(geometry, "splu", factorise)
    for name in ("solve", "cholesky"):
        monkeypatch.setattr(np.linalg, name, fail_in_numpy)
    fitted = geometry.fit_geometry(start)
    assert fitted is not start
    np.testing.assert_allclose(fitted.arms[0].points, expected.arms[0].points, atol=0.05)


def test_a_step_that_is_not_finite_is_not_taken(monkeypatch):
    monkeypatch.setattr(geometry, "_solve_bordered", lambda _, force, *__: force * np.nan)
    state = junction()
    with pytest.warns(RecordedWarning, match="fit the geometry"):
        assert geometry.fit_geometry(state) is state


def test_only_a_solver_sends_images_back_to_their_geometry():
    with pytest.raises(UnexplainedError, match="solver failed"), unexplained_if_solver_fails():
        fail_in_numpy()
    with pytest.raises(KeyError), unexplained_if_solver_fails():
        raise KeyError
