"""The views of the light field of random specimens, without noise, and what they contain."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
import torch
from scipy import ndimage, sparse

from benchmarks.training.light_field.conditions import (
    SCENE_SHAPE,
    Conditions,
    random_conditions,
)
from benchmarks.training.light_field.labels import (
    DEPTH,
    N_CORE_COLUMNS,
    SIGN,
    WEIGHT,
    core_labels,
    inclusion_labels,
    loop_labels,
    region_labels,
)
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS, USED_RADIUS, row_pitch, view_weights
from hyperspy_stereo.scan.refocusing.lens import SPHERICAL_AS_DEFOCUS
from hyperspy_stereo.simulation.contrast.strain_volume import Rays
from hyperspy_stereo.simulation.imaging.incidences import IncidenceLattice, foil_signals
from hyperspy_stereo.simulation.imaging.many_beams import shade_dirt
from hyperspy_stereo.simulation.imaging.rendering import shade_spots
from hyperspy_stereo.simulation.reflections import Reflections, excited_reflections
from hyperspy_stereo.simulation.specimen import SurfaceSpot
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

# Raise it with every change of the conditions, the simulator or the labels: stored scenes of
# another version are then not used, and its seeds give other specimens.
SCENE_VERSION = 3
N_SLICES, SLICE_LIMITS_NM = 38, (2.8, 4.5)  # of a foil
COLUMN_WIDTH = 2 * USED_RADIUS / N_COLUMNS  # disc radii; one incidence stands for each column
STEPS_PER_PITCH = 1.6  # incidences across the band from one row of views to the next
DRIFTING_FRACTION, DRIFT_PER_ROW_PX = 0.2, 0.05
# Of a scene of the whole disc, in disc radii. Diffracted beams also reach segments beyond the rim.
DISC_SCENE_RADIUS, DISC_SCENE_STEPS = 1.25, (2 / N_COLUMNS, 0.05)


@dataclass(frozen=True, eq=False)
class Scene:
    """Views refocused on the middle of the foil. Depths are px of parallax at the disc's rim."""

    views: np.ndarray  # (N_ROWS, N_COLUMNS, H, W), relative to their mean
    area: np.ndarray  # (N_ROWS, N_COLUMNS), fraction of the disc; 0 for missing views
    incidence: np.ndarray  # (N_ROWS, N_COLUMNS, 2), disc radii
    shifts: np.ndarray  # (N_ROWS, N_COLUMNS, 2), px by which refocusing has moved each view
    cores: np.ndarray  # (n, N_CORE_COLUMNS), half a pixel apart
    faces: np.ndarray  # (2, H, W), depth of the entrance and of the exit face
    step: float  # nm
    convergence_angle: float  # mrad
    defocus: float  # depth of the middle of the foil below the focus
    spherical: float  # px by which the lens moves the rim
    loops: np.ndarray  # (n, N_CORE_COLUMNS), the centres of small loops
    inclusions: np.ndarray  # (n, N_CORE_COLUMNS), those of precipitates and cavities
    regions: np.ndarray  # (3, H, W), the fraction of each of the `REGIONS`
    voltage: float  # kV
    band_width: float  # mrad
    band_centre: float = 0.0  # disc radii along y


def render_scene(seed: int) -> Scene:
    """Return the views of one random specimen."""
    rng = np.random.default_rng([66, SCENE_VERSION, seed])
    conditions = random_conditions(rng)
    microscope = conditions.microscope
    cone, step = 1e-3 * microscope.convergence_angle, microscope.pixel_size
    of_grains = _reflections_of_grains(conditions)
    reflections = of_grains[0]
    pitch = row_pitch(microscope.convergence_angle)
    steps = COLUMN_WIDTH * cone, pitch * cone / STEPS_PER_PITCH
    lattice = IncidenceLattice.over_probe(reflections, cone, 0.01 * cone, steps, cone)
    band_error = rng.normal(0, 0.4 if rng.random() < 0.75 else 1.5) * pitch
    band_centre = reflections.band_centre / cone + band_error
    weights, area, incidence = _detectors(rng, lattice, cone, band_centre, pitch)
    views = _diffracted_views(rng, conditions, of_grains, lattice, weights, weights.sum(axis=1) > 0)
    views[area == 0] = 1

    # The calibration misses the astigmatism, and errs in the rotation and in the lens.
    defocus = conditions.defocus * cone / step
    spherical = conditions.spherical * cone**3 / step
    astigmatism = conditions.astigmatism * cone / step
    twist = rng.normal(0, np.hypot(0.05, 0.02 * defocus)) * rng.choice([1, 2.5], p=[0.85, 0.15])
    turn = twist + astigmatism[1]  # the measured rotation takes up the diagonal astigmatism
    spherical_error = rng.normal(0, 0.25 + 0.04 * abs(spherical))
    radius_squared = (incidence**2).sum(axis=1, keepdims=True)
    shifts = incidence * (defocus + spherical * radius_squared)
    shifts += turn * incidence[:, ::-1] * (-1, 1)
    shifts += spherical_error * incidence * (radius_squared - SPHERICAL_AS_DEFOCUS)
    if rng.random() < DRIFTING_FRACTION:  # the scan is sheared, and with it all parallax
        slow_axis = rng.normal(0, 1, 2)
        slow_axis /= np.linalg.norm(slow_axis)
        shifts += np.outer(shifts @ slow_axis, rng.normal(0, DRIFT_PER_ROW_PX, 2))
    shade_dirt(views, conditions.foil, _rays(conditions, incidence * cone), step)
    _blur_within_columns(rng, views, incidence, defocus, spherical)
    views = refocus_views(rng, views, shifts)
    scene = _complete_scene(rng, conditions, reflections, views, area, incidence, band_centre)
    return replace(
        scene, shifts=shifts.reshape(scene.shifts.shape), spherical=spherical + spherical_error
    )


