"""The search for orientations whose Bragg lines lie where a pattern has them.

One Kikuchi band fixes the orientation but for its indices and a tilt about its normal, and all of
those are tried. A Bragg line moves intensity between two directions of the illumination, so the
correlation of a whole template is a sum of line integrals, which are tabulated once.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.bloch_waves import STRAINS, THICKNESS_NM
from hyperspy_stereo.crystal.reflectors import MAX_LENGTH, Reflectors
from hyperspy_stereo.crystal.symmetry import proper_rotations
from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.scan.bands.in_pattern import Band
from hyperspy_stereo.scan.indexing.pattern import Background, Pattern

N_AZIMUTHS, OFFSET_STEP_PX, SHIFT_STEP_PX = 360, 1 / 3, 1.5  # of the table of line integrals
LINE_SIGMA_PX, FLANK_SIGMA_PX = 0.8, 2.5  # of a line, and of what the background takes of it
SCALES = 1.03 ** np.arange(-7, 8)  # true over given convergence angle
USUAL_SCALE_ERROR = 0.07  # relative; above the error of the fit itself
TILT_STEP_PX = 0.7
BAND_ERRORS_PX = np.arange(-3.0, 3.1, 0.6)  # by which the middle of the band may lie elsewhere


@dataclass(frozen=True, eq=False)
class Candidate:
    """An orientation on the detector.

    Attributes
    ----------
    matrix : (3, 3) ndarray
        Takes vectors of the crystal to the frame of the pattern: x right, y down, z the beam.
    scale : float
        Angle of a pixel over that which the pattern states.
    score : float
        Correlation of its lines with the pattern, in standard deviations of the noise.
    """

    matrix: np.ndarray
    scale: float
    score: float


@dataclass(frozen=True, eq=False)
class LineIntegrals:
    """Correlations of a pattern with single lines, by offset and azimuth of their normal.

    Attributes
    ----------
    moved, moved_power : (shifts, azimuths, offsets) and (shifts, offsets) ndarray
        Correlation and squared norm of a line that exchanges intensity with the direction
        `SHIFT_STEP_PX` times its first index further along the normal.
    absorbed, absorbed_power : (azimuths, offsets) and (offsets,) ndarray
        The same for anomalous absorption, which is odd about the line.
    """

    moved: np.ndarray
    moved_power: np.ndarray
    absorbed: np.ndarray
    absorbed_power: np.ndarray

    @classmethod
    def of(cls, pattern: Pattern, background: Background, reflectors: Reflectors) -> LineIntegrals:
        """Tabulate them for the deflections of all reflectors."""
        max_shift = reflectors.wavelength * MAX_LENGTH / (SCALES[0] * pattern.rad_per_px)
        weights, precision = np.zeros((2, *pattern.image.shape))
        weights[pattern.used] = background.matched_weights(pattern.detail)
        precision[pattern.used] = pattern.noise**-2

        radius = int(pattern.radii.max())
        across = np.arange(-radius, radius + 0.1, OFFSET_STEP_PX)
        along = np.arange(-radius, radius + 0.1)
        normals = np.exp(2j * np.pi * np.arange(N_AZIMUTHS) / N_AZIMUTHS)[:, None]
        points = (across[:, None, None] + 1j * along) * normals + complex(*pattern.disc.centre)
        half = points[:, : N_AZIMUTHS // 2]  # the other half has the same lines, reversed
        on_lines = ndimage.map_coordinates(weights, [half.imag, half.real], order=1)
        on_lines = np.hstack([on_lines, on_lines[::-1, :, ::-1]])
        few = points[:, :: N_AZIMUTHS // 24]
        precision = ndimage.map_coordinates(precision, [few.imag, few.real], order=1).mean(axis=1)

        shifts = np.arange(0, max_shift + 2 * SHIFT_STEP_PX, SHIFT_STEP_PX)
        levels = pattern.illumination(np.hypot(across[:, None, None] + shifts, along[:, None]))
        contrasts = levels - levels[..., :1]
        contrasts[..., 0] = levels[..., 0]  # this place in the table is for the absorption
        sums = np.moveaxis(on_lines @ contrasts, -1, 0)
        powers = np.einsum("uv,uvs->su", precision, contrasts**2)

        even, odd = OFFSET_STEP_PX * _line_profiles(across - across[:, None])
        return cls(
            np.ascontiguousarray((even @ sums).transpose(0, 2, 1), np.float32),
            powers @ even.T**2 / OFFSET_STEP_PX,
            np.ascontiguousarray((odd @ sums[0]).T, np.float32),
            odd**2 @ powers[0] / OFFSET_STEP_PX,
        )


def _line_profiles(distance: np.ndarray) -> np.ndarray:
    """Return the even and the odd profile (2, ...) at distances in px from a line."""
    line = np.exp(-0.5 * (distance / LINE_SIGMA_PX) ** 2)
    flanks = LINE_SIGMA_PX / FLANK_SIGMA_PX * np.exp(-0.5 * (distance / FLANK_SIGMA_PX) ** 2)
    return np.array([line - flanks, line * distance / LINE_SIGMA_PX])


def search_along_band(
    pattern: Pattern,
    integrals: LineIntegrals,
    reflectors: Reflectors,
    band: Band,
    leader: int,
    scales: np.ndarray = SCALES,
    band_errors: np.ndarray = BAND_ERRORS_PX,
) -> list[Candidate]:
    """Return the best orientations in which a band is that of the reflector number `leader`."""
    azimuth, centres = np.radians(band.azimuth + 90), band.centre + band_errors
    g = reflectors.vectors[leader] / reflectors.lengths[leader]
    across_g = np.linalg.svd(g[None])[2][1]
    upright = np.array([g, np.cross(across_g, g), across_g])
    cosines = proper_rotations(reflectors.crystal) @ g @ g
    period = 2 * np.pi / np.count_nonzero(cosines > 1 - 1e-9)
    senses = (1,) if cosines.min() < 1e-9 - 1 else (1, -1)
    tilts = np.arange(0, period, TILT_STEP_PX * pattern.rad_per_px)

    # The lines of the row belong to the background, and are the same at every tilt.
    off_row = np.abs(reflectors.vectors @ g) < (1 - 1e-9) * reflectors.lengths
    moved, absorbed = _line_amplitudes(reflectors, pattern.rad_per_px)
    lines = np.column_stack([reflectors.wavelength * reflectors.lengths, moved, absorbed])[off_row]
    candidates: list[Candidate] = []
    for sense in senses:
        start = upright * np.array([[sense], [sense], [1]])
        normals = reflectors.vectors[off_row] @ start.T / reflectors.lengths[off_row, None]
        scores = _correlate(
            normals,
            lines,
            tilts,
            scales * pattern.rad_per_px,
            centres,
            azimuth,
            integrals.moved,
            integrals.moved_power,
            integrals.absorbed,
            integrals.absorbed_power,
        )
        # A peak at the given scale must not hide behind one at a scale that is far from it.
        near_given = np.where(is_usual_scale(scales)[:, None], scores, -np.inf)
        tilt, scale, centre = np.unique(np.hstack([_peaks(scores), _peaks(near_given)]), axis=1)
        leans = centres[centre] * scales[scale] * pattern.rad_per_px
        angles = np.column_stack([tilts[tilt], leans, np.full(len(leans), azimuth)])
        matrices = Rotation.from_euler("xyz", angles).as_matrix() @ start
        candidates += map(
            Candidate, matrices, scales[scale], scores[tilt, scale, centre], strict=True
        )
    return candidates


def _line_amplitudes(reflectors: Reflectors, rad_per_px: float) -> tuple[np.ndarray, np.ndarray]:
    """Return the heights of the even and the odd part of each line, as two beams give them."""
    distance = np.linspace(-8, 8, 641)[:, None]  # px
    excitation = -distance * rad_per_px * reflectors.lengths
    coupling, width = reflectors.elastic, STRAINS[-1] * reflectors.lengths
    squared_gap = excitation**2 + coupling**2
    transfer = (np.pi * coupling * width) ** 2 * THICKNESS_NM / (squared_gap + width**2) ** 1.5
    diffracted = (1 - excitation**2 / squared_gap / (1 + transfer)) / 2
    gain = np.pi * THICKNESS_NM * reflectors.absorptive * coupling * excitation / squared_gap
    even, odd = _line_profiles(distance[:, 0])
    return even @ diffracted / (even @ even), odd @ gain / (odd @ odd)


def is_usual_scale(scale: np.ndarray | float) -> np.ndarray:
    """Return whether a convergence angle is off by no more than those of most laboratories."""
    return np.abs(np.log(scale)) < USUAL_SCALE_ERROR


def _peaks(scores: np.ndarray) -> np.ndarray:
    """Return the indices (3, n) of the best score of each tilt that beats its neighbours."""
    by_tilt = scores.reshape(len(scores), -1)
    best = by_tilt.max(axis=1)
    tilts = np.flatnonzero(best == ndimage.maximum_filter1d(best, 9, mode="wrap"))
    others = np.unravel_index(by_tilt[tilts].argmax(axis=1), scores.shape[1:])
    return np.array([tilts, *others])


def _correlate(
    normals: np.ndarray,
    lines: np.ndarray,
    tilts: np.ndarray,
    pixels: np.ndarray,
    centres: np.ndarray,
    azimuth: float,
    moved: np.ndarray,
    moved_power: np.ndarray,
    absorbed: np.ndarray,
    absorbed_power: np.ndarray,
) -> np.ndarray:
    """Return the scores (tilts, pixels, centres) of a band whose normal is at `azimuth`.

    `normals` (n, 3) are the directions of the reflections with g along x, and `lines` (n, 3) their
    deflections and two amplitudes. `pixels` are angles of a pixel, `centres` offsets of the band.
    """
    max_angle = (len(absorbed_power) * OFFSET_STEP_PX / 2 + np.abs(centres).max()) * pixels.max()
    sums = np.zeros((len(tilts), len(pixels), len(centres)))
    powers = np.full(sums.shape, 1e-9)
    x, y, z = normals.T
    cos, sin = np.cos(tilts), np.sin(tilts)
    angles = -np.column_stack([sin, cos]) @ np.array([y, z]) - lines[:, 0] / 2
    tilt, near = np.nonzero(np.abs(angles) <= max_angle)
    directions = azimuth + np.arctan2(y[near] * cos[tilt] - z[near] * sin[tilt], x[near])
    turns = np.rint(directions / (2 * np.pi) * N_AZIMUTHS).astype(int) % N_AZIMUTHS
    crossing = lines[near], angles[tilt, near], turns, x[near], np.ascontiguousarray(tilt)
    tables = moved, moved_power, absorbed, absorbed_power
    _add_lines(*crossing, pixels, centres, tables, sums, powers)
    return sums / np.sqrt(powers)


@compiled(nogil=True, _nrt=False, fastmath=True, error_model="numpy")
def _add_lines(lines, angles, turns, along_g, tilts, pixels, centres, tables, sums, powers):
    """Add what the lines that cross the pattern give at each tilt, pixel size and centre."""
    moved, moved_power, absorbed, absorbed_power = tables
    n_offsets = len(absorbed_power)
    for line in range(len(lines)):
        deflection, even, odd, turn = lines[line, 0], lines[line, 1], lines[line, 2], turns[line]
        tilt = tilts[line]
        for i in range(len(pixels)):
            shift = max(int(deflection / pixels[i] / SHIFT_STEP_PX + 0.5), 1)
            middle = angles[line] / pixels[i] / OFFSET_STEP_PX + n_offsets / 2
            for j in range(len(centres)):
                row = int(middle + along_g[line] * centres[j] / OFFSET_STEP_PX)
                if 0 < row < n_offsets:
                    powers[tilt, i, j] += even * even * moved_power[shift, row]
                    powers[tilt, i, j] += odd * odd * absorbed_power[row]
                    sums[tilt, i, j] += even * moved[shift, turn, row] + odd * absorbed[turn, row]
