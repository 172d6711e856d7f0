"""Moves all lines, both faces and the poses together, by steps of Gauss and Newton.

The unknowns are, in this order: x, y and z of each point, of which arms share those in their
nodes; the terms of the faces; and for each scan a rotation, a shift, its imaging and its gain.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from scipy import linalg, sparse
from scipy.sparse.linalg import splu
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.joint_fit.joint.arms import Arm, ends_by_node
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.windows import ScanWindow
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.refinement.moves.foil_fit import LinearisedFoil, step_foil
from hyperspy_stereo.engines.refinement.objective import imaging_prior
from hyperspy_stereo.runtime.solvers import SolverError, skip_if_solver_fails, solve_symmetric
from hyperspy_stereo.runtime.threads import in_threads

# Usual sizes of one step, which damp it; contrast is linear in no larger move.
POINT_STEP_NM = np.array([3.0, 3.0, 6.0])
FACE_STEP_NM, SHIFT_STEP_NM, END_STEP_NM = 3.0, 3.0, 0.3
FIXED = 1e12  # precision of what must not move
# Multiples of a step that are tried in turn. A line that is still off shows less contrast than is
# simulated, so that a plain step falls short.
STEP_FACTORS = (1.5, 0.6)
N_POSE = 6


def fit_geometry(state: JointState, with_imaging: bool = False) -> JointState:
    """Take one step if it lowers the objective; `with_imaging`, also for bending and settings."""
    if state.arms:
        with skip_if_solver_fails("fit the geometry"):
            problem = _LinearProblem(state, with_imaging)
            return _take_step(state, problem, problem.solve())
    return state


def fit_courses(state: JointState) -> JointState:
    """Take such a step for the lines alone."""
    if state.arms:
        with skip_if_solver_fails("fit the courses"):
            problem = _LinearProblem(state, with_imaging=False)
            return _take_step(state, problem, problem.solve(only_lines=True))
    return state


def _take_step(state: JointState, problem: _LinearProblem, step: np.ndarray) -> JointState:
    if not np.isfinite(step).all():
        raise SolverError("a step of Gauss and Newton is not finite")
    for factor in STEP_FACTORS:
        proposal = problem.apply(factor * step)
        if proposal.objective < state.objective:
            return proposal
    return state


def limit_moves(moves: np.ndarray) -> np.ndarray:
    """Return moves (n, 3) of points, shortened to at most `POINT_STEP_NM`."""
    return moves / np.maximum(np.linalg.norm(moves / POINT_STEP_NM, axis=1, keepdims=True), 1)


class _LinearProblem:
    """The objective as a quadratic function of all unknowns, near a state."""

    def __init__(self, state: JointState, with_imaging: bool) -> None:
        self._state = state
        self._points = np.vstack([arm.points for arm in state.arms])
        self._centre = self._points.mean(axis=0)
        self._starts = np.cumsum([0, *(len(arm.points) for arm in state.arms)])
        self._imaging = [imaging_prior(scan.model) if with_imaging else {} for scan in state.scans]
        self._responses = state.side_by_side(_measure_responses, range(len(state.arms)))

        sharing = _sharing_matrix(state.arms, self._starts)
        self._n_coordinates = sharing.shape[1]
        sizes = [self._n_coordinates, state.faces.terms.size]
        for imaging in self._imaging:
            sizes += [N_POSE, sum(len(sigmas) for _, sigmas in imaging.values()) + 1]
        # Matrices that pick each block out of all unknowns.
        identity = sparse.csr_array(sparse.identity(sum(sizes)))
        blocks = [identity[rows] for rows in np.split(np.arange(sum(sizes)), np.cumsum(sizes)[:-1])]
        self._to_points = sharing @ blocks[0]
        self._to_faces = blocks[1]
        self._to_poses = blocks[2::2]
        self._to_imaging = blocks[3::2]

    def solve(self, only_lines: bool = False) -> np.ndarray:
        """Return the step to the minimum."""
        terms = [*in_threads(self._misfit_term, range(len(self._state.scans))), *self._priors()]
        return _solve_bordered(*_add_terms(terms), self._n_coordinates, only_lines)

    def apply(self, step: np.ndarray) -> JointState:
        """Return the state after a step."""
        state = self._state
        points = self._points + limit_moves((self._to_points @ step).reshape(-1, 3))
        by_arm = zip(state.arms, np.split(points, self._starts[1:-1]), strict=True)
        arms = [replace(arm, points=moved) for arm, moved in by_arm]
        scans = []
        for number, scan in enumerate(state.scans):
            turn, shift = (self._to_poses[number] @ step).reshape(2, 3)
            rotation = Rotation.from_rotvec(turn).as_matrix()
            motion = Pose(rotation, self._centre + shift - rotation @ self._centre)
            names = list(self._imaging[number])
            model = step_foil(scan.model, names, self._to_imaging[number] @ step)
            pose = motion.after(scan.pose) if number else scan.pose
            scans.append(replace(scan, model=model, pose=pose))
        faces = state.faces.moved((self._to_faces @ step).reshape(2, -1))
        return replace(state, arms=arms, scans=scans).with_faces(faces)

    def _shape_term(self) -> tuple:
        priors = self._state.shape_priors
        of_shapes = sparse.block_diag([sparse.coo_array(prior.precision) for prior in priors])
        return self._to_points, of_shapes, -of_shapes @ self._points.ravel()

    def _priors(self) -> list[tuple]:
        """Return for each prior the matrix that picks its unknowns, its precision and its force."""
        state = self._state
        # Where a scan shows a line but no contrast is fitted, as in a wedge, it stays as traced.
        is_traced = np.max([scan.margin(self._points) for scan in state.scans], axis=0) > 0
        is_held = is_traced & (state.count_fitting_scans(self._points) == 0)
        damping = np.where(is_held[:, None], FIXED, POINT_STEP_NM**-2).ravel()
        of_faces = state.faces.precision.ravel()
        face_force = -of_faces * state.faces.departures.ravel()
        terms = [
            self._shape_term(),
            (self._to_points, sparse.diags(damping) + _hold_ends(state.arms), 0 * damping),
            (self._to_faces, np.diag(of_faces + FACE_STEP_NM**-2), face_force),
        ]
        for number, scan in enumerate(state.scans):
            departure, of_rotation = scan.rotation_prior
            of_pose = linalg.block_diag(of_rotation, np.eye(3) / SHIFT_STEP_NM**2)
            of_pose = of_pose if number else FIXED * np.eye(N_POSE)
            pose_force = np.append(-of_rotation @ departure, np.zeros(3))
            terms.append((self._to_poses[number], of_pose, pose_force))
            of_gain = [[0.0], [1.0]]
            departures, sigmas = np.concatenate([*self._imaging[number].values(), of_gain], axis=1)
            terms.append((self._to_imaging[number], np.diag(sigmas**-2), -departures / sigmas**2))
        return terms

    def _misfit_term(self, number: int) -> tuple:
        """Return the same for the misfit of one scan, whose own unknowns follow from all."""
        fit = self._state.simulations[number].fit
        sigmas = {"top": np.full(len(fit.model.foil.top), FACE_STEP_NM)}
        sigmas |= {name: values for name, (_, values) in self._imaging[number].items()}
        foil = LinearisedFoil(fit, sigmas)
        pixels, responses, pooling = self._line_derivatives(number)

        # Two derivatives overlap wherever they belong to the same position.
        rows = np.arange(len(pixels))
        at_pixel = sparse.csr_array((1 + 0 * rows, (rows, pixels)), (len(rows), len(fit.residual)))
        one, other = (at_pixel @ at_pixel.T).nonzero()
        products = np.einsum("nr,nr->n", responses[one], responses[other])
        of_lines = pooling.T @ sparse.csr_array((products, (one, other)), 2 * rows.shape) @ pooling

        def project(images: np.ndarray, functions: np.ndarray) -> np.ndarray:
            overlaps = np.einsum("nr,nr->n", responses, images[pixels])
            return pooling.T @ (overlaps[:, None] * functions[pixels])

        mixed = np.hstack([project(*derivative) for derivative in foil.derivatives])
        normal = sparse.bmat([[of_lines, mixed], [mixed.T, foil.normal]])
        force = np.append(project(fit.residual, np.ones((len(fit.residual), 1))), foil.force)
        correlated = self._state.correlated_positions
        return self._chain(number), normal / correlated, force / correlated

    def _line_derivatives(self, number: int) -> tuple[np.ndarray, np.ndarray, sparse.csr_array]:
        """Return positions (n,), their responses (n, R), and the weights of each unknown."""
        n_rows = self._state.simulations[number].fit.residual.shape[1]
        pixels, responses, poolings = [np.zeros(0, int)], [np.zeros((0, n_rows), np.float32)], []
        for normal in range(2):
            for arm, by_scan in zip(self._state.arms, self._responses, strict=True):
                if number not in by_scan:
                    poolings.append(sparse.coo_array((0, len(arm.points))))
                    continue
                own_pixels, own_responses, pooling = by_scan[number]
                pixels.append(own_pixels)
                responses.append(own_responses[normal])
                poolings.append(pooling)
        return np.concatenate(pixels), np.vstack(responses), sparse.block_diag(poolings, "csr")

    def _chain(self, number: int) -> sparse.csr_array:
        """Return how far lines and entrance face move in one scan, for each of all unknowns.

        Depths count from the exit face: what moves with that face keeps its contrast.
        """
        scan, faces, to_pose = self._state.scans[number], self._state.faces, self._to_poses[number]

        def by_pose(points: np.ndarray, normals: np.ndarray) -> sparse.csr_array:
            normals = np.broadcast_to(normals, points.shape)
            rates = np.hstack([np.cross(points - self._centre, normals), normals])
            return -sparse.csr_array(rates) @ to_pose

        of_faces = []
        for side, points in enumerate(faces.intersect(scan.pose.forward(scan.grid), scan.beam)):
            basis = sparse.csr_array(np.kron(np.eye(2)[side], faces.basis(points)))
            moves = basis @ self._to_faces + by_pose(points, faces.normals[side])
            to_terms = scan.grid_to_terms / (faces.normals[side] @ scan.beam)
            of_faces.append(sparse.csr_array(to_terms) @ moves)
        top, bottom = of_faces

        rows, basis = [], scan.model.foil.basis(scan.pose.backward(self._points))
        for normals in np.concatenate([arm.normals for arm in self._state.arms], axis=1):
            columns = np.arange(normals.size)
            along_normals = sparse.csr_array((normals.ravel(), (columns // 3, columns)))
            by_face = sparse.csr_array((normals @ scan.beam)[:, None] * basis) @ bottom
            rows.append(along_normals @ self._to_points + by_pose(self._points, normals) - by_face)
        return sparse.vstack([*rows, top - bottom, self._to_imaging[number]], "csr")


def _add_terms(terms: Sequence[tuple]) -> tuple[sparse.csc_matrix, np.ndarray]:
    """Return matrix and force of some terms, each with the matrix that picks its unknowns."""
    matrix = sum(chain.T @ sparse.csr_array(normal) @ chain for chain, normal, _ in terms)
    force = np.sum([chain.T @ force for chain, _, force in terms], axis=0)
    return sparse.csc_matrix(matrix), force


def _solve_bordered(
    matrix: sparse.csc_matrix, force: np.ndarray, n: int, only_lines: bool
) -> np.ndarray:
    """Solve by Schur's complement: ordering the dense rows after the first `n` takes n² steps."""
    options = {"SymmetricMode": True, "DiagPivotThresh": 0.0}  # it is positive definite
    try:
        factors = splu(matrix[:n, :n], "MMD_AT_PLUS_A", options=options)
    except RuntimeError:  # rounding has made a pivot 0, which exchanging rows avoids
        factors = splu(matrix[:n, :n])
    of_lines = factors.solve(force[:n])
    if only_lines:
        return np.pad(of_lines, (0, len(force) - n))
    border = matrix[:n, n:].toarray()
    following = factors.solve(border)
    reduced = matrix[n:, n:].toarray() - border.T @ following
    shared = solve_symmetric(reduced, force[n:] - border.T @ of_lines)
    return np.concatenate([of_lines - following @ shared, shared])