def render_disc_scene(seed: int) -> Scene:
    """Return the images of one random specimen for all directions in and around the disc.

    The image of any segment is a sum of them. So they are not refocused, their rows are even, and
    their `area` is the brightness of the probe, from 0 to 1.
    """
    rng = np.random.default_rng([122, SCENE_VERSION, seed])
    conditions = random_conditions(rng)
    cone, step = 1e-3 * conditions.microscope.convergence_angle, conditions.microscope.pixel_size
    of_grains = _reflections_of_grains(conditions)
    steps = DISC_SCENE_STEPS[0] * cone, DISC_SCENE_STEPS[1] * cone
    lattice = IncidenceLattice.over_probe(
        of_grains[0], cone, 0.01 * cone, steps, DISC_SCENE_RADIUS * cone
    )
    directions = lattice.directions / cone
    points = np.lexsort(directions.round(3).T)
    points = points[np.abs(directions[points, 0]) < 1]
    incidence, aperture = directions[points], lattice.aperture[points]
    weights = sparse.csr_array(np.eye(len(directions))[points])
    views = _diffracted_views(rng, conditions, of_grains, lattice, weights, aperture > 0.5)
    shade_dirt(views, conditions.foil, _rays(conditions, incidence * cone), step)

    # Spots and drawn lines are laid out in focus, and then moved to where the probe sees them.
    band_centre = of_grains[0].band_centre / cone
    blank = np.ones_like(views)
    scene = _complete_scene(rng, conditions, of_grains[0], blank, aperture, incidence, band_centre)
    radius_squared = (incidence**2).sum(axis=1, keepdims=True)
    shifts = incidence * (scene.defocus + scene.spherical * radius_squared)
    views *= refocus_views(rng, scene.views.reshape(views.shape), -shifts)
    return replace(scene, views=(views / views[aperture > 0.5].mean()).reshape(scene.views.shape))


def _reflections_of_grains(conditions: Conditions) -> list[Reflections]:
    grains = conditions.foil.grains
    of_grains = [excited_reflections(grain, conditions.microscope) for grain in grains]
    if conditions.contrast == "many beams":
        return of_grains
    return [reflections.two_beams() for reflections in of_grains]


def _complete_scene(
    rng: np.random.Generator,
    conditions: Conditions,
    reflections: Reflections,
    views: np.ndarray,
    area: np.ndarray,
    incidence: np.ndarray,
    band_centre: float,
) -> Scene:
    """Add spots and drawn lines to refocused views (V, H, W), and label them."""
    microscope, specimen = conditions.microscope, conditions.foil.specimen
    cone, step = 1e-3 * microscope.convergence_angle, microscope.pixel_size
    is_drawn = conditions.contrast == "drawn"
    # To the views of a row, astigmatism is a change of focus: as an error it teaches vague depths.
    apparent_shift = 0.0 if is_drawn else conditions.astigmatism[0] * cone / step
    cores = core_labels(conditions.foil, step, cone)
    loops = loop_labels(conditions.foil, step, cone)
    for points in (*cores, loops):
        points[:, DEPTH] += apparent_shift
    if is_drawn:
        views *= _drawn_lines(rng, cores, incidence, band_centre, step)
        for line in cores:  # all show alike, and none has a side
            line[:, WEIGHT], line[:, SIGN] = 1, 0
        loops = loops[:0]
    _add_spots(rng, views, conditions, incidence)
    y, x = step * np.indices(SCENE_SHAPE)
    faces = (np.array(conditions.foil.faces_at(x, y)) - specimen.thickness / 2) * cone / step
    return Scene(
        (views / views[area > 0].mean()).reshape(-1, N_COLUMNS, *SCENE_SHAPE),
        area.reshape(-1, N_COLUMNS),
        incidence.reshape(-1, N_COLUMNS, 2),
        np.zeros_like(incidence).reshape(-1, N_COLUMNS, 2),
        np.concatenate([np.zeros((0, N_CORE_COLUMNS)), *cores]),
        faces + apparent_shift,
        step,
        microscope.convergence_angle,
        conditions.defocus * cone / step,
        conditions.spherical * cone**3 / step,
        loops,
        inclusion_labels(conditions.foil, step, cone),
        region_labels(conditions.foil, SCENE_SHAPE, step),
        microscope.voltage,
        1e3 * reflections.band_width,
        band_centre,
    )


