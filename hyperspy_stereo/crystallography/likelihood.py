"""Sources of evidence: how well each Burgers vector explains the images and shape of a line.

The constants were chosen on the simulated foils of `benchmarks.lines.reflection_scenes`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache

import numpy as np

from hyperspy_stereo.crystal.burgers import burgers_vectors, slip_systems
from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.geometry.polyline import arc_length

# Natural logarithm of the contrast, relative to a typical line's. With g·b = 0 the edge component
# leaves a residual contrast that grows with m = g·(b × u).
RESIDUAL_OF_SCREW, RESIDUAL_PER_M = 0.13, 0.17
RESIDUAL_IN_LIGHT_FIELD = 0.33  # of a screw: a convergent probe excites other reflections too
MAX_RESIDUAL = 0.7
VISIBLE_SIGMA, RESIDUAL_SIGMA = 0.33, 0.45
LINE_SIGMA = 0.25  # common to all reflections: depth, inclination and thickness
LINE_OFFSETS = np.linspace(-6, 4, 41)  # sigmas
DEGREES_OF_FREEDOM = 3
# Probabilities that a line is detected: if it is visible, and by its residual contrast.
DETECTED_IF_VISIBLE = 0.97
DETECTED_IF_RESIDUAL = {"views": 0.7, "light field": 0.2, "none": 0.04}
DETECTED_FRACTIONS = (0.3, 0.8)  # of a segment: from "not detected" to "detected"
FULL_EVIDENCE_LENGTH = 10.0  # lateral tolerances

OFF_GLIDE_PLANE = 0.08  # fraction of lines that have climbed or cross-slipped
WANDER_RAD = np.radians(2.5)  # of a line about its plane, with the error of the orientation
DEPTH_SCALE_ERROR = 0.2
CORRELATION_LENGTH = 5.0  # lateral tolerances
MAX_INDEPENDENT_POINTS = 8.0
N_NORMALS = 1500


@dataclass(frozen=True, eq=False)
class Candidate:
    """A Burgers vector but for its sign, in the common frame."""

    label: str
    kind: str
    uvw: np.ndarray
    vector: np.ndarray  # nm
    glide_normals: np.ndarray  # (K, 3)
    is_visible: np.ndarray  # under each reflection


@dataclass(frozen=True)
class Sighting:
    """What one reflection shows of a path."""

    length: float  # in lateral tolerances, that could be looked at; 0 if it is hidden or outside
    detected: float  # fraction of that on which a line was detected
    contrast: float  # relative to that of a typical line; NaN without images
    detector: str  # that found the lines: "views", "light field", or "none" for given ones
    misplaced: float = 0.0  # probability that the path was looked for where it is not


def candidates_of(
    foils: list[FoilOrientation], kind: str | Sequence[str] | None
) -> list[Candidate]:
    """Return one of each pair b, -b of the crystal, in the frame of the first foil."""
    foil = foils[0]
    systems = slip_systems(foil.crystal, kind)
    candidates = []
    for b in burgers_vectors(foil.crystal, kind):
        if is_positive(b.uvw) and (kind is not None or not b.partial):
            normals = [foil.plane_normal(s.plane) for s in systems if s.burgers == b.uvw]
            is_visible = np.array([b.visible(each.g) for each in foils])
            uvw, vector = np.array(b.uvw, float), foil.burgers(b.uvw)
            candidates.append(
                Candidate(b.label, b.kind, uvw, vector, np.reshape(normals, (-1, 3)), is_visible)
            )
    if not candidates:
        raise ValueError(
            f"{foil.crystal.name} has no Burgers vectors to choose from: make a Crystal with "
            "burgers=(BurgersFamily(...),)."
        )
    return candidates


def energy_likelihood(candidates: list[Candidate]) -> np.ndarray:
    """Return how common each candidate is: a line's energy grows with b² (Frank's rule)."""
    return np.array([1 / (each.vector @ each.vector) for each in candidates])


def visibility_likelihood(
    candidates: list[Candidate], sightings: list[Sighting], g: np.ndarray, tangents: np.ndarray
) -> np.ndarray:
    """Return a likelihood for each candidate; `g` (R, 3) are the reflections in 1/nm."""
    vectors = np.array([candidate.vector for candidate in candidates])
    m = np.abs(np.cross(vectors[:, None], tangents) @ g.T).mean(axis=1)
    is_visible = np.array([candidate.is_visible for candidate in candidates])
    sigma = np.where(is_visible, VISIBLE_SIGMA, RESIDUAL_SIGMA)
    log_likelihood = np.tile(_log_student(LINE_OFFSETS), (len(candidates), 1))
    for k, sighting in enumerate(sightings):
        if sighting.length == 0:
            continue
        rates = DETECTED_IF_VISIBLE, DETECTED_IF_RESIDUAL[sighting.detector]
        rate = np.where(is_visible[:, k], *rates)[:, None]
        detected = np.interp(sighting.detected, DETECTED_FRACTIONS, (0, 1))
        term = np.log(detected * rate + (1 - detected) * (1 - rate))
        if np.isfinite(sighting.contrast):
            measured = np.log(max(sighting.contrast, 0.05)) - LINE_SIGMA * LINE_OFFSETS
            is_scan = sighting.detector == "light field"
            of_screw = RESIDUAL_IN_LIGHT_FIELD if is_scan else RESIDUAL_OF_SCREW
            residual = np.minimum(of_screw + RESIDUAL_PER_M * m[:, k], MAX_RESIDUAL)
            expected = np.log(np.where(is_visible[:, k], 1.0, residual))[:, None]
            deviation = (measured - expected) / sigma[:, [k]]
            term = term + _log_student(deviation) - np.log(sigma[:, [k]])
        if sighting.misplaced > 0:
            relative = np.exp(term - term.max())
            term = np.log(sighting.misplaced + (1 - sighting.misplaced) * relative)
        log_likelihood += term * min(sighting.length / FULL_EVIDENCE_LENGTH, 1.0)
    likelihood = np.exp(log_likelihood - log_likelihood.max()).sum(axis=1)
    return likelihood / likelihood.sum()


def glide_likelihood(
    candidates: list[Candidate],
    points: np.ndarray,
    sigma: np.ndarray,
    lateral: float,
    is_loop: bool,
) -> np.ndarray:
    """Return for each candidate how much better its planes fit a path than a random plane does."""
    centred = points - points.mean(axis=0)
    scatter = centred.T @ centred / len(points)
    errors = np.array([lateral / 2, lateral / 2, np.median(sigma)]) ** 2
    errors += WANDER_RAD**2 * np.trace(scatter)
    errors[2] += DEPTH_SCALE_ERROR**2 * scatter[2, 2]
    length = arc_length(points[:, :2])[-1] / lateral
    n_independent = np.clip(length / CORRELATION_LENGTH, 1, MAX_INDEPENDENT_POINTS)

    def misfit(normals: np.ndarray) -> np.ndarray:
        return np.einsum("ni,ij,nj->n", normals, scatter, normals) / (normals**2 @ errors)

    of_any_plane = misfit(_hemisphere())
    best = of_any_plane.min()

    def fit(misfits: np.ndarray) -> np.ndarray:
        chi2 = n_independent * np.maximum(misfits - best, 0) / max(best, 1.0)
        return (1 + chi2 / DEGREES_OF_FREEDOM) ** (-(DEGREES_OF_FREEDOM + 2) / 2)

    by_chance, ratios = fit(of_any_plane).mean(), []
    for candidate in candidates:
        normals = candidate.glide_normals
        if is_loop:  # as likely prismatic as a glide loop
            prismatic = candidate.vector / np.linalg.norm(candidate.vector)
            normals = np.vstack([normals, *[prismatic] * max(len(normals), 1)])
        ratios.append(fit(misfit(normals)).mean() / by_chance if len(normals) else 1.0)
    return OFF_GLIDE_PLANE + (1 - OFF_GLIDE_PLANE) * np.array(ratios)


def _log_student(deviation: np.ndarray) -> np.ndarray:
    """Return the logarithm of Student's density but for a constant: it allows for outliers."""
    return -(DEGREES_OF_FREEDOM + 1) / 2 * np.log1p(deviation**2 / DEGREES_OF_FREEDOM)


@cache
def _hemisphere() -> np.ndarray:
    """Return evenly spread unit vectors (a Fibonacci lattice)."""
    z = (np.arange(N_NORMALS) + 0.5) / N_NORMALS
    azimuth = np.arange(N_NORMALS) * np.pi * (3 - np.sqrt(5))
    radius = np.sqrt(1 - z**2)
    return np.column_stack([radius * np.cos(azimuth), radius * np.sin(azimuth), z])
