"""Many-beam images of whole fields in any imaging mode, tile by tile along vertical columns."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import compress, product

import numpy as np
from scipy import ndimage
from scipy.interpolate import RectBivariateSpline

from hyperspy_stereo.image.inputs.modes import has_dark_lines, is_scanned
from hyperspy_stereo.simulation.contrast.ray_propagation import beam_intensities
from hyperspy_stereo.simulation.contrast.row_propagation import TILE
from hyperspy_stereo.simulation.contrast.strain_volume import (
    INCLUSION_RANGE_RADII,
    Rays,
    StrainVolume,
    add_grains,
    add_misfit,
    map_emptiness,
)
from hyperspy_stereo.simulation.contrast.tile_strain import StrainSources
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.reflections import Reflections, excited_reflections
from hyperspy_stereo.simulation.sampling import COARSE, Sampling
from hyperspy_stereo.simulation.specimen import Boundary
from hyperspy_stereo.simulation.specimens.preparation import Inclusion
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil

STEM_SLICE_NM = 4.0
TEM_SLICE_NM = 2.5
MIN_INCIDENCES = 3
TEM_CONVERGENCE_MRAD = 0.6  # semi-angle of a spread beam
ANNULUS_INNER = 1.5  # inner angle of the dark-field detector, in semi-angles of the probe
DETECTOR_EDGE = 0.3  # width of the edge of a detector, in the same unit
ANNULUS_DIFFUSE_FRACTION = 0.3  # of the absorbed electrons, which reach the annular detector
APERTURE_DIFFUSE_FRACTION = 0.015  # of those that pass an aperture, or reach the round detector
N_FACE_NODES = 17  # along each side of the field, between which the faces are interpolated
N_NODES_WITH_RIM = 97  # the faces have kinks there
GOLDEN_RATIO = 0.6180339887


def simulate_micrograph(
    foil: RemountedFoil,
    sources: StrainSources,
    microscope: Microscope,
    mode: str,
    shape: tuple[int, int],
    subdivision: int = 1,
    relief: np.ndarray | None = None,
    sampling: Sampling = COARSE,
) -> np.ndarray:
    """Return the image of the bare crystal, as a fraction of the incident intensity.

    Parameters
    ----------
    foil : RemountedFoil
        The foil at the tilt of this image. Beyond its `boundary` there is vacuum.
    sources : StrainSources
        The dislocations and faults of ``foil.first``.
    microscope : Microscope
        Voltage and pixel size; in STEM also the probe's angle and focus.
    mode : str
        Imaging mode. A weak beam is a dark field of a foil that is far from the Bragg condition.
    shape : (int, int)
        Rows and columns of the image.
    subdivision : int
        Number of columns along each side of a pixel. The incidences take turns among them.
    relief : (2, rows, columns) ndarray, optional
        What grooves and ridges add to the depth of each face, nm.
    sampling : Sampling
        Numbers of the incidences and of the beams.
    """
    pixel_size = microscope.pixel_size
    height = sampling.slice_factor * (STEM_SLICE_NM if is_scanned(mode) else TEM_SLICE_NM)
    cone = 1e-3 * (microscope.convergence_angle if is_scanned(mode) else TEM_CONVERGENCE_MRAD)
    reflections = excited_reflections(foil.specimen, microscope, sampling)
    n_fringes = 2 * cone * np.linalg.norm(reflections.g) * foil.specimen.thickness
    n_incidences = max(sampling.incidences_per_fringe * n_fringes, MIN_INCIDENCES)
    n_rounds = int(np.ceil(n_incidences / subdivision**2))
    incidence, weights = _sample_cone(reflections, cone, n_rounds * subdivision**2)
    columns = np.tile(list(np.ndindex(subdivision, subdivision)), (n_rounds, 1))
    rays = Rays(np.zeros_like(incidence), pixel_size * columns / subdivision)

    ranking = _rank_beams(foil, reflections, incidence, height)
    beams = ranking[:, : sampling.stem_beams if is_scanned(mode) else sampling.tem_beams]
    half_slices = reflections.slice_matrices(incidence, ranking, beams.shape[1], height / 2)
    empty_half_slices = reflections.vacuum_matrices(incidence, beams, height / 2)
    diffuse = ANNULUS_DIFFUSE_FRACTION if mode == "ADF-STEM" else APERTURE_DIFFUSE_FRACTION
    directions = incidence[:, None] + reflections.wavelength * reflections.vectors[beams, :2]
    response = weights[:, None] * (_collect_beams(mode, directions / cone) - diffuse)

    sources = sources.remount(foil.to_first)
    image = np.empty([side + -side % TILE for side in shape])
    faces = _interpolate_faces(foil, image.shape, pixel_size)
    if relief is not None:
        is_foil = faces[1] > faces[0]
        faces += is_foil * np.pad(relief, ((0, 0), (0, -shape[0] % TILE), (0, -shape[1] % TILE)))
    components = reflections.components[beams]
    spheres = np.reshape([[*each.centre[:2], each.radius] for each in foil.inclusions], (-1, 3))
    for row, column in product(range(0, shape[0], TILE), range(0, shape[1], TILE)):
        tile = slice(row, row + TILE), slice(column, column + TILE)
        offsets = (np.arange(TILE * subdivision) + 0.5) / subdivision - 0.5
        x = pixel_size * (column + offsets)
        y = pixel_size * (row + offsets)
        tile_faces = faces[:, tile[0], tile[1]]
        gaps = np.abs(spheres[:, :2] - (x.mean(), y.mean())).max(axis=1) - np.ptp(x) / 2
        nearby = list(compress(foil.inclusions, gaps < INCLUSION_RANGE_RADII * spheres[:, 2]))
        volume = _strain_tile(foil, sources, nearby, reflections.basis, x, y, tile_faces, height)
        intensities = beam_intensities(volume, rays, components, half_slices, empty_half_slices)
        image[tile] = diffuse + np.tensordot(response, intensities, 2)

    # Vertical columns lack the blur of the cone, which is half its radius away from the focus.
    thickness = foil.specimen.thickness
    defocus = np.hypot(microscope.focus_in(thickness) - thickness / 2, thickness / np.sqrt(12))
    image = ndimage.gaussian_filter(image, cone * defocus / 2 / pixel_size)
    return image[: shape[0], : shape[1]].clip(0)


def _sample_cone(reflections: Reflections, cone: float, count: int) -> tuple[np.ndarray, ...]:
    """Return incidences (count, 2) in rad that are even along g, and their weights."""
    along_g = 2 * (np.arange(count) + 0.5) / count - 1
    half_chord = np.sqrt(1 - along_g**2)
    along_band = half_chord * (2 * ((0.5 + GOLDEN_RATIO * np.arange(count)) % 1) - 1)
    axes = reflections.basis[:, :2] / np.linalg.norm(reflections.basis[:, :2], axis=1)[:, None]
    return cone * np.column_stack([along_g, along_band]) @ axes, half_chord / half_chord.sum()


def _rank_beams(
    foil: RemountedFoil, reflections: Reflections, incidence: np.ndarray, height: float
) -> np.ndarray:
    """Return the reflections at each incidence: 000, g, and the others by their strength."""
    x, y = np.meshgrid(*(np.linspace(0, side, 5) for side in foil.specimen.size))
    ranking, _ = reflections.strong_beams(incidence, foil.bending_at(x, y).reshape(2, -1).T, height)
    g_index = np.linalg.norm(reflections.vectors - reflections.g, axis=1).argmin()
    order = np.argsort(~np.isin(ranking, (0, g_index)), axis=1, kind="stable")
    return np.take_along_axis(ranking, order, axis=1)


def _collect_beams(mode: str, directions: np.ndarray) -> np.ndarray:
    """Return the detected fraction of beams whose `directions` (m, n, 2) are in probe angles."""
    if not is_scanned(mode):
        return np.eye(directions.shape[1])[0 if has_dark_lines(mode) else 1]
    radius = np.linalg.norm(directions, axis=2)
    if has_dark_lines(mode):
        return np.clip(1 + (1 - radius) / DETECTOR_EDGE, 0, 1)
    return np.clip(0.5 + (radius - ANNULUS_INNER) / DETECTOR_EDGE, 0, 1)


def _interpolate_faces(
    foil: RemountedFoil, shape: tuple[int, ...], pixel_size: float
) -> np.ndarray:
    """Return z (2, rows, columns) of both faces, nm."""
    n_nodes, degree = (N_FACE_NODES, 3) if foil.rim is None else (N_NODES_WITH_RIM, 1)
    rows, columns = (np.linspace(0, side, n_nodes) for side in shape)
    faces = foil.faces_at(*np.meshgrid(pixel_size * columns, pixel_size * rows))
    splines = [RectBivariateSpline(rows, columns, face, kx=degree, ky=degree) for face in faces]
    return np.array([spline(np.arange(shape[0]), np.arange(shape[1])) for spline in splines])


def _strain_tile(
    foil: RemountedFoil,
    sources: StrainSources,
    inclusions: Sequence[Inclusion],
    basis: np.ndarray,
    x: np.ndarray,
    y: np.ndarray,
    faces: np.ndarray,
    height: float,
) -> StrainVolume:
    """Return the strain between the `faces` of a tile, in slices that all tiles share."""
    z = height * np.arange(faces.min() // height, faces.max() // height + 3)
    depths = z[:-1] + height / 2
    steps = sources.sum_steps(basis, x, y, z)
    steps += (height * foil.bending_at(x, y[:, None])).astype(np.float32)
    if foil.specimen.boundaries:
        add_grains(steps[:, 0], foil, x, y, depths)
    for inclusion in inclusions:
        add_misfit(steps, inclusion, basis, x, y, z)
    if cavities := [inclusion for inclusion in inclusions if inclusion.emptiness]:
        steps = np.concatenate([steps, map_emptiness(cavities, x, y, z[1:])[:, None]], axis=1)
    boundary = foil.boundary and Boundary(
        foil.boundary.point - (x[0], y[0], 0), foil.boundary.normal
    )
    subdivision = len(x) // TILE
    by_phase = steps.reshape(*steps.shape[:3], TILE, subdivision).transpose(2, 0, 1, 4, 3)
    return StrainVolume(
        steps=np.ascontiguousarray(by_phase),
        lateral=np.zeros((TILE + 1, len(depths), 2, TILE + 1), np.float32),
        faces=faces,
        boundary=boundary,
        depths=depths,
        deviations=np.zeros((1, 2)),
        pixel_size=subdivision * (x[1] - x[0]),
        margin=0,
    )
