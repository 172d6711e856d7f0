"""Any beams along inclined rays through a strained foil (Darwin-Howie-Whelan equations).

Each incidence has beams of its own, and meets the foil where its rays do. So every view samples the
specimen at other places, as on a microscope.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.contrast.propagation import cosine_and_sine
from hyperspy_stereo.simulation.contrast.row_propagation import (
    TILE,
    VECTORISED,
    add_intensity,
    aligned_zeros,
    cross_slice,
    enter_foil,
    slice_tables,
)
from hyperspy_stereo.simulation.contrast.strain_volume import Rays, StrainVolume

DITHER_STEPS = 0.7548776662, 0.5698402910  # their multiples fill a square evenly (M. Roberts, 2018)
FACE_ITERATIONS = 2  # each shrinks the error by the slope of the face times that of the ray


def beam_intensities(
    volume: StrainVolume,
    rays: Rays,
    components: np.ndarray,
    half_slices: np.ndarray,
    empty_half_slices: np.ndarray,
) -> np.ndarray:
    """Return the images (m, n_beams, ny, nx) of all beams behind the foil, for m incidences.

    Parameters
    ----------
    volume : StrainVolume
        The foil.
    rays : Rays
        Where the m incidences cross it.
    components : (m, n_beams, 2) ndarray
        The reflection of each beam in the basis of the volume. The first beam is the direct one.
    half_slices, empty_half_slices : (m, n_beams, n_beams) complex ndarray
        Scattering matrices of half a perfect slice, and of half a slice within a cavity.
    """
    n_incidences, n_beams = components.shape[:2]
    direct = np.zeros(n_incidences, int)
    images = np.empty((n_incidences, n_beams, *volume.scan_shape), np.float32)
    _propagate(
        tuple(range(n_beams)),  # its length is part of its type, so that loops are unrolled
        (volume.steps.ravel(), volume.lateral.ravel()),
        _layout(volume),
        (_nearest_columns(volume, rays), rays.slopes.astype(np.float32)),
        crossed_levels(volume, rays),
        np.ascontiguousarray(components, np.float32),
        (*slice_tables(half_slices, direct), slice_tables(empty_half_slices, direct)[1]),
        images,
    )
    return images


def crossed_levels(volume: StrainVolume, rays: Rays) -> np.ndarray:
    """Return the levels (m, 2, ny, nx) at which the rays enter and leave the crystal."""
    depths = np.empty((len(rays.slopes), 2, *volume.scan_shape), np.float32)
    origins = rays.origins / volume.pixel_size + volume.margin
    faces = volume.faces.astype(np.float32)
    slopes = (rays.slopes / volume.pixel_size).astype(np.float32)
    _meet_faces(faces, origins.astype(np.float32), slopes, depths)
    entries, exits = depths[:, 0], depths[:, 1]
    if volume.boundary is not None:
        normal, point = volume.boundary.normal, volume.boundary.point
        y, x = volume.pixel_size * np.indices(volume.scan_shape)
        beyond = x * normal[0] + y * normal[1] - point @ normal
        beyond = beyond + (rays.origins @ normal[:2])[:, None, None]
        rate = (rays.slopes @ normal[:2] + normal[2] + 1e-12)[:, None, None]
        crossing = np.clip(-beyond / rate, entries, exits)
        entries[:] = np.where(rate < 0, crossing, entries)
        exits[:] = np.where(rate > 0, crossing, exits)
    depths -= np.float32(volume.depths[0])
    depths /= np.float32(volume.slice_height)
    # Intensities are interpolated between levels: only a path that begins on one can be empty.
    path = np.maximum(exits - entries, 0)
    np.copyto(entries, np.floor(entries).clip(0), where=path < 1)
    np.add(entries, path, out=exits)
    return depths


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _meet_faces(faces, origins, slopes, depths):
    """Write z (m, 2, ny, nx) of the points where rays meet both faces; x and y are in px."""
    last_x, last_y = np.float32(faces.shape[2] - 1.001), np.float32(faces.shape[1] - 1.001)
    zero, margin = np.float32(0.0), (faces.shape[1] - depths.shape[2]) // 2
    for m in range(len(depths)):
        for side in range(2):
            face = faces[side]
            for row in range(depths.shape[2]):
                for column in range(depths.shape[3]):
                    z = face[row + margin, column + margin]
                    for _ in range(FACE_ITERATIONS):
                        x = np.float32(column) + origins[m, 0] + slopes[m, 0] * z
                        y = np.float32(row) + origins[m, 1] + slopes[m, 1] * z
                        x, y = min(max(x, zero), last_x), min(max(y, zero), last_y)
                        left, top = np.uint32(x), np.uint32(y)
                        right, down = x - np.float32(left), y - np.float32(top)
                        upper, lower = face[top], face[top + 1]
                        above = upper[left] + right * (upper[left + 1] - upper[left])
                        below = lower[left] + right * (lower[left + 1] - lower[left])
                        z = above + down * (below - above)
                    depths[m, side, row, column] = z


def _layout(volume: StrainVolume) -> tuple[int, ...]:
    """Return the strides in both flat arrays, of a row of the scan and of a component, and the
    number of components."""
    row, _, component, _, _ = np.array(volume.steps.strides) // volume.steps.itemsize
    lateral_row, _, lateral_axis, _ = np.array(volume.lateral.strides) // volume.lateral.itemsize
    _, _, n_components, subdivision, _ = volume.steps.shape
    return int(subdivision * row), int(component), int(lateral_row), int(lateral_axis), n_components


def _nearest_columns(volume: StrainVolume, rays: Rays) -> np.ndarray:
    """Return where each ray reads each level (m, levels, 2), in `steps` and in `lateral`, flat.

    Columns are not interpolated: on the two sides of a core they gain opposite half turns, whose
    mean would be no strain at all. Instead each ray is moved by its own fraction of a column, so
    that the errors of neighbouring incidences cancel.
    """
    subdivision = volume.steps.shape[3]
    level = np.arange(len(volume.depths))
    positions = rays.at(volume.depths) / volume.pixel_size + volume.margin
    dither = (0.5 + np.outer(np.arange(len(positions)), DITHER_STEPS)) % 1
    x, y = np.moveaxis((positions * subdivision + dither[:, None]).astype(int), -1, 0)
    fine = np.ravel_multi_index(
        (y, level, 0, x % subdivision, x // subdivision), volume.steps.shape
    )
    x, y = np.moveaxis(np.rint(positions).astype(int), -1, 0)
    return np.stack([fine, np.ravel_multi_index((y, level, 0, x), volume.lateral.shape)], axis=-1)


@compiled(nogil=True, **VECTORISED)
def _propagate(beams, arrays, layout, rays, levels, components, tables, images):
    n_beams = len(beams)
    indices, slopes = rays
    entering, matrices, empty = tables
    n_rows, width = images.shape[2:]
    phases = aligned_zeros(indices.shape[1], 3 * TILE)
    crossed = np.zeros((2, TILE), np.float32)  # the levels at which a tile enters and leaves
    work = aligned_zeros(5, 2 * n_beams * TILE)
    buffers, intensity = (work[:1], work[1:2], work[2], work[3]), work[4]
    for row in range(n_rows):
        for begin in range(0, width, TILE):
            for m in range(len(images)):
                _read_phases(arrays, layout, row, begin, indices[m], slopes[m], phases)
                for face in range(2):
                    for i in range(TILE):
                        crossed[face, i] = levels[m, face, row, min(begin + i, width - 1)]
                crystal = components[m], entering[m], matrices[m : m + 1], empty[m : m + 1]
                _cross_foil(beams, crystal, phases, crossed, buffers, intensity)
                for beam in range(n_beams):
                    out = images[m, beam, row, begin:]
                    for i in range(min(TILE, width - begin)):
                        out[i] = intensity[beam * TILE + i]


@compiled(_nrt=False, **VECTORISED)
def _read_phases(arrays, layout, row, begin, indices, slopes, phases):
    """Write what both vectors of the basis gain along the rays of one tile, and what is empty."""
    steps, lateral = arrays
    row_stride, component_stride, lateral_row_stride, lateral_axis_stride, n_components = layout
    slope_x, slope_y = slopes[0], slopes[1]
    for level in range(len(phases)):
        out = phases[level]
        # Unsigned indices cannot wrap around, which lets these loops become vector code.
        first = np.uint64(row * row_stride + begin + indices[level, 0])
        second = first + np.uint64(component_stride)
        x = np.uint64(row * lateral_row_stride + begin + indices[level, 1])
        y = x + np.uint64(lateral_axis_stride)
        for i in range(np.uint64(TILE)):
            out[i] = steps[first + i] + slope_x * lateral[x + i] + slope_y * lateral[y + i]
            out[np.uint64(TILE) + i] = steps[second + i]
        if n_components > 2:
            third = second + np.uint64(component_stride)
            for i in range(np.uint64(TILE)):
                out[np.uint64(2 * TILE) + i] = steps[third + i]


@compiled(_nrt=False, **VECTORISED)
def _cross_foil(beams, crystal, phases, crossed, buffers, intensity):
    """Send one tile of rays from the entrance face to the exit face."""
    components, entering, matrices, empty = crystal
    waves, free_waves, factors, weight = buffers
    entries, exits = crossed[0], crossed[1]
    first_entry, last_entry, first_exit, last_exit = entries[0], entries[0], exits[0], exits[0]
    for i in range(TILE):
        first_entry, last_entry = min(first_entry, entries[i]), max(last_entry, entries[i])
        first_exit, last_exit = min(first_exit, exits[i]), max(last_exit, exits[i])
    last_level = min(int(last_exit) + 1, len(phases))
    intensity[:] = 0
    for level in range(max(int(np.floor(first_entry)), 0), last_level + 1):
        if level < last_entry + 1:
            for i in range(TILE):
                weight[i] = np.float32(level) - entries[i]
            enter_foil(beams, entering, weight, waves[0])
        if level > first_exit - 1:
            # Each ray ends between two levels: their intensities are interpolated.
            for i in range(TILE):
                distance = abs(max(exits[i], np.float32(0.0)) - np.float32(level))
                weight[i] = max(np.float32(1.0) - distance, np.float32(0.0))
            add_intensity(beams, waves[0], weight, intensity)
        if level < last_level:
            _set_factors(beams, components, phases[level], factors)
            emptiness, total = phases[level, 2 * TILE :], np.float32(0.0)
            for i in range(TILE):
                total += emptiness[i]
            if total > 0:
                _cross_cavity(beams, matrices, empty, factors, emptiness, waves, free_waves)
            else:
                cross_slice(beams, matrices, factors, waves)


@compiled(_nrt=False, **VECTORISED)
def _cross_cavity(beams, matrices, empty, factors, emptiness, waves, free_waves):
    """Cross a slice that is partly empty: to first order, the waves of both parts mix."""
    scattered, free = waves[0], free_waves[0]
    for i in range(len(free)):
        free[i] = scattered[i]
    cross_slice(beams, matrices, factors, waves)
    cross_slice(beams, empty, factors, free_waves)
    for first in range(0, len(free), TILE):
        for i in range(TILE):
            scattered[first + i] += emptiness[i] * (free[first + i] - scattered[first + i])


@compiled(_nrt=False, **VECTORISED)
def _set_factors(beams, components, phases, factors):
    """Write the phase factor of each diffracted beam."""
    for beam in range(1, len(beams)):
        a, b = components[beam, 0], components[beam, 1]
        out = factors[2 * beam * TILE :]
        for i in range(TILE):
            out[i], out[TILE + i] = cosine_and_sine(a * phases[i] + b * phases[TILE + i])
