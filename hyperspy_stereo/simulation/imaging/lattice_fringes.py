"""The lattice fringes of a coherent probe: the discs of the systematic row interfere.

Electrons that leave along one direction have entered along several, a multiple of g apart. Their
intensities make up the pattern of `many_beams`; the cross terms of their amplitudes are the
fringes. One pass from the exit face to the entrance face gives all these amplitudes. Columns are
vertical, and plasmons, cavities and the fringes of other bands are left out.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage, sparse

from hyperspy_stereo.simulation.contrast.ray_propagation import crossed_levels
from hyperspy_stereo.simulation.contrast.segment_field import phase_steps, segments_of
from hyperspy_stereo.simulation.contrast.strain_volume import Rays, strain_volume
from hyperspy_stereo.simulation.imaging.aberrations import Aberrations
from hyperspy_stereo.simulation.imaging.incidences import IncidenceLattice
from hyperspy_stereo.simulation.imaging.many_beams import Camera, probe_rays
from hyperspy_stereo.simulation.imaging.microscope import Microscope, ScanPath
from hyperspy_stereo.simulation.reflections import Reflections, excited_reflections
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

MAX_ORDER = 2  # in multiples of g, of the beams and of their fringes
SLICE_THICKNESS_NM = 4.0
STEP_ALONG_BAND_PX = 0.5
FWHM_PER_SIGMA = np.sqrt(8 * np.log(2))


@dataclass(frozen=True, eq=False)
class _Columns:
    """The crystal under each of N positions, cut into the same number of slices."""

    top: np.ndarray  # (N,), z of the entrance face, nm
    thickness: np.ndarray  # (N,), nm
    turns: np.ndarray  # (slices, N), the change of g.u in each slice


def lattice_fringes(
    foil: PreparedFoil,
    microscope: Microscope,
    camera: Camera,
    path: ScanPath,
    aberrations: Aberrations,
) -> np.ndarray:
    """Return what the fringes add (H W, Ny, Nx) to each pixel of the detector; vacuum is 1."""
    shape = len(path.rows), len(path.columns)
    reflections = excited_reflections(foil.specimen, microscope)
    row, orders = _systematic_row(reflections)
    columns = _columns_under_scan(foil, reflections.basis, shape, microscope.pixel_size)
    lattice = _lattice_for_fringes(foil, columns, row, microscope, camera, aberrations)
    directions = lattice.directions.reshape(len(lattice.along), -1, 2)
    pixels = camera.pixel_weights(lattice.directions)

    # Each pair of beams gives fringes, which the source damps by their spacing.
    fringe_orders = orders - orders[:, None]
    first, second = np.nonzero((fringe_orders > 0) & (fringe_orders <= MAX_ORDER))
    differences = np.outer(fringe_orders[first, second], row.g[:2])
    source_sigma = microscope.source_size / FWHM_PER_SIGMA
    damping = np.exp(-2 * (np.pi * source_sigma) ** 2 * (differences**2).sum(axis=1))
    lattice_phase = _turns_between_planes(foil, path, microscope.pixel_size)
    at_entrance = _phase_factor(-orders[:, None] * lattice_phase)
    strain_factors = _phase_factor(orders[:, None] * columns.turns[:, None])

    fringes = np.zeros((pixels.shape[0], len(columns.top)), np.float32)
    for number, across in enumerate(lattice.across):
        entering = directions[:, number, None] + row.wavelength * row.vectors[:, :2]
        is_lit = np.linalg.norm(entering, axis=2) < camera.cone
        are_both_lit = is_lit[:, first] & is_lit[:, second]
        if not are_both_lit.any():
            continue
        # The wave aberration differs between two beams by its gradient halfway between them.
        halfway = (entering[:, first] + entering[:, second]) / 2
        origins = probe_rays(halfway.reshape(-1, 2), foil, microscope, aberrations).origins
        probe_turns = (origins.reshape(halfway.shape) * differences).sum(axis=2)
        of_probe = 2 * damping * are_both_lit * _phase_factor(-probe_turns)

        amplitudes = _amplitudes_into(across * lattice.axes[1], row, columns, strain_factors)
        amplitudes *= at_entrance
        weights = sparse.csr_array(pixels[:, number :: len(lattice.across)])
        touched = np.flatnonzero(np.diff(weights.indptr))
        of_pixels = (weights[touched] @ of_probe).astype(np.complex64)
        fringes[touched] += (of_pixels @ (amplitudes[first].conj() * amplitudes[second])).real
    return fringes.reshape(-1, *shape)


def _systematic_row(reflections: Reflections) -> tuple[Reflections, np.ndarray]:
    """Return the multiples of g up to `MAX_ORDER`, beginning with 0, and their orders."""
    g = reflections.g
    orders = np.rint(reflections.vectors @ g / (g @ g)).astype(int)
    distance = np.linalg.norm(reflections.vectors - np.outer(orders, g), axis=1)
    is_in_row = distance < 0.05 * np.linalg.norm(g)
    kept = np.flatnonzero(is_in_row & (np.abs(orders) <= MAX_ORDER))
    return reflections.subset(kept.tolist()), orders[kept]


def _columns_under_scan(
    foil: PreparedFoil, basis: np.ndarray, shape: tuple[int, int], step: float
) -> _Columns:
    vertical = Rays(np.zeros((1, 2)), np.zeros((1, 2)))
    volume = strain_volume(foil, basis, vertical, shape, step, SLICE_THICKNESS_NM)
    rows, columns = np.indices(shape).reshape(2, -1) + volume.margin
    subdivision = volume.steps.shape[3]
    steps = volume.steps[rows * subdivision, :, 0, 0, columns]
    displacement = np.pad(np.cumsum(steps, axis=1), ((0, 0), (1, 0)))

    entries, exits = crossed_levels(volume, vertical).reshape(2, -1)
    n_slices = max(int(np.ceil((exits - entries).max())), 1)
    levels = np.linspace(entries, exits, n_slices + 1) + 0.5
    coordinates = np.broadcast_arrays(np.arange(len(steps)), levels)
    at_levels = ndimage.map_coordinates(displacement, coordinates, order=1, mode="nearest")
    top = volume.depths[0] + entries * volume.slice_height
    # A path shorter than a slice was moved to a level, which would change the phase.
    top = np.where(exits - entries < 1, volume.faces[0, rows, columns], top)
    return _Columns(top, (exits - entries) * volume.slice_height, np.diff(at_levels, axis=0))


def _lattice_for_fringes(
    foil: PreparedFoil,
    columns: _Columns,
    row: Reflections,
    microscope: Microscope,
    camera: Camera,
    aberrations: Aberrations,
) -> IncidenceLattice:
    """Return directions so close that the finest fringes do not alias into coarse ones."""
    pixel = camera.rad_per_px
    near_rim = np.outer([camera.cone - pixel, camera.cone], row.g[:2] / np.hypot(*row.g[:2]))
    rays = probe_rays(np.vstack([near_rim, near_rim - near_rim[0]]), foil, microscope, aberrations)
    faces = np.array([columns.top.min(), (columns.top + columns.thickness).max()])
    turns = rays.at(faces) @ row.g[:2]
    periods_per_px = MAX_ORDER * np.abs(turns[1::2] - turns[::2]).max()
    steps = STEP_ALONG_BAND_PX * pixel, pixel / (periods_per_px + 1)
    radius = np.hypot(*camera.rays.T).max() + pixel
    return IncidenceLattice.over_probe(row, camera.cone, pixel, steps, radius)


def _turns_between_planes(foil: PreparedFoil, path: ScanPath, step: float) -> np.ndarray:
    """Return g.(r - u) (N,): where the probe is between the lattice planes of the entrance face."""
    specimen, g = foil.specimen, foil.specimen.beam.g
    y, x = step * np.indices((len(path.rows), len(path.columns)))
    offsets = path.rows[:, None] + path.columns + np.outer(path.jitter, (1, 0))[:, None]
    probe = np.stack([x, y], axis=2) + step * offsets

    # The displacement of a perfect line is the same along any path, up to whole turns.
    perfect = [
        line
        for line in specimen.dislocations
        if abs(g @ line.burgers - round(g @ line.burgers)) < 0.01
    ]
    top, bottom = foil.faces_at(x, y)
    on_face = np.column_stack([x.ravel(), y.ravel(), top.ravel()])
    changes = phase_steps(on_face, segments_of(perfect), g, specimen.poisson_ratio) / (2 * np.pi)
    of_lines = np.cumsum(np.append(0, changes))
    of_bending = -foil.bending_at(x, y)[0] * (bottom - top) / 2
    return (probe @ g[:2] - of_bending).ravel() - of_lines


def _amplitudes_into(
    direction: np.ndarray, row: Reflections, columns: _Columns, strain_factors: np.ndarray
) -> np.ndarray:
    """Return the amplitude (beams, N) with which each beam at z = 0 leaves along `direction`."""
    excitation = row.excitation_errors(direction[None])[0]
    structure = row.elastic + 1j * row.absorptive + np.diag(2 * excitation)
    eigenvalues, to_beams = np.linalg.eig(structure.T)
    to_bloch = np.linalg.inv(to_beams).astype(np.complex64)
    to_beams = to_beams.astype(np.complex64)
    half_height = columns.thickness / len(strain_factors) / 2
    half_slice = _phase_factor(np.outer(eigenvalues.real / 2, half_height))
    half_slice *= np.exp(-np.pi * np.outer(eigenvalues.imag, half_height), dtype=np.float32)
    whole_slice = half_slice**2

    bloch_waves = to_bloch[:, :1] / half_slice
    for factors in strain_factors[::-1]:
        bloch_waves *= whole_slice
        beams = to_beams @ bloch_waves
        beams *= factors
        bloch_waves = to_bloch @ beams
    above_foil = _phase_factor(np.outer(excitation, columns.top))
    return to_beams @ (half_slice * bloch_waves) * above_foil


def _phase_factor(turns: np.ndarray) -> np.ndarray:
    angle = (2 * np.pi * (turns - np.rint(turns))).astype(np.float32)
    return np.cos(angle) + np.complex64(1j) * np.sin(angle)
