"""The views of the light field of random specimens, without noise, and the cores of their lines."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

import numpy as np
import torch
from scipy import ndimage, sparse

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS, row_pitch, view_weights
from hyperspy_stereo.simulation.contrast.systematic_row import RowColumns
from hyperspy_stereo.simulation.imaging.band_images import (
    IncidenceLattice,
    Node,
    add_band,
    band_nodes,
    incidence_lattice,
    plain_transmission,
    ray_slopes,
)
from hyperspy_stereo.simulation.imaging.rendering import shade_spots
from hyperspy_stereo.simulation.specimen import SurfaceSpot
from hyperspy_stereo.simulation.specimens.boundaries import grain_of
from hyperspy_stereo.training.light_field import preparation
from hyperspy_stereo.training.light_field.conditions import (
    SCENE_SHAPE,
    Conditions,
    random_conditions,
)
from hyperspy_stereo.training.recipe.noise import log_uniform

EXPOSURES = 3  # of each specimen, each with another focus and other errors of calibration
SLICE_THICKNESS = 3.2  # nm
LATTICE_STEP = 1.3e-3  # rad, across a band
SPHERICAL_AS_DEFOCUS = 0.56  # slope of the straight line nearest to a cubic along a row
# Lines with g.b = 0, or in a grain far from the Bragg condition, show faintly at best.
FAINT_WEIGHT = 0.25


@dataclass(frozen=True, eq=False)
class Scene:
    """Views refocused on the middle of the foil. Depths are px of parallax at the disc's rim."""

    views: np.ndarray  # (N_ROWS, N_COLUMNS, H, W), relative to their mean
    area: np.ndarray  # (N_ROWS, N_COLUMNS), fraction of the disc; 0 for missing views
    incidence: np.ndarray  # (N_ROWS, N_COLUMNS, 2), disc radii
    # (n, 7): x and y in px, depth from the middle of the foil, weight, x and y of the unit
    # tangent, and the sign of g.b for that sense of the line and g along y (0 if there is none).
    cores: np.ndarray
    defocus: float  # depth of the middle of the foil below the focus
    half_thickness: float


@dataclass(frozen=True, eq=False)
class _Band:
    columns: RowColumns
    lattice: IncidenceLattice
    nodes: list[Node]


def render_scenes(seed: int, textures: Sequence[np.ndarray] = ()) -> list[Scene]:
    """Return some exposures of one random specimen; `textures` are pictures to lay on its faces."""
    rng = np.random.default_rng([45, seed])
    conditions = random_conditions(rng)
    channelling = rng.uniform(0.3, 1.0) if rng.random() < 0.25 else 0.0
    bands = _propagated_bands(rng, conditions, channelling)
    return [_expose(rng, conditions, bands, channelling, textures) for _ in range(EXPOSURES)]


def _propagated_bands(
    rng: np.random.Generator, conditions: Conditions, channelling: float
) -> list[_Band]:
    specimen, step = conditions.specimen, conditions.microscope.pixel_size
    cone = 1e-3 * conditions.microscope.convergence_angle
    y, x = (step * np.arange(n) for n in SCENE_SHAPE)
    if conditions.contrast == "drawn":
        specimen = replace(specimen, dislocations=(), kinds=(), faults=())
    imaged = specimen
    if conditions.split_width:
        imaged = preparation.with_split_cores(imaged, conditions.split_width)
    if conditions.is_relaxed:
        imaged = preparation.with_image_lines(imaged)
    pits = ndimage.gaussian_filter(rng.normal(size=SCENE_SHAPE), log_uniform(rng, 1, 6))
    roughness = rng.uniform(0, 1.5) * (rng.random() < 0.6) * (pits - pits.min()) / pits.std()
    bands = []
    for row in conditions.bands:
        columns = RowColumns(imaged, row, x, y, cone, SLICE_THICKNESS, specimen.poisson_ratio)
        columns.thickness -= roughness
        is_main = row is conditions.bands[0]
        if is_main and conditions.is_relaxed:
            columns.other_phase = preparation.twist_phase(specimen, columns)
        if is_main and conditions.is_damaged:
            damage = preparation.damage_phase(rng, columns)
            columns.other_phase = damage + (columns.other_phase if conditions.is_relaxed else 0)
        half_range = 11.5 * row_pitch(1e3 * cone) * cone if is_main else row.width / 2 + 8e-3
        lattice = incidence_lattice(row, cone, 0.01 * cone, (cone / 13, LATTICE_STEP), half_range)
        drawn = conditions.contrast == "drawn"
        nodes = [] if drawn else list(band_nodes(columns, lattice, step, channelling))
        bands.append(_Band(columns, lattice, nodes))
    return bands