def _detectors(
    rng: np.random.Generator,
    lattice: IncidenceLattice,
    cone: float,
    band_centre: float,
    pitch: float,
) -> tuple[sparse.csr_array, np.ndarray, np.ndarray]:
    """Lay the views into the disc as an imperfect calibration and a coarse camera do.

    Return their weights (V, points) on the lattice, the fraction of the disc (V,) that each has,
    and its centroid (V, 2) in disc radii.
    """
    x, y = lattice.directions.T / cone
    across = y - np.deg2rad(rng.normal(0, 0.35)) * x
    weights = view_weights(x, across, band_centre, pitch, np.ones(len(x), bool))
    weights = weights.reshape(N_ROWS * N_COLUMNS, -1)
    total = np.maximum(weights.sum(axis=1, keepdims=True), 1e-9)
    area = weights.sum(axis=1) / lattice.aperture.sum()
    incidence = weights @ np.column_stack([x, y]) / total

    # The pixels of the camera blur each view a little differently, and plasmons blur all.
    spacing = (lattice.across[1] - lattice.across[0]) / cone
    blur = log_uniform(rng, 0.015, 0.05) / spacing
    weights = weights.reshape(len(weights), len(lattice.along), -1)
    narrow, broad = (ndimage.gaussian_filter1d(weights, f * blur, truncate=2.5) for f in (0.7, 1.3))
    sharp = narrow + rng.uniform(0.2, 0.8, (len(weights), 1, 1)) * (broad - narrow)
    wide = ndimage.gaussian_filter1d(sharp, 3e-3 / cone / spacing, truncate=2.0)
    blurred = (sharp + rng.uniform(0, 0.4) * (wide - sharp)).reshape(len(weights), -1)
    blurred *= lattice.aperture > 0.5
    blurred /= np.maximum(blurred.sum(axis=1, keepdims=True), 1e-9)
    return sparse.csr_array(blurred), area, incidence


def _rays(conditions: Conditions, incidence: np.ndarray) -> Rays:
    """Return the rays of incidences (n, 2) in rad."""
    axial, diagonal = conditions.astigmatism
    to_entrance = conditions.defocus - conditions.foil.specimen.thickness / 2
    to_entrance += conditions.spherical * (incidence**2).sum(axis=1, keepdims=True)
    astigmatism = incidence @ [[axial, diagonal], [diagonal, -axial]]
    return Rays(incidence, to_entrance * incidence + astigmatism)


def _diffracted_views(
    rng: np.random.Generator,
    conditions: Conditions,
    reflections: list[Reflections],
    lattice: IncidenceLattice,
    weights: sparse.csr_array,
    is_in_disc: np.ndarray,
) -> np.ndarray:
    """Return the views (V, H, W) as the scan records them; vacuum is 1."""
    foil, step = conditions.foil, conditions.microscope.pixel_size
    if conditions.contrast == "drawn":
        foil = replace(foil, specimen=replace(foil.specimen, dislocations=(), kinds=(), faults=()))
    rays = _rays(conditions, lattice.directions[lattice.lit])
    height = float(np.clip(foil.specimen.thickness / N_SLICES, *SLICE_LIMITS_NM))
    views = foil_signals(foil, reflections, lattice, rays, weights, (SCENE_SHAPE, step, height))
    # Some of what is absorbed comes back as an even background, more of it in a wide disc.
    lost = 1 - views[is_in_disc].mean(axis=0)
    returning = rng.uniform(0, 0.6) * min(conditions.microscope.convergence_angle / 55, 1)
    return np.maximum(views + np.float32(returning) * lost, 0.01)


