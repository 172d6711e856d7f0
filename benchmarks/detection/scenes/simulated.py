"""Scenes with dynamical contrast, from the simulator of whole specimens."""

from __future__ import annotations

from pathlib import Path

import numpy as np
from scipy import ndimage
from skimage.morphology import skeletonize

from benchmarks.detection.scenes.bases import Base, measure_distance, measure_ridges
from benchmarks.detection.scenes.foil import IGNORE, PARTICLE, SIDE_PX, TRACE
from benchmarks.detection.scenes.measured import TEACHER
from benchmarks.specimens.ground import list_other_lines
from benchmarks.specimens.labels import measure_distances
from benchmarks.specimens.simulated_examples import (
    SimulatedImage,
    find_particles,
    find_planes,
    simulate_images,
)
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.lines.detection.detector import load_detector

FIRST_SEED = 7_100_000
SUBJECTS = {
    ("film",): 0.22,
    ("curtains", "damage"): 0.12,
    ("faults",): 0.13,
    ("loops",): 0.09,
    ("precipitates", "particles"): 0.1,
    ("grain",): 0.12,
    ("tangles",): 0.1,
    (): 0.12,
}
MIN_G_DOT_B = 0.6  # of a line that is in contrast
MIN_LENGTH_PX = 35.0  # of a loop that is more than a dot
MAX_OFFSET_PX = 3.5  # of the image of a line from its core
UNSURE_PX = 3.5  # around a core without a clear image
MIN_PROBABILITY = 0.3
MIN_CLEAR_CONTRAST = 2.5  # over the texture around a line
ZOOMS = (0.8, 1.3)


def simulate_specimen(number: int, folder: Path) -> None:
    """Save the images of one specimen with their truth, unless they exist."""
    path = folder / f"{number:04d}.npy"
    if not path.exists():
        images = simulate_images(FIRST_SEED + number, SIDE_PX, SUBJECTS)
        np.save(path, np.array([_stack_truth(each) for each in images], np.float32))


def _stack_truth(simulated: SimulatedImage) -> list[np.ndarray]:
    """Return the image, distances from three sets of cores, and the planes and particles."""
    image, foil, contents, pixel_size = simulated
    specimen = foil.specimen
    cores, in_contrast, small_loops = [], [], []
    for line, kind in zip(specimen.dislocations, specimen.kinds, strict=True):
        points = evenly(line.points[:, :2] / pixel_size, 0.7)
        if kind == "loop" and 0.7 * len(points) < MIN_LENGTH_PX:
            small_loops.append(points)
            continue
        cores.append(points)
        if abs(specimen.beam.g @ line.burgers) > MIN_G_DOT_B:
            in_contrast.append(points)
    cores += [evenly(line[:, :2] / pixel_size, 0.7) for line in list_other_lines(contents, foil)]
    distances = [
        measure_distances(np.vstack([np.zeros((0, 2)), *lines]), image.shape)
        for lines in (cores, in_contrast, small_loops)
    ]
    is_plane = find_planes(foil, contents, image.shape, pixel_size)
    return [image, *distances, is_plane, find_particles(foil, image.shape, pixel_size)]


def load_simulated(folder: Path) -> list[Base]:
    """Return the saved images with their labels."""
    return [_label(*each) for path in sorted(folder.glob("*.npy")) for each in np.load(path)]


def _label(
    image: np.ndarray,
    to_core: np.ndarray,
    to_visible_core: np.ndarray,
    to_small_loop: np.ndarray,
    is_plane: np.ndarray,
    is_particle: np.ndarray,
) -> Base:
    """Label the image of each core where the plain U-Net traces one, and else a clear core."""
    is_traced = skeletonize(load_detector(TEACHER).predict(image)[0] > MIN_PROBABILITY)
    is_line = is_traced & (to_core <= MAX_OFFSET_PX)
    ridges = measure_ridges(image)
    texture = np.median(np.abs(ridges[image < np.percentile(image, 70)])) * 1.5
    is_clear = ndimage.maximum_filter(ridges, 5) > MIN_CLEAR_CONTRAST * texture
    is_line |= (to_visible_core == 0) & is_clear & (measure_distance(is_line) > MAX_OFFSET_PX)
    to_line = measure_distance(is_line)

    is_unsure = measure_distance((to_core == 0) & (to_line > MAX_OFFSET_PX)) <= UNSURE_PX
    is_unsure |= measure_distance(is_traced & ~is_line & (to_core < 2 * UNSURE_PX)) < 2.5
    is_unsure |= to_small_loop < UNSURE_PX
    label = IGNORE * (is_unsure & (to_line > 1.5)) + PARTICLE * (is_particle > 0)
    label += TRACE * (is_plane > 0)
    return Base(image.copy(), to_line, label.astype(np.uint8), ZOOMS)