def _expose(
    rng: np.random.Generator,
    conditions: Conditions,
    bands: list[_Band],
    channelling: float,
    textures: Sequence[np.ndarray],
) -> Scene:
    """Record the views of a specimen at a random focus, and refocus them."""
    specimen, step = conditions.specimen, conditions.microscope.pixel_size
    cone = 1e-3 * conditions.microscope.convergence_angle
    middle = specimen.thickness / 2
    focus_range = rng.choice([0.3, 1.0, 2.0], p=[0.25, 0.55, 0.2]) * (middle + 180)
    defocus = float(
        np.clip(rng.uniform(-0.8, 1.0) * focus_range, -9 * step / cone, 9 * step / cone)
    )
    if conditions.contrast == "two beams" and rng.random() < 0.4:
        defocus *= 0.1
    margin = int(abs(defocus) * cone / step) + 2
    # Astigmatism and an error of the scan rotation both move a view in proportion to its incidence.
    astigmatism = rng.normal(0, 5, 2)
    twist = defocus * np.deg2rad(rng.normal(0, 2.0))
    focusing = defocus * np.eye(2) + [[0, twist], [-twist, 0]]
    focusing += [[astigmatism[0], astigmatism[1]], [astigmatism[1], -astigmatism[0]]]
    spherical = rng.normal(0, 5e3)  # nm

    def positions(band: _Band, incidence: np.ndarray) -> np.ndarray:
        shift = incidence @ focusing + spherical * incidence * (incidence**2).sum(1, keepdims=True)
        shift += middle * (ray_slopes(band.columns.row, incidence, channelling) - incidence)
        return shift / step - margin

    detectors = _Detectors.draw(rng, conditions)
    area, incidence = detectors.geometry()
    plain = np.pad(plain_transmission(bands[0].columns), margin, mode="edge")
    views = np.repeat(plain[None], N_ROWS * N_COLUMNS, axis=0)
    for band in bands:
        weights = detectors.on_lattice(band.lattice)
        add_band(views, band.columns, band.lattice, band.nodes, weights, partial(positions, band))
    # Some of what is absorbed comes back as an even background.
    lost = 1 - np.tensordot(area / area.sum(), views, 1).astype(np.float32)
    views = np.maximum(views + rng.uniform(0, 0.5) * lost, 0.01).astype(np.float32)

    foil_slope = rng.normal(0, 0.09, 2) * (rng.random() < 0.5)
    views = _refocused(rng, views, incidence * cone, defocus / step, foil_slope, margin)
    # To the views, aberrations are a change of focus: as an error they would teach vague depths.
    apparent_shift = astigmatism[0] + SPHERICAL_AS_DEFOCUS * spherical * cone**2
    is_drawn = conditions.contrast == "drawn"
    cores = _cores(conditions, foil_slope, 0.0 if is_drawn else apparent_shift)
    if is_drawn:
        views *= _drawn_lines(rng, cores, incidence, detectors.band_centre, step)
        for line in cores:  # all show alike, and none has a side
            line[:, 3], line[:, 6] = 1, 0
    _add_surfaces(rng, views, conditions, incidence, textures)
    blur = log_uniform(rng, 0.3, 1.0) * (rng.random() < 0.5)  # of the source, px
    views = ndimage.gaussian_filter(views, (0, blur, blur), mode="nearest")
    return Scene(
        (views / views.mean()).reshape(N_ROWS, N_COLUMNS, *SCENE_SHAPE),
        area.reshape(N_ROWS, N_COLUMNS),
        incidence.reshape(N_ROWS, N_COLUMNS, 2),
        np.concatenate([np.zeros((0, 7)), *cores]),
        defocus * cone / step,
        middle * cone / step,
    )


