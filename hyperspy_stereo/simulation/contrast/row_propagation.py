"""The compiled core of many-beam contrast: beams of one row through columns of slices.

The simulator and the refinement of lines both call it. Waves are known at levels that are one slice
apart; at each level the beams take up the phase of the strain around it.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled, compiled_part
from hyperspy_stereo.simulation.contrast.lanes import (
    FUSED,
    LANES,
    Code,
    ComplexLanes,
    FloatArray,
    Index,
    generated,
)
from hyperspy_stereo.simulation.contrast.propagation import rotations

TILE = 32  # columns that cross the foil together; a multiple of `LANES`
CACHE_LINE_BYTES = 64
VECTORISED = {"fastmath": True, "error_model": "numpy"}


def slice_tables(half_slices: np.ndarray, direct: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return what `propagate_beams` needs to know of a perfect crystal.

    Parameters
    ----------
    half_slices : (m, n_beams, n_beams) complex ndarray
        Scattering matrices of half a slice, for m incidences.
    direct : (m,) int ndarray
        Index of the direct beam at each incidence.

    Returns
    -------
    entering : (m, 6 n_beams) float32 ndarray
        The waves behind a fraction of a slice, as the coefficients of a parabola in that fraction.
    matrices : (m, 2 n_beams**2) float32 ndarray
        Scattering matrices of a whole slice. Real and imaginary parts alternate in both.
    """
    slices = half_slices @ half_slices
    incidences = np.arange(len(direct))
    incident = np.eye(half_slices.shape[1])[direct]
    behind_half = half_slices[incidences, :, direct]
    behind_whole = slices[incidences, :, direct]
    linear = 4 * behind_half - 3 * incident - behind_whole
    quadratic = behind_whole - incident - linear
    return real_pairs(np.stack([incident, linear, quadratic], axis=1)), real_pairs(slices)


def propagate_beams(
    phase: np.ndarray,
    entries: np.ndarray,
    exits: np.ndarray,
    tables: tuple[np.ndarray, np.ndarray],
) -> np.ndarray:
    """Return the intensities (m, n_beams, rows, columns) of all beams behind the foil.

    Parameters
    ----------
    phase : (rows, n_levels, width) float32 ndarray
        g.R in turns that the first reflection of the row gains at each level; it is overwritten.
        The width is that of the image, padded to a multiple of `TILE`.
    entries, exits : (rows, columns) float32 ndarray
        Where each column enters and leaves the foil, in levels; from -1 to `n_levels`.
    tables : (ndarray, ndarray)
        The result of `slice_tables` for m incidences, which all feel the same strain.
    """
    entering, matrices = tables
    n_beams = entering.shape[1] // 6
    images = np.empty((len(matrices), n_beams, *exits.shape), np.float32)
    # The length of a tuple is part of its type, so that the compiler unrolls loops over beams.
    beams, n_incidences = tuple(range(n_beams)), len(matrices)
    buffers = (
        np.empty(phase.shape[1:], np.float32),
        aligned_zeros(n_incidences, 2 * n_beams * TILE),
        aligned_zeros(1, 2 * n_beams * TILE)[0],
        np.zeros((n_incidences, n_beams * TILE), np.float32),
        np.zeros(TILE, np.float32),
    )
    _propagate(beams, phase, entries, exits, entering, matrices, buffers, images)
    return images


def real_pairs(values: np.ndarray) -> np.ndarray:
    """Return complex arrays (m, ...) as rows of real and imaginary parts in turn."""
    return values.astype(np.complex64).reshape(len(values), -1).view(np.float32)


