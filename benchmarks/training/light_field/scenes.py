"""The part of a scene that a processor draws: specimen, microscope, camera and labels, as tables.

Positions are in px, and depths in px of parallax at the rim of the disc. Each pixel of a rotated
camera has its own ray, and the views have the masks that a measured scan would get.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

import numpy as np
from scipy import fft
from scipy.special import erfc

from benchmarks.training.light_field import labels
from benchmarks.training.light_field.conditions import Conditions, random_conditions
from benchmarks.training.light_field.grains import Grain, TooLargeError, tabulate_grain
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS, light_field_masks, row_pitch
from hyperspy_stereo.scan.refocusing.lens import MIN_SPHERICAL_PX, SPHERICAL_AS_DEFOCUS
from hyperspy_stereo.simulation.imaging import many_beams
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.reflections import Reflections
from hyperspy_stereo.simulation.specimen import SurfaceSpot
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

N_VIEWS = N_ROWS * N_COLUMNS
TABLE_ROWS = {"cores": 6144, "loops": 384, "inclusions": 384}  # to which the labels are filled up
NOWHERE = -1e4  # x and y of the rows that fill a table
MAX_ATTEMPTS = 20  # to draw one scene
SAMPLES_ACROSS_DISC = 56  # of the masks; more would take most of the time of a scene
MIN_VIEW_PX = 0.05  # a mask at the rim can be all but empty; its noise would overflow
MIN_MASK_WEIGHT, MIN_BRIGHTNESS = 1e-4, 0.05  # of a pixel in a view, and of one that gets a ray
RIM_WIDTH_PX = 0.45
SPREAD_SIDE_PX, N_SCAN_ROWS = 64, 256  # as in kernels.cu
# The simulator is not converged. Slices and beams vary, so that no artefact can be learned.
SLICE_FACTORS, MIN_AMPLITUDES = (0.68, 1.0), (0.04, 0.07)
DISC_WITH_RIM = 1.05  # disc radii
WIDE_BAND, MAX_BAND_CENTRE = 0.7, 0.8  # disc radii; the first has only one edge in the disc
DRIFTING_FRACTION, DRIFT_PER_ROW_PX = 0.2, 0.05
PARTICLE_FRACTION, BLURRED_FRACTION, DARK_RIM_FRACTION = 0.2, 0.45, 0.7  # of the scenes


@dataclass(frozen=True, eq=False)
class Camera:
    """A small detector at any angle to the scan, and the views in its disc."""

    disc: Disc
    to_scan: np.ndarray  # (2, 2), the rotation from its axes to those of the scan
    pixels: np.ndarray  # (n, 2), x and y
    masks: np.ndarray  # (N_VIEWS, n), each with a sum of 1, or 0 for a missing view
    area: np.ndarray  # (N_VIEWS,), fraction of the disc
    point_spread: np.ndarray  # (SPREAD_SIDE_PX, SPREAD_SIDE_PX), by the camera and by plasmons

    @property
    def directions(self) -> np.ndarray:
        """Direction (n, 2) of each pixel in the scan, disc radii."""
        return (self.pixels - self.disc.centre) @ self.to_scan / self.disc.radius


@dataclass(frozen=True, eq=False)
class Scene:
    """All that `rendering.render` reads. The kernel that takes a table describes its columns."""

    grains: list[Grain]
    beams: list[np.ndarray]  # of each grain, for `view_weights`
    mask_starts: np.ndarray  # (N_VIEWS + 1,), the first row of each view in `masks`
    masks: np.ndarray  # (n, 3): x, y and weight of the pixels of all views
    point_spread: np.ndarray
    rim_darkening: float  # 0 to 1: how much of the plasmons' loss at the rim of the disc shows
    views: np.ndarray  # a `View` of kernels.cu in each row
    dirt: np.ndarray  # transmission of the layers on both faces, in the shape of a grain's `faces`
    scan: np.ndarray  # these three for `refocus`
    spots: np.ndarray
    drawn_lines: np.ndarray
    source_sigma: float  # px
    labels: dict[str, np.ndarray]  # in the same shapes for all scenes of one size


def random_scene(seed: list[int], side: int) -> Scene:
    """Draw a scene of `side` px; one that is too large or degenerate is drawn again."""
    rng = np.random.default_rng(seed)
    for _ in range(MAX_ATTEMPTS - 1):
        with suppress(ValueError):
            return _draw_scene(rng, side)
    return _draw_scene(rng, side)


def _draw_scene(rng: np.random.Generator, side: int) -> Scene:
    conditions = random_conditions(rng, (side, side))
    of_grains = conditions.reflections()
    band_centre = _measure_band_centre(rng, conditions, of_grains[0])
    azimuth_error = np.arctan2(*of_grains[0].g[:2])
    camera = _random_camera(rng, conditions, band_centre, azimuth_error)
    grains, beams = _tabulate_grains(rng, conditions, of_grains, camera, side)
    rim_darkening = 0.0
    if conditions.foil.rim is None:  # there are no plasmons in vacuum
        rim_darkening = rng.uniform(0, 1) * (rng.random() < DARK_RIM_FRACTION)

    incidence = camera.masks @ camera.directions
    stated_incidence = incidence @ _rotation(-azimuth_error)
    shifts, defocus, spherical = _measure_shifts(rng, conditions, incidence)
    from_band = stated_incidence[:, 1] - band_centre
    views = _tabulate_views(rng, conditions, incidence, shifts, from_band, camera.area > 0)
    dirt = _random_dirt(rng, conditions, grains[0])
    scan = _random_scan(rng)
    spots = _random_spots(rng, conditions)
    source_sigma = log_uniform(rng, 0.25, 0.9) * (rng.random() < BLURRED_FRACTION)

    foil, step, microscope = conditions.foil, conditions.step, conditions.microscope
    cores, loops, faces = labels.apparent_labels(conditions, (side, side))
    drawn_lines = np.zeros((0, 6))
    if conditions.contrast == "drawn":
        drawn_lines = _tabulate_troughs(rng, cores, step)
    tables = {
        "cores": np.concatenate([np.zeros((0, labels.N_CORE_COLUMNS)), *cores]),
        "loops": loops,
        "inclusions": labels.inclusion_labels(foil, step, conditions.cone),
    }
    mrad, band_width = microscope.convergence_angle, 1e3 * of_grains[0].band_width
    scene_labels = {
        "optics": np.array([step, mrad, defocus, spherical, microscope.voltage, band_width]),
        "area": camera.area,
        "incidence": stated_incidence,
        "shifts": shifts,
        "faces": faces,
        "regions": labels.region_labels(foil, (side, side), step),
        **{name: _filled_up(table, TABLE_ROWS[name]) for name, table in tables.items()},
    }
    view, pixel = np.nonzero(camera.masks > MIN_MASK_WEIGHT)
    return Scene(
        grains=grains,
        beams=beams,
        mask_starts=np.searchsorted(view, np.arange(N_VIEWS + 1)).astype(np.int32),
        masks=np.column_stack([camera.pixels[pixel], camera.masks[view, pixel]]),
        point_spread=camera.point_spread,
        rim_darkening=float(rim_darkening),
        views=views,
        dirt=dirt,
        scan=scan,
        spots=spots,
        drawn_lines=drawn_lines,
        source_sigma=float(source_sigma),
        labels=scene_labels,
    )


def _filled_up(table: np.ndarray, n_rows: int) -> np.ndarray:
    if len(table) > n_rows:
        raise TooLargeError(f"{len(table)} labels")
    filled = np.zeros((n_rows, labels.N_CORE_COLUMNS), np.float32)
    filled[:, :2] = NOWHERE
    filled[: len(table)] = table
    return filled


def _rotation(angle: float) -> np.ndarray:
    return np.array([[np.cos(angle), -np.sin(angle)], [np.sin(angle), np.cos(angle)]])


def _measure_band_centre(
    rng: np.random.Generator, conditions: Conditions, reflections: Reflections
) -> float:
    """Return the middle of the band as an imperfect calibration finds it, disc radii."""
    error = rng.normal(0, 0.4 if rng.random() < 0.75 else 1.5)
    pitch = row_pitch(conditions.microscope.convergence_angle)
    centre = reflections.band_centre / conditions.cone + error * pitch
    width = reflections.band_width / conditions.cone
    if width > WIDE_BAND and rng.random() < 0.5:  # its middle is a guess
        centre -= rng.uniform(0, 0.75) * width * np.sign(centre)
    return float(np.clip(centre, -MAX_BAND_CENTRE, MAX_BAND_CENTRE))


def _random_camera(
    rng: np.random.Generator, conditions: Conditions, band_centre: float, azimuth_error: float
) -> Camera:
    """Draw a camera with views about `band_centre`; the error of the scan rotation is in rad."""
    mrad = conditions.microscope.convergence_angle
    radius = rng.uniform(10, 14) if mrad < 22 else max(rng.uniform(13, 18), mrad / 4.5)
    side = 2 * int(radius) + 6
    azimuth = rng.uniform(0, 90)
    disc = Disc(side / 2 + rng.uniform(-1, 0, 2), radius, 0.5)
    present, positions = light_field_masks(
        disc, (side, side), azimuth, band_centre * radius, mrad, min_samples=SAMPLES_ACROSS_DISC
    )
    masks = np.zeros((N_VIEWS, side**2), np.float32)
    masks[positions @ (N_COLUMNS, 1)] = present.reshape(len(present), -1)
    masks[masks.sum(axis=1) < MIN_VIEW_PX] = 0
    n_pixels = masks.sum(axis=1)
    masks /= np.maximum(n_pixels, 1e-9)[:, None]
    to_scan = _rotation(np.radians(azimuth + rng.normal(0, 0.35)) + azimuth_error)
    pixels = np.indices((side, side), float)[::-1].reshape(2, -1).T
    thickness = conditions.foil.specimen.thickness
    point_spread = _random_point_spread(rng, conditions.microscope, radius, thickness)
    return Camera(disc, to_scan, pixels, masks, n_pixels / (np.pi * radius**2), point_spread)


def _random_point_spread(
    rng: np.random.Generator, microscope: Microscope, radius: float, thickness: float
) -> np.ndarray:
    """Return how plasmons in `thickness` nm and a camera with a disc of `radius` px blur a ray."""
    rad_per_px = 1e-3 * microscope.convergence_angle / radius
    frequencies = fft.fftfreq(SPREAD_SIDE_PX)
    distance = SPREAD_SIDE_PX * np.hypot(frequencies, frequencies[:, None])

    # One loss scatters as 1 / (theta**2 + theta_E**2); most stay within their pixel.
    cutoff = many_beams.PLASMON_CUTOFF * microscope.wavelength / rad_per_px
    narrowest = many_beams.PLASMON_KEV / (2 * microscope.voltage) / rad_per_px
    once = (distance < cutoff) / np.maximum(distance, 0.5) ** 2
    once[0, 0] = np.pi * np.log1p(1 / (np.pi * narrowest**2))
    n_losses = thickness / (many_beams.PLASMON_PATH_NM * np.sqrt(microscope.voltage / 200))
    n_losses *= rng.uniform(0.3, 1.5) * (rng.random() < 0.85)
    by_plasmons = n_losses * (1 - fft.fft2(once / once.sum()).real)

    sigma = log_uniform(rng, 0.008, 0.045) * radius
    curvature = 1 - np.cos(2 * np.pi * frequencies)
    by_camera = sigma**2 * (curvature + curvature[:, None])
    return fft.fftshift(fft.ifft2(np.exp(-by_plasmons - by_camera)).real)


def _tabulate_grains(
    rng: np.random.Generator,
    conditions: Conditions,
    of_grains: list[Reflections],
    camera: Camera,
    side: int,
) -> tuple[list[Grain], list[np.ndarray]]:
    """Return the tables of each grain, and where and how brightly its beams meet the camera."""
    foil, cone, disc = conditions.diffracting_foil, conditions.cone, camera.disc
    beyond_rim = (np.hypot(*camera.directions.T) - 1) * disc.radius
    aperture = 0.5 * erfc(beyond_rim / RIM_WIDTH_PX)
    is_lit = aperture > MIN_BRIGHTNESS
    rays = conditions.rays(cone * camera.directions[is_lit])
    sampling = side, conditions.step, conditions.slice_height * rng.uniform(*SLICE_FACTORS)
    min_amplitude = log_uniform(rng, *MIN_AMPLITUDES)
    not_absorbed = rng.uniform(0.3, 1)  # fraction of what leaves the disc; the rest feeds the halo

    foils = [foil] if foil.second_grain is None else [foil, foil.beyond_boundary()]
    grains, beams = [], []
    for each, reflections in zip(foils, of_grains, strict=True):
        grain = tabulate_grain(each, reflections, rays, sampling, min_amplitude)
        positions = grain.leaving / cone * disc.radius @ camera.to_scan.T + disc.centre
        brightness = aperture[is_lit][grain.ray_of_beam]
        is_in_disc = np.hypot(*grain.leaving.T) < DISC_WITH_RIM * cone
        in_total = brightness * np.where(is_in_disc, 1, not_absorbed) / aperture[is_lit].sum()
        grains.append(grain)
        beams.append(np.column_stack([positions, brightness, in_total]))
    return grains, beams


def _measure_shifts(
    rng: np.random.Generator, conditions: Conditions, incidence: np.ndarray
) -> tuple[np.ndarray, float, float]:
    """Return the shifts by which an imperfect calibration refocuses the views, px.

    The defocus and the spherical aberration that it states follow, in px at the rim.
    """
    cone, step = conditions.cone, conditions.step
    defocus = conditions.defocus * cone / step
    spherical = conditions.spherical * cone**3 / step
    twist = rng.normal(0, np.hypot(0.05, 0.02 * (defocus + SPHERICAL_AS_DEFOCUS * spherical)))
    twist *= rng.choice([1, 2.5], p=[0.85, 0.15])
    twist += conditions.astigmatism[1] * cone / step  # the measured rotation takes it up
    measured = spherical + rng.normal(0, 0.25 + 0.07 * abs(spherical))
    if abs(measured) < MIN_SPHERICAL_PX * rng.uniform(0.5, 2.5):  # it is not significant
        measured = 0.0
    defocus -= SPHERICAL_AS_DEFOCUS * (measured - spherical)
    shifts = incidence * (defocus + measured * (incidence**2).sum(axis=1, keepdims=True))
    shifts += twist * incidence[:, ::-1] * (-1, 1)
    if rng.random() < DRIFTING_FRACTION:  # the scan is sheared, and with it all parallax
        slow_axis = _rotation(rng.uniform(0, 2 * np.pi))[0]
        shifts += np.outer(shifts @ slow_axis, rng.normal(0, DRIFT_PER_ROW_PX, 2))
    return shifts, defocus, measured


def _tabulate_views(
    rng: np.random.Generator,
    conditions: Conditions,
    incidence: np.ndarray,
    shifts: np.ndarray,
    from_band: np.ndarray,
    is_present: np.ndarray,
) -> np.ndarray:
    """Return a `View` of kernels.cu for each incidence."""
    # Some of what is absorbed comes back as a diffuse halo.
    thermal_sigma = many_beams.THERMAL_SIGMA * conditions.microscope.wavelength / conditions.cone
    variance = thermal_sigma**2 + 0.25
    halo = np.exp(-(incidence**2).sum(axis=1) / (2 * variance))
    halo *= rng.uniform(0, 1.1) * min(0.5 / variance, 0.7)
    # Particles that diffract show differently in each row, and drawn lines fade off the band.
    by_row = 1 + rng.uniform(0, 0.4) * rng.uniform(-1, 1, N_ROWS).repeat(N_COLUMNS)
    fade = np.exp(-0.5 * (from_band / rng.uniform(0.15, 0.5)) ** 2)
    rays = conditions.rays(incidence * conditions.cone)
    return np.column_stack(
        [rays.slopes, rays.origins, shifts, incidence, halo, by_row, fade, from_band, is_present]
    )


def _random_dirt(rng: np.random.Generator, conditions: Conditions, grain: Grain) -> np.ndarray:
    foil, step = conditions.foil, conditions.step
    if not foil.dirt:
        return np.ones_like(grain.faces)
    shape = grain.faces.shape[1:]
    sigmas = np.exp(rng.uniform(*np.log(many_beams.GRAIN_SIGMAS_NM), (2, 2))) / step
    layers = np.array([many_beams._draw_layer(rng, list(shape), pair) for pair in sigmas])
    if foil.rim is not None:
        y, x = step * (np.indices(shape) - grain.grid["margin"][0])
        layers *= foil.rim.distance(x, y) > 0
    return np.exp(-foil.dirt * layers / np.sqrt(2))


def _random_scan(rng: np.random.Generator) -> np.ndarray:
    """Return the jitter and the gain of each row of an uneven scan, and then their direction."""
    jitter = rng.normal(0, rng.uniform(0, 0.2), (N_SCAN_ROWS, 2))
    gain = 1 + rng.normal(0, log_uniform(rng, 0.0005, 0.01), N_SCAN_ROWS)
    angle = rng.uniform(0, np.pi)
    return np.append(np.column_stack([jitter, gain]), [np.cos(angle), np.sin(angle)])


def _random_spots(rng: np.random.Generator, conditions: Conditions) -> np.ndarray:
    """Return the table of the specimen's own spots, and in some scenes of further particles."""
    foil, step = conditions.foil, conditions.step
    specimen = foil.specimen
    n_particles = rng.integers(1, 28) * (rng.random() < PARTICLE_FRACTION)
    spots = list(specimen.spots)
    for _ in range(n_particles):
        radii = step * log_uniform(rng, 1.5, 9) * rng.uniform(0.7, 1, 2)
        centre = rng.uniform(0, specimen.size)
        azimuth = rng.uniform(0, 180)
        absorption = rng.uniform(0.1, 0.7)
        spots.append(SurfaceSpot(centre, radii, azimuth, absorption, bool(rng.random() < 0.5)))
    rows = []
    for number, spot in enumerate(spots):
        face = foil.faces_at(*spot.centre)[int(spot.on_exit)]
        depth = (face - specimen.thickness / 2) * conditions.cone / step
        to_axes = _rotation(np.radians(spot.azimuth)).T * step / np.reshape(spot.radii, (2, 1))
        position = np.divide(spot.centre, step)
        is_particle = number >= len(specimen.spots)
        rows.append([*position, depth, *to_axes.ravel(), spot.absorption, is_particle])
    return np.array(rows)


def _tabulate_troughs(rng: np.random.Generator, cores: list[np.ndarray], step: float) -> np.ndarray:
    """Return the points of lines that are drawn as plain troughs."""
    width = np.clip(rng.uniform(2, 5) / step, 0.8, 3.0)
    strength = log_uniform(rng, 0.1, 0.55)
    tables = [np.zeros((0, 6))]
    for line in cores:
        table = np.zeros((len(line[::2]), 6))
        table[:, :3] = line[::2, :3]
        table[:, 3] = rng.normal(0, 0.5)  # sideways shift, per disc radius off the band
        table[:, 4] = width
        table[-1, 5] = strength * rng.uniform(0.6, 1.0)  # it also marks the end of the line
        tables.append(table)
    return np.concatenate(tables)