@dataclass(frozen=True)
class _Detectors:
    """The views as an imperfect calibration lays them into the disc; lengths are disc radii."""

    cone: float  # rad
    azimuth: float  # rad
    band_centre: float
    pitch: float
    blur: float  # by the pixels of the camera
    plasmon_fraction: float

    @classmethod
    def draw(cls, rng: np.random.Generator, conditions: Conditions) -> _Detectors:
        mrad = conditions.microscope.convergence_angle
        row, pitch = conditions.bands[0], row_pitch(mrad)
        error = rng.normal(0, 0.5 if rng.random() < 0.7 else 1.5) * pitch
        return cls(
            cone=1e-3 * mrad,
            azimuth=np.deg2rad(rng.normal(0, 0.35)),
            band_centre=1e3 * row.centre * row.normal[1] / mrad + error,
            pitch=pitch,
            blur=log_uniform(rng, 0.012, 0.05),
            plasmon_fraction=rng.uniform(0, 0.4) * (rng.random() < 0.7),
        )

    def weights(self, directions: np.ndarray) -> np.ndarray:
        """Return the weights (V, n) of even directions (n, 2) in disc radii."""
        x, y = directions.T
        across = y - self.azimuth * x
        weights = view_weights(x, across, self.band_centre, self.pitch, np.ones(len(x), bool))
        return weights.reshape(N_ROWS * N_COLUMNS, -1)

    def geometry(self) -> tuple[np.ndarray, np.ndarray]:
        """Return the fraction of the disc (V,) that each view has, and its centroid (V, 2)."""
        samples, spacing = np.linspace(-1, 1, 96, retstep=True)
        directions = np.stack(np.meshgrid(samples, samples), axis=-1).reshape(-1, 2)
        weights = self.weights(directions)
        total = weights.sum(axis=1)
        return total * spacing**2 / np.pi, weights @ directions / np.maximum(total, 1e-9)[:, None]

    def on_lattice(self, lattice: IncidenceLattice) -> sparse.csc_array:
        weights = self.weights(lattice.directions.reshape(-1, 2) / self.cone)
        weights = weights.reshape(-1, *lattice.aperture.shape)
        spacing = (lattice.across[1] - lattice.across[0]) / self.cone
        sharp = ndimage.gaussian_filter1d(weights, self.blur / spacing, truncate=2.5)
        wide = ndimage.gaussian_filter1d(sharp, 3e-3 / self.cone / spacing, truncate=2.0)
        weights = (sharp + self.plasmon_fraction * (wide - sharp)) * (lattice.aperture > 0.5)
        weights = weights.reshape(len(weights), -1)
        return sparse.csc_array(weights / np.maximum(weights.sum(axis=1, keepdims=True), 1e-9))


def _sampled(images: np.ndarray, x: np.ndarray, y: np.ndarray) -> np.ndarray:
    """Interpolate images (V, H, W) at positions (V, h, w) in px by cubics."""
    height, width = images.shape[1:]
    grid = np.stack([2 * x / (width - 1) - 1, 2 * y / (height - 1) - 1], axis=-1)
    return torch.nn.functional.grid_sample(
        torch.from_numpy(np.array(images, np.float32))[:, None],
        torch.from_numpy(grid.astype(np.float32)),
        mode="bicubic",
        padding_mode="border",
        align_corners=True,
    )[:, 0].numpy()