def _measure_responses(state: JointState, number: int) -> dict[int, tuple]:
    """Return by scan the positions around an arm, their responses to it, and their pooling."""
    arm = state.arms[number]

    def measure(each: ScanWindow) -> tuple:
        responses = each.responses(arm)
        return each.window.rays.pixels, responses, sparse.coo_array(each.pooling)

    return {each.number: measure(each) for each in state.windows(arm.points, [number])}


def _hold_ends(arms: Sequence[Arm]) -> sparse.coo_matrix:
    """Return the precision that keeps the prior from drawing free ends back along their lines."""
    blocks = []
    for arm in arms:
        directions = np.zeros((2, *arm.points.shape))
        for side in np.flatnonzero(np.less(arm.ends, 0)):
            directions[side, -side] = arm.tangents[-side] / END_STEP_NM
        blocks.append(sparse.coo_array(directions.reshape(2, -1)))
    along_lines = sparse.block_diag(blocks)
    return along_lines.T @ along_lines


def _sharing_matrix(arms: Sequence[Arm], starts: np.ndarray) -> sparse.csr_array:
    """Return the matrix from the coordinates of the distinct points to those of all arms."""
    owners = np.arange(starts[-1])
    for ends in ends_by_node(arms).values():
        members = [starts[number + side] - side for number, side in ends]
        owners[members] = members[0]
    columns = (3 * np.unique(owners, return_inverse=True)[1][:, None] + np.arange(3)).ravel()
    return sparse.csr_array((np.ones(len(columns)), (np.arange(len(columns)), columns)))
