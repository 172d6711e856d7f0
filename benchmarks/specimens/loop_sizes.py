"""Fit the constants of the loops in tilted images: their radii, habits and errors.

    python -m benchmarks specimens loop-sizes [--specimens N]

The constants are those of `engines/multiview/specimen/rings.py` and `lines/loops.py`. The fits take
the rings of development specimens that follow a true loop, as `scores` defines that. The errors are
those of the results as they are, so fit them again after a change to the other constants.
"""

from __future__ import annotations

import argparse
import warnings
from collections.abc import Sequence
from typing import NamedTuple
from unittest import mock

import hyperspy.api as hs
import numpy as np
from scipy.optimize import least_squares, minimize
from scipy.spatial import cKDTree

from benchmarks.fitting import TooFewScenesError, print_fit
from benchmarks.loops import MIN_AVERAGED_LOOPS
from benchmarks.scans.series_scores import in_true_indices
from benchmarks.specimens.development import N_SPECIMENS, Result, load_specimens
from hyperspy_stereo.crystal.frame import FITTING_SIGMAS
from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.engines.multiview.specimen import rings
from hyperspy_stereo.geometry.polyline import loop_diameter
from hyperspy_stereo.lines import loops
from hyperspy_stereo.lines.series.findings import LOOPS, Role, line_roles
from hyperspy_stereo.lines.series.open_signs import MIN_PROBABILITY, match_up_to_sign

# Of the radius up to which a habit says nothing, of the further px from which it says most, and of
# the largest trust:
TRUST_STARTS = (0.5, 3.0, 0.95), (1.0, 4.0, 0.95), (2.0, 6.0, 0.9)
TRUST_BOUNDS = (0.0, 10.0), (0.1, 30.0), (0.0, 0.999)
MEDIAN_ANGLE_SIGMAS = np.sqrt(2 * np.log(2))  # of a direction with two normal errors


class Rows(NamedTuple):
    """The rows of one specimen for each fit.

    Attributes
    ----------
    radii : (n, 2) ndarray
        Radius of the ellipses of each ring, and the true radius, in working pixels.
    habits : (n, 4) ndarray
        Radius of the ellipses, the uncalibrated probabilities of the true and of the likeliest
        habit, and the number of habits.
    diameter_errors : (n,) ndarray
        Logarithm of each reported diameter over the true one.
    plane_errors : (n,) ndarray
        Angle between the reported and the true normal of each loop whose plane is given, degrees.
    """

    radii: np.ndarray
    habits: np.ndarray
    diameter_errors: np.ndarray
    plane_errors: np.ndarray


def measure_loops(result: Result) -> Rows:
    """Compare the rings of a specimen with its true loops."""
    network, geometry, habits = result.network, result.geometry, result.survey.habits
    with mock.patch.object(rings, "_calibrate", lambda probability, _: probability):
        raw_rings = rings.fit_rings(geometry, [each.loops for each in result.features], habits)
    centres = geometry.pixel_size * np.reshape([ring.centre for ring in raw_rings], (-1, 3))
    ring_tree = cKDTree(project(geometry.cameras_nm[0], centres))
    habit_uvw = habits.uvw
    if network.crystal_frame is not None:
        habit_uvw = in_true_indices(habits.uvw, network, result.truths[0])

    comparison, roles = result.compare(), line_roles(network)
    radii, of_habits, diameter_errors, plane_errors = [], [], [], []
    for line, true_points, burgers in comparison.match_loops()[0]:
        if line is None or roles[line] not in LOOPS:
            continue
        points = comparison.points[network.line_index == line]
        ring = raw_rings[ring_tree.query(points[:-1, :2].mean(axis=0))[1]]
        true_diameter = len(true_points) / np.pi  # its points are 1 nm apart
        radii.append((ring.radius, true_diameter / 2 / geometry.pixel_size))
        diameter_errors.append(np.log(loop_diameter(points) / true_diameter))
        is_true = match_up_to_sign(habit_uvw, burgers[None])[:, 0]
        if is_true.any():
            probabilities = ring.probability[is_true].sum(), ring.probability.max()
            of_habits.append((ring.radius, *probabilities, len(is_true)))
        if roles[line] == Role.LOOP:
            cosine = abs(_fit_normal(points) @ _fit_normal(true_points))
            plane_errors.append(np.degrees(np.arccos(min(cosine, 1))))
    return Rows(*map(np.array, (radii, of_habits, diameter_errors, plane_errors)))


