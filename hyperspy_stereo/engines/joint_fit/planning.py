"""Which reflections to record after the first, so that the most lines get their vectors."""

from __future__ import annotations

import numpy as np
import pandas as pd
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.burgers import LONG_VECTOR_WEIGHT
from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.strong_reflections import strong_reflections
from hyperspy_stereo.crystallography.likelihood import candidates_of
from hyperspy_stereo.lines.contrast_match import Match
from hyperspy_stereo.lines.line_set import LineSet

CLEARANCE_DEG = 3.0  # from the beam to other strong bands, which then stay outside the disc
SLIDES_DEG = np.arange(-15, 15.1, 0.25)  # along a band, from its point nearest to the beam
DECIDING_FRACTION = 0.8  # of the probability that is left once a line's g.b are known
EQUALLY_GOOD = 0.03  # fraction of the lines that is not worth a larger tilt
COLUMNS = ("g", "tilt", "tilt_x", "tilt_y", "decided", "then", "decided_by_both")
MIN_DOUBT = 0.03  # of a fit: its line may be another one than it seems


def plan_reflections(
    lines: LineSet | None, foil: FoilOrientation, beam_energy: float, max_tilt: float
) -> pd.DataFrame:
    """See `Diffraction4DStereo.next_reflections`; the energy is in keV."""
    uvw, population = _population(lines, foil)
    reflections, tilts = _within_reach(foil, beam_energy, max_tilt)
    angles = np.linalg.norm(tilts, axis=1)
    labels = [plane_label(hkl, foil.crystal.hexagonal) for hkl in reflections]

    def decided(*further: tuple[int, ...]) -> float:
        return _decided_fraction(population, uvw @ np.transpose([foil.g, *further]))

    rows = []
    for number, hkl in enumerate(reflections):
        with_other = np.array([decided(hkl, other) for other in reflections])
        is_good = with_other >= with_other.max() - EQUALLY_GOOD
        best = number if is_good[number] else int(np.where(is_good, angles, np.inf).argmin())
        then = "" if best == number else labels[best]
        tilt = angles[number], *tilts[number]
        rows.append((labels[number], *tilt, decided(hkl), then, with_other[best]))
    table = pd.DataFrame(rows, columns=COLUMNS)
    shortfalls = [
        (table[name].max() - table[name]) // EQUALLY_GOOD for name in ("decided", "decided_by_both")
    ]
    return table.iloc[np.lexsort([table.tilt, *shortfalls])].reset_index(drop=True)


def _population(lines: LineSet | None, foil: FoilOrientation) -> tuple[np.ndarray, np.ndarray]:
    """Return the signed vectors (K, 3), and for kinds of line the fraction (n, K) that has each.

    The last kind are the lines that the reflection of the foil hides.
    """
    candidates = candidates_of([foil], None)
    uvw = np.array([sign * each.uvw for sign in (1, -1) for each in candidates])
    lengths = np.tile([np.linalg.norm(each.vector) for each in candidates], 2)
    frequency = np.where(lengths < 1.05 * lengths.min(), 1.0, LONG_VECTOR_WEIGHT)
    frequency /= frequency.sum()
    is_visible = np.abs(uvw @ foil.g) > 1e-6
    found = (frequency * is_visible)[None]
    if lines is not None and lines.n_lines and lines.match is not None:
        firsts = np.searchsorted(lines.line_index, np.arange(lines.n_lines))
        probability = _with_doubt(lines.match, firsts, uvw)
        found = found.sum() * probability / probability.sum()
    return uvw, np.vstack([found, frequency * ~is_visible])


def _decided_fraction(population: np.ndarray, g_dot_b: np.ndarray) -> float:
    """Return the fraction of all lines whose vector follows from its values (K, R) of g.b."""
    outcomes, outcome_of = np.unique(g_dot_b.round(3), axis=0, return_inverse=True)
    fraction = 0.0
    for number in np.flatnonzero(outcomes.any(axis=1)):  # a line that none shows is not found
        remaining = population[:, outcome_of.ravel() == number]
        likeliest = remaining.max(axis=1)
        fraction += likeliest @ (likeliest >= DECIDING_FRACTION * remaining.sum(axis=1))
    return float(fraction)


def _within_reach(
    foil: FoilOrientation, beam_energy: float, max_tilt: float
) -> tuple[list[tuple[int, int, int]], np.ndarray]:
    """Return the strong reflections of other bands, and the tilt (n, 2) to each, degrees."""
    strong = strong_reflections(foil.crystal, beam_energy)
    normals = np.array([foil.plane_normal(hkl) for hkl in strong])
    reflections, tilts = [], []
    for number, hkl in enumerate(strong):
        tilt = _tilt_to_band(normals[number], np.delete(normals, number, axis=0))
        if np.linalg.norm(tilt) <= max_tilt and np.cross(hkl, foil.g).any():
            reflections.append(hkl)
            tilts.append(tilt)
    if not reflections:
        raise ValueError(
            f"No other strong reflection of {foil.crystal.name} is within {max_tilt:g}° of this "
            "orientation: give a larger max_tilt."
        )
    return reflections, np.array(tilts)


def _tilt_to_band(normal: np.ndarray, other_normals: np.ndarray) -> np.ndarray:
    """Return the least tilt (2,) in degrees to a band, off the zone axes where others cross it."""
    azimuth = np.arctan2(normal[1], normal[0])
    along_band = np.array([-np.sin(azimuth), np.cos(azimuth), 0])
    slides = np.radians(SLIDES_DEG)[:, None]
    beams = np.cos(slides) * np.cross(normal, along_band) + np.sin(slides) * along_band
    clearance = np.abs(beams @ other_normals.T).min(axis=1, initial=1)
    # A large cell may have so many bands that no point is clear; then the clearest is taken.
    is_clear = clearance >= min(np.sin(np.radians(CLEARANCE_DEG)), clearance.max())
    beam = beams[np.where(is_clear, np.abs(SLIDES_DEG), np.inf).argmin()]
    return Rotation.align_vectors([0, 0, 1], beam)[0].as_rotvec(degrees=True)[:2]


def _with_doubt(match: Match, points: np.ndarray, uvw: np.ndarray) -> np.ndarray:
    """Return the probabilities (n, K) of all signed vectors at some points of refined lines.

    What the fit doubts is shared by all of them, and those with g.b = 0 are among these.
    """
    stated = (match.likelihood if match.probability is None else match.probability)[points]
    is_same = np.isclose(match.candidates[:, None], uvw).all(axis=2)
    doubt = np.maximum(1 - stated.sum(axis=1, keepdims=True), MIN_DOUBT)
    return stated @ is_same + doubt / len(uvw)