@compiled_part()
def aligned_zeros(n_rows, width):
    """Return zeros that begin a cache line: vectors across two lines take half as long again."""
    spare = np.zeros(n_rows * width + CACHE_LINE_BYTES // 4, np.float32)
    start = (CACHE_LINE_BYTES - np.int64(spare.ctypes.data) % CACHE_LINE_BYTES) // 4
    return spare[start : start + n_rows * width].reshape(n_rows, width)


# In a tile, the real parts of beam n begin at 2 n TILE and its imaginary parts TILE later.


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _propagate(beams, phase, entries, exits, entering, matrices, buffers, images):
    n_rows, n_levels, _ = phase.shape
    n_beams, n_incidences = len(beams), len(matrices)
    sine, waves, factors, intensity, weight = buffers
    for row in range(n_rows):
        cosine = phase[row]
        rotations(cosine, sine)
        for begin in range(0, exits.shape[1], TILE):
            tile_entries = entries[row, begin : begin + TILE]
            tile_exits = exits[row, begin : begin + TILE]
            earliest, latest = extremes(tile_entries)
            first_entry, last_entry = max(int(np.ceil(earliest)), 0), max(int(np.ceil(latest)), 0)
            earliest, latest = extremes(tile_exits)
            first_exit, last_exit = int(earliest), min(int(latest) + 1, n_levels)
            for level in range(first_entry, last_exit + 1):
                if level <= last_entry:
                    for i in range(len(tile_entries)):
                        weight[i] = level - tile_entries[i]
                    for m in range(n_incidences):
                        enter_foil(beams, entering[m], weight, waves[m])
                if level >= first_exit:
                    # Each column ends between two levels: their intensities are interpolated.
                    for i in range(len(tile_exits)):
                        weight[i] = max(1 - abs(tile_exits[i] - level), 0)
                    for m in range(n_incidences):
                        add_intensity(beams, waves[m], weight, intensity[m])
                if level < last_exit:
                    _set_powers(beams, cosine[level, begin:], sine[level, begin:], factors)
                    cross_slice(beams, matrices, factors, waves)
            for m in range(n_incidences):
                for beam in range(n_beams):
                    image_row = images[m, beam, row, begin:]
                    for i in range(len(tile_exits)):
                        image_row[i] = intensity[m, beam * TILE + i]
                for i in range(n_beams * TILE):
                    intensity[m, i] = 0


@compiled_part(_nrt=False, **VECTORISED)
def extremes(values):
    """Return the lowest and the highest of some values."""
    lowest = highest = values[0]
    for i in range(len(values)):
        lowest, highest = min(lowest, values[i]), max(highest, values[i])
    return lowest, highest


@compiled_part(_nrt=False, **VECTORISED)
def enter_foil(beams, entering, crossed, waves):
    """Set the waves of the columns that have `crossed` less than one slice of the foil."""
    n_parts = 2 * len(beams)
    for part in range(n_parts):
        constant = entering[part]
        linear = entering[n_parts + part]
        quadratic = entering[2 * n_parts + part]
        out = waves[part * TILE :]
        for i in range(TILE):
            fraction = max(crossed[i], np.float32(0.0))
            fresh = constant + fraction * (linear + fraction * quadratic)
            out[i] = fresh if fraction < 1 else out[i]


@compiled_part(_nrt=False, **VECTORISED)
def _set_powers(beams, cosine, sine, factors):
    """Write the phase factor of each beam relative to the first: the powers of that of g."""
    for i in range(TILE):
        real, imaginary = np.float32(1.0), np.float32(0.0)
        c, s = cosine[i], sine[i]
        for beam in range(len(beams)):
            factors[2 * beam * TILE + i] = real
            factors[(2 * beam + 1) * TILE + i] = imaginary
            real, imaginary = real * c - imaginary * s, real * s + imaginary * c


@compiled_part(_nrt=False, **VECTORISED)
def cross_slice(beams, matrices, factors, all_waves):
    """Shift the phases of the beams of every incidence, and scatter them by a perfect slice."""
    for m in range(len(matrices)):
        _shift_and_scatter(beams, matrices[m], factors, all_waves[m])


@generated(FUSED)
def _shift_and_scatter(
    code: Code, beams: tuple[Index, ...], matrix: FloatArray, factors: FloatArray, waves: FloatArray
) -> None:
    """Do that for one incidence, with all beams of some columns in the processor's registers.

    Written as loops, it takes twice as long: the compiler keeps the beams in memory.
    """
    n_beams = len(beams)
    zero = code.lanes(-0.0)  # the compiler drops the addition of a negative zero
    for lane in range(0, TILE, LANES):
        shifted = [load_beam(waves, 0, lane)]
        for beam in range(1, n_beams):
            shifted.append(load_beam(waves, beam, lane) * load_beam(factors, beam, lane))
        for beam in range(n_beams):
            scattered = ComplexLanes(zero, zero)
            for source, wave in enumerate(shifted):
                element = matrix.repeated_complex(n_beams * beam + source)
                scattered = scattered.plus_product(wave, element)
            store_beam(waves, beam, lane, scattered)


def load_beam(tile: FloatArray, beam: int, lane: int) -> ComplexLanes:
    """Load the values of a beam in the columns of a tile from `lane` on."""
    start = 2 * beam * TILE + lane
    return ComplexLanes(tile.lanes(start), tile.lanes(start + TILE))


def store_beam(tile: FloatArray, beam: int, lane: int, values: ComplexLanes) -> None:
    """Write the values of a beam in the columns of a tile from `lane` on."""
    start = 2 * beam * TILE + lane
    tile.store(start, values.real)
    tile.store(start + TILE, values.imag)


@compiled_part(_nrt=False, **VECTORISED)
def add_intensity(beams, waves, weight, intensity):
    """Add the intensity of every beam of a tile, with a weight for each column."""
    for i in range(TILE):
        for beam in range(len(beams)):
            a, b = waves[2 * beam * TILE + i], waves[(2 * beam + 1) * TILE + i]
            intensity[beam * TILE + i] += weight[i] * (a * a + b * b)
