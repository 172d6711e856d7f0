"""The beams of the fitted model through the foil, with all waves of a column in registers.

The intensities are those of `row_propagation.propagate_beams`. Two things make this faster. One
direction at a time crosses the whole foil, so its waves never go to memory. And the beams are
rescaled ("gauged") until the first column of each scattering matrix is 1, which leaves 60 of the 76
operations of a slice with four beams. The gauged waves are not absorbed, and so overflow in a foil
that lets almost nothing through: the caller must then use `propagate_beams`.

Levels are counted along the way of the waves, which go upwards from the exit face; see `Beams`.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.contrast.lanes import (
    APPROXIMATE,
    LANES,
    Code,
    ComplexLanes,
    FloatArray,
    Index,
    Lanes,
    Variable,
    generated,
    where,
)
from hyperspy_stereo.simulation.contrast.propagation import cosine_and_sine
from hyperspy_stereo.simulation.contrast.row_propagation import (
    TILE,
    VECTORISED,
    extremes,
    load_beam,
    real_pairs,
    store_beam,
)

MIN_SCALE = 1e-8  # of a beam into which the first one scatters nothing


def gauged_tables(
    entering: np.ndarray, matrices: np.ndarray
) -> tuple[np.ndarray, np.ndarray, np.ndarray, np.ndarray]:
    """Rescale the beams of `slice_tables` until the first column of each matrix is 1.

    Returns
    -------
    entering, matrices : float32 ndarray
        The tables of the rescaled beams, in the layout of `slice_tables`.
    loss : (m,) ndarray
        Factor on all amplitudes that each rescaled slice lacks, for each of m directions.
    intensity_scales : (m, n_beams) ndarray
        Factors that take the intensities of the rescaled beams to the true ones.
    """
    n_beams = entering.shape[1] // 6
    parabolas = entering.view(np.complex64).reshape(-1, 3, n_beams)
    scattering = matrices.view(np.complex64).reshape(-1, n_beams, n_beams).astype(complex)
    first_element = scattering[:, 0, 0]
    scales = scattering[:, :, 0] / first_element[:, None]
    scales[np.abs(scales) < MIN_SCALE] = MIN_SCALE

    parabolas = parabolas / scales[:, None]
    scattering = scattering * scales[:, None] / scales[:, :, None] / first_element[:, None, None]
    return real_pairs(parabolas), real_pairs(scattering), np.abs(first_element), np.abs(scales) ** 2


@compiled(nogil=True, _nrt=False, **VECTORISED)
def propagate_upwards(
    beams: tuple[int, ...],
    phases: np.ndarray,
    first: int,
    columns: np.ndarray,
    entering: np.ndarray,
    matrices: np.ndarray,
    decay: np.ndarray,
    factors: np.ndarray,
    out: np.ndarray,
) -> None:
    """Write the intensities of the gauged beams behind some tiles. All arrays are float32.

    Parameters
    ----------
    beams : tuple of int
        One item for each beam; the length of a tuple is known to the compiler.
    phases : (B * tiles, n_levels, TILE) ndarray
        g.R in turns at each level from the top of the foil down, for B strain fields.
    first : int
        Index in `phases` of the first tile to propagate.
    columns : (3, tiles, TILE) ndarray
        Level at which the waves leave the foil, level at which they enter it, and turns per slice
        by bending. These levels count upwards.
    entering, matrices : ndarray
        The result of `gauged_tables` for m directions.
    decay : (m, n_levels + 1, 2) ndarray
        The `loss` of `gauged_tables` to the powers k and -k, for k slices.
    factors : (n_levels, 2 (n_beams - 1) TILE) ndarray
        Buffer for the phase factors of all beams but the first.
    out : (m * n_beams, rays) ndarray
        The intensities; its width decides how many tiles are propagated.
    """
    n_levels = phases.shape[1]
    n_rays = out.shape[1]
    for number in range(n_rays // TILE):
        tile = (first + number) % columns.shape[1]
        exits, entries, bending = columns[0, tile], columns[1, tile], columns[2, tile]
        earliest, latest = extremes(entries)
        first_entry, last_entry = int(np.ceil(earliest)), int(np.ceil(latest))
        earliest, latest = extremes(exits)
        first_exit, last_exit = int(earliest), min(int(latest) + 1, n_levels)

        for level in range(first_entry, last_exit):
            turns = phases[first + number, n_levels - 1 - level]
            row = factors[level]
            for i in range(TILE):
                row[i] = turns[i] + bending[i]
            for i in range(TILE):
                row[i], row[TILE + i] = cosine_and_sine(row[i])
            _fill_powers(beams, row)

        levels = first_entry, last_entry, first_exit, last_exit
        for m in range(len(matrices)):
            crystal = entering[m], matrices[m], decay[m]
            target = out, m * len(beams) * n_rays + number * TILE, n_rays
            _cross_foil(beams, levels, entries, exits, crystal, factors, target)


@generated(APPROXIMATE)
def _fill_powers(code: Code, beams: tuple[Index, ...], factors: FloatArray) -> None:
    """Write the phase factors of 2g, 3g, ... behind that of g, of which they are the powers."""
    for lane in range(0, TILE, LANES):
        factor_of_g = load_beam(factors, 0, lane)
        power = factor_of_g
        for row in range(1, len(beams) - 1):
            power = power * factor_of_g
            store_beam(factors, row, lane, power)


@generated(APPROXIMATE)
def _cross_foil(
    code: Code,
    beams: tuple[Index, ...],
    levels: tuple[Index, Index, Index, Index],
    entries: FloatArray,
    exits: FloatArray,
    crystal: tuple[FloatArray, FloatArray, FloatArray],
    factors: FloatArray,
    target: tuple[FloatArray, Index, Index],
) -> None:
    """Take one direction of a tile through the whole foil.

    The `target` is the array of intensities, the flat index of the tile's first beam in it, and
    the distance to the next beam.
    """
    n_beams = len(beams)
    first_entry, last_entry, first_exit, last_exit = levels
    entering, matrix, decay = crystal
    out, start, stride = target
    intensities = [out.starting_at(start + stride * beam) for beam in range(n_beams)]
    # For each group of columns, the real and the imaginary part of one beam after the other.
    waves = {lane: [code.variable() for _ in range(2 * n_beams)] for lane in range(0, TILE, LANES)}
    for lane in waves:
        for intensity in intensities:
            intensity.store(lane, code.lanes(0))

    with code.loop(first_entry, last_exit + 1) as level:
        decay_so_far = decay.starting_at((level - first_entry) * 2)
        with code.when(level <= last_entry, likely=False):
            for lane, parts in waves.items():
                crossed = (level.repeated() - entries.lanes(lane)).at_least(0)
                _enter_foil(parts, entering, crossed, decay_so_far.repeated(1))
        with code.when(first_exit <= level, likely=False):
            for lane, parts in waves.items():
                # Each column ends between two levels: their intensities are interpolated.
                weight = (1 - abs(level.repeated() - exits.lanes(lane))).at_least(0)
                for beam, intensity in enumerate(intensities):
                    real = parts[2 * beam].lanes * decay_so_far.repeated(0)
                    imag = parts[2 * beam + 1].lanes * decay_so_far.repeated(0)
                    intensity.add(lane, weight * (real * real + imag * imag))
        with code.when(level < last_exit, likely=True):
            factors_of_level = factors.starting_at(level * (2 * (n_beams - 1) * TILE))
            for lane, parts in waves.items():
                _cross_slice(parts, matrix, factors_of_level, lane)
                code.forget_loads()  # or the matrix would push the waves out of the registers


def _enter_foil(parts: list[Variable], entering: FloatArray, crossed: Lanes, gain: Lanes) -> None:
    """Set the waves of the columns that have `crossed` less than one slice, times a `gain`."""
    for number, part in enumerate(parts):
        parabola = [entering.repeated(power * len(parts) + number) for power in (2, 1, 0)]
        part.lanes = where(crossed < 1, crossed.polynomial(*parabola) * gain, part.lanes)


def _cross_slice(parts: list[Variable], matrix: FloatArray, factors: FloatArray, lane: int) -> None:
    """Shift the phases of the beams of some columns, and scatter them by a gauged slice."""
    n_beams = len(parts) // 2
    waves = [ComplexLanes(parts[2 * n].lanes, parts[2 * n + 1].lanes) for n in range(n_beams)]
    scattered = [waves[0]] * n_beams  # the first column of the matrix is 1
    for source in range(1, n_beams):
        shifted = waves[source] * load_beam(factors, source - 1, lane)
        for beam in range(n_beams):
            element = matrix.repeated_complex(n_beams * beam + source)
            scattered[beam] = scattered[beam].plus_product(shifted, element)
    for beam, wave in enumerate(scattered):
        parts[2 * beam].lanes = wave.real
        parts[2 * beam + 1].lanes = wave.imag
