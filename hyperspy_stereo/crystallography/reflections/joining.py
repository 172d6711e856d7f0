"""One network from several registered ones: each line once, at the depth that all tilts give it."""

from __future__ import annotations

import warnings
from dataclasses import dataclass

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree
from scipy.special import softmax

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystallography.reflections.inputs import reflection_label
from hyperspy_stereo.crystallography.reflections.registration import (
    SAFE_OVER_CHANCE,
    Curves,
    Pose,
    register,
    register_near,
    smooth_tangents,
)
from hyperspy_stereo.geometry.polyline import arc_length, bridge, runs
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.warning_classes import AlignmentWarning

SAME_LINE = 2.8  # tolerances, within which a point is on a line of another network
DUPLICATE = 3.5  # tolerances, within which it adds nothing to the joined network
MAX_BEND_DEG = 40.0  # between a line and a stretch that continues it
MAX_APPROACH_POINTS = 15
SMOOTHING_POINTS = 9
MIN_NEW_LENGTH = 10.0  # lateral tolerances, of a stretch that no earlier network has
MAX_SPARSE_LINES = 3  # so few fit some lines of another network by chance
DEPTH_TRIALS = np.linspace(-3, 3, 13)  # sigmas


@dataclass(frozen=True, eq=False)
class Reflection:
    """A network with its orientation, and its pose in the frame of the first network."""

    network: DislocationNetwork
    foil: FoilOrientation
    curves: Curves
    pose: Pose

    def distance(self, points: np.ndarray, tangents: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """As `Curves.nearest`, for points of the common frame."""
        return self.curves.nearest(self.pose.backward(points), tangents @ self.pose.rotation)


def registered(
    networks: list[DislocationNetwork], foils: list[FoilOrientation], shifts: np.ndarray | None
) -> list[Reflection]:
    """Register each network to all that are registered already, the clearest first.

    One with too few lines to be placed is left out with a warning, if two others remain. With
    `shifts` (networks, 2) all are placed: by their common lines if these agree, else as given.
    """
    curves = [Curves.of_network(network) for network in networks]
    poses = {0: Pose(np.eye(3), np.zeros(3))}
    while len(poses) < len(networks):
        moved = [curves[number].moved(pose) for number, pose in poses.items()]
        points = np.concatenate([each.points for each in moved])
        tangents = np.concatenate([each.tangents for each in moved])
        trials, fixed, expected = {}, {}, {}
        for number in sorted(set(range(len(networks))) - set(poses)):
            lateral, _, axial = np.maximum(curves[0].scale, curves[number].scale)
            fixed[number] = Curves(points, tangents, lateral, axial)
            nominal = foils[0].matrix @ foils[number].matrix.T
            moved_by = (
                np.zeros(2) if shifts is None else shifts[number] - shifts[0] @ nominal[:2, :2]
            )
            middle = _middle(networks[number]) + np.append(moved_by, 0)
            expected[number] = Pose(nominal, _middle(networks[0]) - nominal @ middle)
            if shifts is None:
                trials[number] = register(fixed[number], curves[number], nominal)
            else:
                trials[number] = register_near(fixed[number], curves[number], expected[number])
        number = max(trials, key=lambda key: trials[key].shared - trials[key].by_chance)
        if shifts is not None:
            poses[number] = (
                trials[number].pose if trials[number].is_significant else expected[number]
            )
            continue
        if not trials[number].is_significant:
            unmoved = {n: register_near(fixed[n], curves[n], expected[n]) for n in trials}
            if placed := [n for n in unmoved if unmoved[n].is_confirmed_by(trials[n])]:
                warnings.warn(
                    f"networks[{placed[0]}] has few lines in common with the others. It is placed "
                    "by these, as they agree with a specimen that was not moved. Compare the "
                    "result with the images, or give shifts=.",
                    AlignmentWarning,
                    stacklevel=3,
                )
                poses[placed[0]] = unmoved[placed[0]].pose
                continue
        best, name = trials[number], f"networks[{number}], g = {reflection_label(foils[number])},"
        figures = (
            f"{best.shared:.0%} of the length can be matched, and {best.by_chance:.0%} by chance"
        )
        is_sparse = all(networks[n].n_lines <= MAX_SPARSE_LINES for n in trials)
        if not best.is_significant and is_sparse and len(poses) >= 2:
            warnings.warn(
                f"The networks {sorted(trials)} have too few lines to be registered, and are left "
                f"out: {figures}. Record a larger field, or with a higher dose.",
                AlignmentWarning,
                stacklevel=3,
            )
            break
        if not best.is_significant:
            raise ValueError(
                f"{name} does not overlap with the others: {figures}. Check that all show the same "
                "area, that zone axis, azimuth and tilt of each foil are right to a few "
                "degrees, and that no depth is mirrored. Reflections with no line in common "
                "need a third one, or shifts=, such as [(0, 0), (0, 0)] if nothing was moved."
            )
        if best.shared < SAFE_OVER_CHANCE * best.by_chance:
            warnings.warn(
                f"The registration of {name} is uncertain: {figures}. Compare the result with the "
                "images before you trust its Burgers vectors.",
                AlignmentWarning,
                stacklevel=3,
            )
        poses[number] = best.pose
    return [Reflection(networks[n], foils[n], curves[n], poses[n]) for n in sorted(poses)]


def _middle(network: DislocationNetwork) -> np.ndarray:
    """Return the centre of a network's images (else the origin), at the middle of its depths."""
    centre = (0.0, 0.0) if network.image_shape is None else network.image_centre
    depth = np.quantile(network.points[:, 2], [0.05, 0.95]).mean()
    return np.append(np.multiply(centre, network.pixel_size), depth)


def joined_network(reflections: list[Reflection]) -> DislocationNetwork:
    """Return the lines of the first network, and then those that only later ones show."""
    lines: list[np.ndarray] = []
    for number, reflection in enumerate(reflections):
        network = reflection.network
        others = reflections[:number] + reflections[number + 1 :]
        points = reflection.pose.forward(network.points)
        tangents = np.concatenate([smooth_tangents(line) for line in network.split_by_line(points)])
        is_known = np.zeros(len(points), bool)
        for earlier in reflections[:number]:
            is_known |= earlier.distance(points, tangents)[0] < DUPLICATE
        points, sigma = _fused_depths(reflection, points, tangents, others)
        rows = np.column_stack([points, sigma, network.confidence])
        if number == 0:
            lines = network.split_by_line(rows)
            continue
        for line, known in zip(
            network.split_by_line(rows), network.split_by_line(is_known), strict=True
        ):
            _add_new_stretches(lines, line, known, reflection.curves)
    rows = np.concatenate(lines)
    return reflections[0].network.replaced(
        points=rows[:, :3],
        line_index=np.repeat(np.arange(len(lines)), [len(line) for line in lines]),
        sigma=rows[:, 3],
        confidence=rows[:, 4],
    )


def _add_new_stretches(
    lines: list[np.ndarray], line: np.ndarray, is_known: np.ndarray, curves: Curves
) -> None:
    """Add what `lines` lack of a `line`, in place; rows are x, y, z, sigma and confidence."""
    is_new = ndimage.uniform_filter1d(1.0 * is_known, SMOOTHING_POINTS) < 0.5
    if is_new.all():
        lines.append(line)
        return
    for part in runs(np.flatnonzero(is_new), np.zeros(len(line), int)):
        if len(part) < 2 or arc_length(line[part, :2])[-1] < MIN_NEW_LENGTH * curves.lateral:
            continue
        # From where it leaves the known lines.
        stretch = line[part] if part[0] > 0 else line[part[::-1]]
        ends = np.array([known[end, :3] for known in lines for end in (0, -1)])
        distance = np.linalg.norm((ends - stretch[0, :3]) / curves.scale, axis=1)
        number, is_last = divmod(int(distance.argmin()), 2)
        known = lines[number] if is_last else lines[number][::-1]
        heading = smooth_tangents(known[:, :2])[-1] @ smooth_tangents(stretch[:, :2])[0]
        if distance.min() < 1.5 * DUPLICATE and heading > np.cos(np.radians(MAX_BEND_DEG)):
            step = arc_length(stretch[:, :2])[-1] / len(stretch)
            longer = np.vstack([known, bridge(known[-1], stretch[0], step), stretch])
            lines[number] = longer if is_last else longer[::-1]
        else:
            # The arm of a junction: back along its own line, to where it meets the others.
            first = part[0] if part[0] > 0 else part[-1]
            back = line[:first][::-1] if part[0] > 0 else line[first + 1 :]
            lines.append(np.vstack([_until_contact(back, lines, curves)[::-1], stretch]))


def _until_contact(path: np.ndarray, lines: list[np.ndarray], curves: Curves) -> np.ndarray:
    """Return the start of a path, up to where it touches a line or stops approaching it."""
    distance, _ = cKDTree(np.concatenate(lines)[:, :2]).query(path[:, :2])
    has_arrived = (distance < curves.lateral / 2) | (
        np.diff(distance, append=np.inf) > 0.2 * curves.lateral
    )
    return path[: min(int(has_arrived.argmax()), MAX_APPROACH_POINTS) + 1]


def _fused_depths(
    own: Reflection, points: np.ndarray, tangents: np.ndarray, others: list[Reflection]
) -> tuple[np.ndarray, np.ndarray]:
    """Return points moved along their beam to where other tilts show them, and their sigma."""
    network, beam = own.network, own.pose.rotation[:, 2]
    offsets = network.sigma[:, None] * DEPTH_TRIALS
    trials = (points[:, None] + offsets[..., None] * beam).reshape(-1, 3)
    cost = np.zeros(offsets.shape)
    for other in others:
        distance, _ = other.distance(trials, np.repeat(tangents, len(DEPTH_TRIALS), axis=0))
        distance = distance.reshape(offsets.shape)
        # A line that is met only far from its own depth is another one.
        is_same = distance[:, len(DEPTH_TRIALS) // 2] < SAME_LINE
        cost += np.minimum(distance, 2 * SAME_LINE) ** 2 * is_same[:, None]
    cost = np.concatenate(
        [
            ndimage.gaussian_filter1d(part, SMOOTHING_POINTS / 2, axis=0)
            for part in network.split_by_line(cost)
        ]
    )
    weights = softmax(-0.5 * (cost + DEPTH_TRIALS**2), axis=1)
    mean = (weights * offsets).sum(axis=1)
    variance = (weights * (offsets - mean[:, None]) ** 2).sum(axis=1)
    sigma = np.clip(np.sqrt(variance), network.sigma / np.sqrt(len(others) + 1), network.sigma)
    return points + mean[:, None] * beam, sigma
