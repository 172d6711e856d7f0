"""Batches: scenes as random segmented detectors record them, and what is to be found in them."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
import torch

from benchmarks.training.light_field.labels import DEPTH, DIAMETER, LINE, SIGN, TANGENT, WEIGHT
from benchmarks.training.segments.detectors import Detector, random_detector
from benchmarks.training.segments.scenes import SCENE_SHAPE, Scene, refocus_views
from benchmarks.training.segments.store import SceneStore
from benchmarks.training.segments.textures import textured, with_hole
from hyperspy_stereo.engines.light_field.cores import FAULT, OTHER_GRAIN
from hyperspy_stereo.engines.light_field.features import Optics
from hyperspy_stereo.engines.light_field.field import blurred
from hyperspy_stereo.engines.light_field.segments.apertures import aperture_centroids
from hyperspy_stereo.engines.light_field.segments.field import SegmentField
from hyperspy_stereo.engines.light_field.volume import field_input
from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.scan.refocusing.lens import SPHERICAL_AS_DEFOCUS
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

MARGIN = 4  # px on each side of a scene that only feed the shifted views
CROP_SHAPE = SCENE_SHAPE[0] - 2 * MARGIN, SCENE_SHAPE[1] - 2 * MARGIN
CORE_SIGMA_PX, CENTRE_SIGMA_PX = 1.0, 1.25  # of the tubes about lines, and of the spots
# Electrons in the disc behind the foil.
USUAL_DOSES, ALL_DOSES = (8e3, 6e4), (8e2, 2e5)
N_SAMPLES = 512  # pixels on the cores of a crop at which depth and direction are taught
SAMPLES_PER_LOOP, N_LOOP_SAMPLES = 3, 192  # the same for small loops
SAMPLE_SIGMA_PX = 0.6  # by which they scatter about the core
CROSSING_DEPTH = 0.12  # of the foil; lines that are nearer in depth count as one at a pixel
INVERTED_FRACTION = 0.07  # of the crops, whose scan rotation is wrong by 180 degrees
AMORPHOUS_FRACTION, HOLE_FRACTION = 0.04, 0.02  # of the crops; these holes have steep sides
LEVELLED_FRACTION = 0.03  # of the crops have no band in their mean pattern, and yet are no vacuum
TABLES = "cores", "loops", "inclusions"  # of a scene
ZOOMS, MAX_OVERHANG_PX = (0.88, 1.25), 3.0  # the second of a crop, beyond its scene
CONTRAST_FACTORS = 0.8, 1.3
BRIGHTNESS_SCATTER, CONTRAST_SCATTER = 0.02, 0.06  # of each row, relative
UNKNOWN_FRACTION = 0.1  # of the crops lack the voltage, and as many the band's width
# The width is measured to about the first fraction; in one scan of ten other edges are taken.
BAND_WIDTH_ERRORS = 0.08, 0.45
SETTINGS_NOISE = 0.12  # or the network would know each specimen by its exact settings
# Crops in which segments show nothing teach nothing: textures and far planes are rare.
DISTURBED_FRACTION, FAR_PLANE_FRACTION = 0.4, 0.05
FREE_OFFSET = 0.8  # fraction of an error that all depths of a crop share, which is not counted
ROW_GAIN_SCATTER = 0.05  # relative; otherwise the network knows each specimen
ROTATION_ERROR_DEG = 1.0  # between scan and detector
OFFSET_FRACTION, OFFSET_SCATTERS = 0.35, (0.02, 0.5)  # the second relative to a segment's signal
BAND_ERRORS = 0.04, 0.15  # disc radii; standard deviations of most fits, and of one in five
NOISE_BLURS_PX = 0.3, 0.44  # by which the rotation of the images smooths their noise
SCALE_SCATTER = 0.15  # of the contrast in a tile, relative to that of a whole field


@dataclass(frozen=True)
class Crops:
    """The batch of each step, from the specimens of some `seeds`.

    It is drawn from the `first` of them, and from `per_step` more with every step.
    """

    store: SceneStore
    batch: int
    seeds: range
    first: int
    per_step: float
    seed: int = 0

    def __call__(self, step: int) -> dict[str, torch.Tensor]:
        rng = np.random.default_rng([self.seed, step])
        n_specimens = min(self.first + int(self.per_step * step), len(self.seeds))
        # Later specimens are drawn more often, as the earlier ones have had more steps.
        numbers = (n_specimens * rng.random(self.batch) ** 0.45).astype(int)
        scenes = (self.store.load(self.seeds[number]) for number in numbers)
        return stacked([random_crop(rng, scene) for scene in scenes])


def stacked(crops: list[dict[str, torch.Tensor]]) -> dict[str, torch.Tensor]:
    """Return crops of one shape as a batch."""
    return {name: torch.stack([crop[name] for crop in crops]) for name in crops[0]}


def random_crop(rng: np.random.Generator, scene: Scene) -> dict[str, torch.Tensor]:
    """Return `features` and `settings` of a scene on a random detector, and what is to be found.

    For each pixel that is the `presence` of a core, its `weight`, and that of a second, `crossing`
    line; and the `centres` of loops and inclusions, with their `centre_weights`. `samples` and
    `loops` are rows of `Scene.cores` and `Scene.loops`. `faces`, `regions` and `inverted` are those
    of a `Reading`; the first two count where `has_faces` and `has_regions`.
    """
    detector = random_detector(rng, scene)
    row_gains = rng.lognormal(0, ROW_GAIN_SCATTER, len(scene.views))
    images, apertures = detector.sum_images(scene, row_gains)
    signals = images.mean(axis=(1, 2), keepdims=True)
    scene = _refocus_scene(rng, scene, images / signals, apertures, detector)
    scene, edges = _magnify_scene(rng, scene)

    # Textures take the views of a row to have one incidence along y, so each gets its own row.
    scene = replace(scene, views=scene.views.swapaxes(0, 1))
    is_amorphous = rng.random() < AMORPHOUS_FRACTION
    if is_amorphous or rng.random() < DISTURBED_FRACTION:
        scene = _disturb_scene(rng, scene, is_amorphous)
    recorded = _record(rng, scene.views[:, 0], signals, detector)

    edges, inside = _add_scan_edges(rng, edges)
    field = SegmentField.from_images(recorded, inside, apertures, float(scene.convergence_angle))
    _clear_beyond(field.contrast.numpy(), edges, scene.shifts)
    band_error = rng.normal(0, rng.choice(BAND_ERRORS, p=[0.8, 0.2]))
    band_centre = float(scene.band_centre + band_error * (0.4 if detector.is_virtual else 1))
    scale = rng.lognormal(0, SCALE_SCATTER)
    noise = scale * field.model.noise
    model = replace(field.model, noise=noise, band_centre=band_centre, defocus=float(scene.defocus))
    field = replace(field, contrast=scale * field.contrast, model=model)
    crop = _label_crop(rng, field, scene, is_amorphous)
    return crop | {"free_offset": torch.tensor(FREE_OFFSET)}


def _refocus_scene(
    rng: np.random.Generator,
    scene: Scene,
    images: np.ndarray,
    apertures: np.ndarray,
    detector: Detector,
) -> Scene:
    """Return a scene with one row of views: the images, refocused by their stated centroids."""
    rotation = np.angle(detector.rotation) + np.deg2rad(rng.normal(0, ROTATION_ERROR_DEG))
    centroids = aperture_centroids(apertures) @ (1, 1j) * np.exp(1j * rotation)
    incidence = np.column_stack([centroids.real, centroids.imag]).astype(np.float32)
    defocus = scene.defocus + SPHERICAL_AS_DEFOCUS * scene.spherical
    shifts = (defocus * incidence).astype(np.float32)
    views = refocus_views(rng, images, shifts)[None]
    return replace(
        scene,
        views=views,
        incidence=incidence[:, None],
        shifts=shifts,
        defocus=defocus,
        spherical=0.0,
    )


def _record(
    rng: np.random.Generator, images: np.ndarray, signals: np.ndarray, detector: Detector
) -> torch.Tensor:
    """Add noise and offsets to images of mean 1, which have these fractions of the electrons."""
    dose = log_uniform(rng, *(USUAL_DOSES if rng.random() < 0.85 else ALL_DOSES))
    white = torch.from_numpy(rng.standard_normal((len(images), *SCENE_SHAPE), np.float32))
    sigma = rng.uniform(*NOISE_BLURS_PX)
    noise = blurred(white, sigma) / blurred(torch.ones(5, 5), sigma)[2, 2]
    recorded = images + noise.numpy() * np.sqrt(images.clip(min=0.01) / (dose * signals))
    if not detector.is_virtual and rng.random() < OFFSET_FRACTION:
        recorded += rng.normal(0, log_uniform(rng, *OFFSET_SCATTERS), signals.shape)
    return torch.from_numpy(recorded).float()


def _label_crop(
    rng: np.random.Generator, field: SegmentField, scene: Scene, is_amorphous: bool
) -> dict[str, torch.Tensor]:
    """Return the crop of an exposed field, in a random mirror and on a random plane."""
    flip_x, flip_y = (rng.random(2) < 0.5).tolist()
    field, scene = field.mirrored(flip_x, flip_y), _with_mirrored_labels(scene, flip_x, flip_y)

    optics = _stated_optics(rng, scene)
    is_inverted = rng.random() < INVERTED_FRACTION
    if is_inverted:
        field, optics = field.inverted(), optics.inverted()
    is_near = rng.random() < 1 - FAR_PLANE_FRACTION
    plane = rng.normal(0, 0.45) if is_near else rng.uniform(-2.5, 2.5)
    features, settings = field_input(field, plane, optics, MARGIN)
    settings += torch.from_numpy(rng.normal(0, SETTINGS_NOISE, len(settings))).float()

    visible = field.inside[MARGIN:-MARGIN, MARGIN:-MARGIN].numpy() > 0.5
    targets = _targets(rng, scene, plane, visible, is_inverted)
    if is_amorphous:  # texture alone is neither the grain that was meant nor another one
        targets["has_regions"][OTHER_GRAIN] = 0
    tensors = {name: torch.tensor(array, dtype=torch.float32) for name, array in targets.items()}
    return {"features": features, "settings": settings, **tensors}


def _add_scan_edges(rng: np.random.Generator, edges: np.ndarray) -> tuple[np.ndarray, torch.Tensor]:
    """Return the edges of a scene with those of a rotated scan, and the pixels inside all."""
    edges, inside = np.vstack([edges, _rotated_edges(rng)]), torch.ones(SCENE_SHAPE)
    _clear_beyond(inside.numpy()[None], edges, np.zeros((1, 2), np.float32))
    return edges, inside


def _stated_optics(rng: np.random.Generator, scene: Scene) -> Optics:
    """Return what a user and the calibration would tell the network, with their gaps and errors."""
    step = scene.step if rng.random() < 0.93 else None
    voltage = scene.voltage if rng.random() > UNKNOWN_FRACTION else None
    band_width = scene.band_width * rng.lognormal(0, rng.choice(BAND_WIDTH_ERRORS, p=[0.9, 0.1]))
    measured = band_width if rng.random() > UNKNOWN_FRACTION else None
    return Optics(step, scene.convergence_angle, scene.defocus, scene.spherical, voltage, measured)


def _with_mirrored_labels(scene: Scene, flip_x: bool, flip_y: bool) -> Scene:
    """Return a scene whose labels are those of its mirror image; the views are left alone."""
    tables = {name: getattr(scene, name).copy() for name in TABLES}
    for table in tables.values():
        opposite = np.subtract(SCENE_SHAPE[::-1], 1) - table[:, :2]
        table[:, :2] = np.where([flip_x, flip_y], opposite, table[:, :2])
        table[:, TANGENT] *= np.where([flip_x, flip_y, False], -1, 1)
    # A mirror reverses the circuit about a line, and that along y also the direction of g.
    tables["cores"][:, SIGN] *= -1 if flip_x else 1
    axes = (-1,) * flip_x + (-2,) * flip_y
    faces, regions = np.flip(scene.faces, axes), np.flip(scene.regions, axes)
    return replace(scene, faces=faces, regions=regions, **tables)


def _targets(
    rng: np.random.Generator, scene: Scene, plane: float, visible: np.ndarray, is_inverted: bool
) -> dict[str, np.ndarray]:
    """Return what is to be found within the margin of a scene, with depths from `plane`."""
    cores, loops, inclusions = (getattr(scene, name).copy() for name in TABLES)
    for table in (cores, loops, inclusions):
        table[:, : DEPTH + 1] -= (MARGIN, MARGIN, plane)
    separation = CROSSING_DEPTH * float(np.diff(scene.faces, axis=0).mean())
    presence, weight, crossing = _drawn(cores, CORE_SIGMA_PX, separation)
    spots = np.array([_drawn(table, CENTRE_SIGMA_PX, np.inf) for table in (loops, inclusions)])
    if is_inverted:  # no depth is right
        cores, loops = cores[:0], loops[:0]

    in_cells = np.s_[:, MARGIN + 2 : -MARGIN : 4, MARGIN + 2 : -MARGIN : 4]
    cropped = scene.regions[:, MARGIN:-MARGIN, MARGIN:-MARGIN]
    regions = cropped.reshape(len(cropped), CROP_SHAPE[0] // 4, 4, -1, 4).mean(axis=(2, 4))
    vacuum, other_grain, _ = regions.clip(0, 1)
    return {
        "presence": presence * visible,  # outside the scan the network must find nothing
        "weight": weight,
        "crossing": crossing,
        "samples": _samples(rng, cores, visible, N_SAMPLES),
        "centres": spots[:, 0] * visible,
        "centre_weights": spots[:, 1],
        "loops": _samples(rng, loops.repeat(SAMPLES_PER_LOOP, axis=0), visible, N_LOOP_SAMPLES),
        "faces": scene.faces[in_cells] - plane,
        "has_faces": (1 - vacuum - other_grain).clip(0) * (not is_inverted),
        "regions": regions.clip(0, 1),
        "has_regions": np.ones_like(regions) * visible[2::4, 2::4],
        "inverted": np.array(is_inverted),
    }


def _drawn(table: np.ndarray, sigma: float, min_separation: float) -> np.ndarray:
    """Return the presence (H, W) of some points, its weight, and the presence of a second line."""
    presence, strength, crossing = np.zeros((3, *CROP_SHAPE), np.float32)
    _draw_cores(table, sigma, min_separation, presence, strength, crossing)
    # Next to a faint line, the network is not held to much.
    faintness = (1 - strength / np.maximum(presence, 1e-6)) * np.minimum(4 * presence, 1)
    return np.array([presence, 1 - faintness, crossing])


def _magnify_scene(rng: np.random.Generator, scene: Scene) -> tuple[Scene, np.ndarray]:
    """Return a scene as a scan of another step and place shows it, and where that scan ends.

    The edges (4, 3) are normals and distances from the middle, px. Each row of views also gets
    another brightness and contrast: otherwise the network knows each specimen, and where it lies.
    """
    zoom, size = log_uniform(rng, *ZOOMS), np.array(SCENE_SHAPE[::-1])
    slack = max(zoom - 1, 0) * size / 2 + MARGIN + MAX_OVERHANG_PX
    offset, middle = rng.uniform(-slack, slack), (size - 1) / 2
    right, down = (
        _resampling((np.arange(n) - centre - shift) / zoom + centre)
        for n, centre, shift in zip(size, middle, offset, strict=True)
    )
    level = scene.views.mean(axis=(2, 3), keepdims=True)
    brightness = rng.lognormal(0, BRIGHTNESS_SCATTER, (len(level), 1, 1, 1)).astype(np.float32)
    contrast = rng.lognormal(0, CONTRAST_SCATTER, (len(level), 1, 1, 1)).astype(np.float32)
    contrast *= log_uniform(rng, *CONTRAST_FACTORS)
    views = down @ (scene.views.reshape(-1, size[0]) @ right.T).reshape(scene.views.shape)
    views *= brightness * contrast
    views += brightness * (1 - contrast) * level

    tables = {name: getattr(scene, name).copy() for name in TABLES}
    for table in tables.values():
        table[:, :2] = zoom * (table[:, :2] - middle) + middle + offset
        table[:, DEPTH] *= zoom
    tables["loops"][:, DIAMETER] *= zoom
    scaled = {name: zoom * getattr(scene, name) for name in ("shifts", "defocus", "spherical")}
    maps = {"faces": zoom * down @ scene.faces @ right.T, "regions": down @ scene.regions @ right.T}
    normals = np.array([[1.0, 0], [-1, 0], [0, 1], [0, -1]])
    edges = np.column_stack([normals, np.abs(normals) @ (zoom * size / 2) + normals @ offset])
    return replace(scene, views=views, step=scene.step / zoom, **tables, **scaled, **maps), edges


def _resampling(positions: np.ndarray) -> np.ndarray:
    """Return the matrix that interpolates as many pixels as there are `positions` at them."""
    distance = positions.clip(0, len(positions) - 1)[:, None] - np.arange(len(positions))
    weights = np.sinc(distance) * np.sinc(distance / 3) * (np.abs(distance) < 3)
    return (weights / weights.sum(axis=1, keepdims=True)).astype(np.float32)


def _amorphous(scene: Scene) -> Scene:
    """Return a scene without its crystal."""
    tables = {name: getattr(scene, name)[:0] for name in TABLES}
    return replace(scene, views=np.ones_like(scene.views), regions=0 * scene.regions, **tables)


def _disturb_scene(rng: np.random.Generator, scene: Scene, is_amorphous: bool) -> Scene:
    """Return a scene with what else a specimen may show."""
    if is_amorphous:
        scene = _amorphous(scene)
    views, incidence = torch.from_numpy(scene.views), torch.from_numpy(scene.incidence)
    if scene.regions[:FAULT].max() < 0.1 and rng.random() < LEVELLED_FRACTION:
        views = views / views.mean(dim=(2, 3), keepdim=True)
    n_layers = 1 + rng.integers(2) if is_amorphous or rng.random() < 0.2 else 0
    for face in rng.permutation(scene.faces.mean(axis=(1, 2)))[:n_layers]:
        depth = face * (rng.uniform(0, 1.2) if rng.random() < 0.4 else 1)
        contrast = log_uniform(rng, 0.02, 0.5) if is_amorphous else log_uniform(rng, 0.015, 0.25)
        views = textured(rng, views, incidence, float(depth), contrast)
    if rng.random() < HOLE_FRACTION:
        views, vacuum = with_hole(rng, views, incidence)
        scene = _with_labels_of_hole(scene, vacuum)
    if rng.random() < 0.1:  # hits of X-rays that were too weak to be noticed
        hits = tuple(rng.integers(size, size=30) for size in views.shape)
        views[hits] *= rng.uniform(1.2, 2.0)
    return replace(scene, views=views.numpy())


def _with_labels_of_hole(scene: Scene, vacuum: np.ndarray) -> Scene:
    tables = {}
    for name in TABLES:
        table = getattr(scene, name)
        x, y = np.rint(table[:, :2]).astype(int).clip(0, np.subtract(SCENE_SHAPE[::-1], 1)).T
        tables[name] = table[~vacuum[y, x]]
    regions = np.where(vacuum, np.reshape([1, 0, 0], (-1, 1, 1)), scene.regions)
    return replace(scene, regions=regions, **tables)


def _samples(
    rng: np.random.Generator, cores: np.ndarray, visible: np.ndarray, count: int
) -> np.ndarray:
    """Return `count` pixels of the visible cores; together they weigh as much as all cores."""
    cores = cores.copy()
    cores[:, :2] = np.rint(cores[:, :2] + rng.normal(0, SAMPLE_SIGMA_PX, (len(cores), 2)))
    cores = cores[((cores[:, :2] >= 0) & (cores[:, :2] < CROP_SHAPE[::-1])).all(axis=1)]
    x, y = cores[:, :2].astype(int).T
    cores = cores[visible[y, x]]
    chosen = rng.permutation(cores)[:count]
    chosen[:, WEIGHT] *= len(cores) / max(len(chosen), 1)
    return np.pad(chosen, ((0, count - len(chosen)), (0, 0))).astype(np.float32)


def _rotated_edges(rng: np.random.Generator) -> np.ndarray:
    """Return the normal and the distance from the middle (n, 3) of some edges of a rotated scan."""
    first = rng.uniform(0, 2 * np.pi)
    angles = first + np.pi / 2 * np.arange(rng.choice([0, 1, 2, 4], p=[0.55, 0.2, 0.15, 0.1]))
    return np.column_stack([np.cos(angles), np.sin(angles), rng.uniform(24, 46, len(angles))])


@compiled(fastmath=True)
def _clear_beyond(images, edges, shifts):
    """Set images (n, H, W) to 0 beyond the edges of the scan, which each has moved by its shift."""
    _, height, width = images.shape
    for n in range(len(images)):
        centre_x, centre_y = (width - 1) / 2 + shifts[n, 0], (height - 1) / 2 + shifts[n, 1]
        for y in range(height):
            first, last = 0.0, float(width)
            for edge in range(len(edges)):
                normal_x = edges[edge, 0] + 1e-9
                x = centre_x + (edges[edge, 2] - edges[edge, 1] * (y - centre_y)) / normal_x
                first, last = (first, min(last, x)) if normal_x > 0 else (max(first, x), last)
            row = images[n, y]
            for column in range(int(min(np.ceil(first), width))):
                row[column] = 0
            for column in range(int(max(np.ceil(last), 0)), width):
                row[column] = 0


@compiled(fastmath=True)
def _draw_cores(cores, sigma, min_separation, presence, strength, crossing):
    """Draw Gaussian tubes about cores: all, weighted, and those behind or before the nearest."""
    height, width = presence.shape
    nearest = np.zeros(presence.shape, np.int64)
    profile = np.exp(-0.5 * np.arange(0, 40, 1 / 32) / sigma**2)  # by squared distance
    for is_second_pass in (False, True):
        for point in range(len(cores)):
            x0, y0, weight = cores[point, 0], cores[point, 1], cores[point, WEIGHT]
            for y in range(max(int(y0) - 3, 0), min(int(y0) + 4, height)):
                for x in range(max(int(x0) - 3, 0), min(int(x0) + 4, width)):
                    tube = profile[int(32 * ((x - x0) ** 2 + (y - y0) ** 2))]
                    if not is_second_pass:
                        if tube > presence[y, x]:
                            presence[y, x], nearest[y, x] = tube, point
                        strength[y, x] = max(strength[y, x], weight * tube)
                        continue
                    other = nearest[y, x]
                    is_apart = abs(cores[other, DEPTH] - cores[point, DEPTH]) > min_separation
                    if is_apart and cores[other, LINE] != cores[point, LINE]:
                        both = weight * cores[other, WEIGHT] * tube / presence[y, x]
                        crossing[y, x] = max(crossing[y, x], min(both, 1.0))
