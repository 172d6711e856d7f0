"""All the ways in which one crystal in the holder can give the reflections of the notes."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy.optimize import least_squares
from scipy.spatial.transform import Rotation
from scipy.stats import chi2 as chi2_distribution

from hyperspy_stereo.crystal.indices import direction_label, plane_label
from hyperspy_stereo.crystal.orientation import LARGEST_ANGLE_OFF_ZONE
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.symmetry import proper_rotations
from hyperspy_stereo.engines.multiview.notes.notes import Notes

HOLDER_SIGMA_DEG = 0.5
ARROW_SIGMA_DEG = 2.0
USUAL_BEYOND_BRAGG_RAD = 0.002
MAX_BEYOND_BRAGG_RAD = 0.010
MAX_FROM_ZONE_DEG = 25.0  # along the band; the noted zone axis is only the nearest
BEYOND_ZONE_SIGMA_DEG = 3.0
ZONE_SIGMA_DEG = 40.0  # so weak that it decides only the rotation about a single reflection
FALSE_REFUSAL_PROBABILITY = 1e-5
RIVAL_MARGIN_CHI2 = 12.0  # within which another indexing fits as well as the best
ROLL_STEP_DEG = 4.0  # of the search about the first g
MAX_START_MISMATCH_DEG = 20.0  # between a reflection and its arrow, for a start to be refined
PERPENDICULAR_TOLERANCE_DEG = 0.5
DERIVATIVE_STEP = 1e-6  # degrees or sigmas


class Indexing(NamedTuple):
    """One crystal orientation that was fitted to the notes, in any of its equivalent settings."""

    matrices: np.ndarray  # (S, 3, 3), from the crystal to each image
    cradles: np.ndarray  # (S, 3, 3), from the cradle to each image, with the fitted errors
    g: np.ndarray  # (S, 3) unit vectors in the crystal, along the arrows
    zones: np.ndarray  # (S, 3) unit vectors in the crystal, towards the source; or zeros
    chi2: float
    axis_error: float  # of the noted holder axis, degrees


class Band(NamedTuple):
    """The n pairs of a reflection and a zone axis that the indices of one image can stand for."""

    g: np.ndarray  # (n, 3) unit vectors in the crystal
    zones: np.ndarray  # (n, 3); zeros if no zone axis was noted
    lean: float  # expected z of the unit vector of g in the image
    lean_sigma: float


def bands_of(notes: Notes, crystal: Crystal, wavelength: float) -> list[Band]:
    """Return what the indices of each image can stand for; `wavelength` is in nm."""
    bands = []
    for name, hkl, uvw in zip(notes.names, notes.g, notes.zone_axis, strict=True):
        g = hkl @ crystal.reciprocal
        reflections = _family(crystal, g)
        zones = _family(crystal, uvw @ crystal.direct) if uvw.any() else np.zeros((1, 3))
        off_zone = np.degrees(np.arcsin(np.minimum(np.abs(reflections @ zones.T), 1)))
        if off_zone.min() > LARGEST_ANGLE_OFF_ZONE:
            raise ValueError(
                f"{name}: no reflection of the kind {plane_label(hkl, crystal.hexagonal)} belongs "
                f"to a zone of the kind {direction_label(uvw, crystal.hexagonal)} in "
                f"{crystal.name}. Give a g and a zone axis with h u + k v + l w = 0."
            )
        rows, columns = np.nonzero(off_zone <= off_zone.min() + PERPENDICULAR_TOLERANCE_DEG)
        # The middle of the band and the largest deviation are both within two sigma.
        usual = wavelength * float(np.linalg.norm(g)) / 2 + USUAL_BEYOND_BRAGG_RAD
        sigma = max(usual, MAX_BEYOND_BRAGG_RAD - USUAL_BEYOND_BRAGG_RAD) / 2
        bands.append(Band(reflections[rows], zones[columns], -usual, sigma))
    return bands


def max_chi2(image_count: int) -> float:
    """Return the chi-squared above which the notes of so many images do not fit."""
    degrees_of_freedom = max(2 * image_count - 3, 2)
    return float(chi2_distribution.isf(FALSE_REFUSAL_PROBABILITY, degrees_of_freedom))


def find_indexings(notes: Notes, crystal: Crystal, wavelength: float) -> list[Indexing]:
    """Return the indexings that fit the notes within their errors, the best first."""
    if len(notes) == 0:
        return []
    bands = bands_of(notes, crystal, wavelength)
    fitted = [_fit(notes, bands, *start) for start in _starts(notes, bands, crystal)]
    fitting = [each for each in fitted if each.chi2 <= max_chi2(len(notes))]
    return sorted(fitting, key=lambda each: each.chi2)


def angle_between(first: np.ndarray, second: np.ndarray) -> np.ndarray:
    """Return the angles in degrees between unit vectors along the last axis."""
    return np.degrees(np.arccos(np.clip((first * second).sum(axis=-1), -1, 1)))


def unit(vectors: np.ndarray) -> np.ndarray:
    """Return vectors along the last axis with a length of 1; zeros stay."""
    lengths = np.linalg.norm(vectors, axis=-1, keepdims=True)
    return vectors / np.where(lengths > 0, lengths, 1)


def _family(crystal: Crystal, vector: np.ndarray) -> np.ndarray:
    """Return the distinct unit vectors that the Laue class makes of a Cartesian vector."""
    rotated = proper_rotations(crystal) @ unit(vector)
    members = np.concatenate([rotated, -rotated])
    is_same = members @ members.T > 1 - 1e-9
    return members[is_same.argmax(axis=1) == np.arange(len(members))]


def _starts(
    notes: Notes, bands: list[Band], crystal: Crystal
) -> list[tuple[np.ndarray, tuple[int, ...]]]:
    """Return rotations from crystal to cradle, each with the pair that it picks in every band.

    One g is laid along its arrow, and the crystal is rolled about it.
    """
    cradles = notes.cradles()
    azimuths = np.radians(notes.g_azimuth)
    arrows = np.column_stack([np.cos(azimuths), np.sin(azimuths), [band.lean for band in bands]])
    arrows = np.einsum("sij,si->sj", cradles, unit(arrows))
    to_source = -cradles[:, 2]
    is_near_zone = notes.is_near_zone
    max_roll = MAX_FROM_ZONE_DEG + 3 * BEYOND_ZONE_SIGMA_DEG if is_near_zone.any() else 180
    rolls = np.arange(-max_roll, max_roll + 1, ROLL_STEP_DEG)
    pivot = int(is_near_zone.argmax())
    rolled = Rotation.from_rotvec(np.outer(rolls, arrows[pivot]), degrees=True).as_matrix()
    in_cradle = _frame(arrows[pivot], to_source[pivot]).T
    pairs = _inequivalent_pairs(bands[pivot], crystal)
    trials = np.concatenate([rolled @ in_cradle @ _frame(g, zone) for g, zone in pairs])

    choices = np.zeros((len(trials), len(bands)), int)
    costs = np.zeros(choices.shape)
    for index, band in enumerate(bands):
        mismatch = angle_between(band.g, (arrows[index] @ trials)[:, None])
        from_zone = angle_between(band.zones, (to_source[index] @ trials)[:, None])
        cost = mismatch + is_near_zone[index] * np.maximum(from_zone - max_roll, 0)
        choices[:, index] = np.argmin(cost + from_zone / ZONE_SIGMA_DEG, axis=1)
        costs[:, index] = cost[np.arange(len(trials)), choices[:, index]]

    # Of the trials that pick the same pairs, the best is enough; far zones make no difference.
    is_telling = is_near_zone | ~notes.has_zone
    starts = {}
    for trial in np.argsort(np.square(costs).sum(axis=1), kind="stable"):
        picks = choices[trial, is_telling].tobytes()
        if costs[trial].max() < MAX_START_MISMATCH_DEG and picks not in starts:
            starts[picks] = trials[trial], tuple(choices[trial].tolist())
    return list(starts.values())


def _inequivalent_pairs(band: Band, crystal: Crystal) -> list[np.ndarray]:
    """Return the pairs (2, 3) of a band that no rotation of the crystal takes into each other."""
    rotations = proper_rotations(crystal)
    remaining = np.stack([band.g, band.zones], axis=1)
    pairs = []
    while len(remaining):
        pairs.append(remaining[0])
        equivalents = np.einsum("rij,vj->rvi", rotations, remaining[0])
        distances = np.abs(remaining[:, None] - equivalents).max(axis=(2, 3))
        remaining = remaining[distances.min(axis=1) > 1e-2]
    return pairs


def _frame(first: np.ndarray, second: np.ndarray) -> np.ndarray:
    """Return orthonormal rows: `first`, the normal to both vectors, and a third."""
    if not second.any():
        second = np.eye(3)[np.abs(first).argmin()]
    normal = unit(np.cross(first, second))
    return np.array([first, normal, np.cross(first, normal)])


def _fit(notes: Notes, bands: list[Band], start: np.ndarray, picks: tuple[int, ...]) -> Indexing:
    """Fit the crystal in the cradle, and the errors of the holder, to arrows and Bragg angles."""
    g = np.array([band.g[pick] for band, pick in zip(bands, picks, strict=True)])
    zones = np.array([band.zones[pick] for band, pick in zip(bands, picks, strict=True)])
    lean = np.array([band.lean for band in bands])
    lean_sigma = np.array([band.lean_sigma for band in bands])
    across = unit(np.cross(g, zones))
    is_near_zone = notes.is_near_zone

    def rotations(parameters: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        angle_errors = HOLDER_SIGMA_DEG * parameters[4:].reshape(-1, 2)
        cradles = notes.cradles(notes.axis_sigma * parameters[3], angle_errors)
        correction = Rotation.from_rotvec(parameters[:3], degrees=True).as_matrix()
        return cradles @ correction @ start, cradles

    def residuals(parameters: np.ndarray) -> np.ndarray:
        matrices, _ = rotations(parameters)
        x, y, z = np.einsum("sij,sj->is", matrices, g)
        arrow_errors = (np.degrees(np.arctan2(y, x)) - notes.g_azimuth + 180) % 360 - 180
        to_source = -matrices[:, 2]
        sine, cosine = (to_source * across).sum(axis=1), (to_source * zones).sum(axis=1)
        from_zone = is_near_zone * np.degrees(np.arctan2(sine, cosine))
        return np.concatenate(
            [
                parameters[3:],
                arrow_errors / ARROW_SIGMA_DEG,
                (z - lean) / lean_sigma,
                from_zone / ZONE_SIGMA_DEG,
                np.maximum(np.abs(from_zone) - MAX_FROM_ZONE_DEG, 0) / BEYOND_ZONE_SIGMA_DEG,
            ]
        )

    # The errors of an image move only its own residuals, so all images take their step at once.
    images = np.arange(len(notes))
    image_of_row = np.concatenate([[-1], images.repeat(2), np.tile(images, 4)])
    step_of_column = np.concatenate([np.arange(4), np.tile([4, 5], len(notes))])
    steps = DERIVATIVE_STEP * (step_of_column == np.arange(6)[:, None])
    is_coupled = np.ones((len(image_of_row), len(step_of_column)), bool)
    is_coupled[:, 4:] = image_of_row[:, None] == images.repeat(2)

    def jacobian(parameters: np.ndarray) -> np.ndarray:
        changes = np.array([residuals(parameters + step) for step in steps]) - residuals(parameters)
        return is_coupled * changes[step_of_column].T / DERIVATIVE_STEP

    as_noted = np.zeros(len(step_of_column))
    result = least_squares(residuals, as_noted, jacobian, ftol=1e-4, max_nfev=30)
    matrices, cradles = rotations(result.x)
    axis_error = notes.axis_sigma * float(result.x[3])
    return Indexing(matrices, cradles, g, zones, 2 * float(result.cost), axis_error)