def _blur_within_columns(
    rng: np.random.Generator,
    views: np.ndarray,
    incidence: np.ndarray,
    defocus: float,
    spherical: float,
) -> None:
    """Blur views by the source, and by the parallax across the width of each; in place."""
    source = log_uniform(rng, 0.25, 0.9) * (rng.random() < 0.45)  # px
    u, v = incidence.T
    rates = np.array([2 * spherical * u * v, defocus + spherical * (3 * u**2 + v**2)])
    sigmas = np.hypot(source, rates.T * COLUMN_WIDTH / np.sqrt(12))
    for view, sigma in zip(views, sigmas, strict=True):
        view[:] = ndimage.gaussian_filter(view, sigma * (sigma > 0.25), mode="nearest", truncate=3)


def refocus_views(rng: np.random.Generator, views: np.ndarray, shifts: np.ndarray) -> np.ndarray:
    """Move views by `shifts` (V, 2) px, as an uneven scan of any direction shows them."""
    height, width = SCENE_SHAPE
    y, x = np.indices(SCENE_SHAPE, np.float32)
    angle = rng.uniform(0, np.pi)
    scan_row = np.rint(x * np.cos(angle) + y * np.sin(angle)).astype(int)
    jitter = rng.normal(0, rng.uniform(0, 0.2), (256, 2))[scan_row]
    gain = 1 + rng.normal(0, log_uniform(rng, 0.0005, 0.01), 256).astype(np.float32)[scan_row]
    scale = 2 / np.array([width - 1, height - 1])
    grid = torch.tensor((np.dstack([x, y]) + jitter) * scale - 1, dtype=torch.float32)
    grid = grid - torch.tensor(shifts * scale, dtype=torch.float32)[:, None, None]
    moved = torch.nn.functional.grid_sample(
        torch.from_numpy(views)[:, None], grid, "bicubic", "border", align_corners=True
    )
    return gain * moved[:, 0].numpy()


def _drawn_lines(
    rng: np.random.Generator,
    cores: list[np.ndarray],
    incidence: np.ndarray,
    band_centre: float,
    step: float,
) -> np.ndarray:
    """Return views (V, H, W) in which lines are plain troughs that fade away from the band."""
    from_band = incidence[:, 1] - band_centre
    fade = np.exp(-0.5 * (from_band / rng.uniform(0.15, 0.5)) ** 2)
    width = np.clip(rng.uniform(2, 5) / step, 0.8, 3.0)
    strength = log_uniform(rng, 0.1, 0.55)
    y, x = np.indices(SCENE_SHAPE, np.float32)
    views = np.ones((len(incidence), *SCENE_SHAPE), np.float32)
    for line in cores:
        distance = np.hypot(x[..., None] - line[::2, 0], y[..., None] - line[::2, 1])
        near = distance.min(axis=2) < 3 * width + np.abs(line[:, 2]).max()
        nearest = np.clip(2 * distance.argmin(axis=2)[near], 0, len(line) - 1)
        depth = strength * rng.uniform(0.6, 1.0)
        sideways = rng.normal(0, 0.5) * from_band
        for view, theta, shift, weight in zip(views, incidence, sideways, fade, strict=True):
            # Only the points next to the one that is nearest along the beam can be nearest here.
            candidates = line[np.clip(nearest[:, None] + np.arange(-12, 13, 2), 0, len(line) - 1)]
            dx = candidates[..., 0] - theta[0] * candidates[..., 2] - x[near, None]
            dy = candidates[..., 1] - theta[1] * candidates[..., 2] + shift - y[near, None]
            view[near] *= 1 - depth * weight * np.exp(-0.5 * (dx**2 + dy**2).min(axis=1) / width**2)
    return views


def _add_spots(
    rng: np.random.Generator,
    views: np.ndarray,
    conditions: Conditions,
    incidence: np.ndarray,
) -> None:
    """Lay spots and particles on refocused views, in place."""
    specimen, microscope = conditions.foil.specimen, conditions.microscope
    cone, step = 1e-3 * microscope.convergence_angle, microscope.pixel_size
    shade_spots(views, specimen, incidence * cone, microscope)
    if rng.random() < 0.2:  # particles; those that diffract show differently in each row
        spots = tuple(
            SurfaceSpot(
                rng.uniform(0, specimen.size),
                step * log_uniform(rng, 1.5, 9) * rng.uniform(0.7, 1, 2),
                rng.uniform(0, 180),
                rng.uniform(0.1, 0.7),
                bool(rng.random() < 0.5),
            )
            for _ in range(rng.integers(1, 20))
        )
        shadow = np.ones_like(views)
        shade_spots(shadow, replace(specimen, spots=spots), incidence * cone, microscope)
        n_rows = len(views) // N_COLUMNS
        by_row = 1 + rng.uniform(0, 0.4) * rng.uniform(-1, 1, n_rows).repeat(N_COLUMNS)
        views *= 1 + (shadow - 1) * by_row[:, None, None]
