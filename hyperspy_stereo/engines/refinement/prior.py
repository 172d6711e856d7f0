"""What is known of a line before its contrast is simulated: a Markov chain along its nodes.

At each node the U-Net gives the probabilities of all depths and of the sign of g.b. From node to
node a line keeps its course: a slip plane, or the slope with which it was traced. It lies above the
exit face, and ends on a face or on another line.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.light_field.paths.depths import PIXEL_EVIDENCE
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.engines.refinement.chain import Steps, log_evidence_of
from hyperspy_stereo.engines.refinement.curves import path_tangents
from hyperspy_stereo.engines.refinement.foil import Foil
from hyperspy_stereo.engines.refinement.tracks import (
    MIN_PIECE_NODES,
    NODE_SPACING_NM,
    Track,
    stations_of,
)
from hyperspy_stereo.engines.refinement.vectors import Vectors

N_LEVELS = 64  # of depth across the foil; finer ones cost time, and nodes are placed between them
MARGIN = 0.25  # of the thickness, by which the U-Net may misplace a face
DEPTH_OUTLIERS = 0.02  # probability that a pixel's depths say nothing about its line
INVISIBLE_COST = 0.2  # per node, minus the logarithm: most traced lines have g.b other than 0
FACE_SIGMA = 0.12  # of the thickness: the error of the U-Net's entrance face
END_SIGMA_NM = 8.0  # within which an end meets the exit face, or another line
END_PROBABILITY = 0.5  # that a traced end is a true one, and the line has not just faded
IN_PLANE = 0.65  # probability that a course is a slip plane; most lines have glided
MAX_PLANE_SLOPE = 20.0  # a steeper plane gives no depth to a line that is traced to 1 nm
WANDER_RAD = 0.1  # of a step about its course
TRACED_WANDER = 0.3  # of a step about its traced one, relative to its length
TURN_PROBABILITY = 0.05  # of a new course at a step, and more where the line turns in the image
JUMP_PROBABILITY = 3e-4  # that the tracing has passed to another dislocation at a step
SIDEWAYS_SIGMA_NM = 2.5  # of a node from the traced path
SIDEWAYS_STEP_NM = 1.0  # of that from one node to the next


@dataclass(frozen=True, eq=False)
class LinePrior:
    """The prior of one track with n nodes.

    Attributes
    ----------
    levels : (Z,) ndarray
        The depths that a node can have.
    orders : (O,) int ndarray
        The values that g.b can have.
    log_density : (n, O, Z) ndarray
        Of each node by itself, but for the exit face.
    end_densities : dict
        For each end within the scan, by its node: the densities (Z,) of what else it may end on.
    basis : (n, K) ndarray
        `Foil.basis` of the nodes.
    steps : Steps
        How the state changes from node to node.
    """

    levels: np.ndarray
    orders: np.ndarray
    log_density: np.ndarray
    end_densities: dict[int, list[np.ndarray]]
    basis: np.ndarray
    steps: Steps

    @classmethod
    def of(
        cls,
        points: np.ndarray,
        sigma: np.ndarray,
        track: Track,
        others: Sequence[Track],
        cores: ScanCores,
        foil: Foil,
        vectors: Vectors,
    ) -> LinePrior:
        """Return the prior of a track along traced `points`, in the `foil` of the U-Net."""
        nodes, thickness, orders = track.traced, foil.thickness, vectors.signed_orders
        top, bottom = foil.faces(nodes)
        first = min(top.min(), nodes[:, 2].min()) - MARGIN * thickness
        last = max(bottom.max(), nodes[:, 2].max()) + MARGIN * thickness
        levels = np.arange(first, last, thickness / N_LEVELS)

        of_depth, of_sign = _read_volume(points, nodes, levels, cores)
        of_sign *= np.sign(cores.across_band @ vectors.row.g[:2])
        node_sigma = np.interp(np.arange(len(nodes)), stations_of(points), sigma)
        node_sigma = np.maximum(node_sigma, cores.bin_height)
        # Cauchy's density about the depth that the tracing, or a user, has given a node.
        of_depth -= np.log1p(((levels - nodes[:, 2:]) / (2 * node_sigma[:, None])) ** 2)
        of_order = of_sign[:, None] * np.sign(orders)[:, None] / 2
        of_order -= INVISIBLE_COST * (orders == 0)[:, None]

        end_densities = {}
        is_within = foil.distance_to_border(nodes) > NODE_SPACING_NM
        for end in () if track.is_loop else (0, len(nodes) - 1):
            if is_within[end]:
                met = _depths_of_lines_at(nodes[end], others)
                densities = [_normal(levels - depth, END_SIGMA_NM) for depth in met]
                on_face = _normal(levels - top[end], FACE_SIGMA * thickness)
                end_densities[end] = [*densities, on_face]

        steps = _steps(nodes, vectors.glide_normals, levels[1] - levels[0])
        log_density = of_depth[:, None] + of_order
        return cls(levels, orders, log_density, end_densities, foil.basis(nodes), steps)

    @property
    def spacing(self) -> float:
        """Distance of the levels, nm."""
        return float(self.levels[1] - self.levels[0])

    def at_nodes(self, bottom: np.ndarray) -> np.ndarray:
        """Return the log density (n, O, Z) of the nodes, in a foil with some `Foil.bottom`."""
        exit_face = self.basis @ bottom
        below = np.maximum(self.levels - exit_face[:, None], 0) / (END_SIGMA_NM / 2)
        log_density = -(below**2) / 2
        for end, densities in self.end_densities.items():
            on_face = _normal(self.levels - exit_face[end], END_SIGMA_NM)
            relative = np.mean([*densities, on_face], axis=0) * N_LEVELS * self.spacing
            log_density[end] += np.log(1 - END_PROBABILITY + END_PROBABILITY * relative)
        return self.log_density + log_density[:, None]

    def cost(self, track: Track, foil: Foil) -> float:
        """Return minus the logarithm of the prior of a track, but for a constant."""
        off_track = ((self.levels - track.depths[:, None]) / self.spacing) ** 2 / 2
        is_order = self.orders == track.orders[:, None]
        log_density = self.at_nodes(foil.bottom)
        log_density = np.where(is_order[..., None], log_density - off_track[:, None], -np.inf)
        of_sideways = track.sideways @ sideways_precision(len(is_order)) @ track.sideways / 2
        return float(of_sideways - log_evidence_of(log_density, self.steps))


def sideways_precision(n_nodes: int) -> np.ndarray:
    """Return the inverse covariance of how far the nodes of a track are from the traced path."""
    differences = np.diff(np.eye(n_nodes), axis=0) / SIDEWAYS_STEP_NM
    return np.eye(n_nodes) / SIDEWAYS_SIGMA_NM**2 + differences.T @ differences


def _steps(nodes: np.ndarray, glide_normals: np.ndarray, spacing: float) -> Steps:
    """Return the steps between traced nodes (n, 3), for levels `spacing` nm apart."""
    x, y, z = glide_normals.T
    normals = glide_normals[np.hypot(x, y) < MAX_PLANE_SLOPE * np.abs(z)]
    gradients = -normals[:, :2] / normals[:, 2:]
    chords = np.diff(nodes, axis=0)
    run, as_traced = np.hypot(*chords.T[:2])[:, None], chords[:, 2:]
    in_plane = chords[:, :2] @ gradients.T
    # A turn by a small angle changes a steep slope more than a gentle one.
    stds = (
        WANDER_RAD * np.hypot(np.hypot(run, in_plane), run * np.hypot(*gradients.T)),
        TRACED_WANDER * np.hypot(run, as_traced),
    )
    of_planes = np.full(len(normals), IN_PLANE / max(len(normals), 1))
    courses = np.append(of_planes, 1 - IN_PLANE)
    squared_turn = np.square(np.diff(path_tangents(nodes[:, :2]), axis=0)).sum(axis=1)
    jump = np.zeros(len(chords))
    jump[MIN_PIECE_NODES - 1 : 1 - MIN_PIECE_NODES] = JUMP_PROBABILITY
    return Steps(
        rise=np.hstack([in_plane, as_traced]) / spacing,
        std=np.maximum(np.hstack(stds) / spacing, 0.5),
        courses=courses / courses.sum(),
        turn=1 - (1 - TURN_PROBABILITY) * np.exp(-squared_turn),
        jump=jump,
    )


def _read_volume(
    points: np.ndarray, nodes: np.ndarray, levels: np.ndarray, cores: ScanCores
) -> tuple[np.ndarray, np.ndarray]:
    """Return the log density (n, Z) of depths by the U-Net, and its logit of the sign at each."""
    section = cores.section(points[:, :2])
    nearest = np.rint(stations_of(points)).astype(int)
    depths = levels + (points[:, 2] - nodes[nearest, 2])[:, None]
    voxels = np.broadcast_arrays(np.arange(len(points))[:, None], cores.bins_of(depths))
    relative = ndimage.map_coordinates(section.profiles, voxels, order=1) * len(cores.depths)
    signs = ndimage.map_coordinates(section.signs, voxels, order=1, mode="nearest")
    lengths = np.linalg.norm(np.gradient(section.xy, axis=0), axis=1)  # voxels
    pooling = (np.arange(len(nodes))[:, None] == nearest) * lengths
    of_depth = PIXEL_EVIDENCE * pooling @ np.log(relative + DEPTH_OUTLIERS)
    return of_depth, PIXEL_EVIDENCE * pooling @ signs


def _depths_of_lines_at(node: np.ndarray, tracks: Sequence[Track]) -> list[float]:
    """Return the traced depths of the tracks that pass a node in the image."""
    distances = [np.hypot(*(track.traced - node).T[:2]) for track in tracks]
    return [
        track.traced[distance.argmin(), 2]
        for track, distance in zip(tracks, distances, strict=True)
        if distance.min() < NODE_SPACING_NM
    ]


def _normal(x: np.ndarray, sigma: float) -> np.ndarray:
    return np.exp(-0.5 * (x / sigma) ** 2) / (np.sqrt(2 * np.pi) * sigma)