def _refocused(
    rng: np.random.Generator,
    views: np.ndarray,
    slopes: np.ndarray,
    defocus_px: float,
    foil_slope: np.ndarray,
    margin: int,
) -> np.ndarray:
    """Refocus views on the middle of the foil, which is inclined, as an uneven scan shows them."""
    y, x = np.indices(SCENE_SHAPE, np.float32)
    depth = defocus_px - foil_slope[0] * (x - x.mean()) - foil_slope[1] * (y - y.mean())
    angle = rng.uniform(0, np.pi)
    scan_row = np.rint(x * np.cos(angle) + y * np.sin(angle)).astype(int)
    jitter = rng.normal(0, rng.uniform(0, 0.2), (2, 256)).astype(np.float32)[:, scan_row]
    gain = 1 + rng.normal(0, log_uniform(rng, 0.0005, 0.01), 256).astype(np.float32)[scan_row]
    shift = (slopes.T[:, :, None, None] * depth).astype(np.float32)
    return gain * _sampled(
        views, x + margin + jitter[0] - shift[0], y + margin + jitter[1] - shift[1]
    )


def _cores(conditions: Conditions, foil_slope: np.ndarray, shift: float) -> list[np.ndarray]:
    """Return the points (n, 7) of each line in the foil, `shift` nm deeper; see `Scene.cores`."""
    specimen, step = conditions.specimen, conditions.microscope.pixel_size
    cone = 1e-3 * conditions.microscope.convergence_angle
    size = np.array(specimen.size)
    lines = []
    for line in specimen.dislocations:
        points = evenly(line.points, 0.5 * step)
        xy, z = points[:, :2], points[:, 2]
        inside = ((xy > -3 * step) & (xy < size + 3 * step)).all(axis=1)
        inside &= (z > 0) & (z < specimen.thickness_at(*xy.T))
        deviation = np.array(specimen.grain_deviations)[grain_of(specimen.boundaries, points)]
        strong = (abs(specimen.beam.g @ line.burgers) > 0.1) & (np.abs(deviation) < 0.12)
        depth = z + shift - specimen.thickness / 2 + (xy - (size - step) / 2) @ foil_slope
        weight = np.where(strong, 1.0, FAINT_WEIGHT)
        tangent = np.gradient(points, axis=0)
        tangent /= np.linalg.norm(tangent, axis=1, keepdims=True) + 1e-12
        sign = np.sign(line.burgers[1]) * strong
        table = np.column_stack([xy / step, depth * cone / step, weight, tangent[:, :2], sign])
        if inside.any():
            lines.append(table[inside])
    return lines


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


def _add_surfaces(
    rng: np.random.Generator,
    views: np.ndarray,
    conditions: Conditions,
    incidence: np.ndarray,
    textures: Sequence[np.ndarray],
) -> None:
    """Lay dirt, particles and real textures on refocused views, in place."""
    specimen, microscope = conditions.specimen, conditions.microscope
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
        by_row = 1 + rng.uniform(0, 0.4) * rng.uniform(-1, 1, N_ROWS).repeat(N_COLUMNS)
        views *= 1 + (shadow - 1) * by_row[:, None, None]
    if len(textures) and rng.random() < 0.25:
        picture = np.rot90(textures[int(rng.integers(len(textures)))], int(rng.integers(4)))
        top, left = (rng.integers(max(n - 112, 0) + 1) for n in picture.shape)
        patch = picture[top : top + 112, left : left + 112]
        patch = log_uniform(rng, 0.004, 0.04) * (patch - patch.mean()) / (patch.std() + 1e-9)
        shift = incidence.T[:, :, None, None] * rng.choice([-0.5, 0.5]) * specimen.thickness
        y, x = np.indices(SCENE_SHAPE) + 8
        layers = np.broadcast_to(np.exp(patch), (len(views), *patch.shape))
        views *= _sampled(layers, x + shift[0] * cone / step, y + shift[1] * cone / step)