def _fit_normal(points: np.ndarray) -> np.ndarray:
    return np.linalg.svd(points - points.mean(axis=0), full_matrices=False)[2][-1]


def fit_radius(rows: np.ndarray) -> np.ndarray:
    """Return the factor and the offset that give the radii their least relative error."""
    radii, true_radii = rows.T

    def log_errors(constants: np.ndarray) -> np.ndarray:
        factor, offset = constants
        return np.log((factor * radii + offset) / true_radii)

    return least_squares(log_errors, (1.0, 0.0)).x


def fit_trust(rows: np.ndarray) -> np.ndarray:
    """Return the two radii and the largest trust under which the true habits are likeliest."""
    radii, of_true, of_likeliest, n_habits = rows.T

    def cost(constants: np.ndarray) -> float:
        min_radius, width, max_trust = constants
        trust = np.interp(radii, (min_radius, min_radius + width), (0, max_trust)) * of_likeliest
        return -np.log(trust * of_true + (1 - trust) / n_habits).sum()

    # The cost is flat where all rings have the largest trust, and a gradient search ends there.
    fits = [
        minimize(cost, each, method="Nelder-Mead", bounds=TRUST_BOUNDS) for each in TRUST_STARTS
    ]
    min_radius, width, max_trust = min(fits, key=lambda fit: fit.fun).x
    return np.array([min_radius, min_radius + width, max_trust])


def describe_given(rows: np.ndarray, constants: Sequence[float]) -> str:
    """Return how the habits fare that are probable enough to be given, under some constants."""
    radii, of_true, of_likeliest, n_habits = rows.T
    trust = np.interp(radii, constants[:2], (0, constants[2])) * of_likeliest
    stated = trust * of_likeliest + (1 - trust) / n_habits
    is_given, is_right = stated >= MIN_PROBABILITY, of_true >= of_likeliest
    return (
        f"{is_given.sum()} habits are given, stated {stated[is_given].mean():.2f}, "
        f"right {is_right[is_given].mean():.2f}"
    )


def fit_error(errors: np.ndarray) -> np.ndarray:
    """Return the root mean square (1,) of some errors, which includes their bias."""
    return np.sqrt(np.mean(errors**2, keepdims=True))


def fit_plane_error(angles: np.ndarray) -> np.ndarray:
    """Return the sigma (1,) of normals in degrees, from their median angle to the true ones.

    A ring with a wrong habit is tens of degrees off, which no sigma of a label can allow for.
    """
    return np.median(angles, keepdims=True) / MEDIAN_ANGLE_SIGMAS


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--specimens", type=int, default=N_SPECIMENS)
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    scenes = [measure_loops(result) for result in load_specimens(options.specimens, {"loops"})]
    if not scenes:
        raise TooFewScenesError("None of these specimens has loops: take more of them.")
    radii, habits, diameter_errors, plane_errors = zip(*scenes, strict=True)

    present = {"RADIUS_FACTOR": rings.RADIUS_FACTOR, "RADIUS_OFFSET_PX": rings.RADIUS_OFFSET_PX}
    print_fit(present, fit_radius, radii, "radii")
    present = {
        "TRUSTED_RADII_PX[0]": rings.TRUSTED_RADII_PX[0],
        "TRUSTED_RADII_PX[1]": rings.TRUSTED_RADII_PX[1],
        "MAX_TRUST": rings.MAX_TRUST,
    }
    print_fit(present, fit_trust, habits, "habits")
    rows = np.concatenate([each for each in habits if len(each)])
    print("present:", describe_given(rows, list(present.values())))
    print("fitted: ", describe_given(rows, fit_trust(rows)))
    present = {"RING_DIAMETER_ERROR": loops.RING_DIAMETER_ERROR}
    print_fit(present, fit_error, diameter_errors, "diameters")
    means = [
        each.mean(keepdims=True) for each in diameter_errors if len(each) >= MIN_AVERAGED_LOOPS
    ]
    present = {"MEAN_RING_DIAMETER_ERROR": loops.MEAN_RING_DIAMETER_ERROR}
    print_fit(present, fit_error, means, "mean diameters")
    print_fit({"PLANE_ERROR_DEG": loops.PLANE_ERROR_DEG}, fit_plane_error, plane_errors, "planes")
    max_angle = FITTING_SIGMAS * loops.PLANE_ERROR_DEG
    fraction = np.mean(np.concatenate(plane_errors) > max_angle)
    print(f"{fraction:.2f} of the planes are more than {max_angle:.0f}° off")


if __name__ == "__main__":
    main()
