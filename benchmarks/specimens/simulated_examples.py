"""Training images of specimens with random features, in all modes and at several scales."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import ndimage

from benchmarks.fields.ground import FORMATS, METALS, Mounting, Plan, record_images
from benchmarks.specimens.contents import Contents, bend_further
from benchmarks.specimens.ground import NITRIDE, list_other_lines
from benchmarks.specimens.labels import (
    MIN_DETECTION,
    Example,
    describe_loop,
    detect,
    label_origins,
    measure_distances,
)
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.image.inputs.modes import has_dark_lines
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detection.features import Origin
from hyperspy_stereo.lines.series.poses import inverse_pose, moved_points
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil

SIDE_PX = 224
N_IMAGES = 3  # of each specimen
MODES = {"BF-TEM": 0.4, "BF-STEM": 0.3, "WB-TEM": 0.15, "ADF-STEM": 0.07, "DF-TEM": 0.08}
PIXELS_NM = 1.6, 3.3
THINNINGS = 0.55, 1.0
# Each specimen has one of these subjects, and each further feature with its probability.
SUBJECTS = {
    ("curtains", "damage"): 0.16,
    ("faults",): 0.17,
    ("loops",): 0.25,
    ("precipitates", "particles"): 0.16,
    ("film",): 0.09,
    ("grain",): 0.09,
    ("tangles",): 0.03,
    (): 0.05,
}
FURTHER = {"bent": 0.2, "damage": 0.1, "curtains": 0.06, "particles": 0.08, "edge": 0.15}
SAMPLE_SPACING_NM = 3.0
MIN_FAULT_TURNS = 0.1  # by which g·R of a visible fault differs from a whole number
PARTICLE_RADII = 1.8  # over which the contrast of a strained sphere extends
MIN_LOOP_CONTRAST = 0.4  # of a usual line
MIN_CURTAIN_COSINE = 0.96  # between a ridge and the curtains


class SimulatedImage(NamedTuple):
    """An `image` with dark lines, of a tilted `foil` with its `contents`; `pixel_size` is in nm."""

    image: np.ndarray
    foil: RemountedFoil
    contents: Contents
    pixel_size: float


def simulate_examples(seed: int) -> list[Example]:
    """Return the labelled images of one specimen under different reflections."""
    return [_label(*each) for each in simulate_images(seed, SIDE_PX, SUBJECTS)]


def simulate_images(
    seed: int, side: int, subjects: dict[tuple[str, ...], float]
) -> list[SimulatedImage]:
    """Return the images of one specimen, whose subject is drawn with some probabilities."""
    rng = np.random.default_rng(seed)
    plan, features = _draw_plan(rng, side, subjects)
    mounting = Mounting.draw(rng, plan)
    if "bent" in features:
        mounting = bend_further(rng, mounting)
    contents = Contents.draw(rng, plan, mounting.level, features)
    settings = [mounting.settings[index] for index in rng.permutation([0, 4, 2, 7])[:N_IMAGES]]
    simulated = [contents.simulate(rng, plan, mounting, setting) for setting in settings]
    bare_images, foils = map(list, zip(*simulated, strict=True))
    undistorted = [np.eye(3)] * N_IMAGES
    recorded = record_images(rng, plan, bare_images, foils, mounting.microscope, undistorted)
    polarity = 1 if has_dark_lines(plan.mode) else -1
    return [
        SimulatedImage(polarity * image, foil, contents, plan.pixel_size)
        for image, foil in zip(recorded, foils, strict=True)
    ]


def _draw_plan(
    rng: np.random.Generator, side: int, subjects: dict[tuple[str, ...], float]
) -> tuple[Plan, set[str]]:
    features = set(list(subjects)[rng.choice(len(subjects), p=list(subjects.values()))])
    features |= {name for name, probability in FURTHER.items() if rng.random() < probability}
    mode = str(rng.choice(list(FORMATS), p=[MODES[mode] for mode in FORMATS]))
    metals = [each for each in METALS if "faults" not in features or crystal(each[0]).face_centred]
    material, route, thickness = metals[rng.integers(len(metals))]
    if "film" in features:
        features -= {"edge"}
        material, route, thickness = NITRIDE
        mode = "WB-TEM" if rng.random() < 0.7 else mode
    if material in ("austenitic steel", "Cu") and rng.random() < 0.5:
        features.add("ribbons")
    thickness = tuple(rng.uniform(*THINNINGS) * np.array(thickness))
    pixel_size = log_uniform(rng, *PIXELS_NM)
    return Plan(mode, pixel_size, side, material, route, thickness, rng.random() < 0.4), features


def _sample_planes(foil: PreparedFoil) -> list[tuple[np.ndarray, np.ndarray | None]]:
    """Return points (n, 3) on each wide fault with its displacement, and those of a boundary."""
    planes = []
    for fault in foil.specimen.faults:
        if not np.allclose(fault.edge_a[0], fault.edge_b[0]):
            n_across = int(np.linalg.norm(fault.edge_a - fault.edge_b, axis=1).max() / 3) + 2
            rows = np.linspace(fault.edge_a, fault.edge_b, n_across)
            points = np.vstack([evenly(row, SAMPLE_SPACING_NM) for row in rows])
            planes.append((points[foil.is_in_grain(points)], fault.displacement))
    if foil.boundary is not None:
        axes = np.linalg.svd(foil.boundary.normal[None])[2][1:]
        steps = np.arange(-1, 1, SAMPLE_SPACING_NM / foil.specimen.size[0]) * foil.specimen.size[0]
        points = foil.boundary.point + np.stack(np.meshgrid(steps, steps), -1).reshape(-1, 2) @ axes
        planes.append((points[foil.contains(points)], None))
    return planes


def find_planes(
    foil: RemountedFoil, contents: Contents, shape: tuple[int, int], pixel_size: float
) -> np.ndarray:
    """Return the pixels on the image of a boundary, or of a fault that is in contrast."""
    from_first = inverse_pose(foil.to_first)
    g_in_first = foil.to_first[:, :3] @ foil.specimen.beam.g
    visible = [
        moved_points(from_first, points)
        for points, jump in _sample_planes(contents.foil)
        if jump is None or abs((g_in_first @ jump + 0.5) % 1 - 0.5) > MIN_FAULT_TURNS
    ]
    points = np.vstack([np.zeros((0, 3)), *visible])
    return measure_distances(points[:, :2] / pixel_size, shape) < 1.5


def _label(
    image: np.ndarray, foil: RemountedFoil, contents: Contents, pixel_size: float
) -> Example:
    details = ndimage.gaussian_filter(image, 8) - ndimage.gaussian_filter(image, 0.8)
    contrast = np.quantile(details, 0.99)
    image = ((image - np.median(image)) / contrast).astype(np.float32)
    is_detected = detect(image) > MIN_DETECTION
    specimen = foil.specimen

    def distances_from(parts: list[np.ndarray]) -> np.ndarray:
        points = np.vstack([np.zeros((0, 3)), *parts])
        return measure_distances(points[:, :2] / pixel_size, image.shape)

    is_plane = find_planes(foil, contents, image.shape, pixel_size)
    lines = [line.points for line in specimen.dislocations] + list_other_lines(contents, foil)
    origins = label_origins(
        distances_from(lines) - foil.split_width / pixel_size / 2,
        [
            (Origin.FRINGE, is_detected),
            (Origin.CURTAIN, is_detected & _find_curtains(image, foil, contents)),
            (Origin.PARTICLE, find_particles(foil, image.shape, pixel_size)),
            (Origin.PLANE, ndimage.binary_dilation(is_plane, iterations=2)),
        ],
    )

    loops = []
    for line, kind in zip(specimen.dislocations, specimen.kinds, strict=True):
        outline = line.points[:, :2] / pixel_size
        if kind == "loop" and np.linalg.norm(line.points[0] - line.points[-1]) < 2:
            strongest = np.quantile(np.abs(nearest_values(details, outline)), 0.9)
            is_shown = abs(specimen.beam.g @ line.burgers) > 0.4
            loops.append(describe_loop(outline, is_shown, strongest > MIN_LOOP_CONTRAST * contrast))
    return Example(
        image, origins, is_plane.astype(np.uint8), is_detected, np.reshape(loops, (-1, 7))
    )


def _find_curtains(image: np.ndarray, foil: RemountedFoil, contents: Contents) -> np.ndarray:
    """Return where the ridges of an image run along its curtains."""
    if contents.curtains is None:
        return np.zeros(image.shape, bool)
    angle = contents.curtains.angle
    x, y, _ = np.array([np.cos(angle), np.sin(angle), 0]) @ foil.to_first[:, :3]
    down, right = np.gradient(ndimage.gaussian_filter(image, 1.0))
    doubled_normals = ndimage.gaussian_filter((right + 1j * down) ** 2, 3.0)
    turn = np.angle(-doubled_normals / (x + 1j * y) ** 2) / 2
    return np.cos(turn) > MIN_CURTAIN_COSINE


def find_particles(foil: RemountedFoil, shape: tuple[int, int], pixel_size: float) -> np.ndarray:
    """Return the pixels on the image of a particle, or of its strain field."""
    is_covered = np.zeros(shape, bool)
    for sphere in foil.inclusions:
        x, y = sphere.centre[:2] / pixel_size
        radius = (PARTICLE_RADII if sphere.misfit else 1) * sphere.radius / pixel_size + 1.5
        rows, columns = (
            np.arange(max(int(middle - radius), 0), min(int(middle + radius) + 1, side))
            for middle, side in zip((y, x), shape, strict=True)
        )
        is_covered[np.ix_(rows, columns)] |= np.hypot(rows[:, None] - y, columns - x) < radius
    return is_covered
