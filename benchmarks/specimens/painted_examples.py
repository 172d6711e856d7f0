"""Training images that no simulation of diffraction gives: painted ones, and measured ones.

They teach how varied true lines are, so that the U-Net does not doubt all that is new to it.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import numpy as np
from PIL import Image
from scipy import ndimage
from skimage.measure import label, regionprops

from benchmarks.specimens.labels import (
    MIN_DETECTION,
    UNKNOWN,
    Example,
    describe_loop,
    detect,
    label_origins,
    measure_distances,
)
from benchmarks.training.recipe import look_alikes, surroundings
from benchmarks.training.recipe.along_lines import cover_with_particles
from benchmarks.training.recipe.canvas import Canvas
from benchmarks.training.recipe.line_appearance import random_appearance, random_style
from benchmarks.training.recipe.lines2d import line_group, resampled
from benchmarks.training.recipe.real_grounds import Ground, paint_picture, without_lines
from benchmarks.training.recipe.strained import strained_scene
from hyperspy_stereo.lines.detection.features import Origin
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.recipe.scene import BOUNDARY, DISTRACTOR, IGNORE, LINE

SIDE_PX = 224
MAX_LOOP_RADIUS_PX = 50.0
# Pictures whose licence (MIT) allows training, and that no benchmark scores; with the scale at
# which their lines are about five pixels wide. In the first ones, nearly all lines are true.
OF_DISLOCATIONS = {
    "fecral_5401_network": 0.6,
    "fecral_grid1_thick_lines": 0.35,
    "fecral_k713_loops_lines": 0.6,
    "fecral_roi9_100kx": 0.8,
}
OF_TEXTURE = {
    "fecral_grain1_foil_edge": 0.5,
    "ti_insitu_early": 0.3,
    "ti_insitu_570C": 0.3,
    "cosmic_faint_78k": 0.6,
    "cosmic_bendcontours_115k": 0.5,
    "cosmic_subgrain_39k": 0.5,
}
MIN_SURE_DETECTION = 0.5
MIN_HOLE_PX = 12
MIN_HOLE_FILLING = 0.95  # of its ellipse


def read_pictures(folder: Path) -> tuple[list[Example], list[Ground]]:
    """Return measured images with the detector's lines as labels, and backgrounds without lines."""
    examples, grounds = [], []
    for name, scale in (OF_DISLOCATIONS | OF_TEXTURE).items():
        picture = Image.open(folder / f"{name}.png").convert("F")
        image = np.array(picture.resize([round(scale * side) for side in picture.size], Image.BOX))
        probability = detect(image)
        emptied = without_lines(image / np.percentile(image, 99.5), probability > 0.1)
        grounds.append(Ground(emptied, np.zeros(image.shape, bool)))
        if name in OF_DISLOCATIONS:
            is_line = probability > MIN_SURE_DETECTION
            contrast = np.median(ndimage.gaussian_filter(image, 8)[is_line] - image[is_line])
            examples.append(
                Example(
                    image=((image - np.median(image)) / (1.5 * contrast)).astype(np.float32),
                    origin=np.where(is_line, Origin.DISLOCATION, UNKNOWN).astype(np.uint8),
                    plane=np.zeros(image.shape, np.uint8),
                    is_detected=is_line,
                    loops=_find_rings(probability),
                    has_all_loops=False,
                )
            )
    return examples, grounds


def _find_rings(probability: np.ndarray) -> np.ndarray:
    """Return the rows of `Example.loops` for the elliptical holes of a map of lines."""
    rows = []
    for hole in regionprops(label(probability < 0.3, connectivity=1)):
        ellipse_area = np.pi * hole.axis_major_length * hole.axis_minor_length / 4
        is_small = hole.axis_major_length < MAX_LOOP_RADIUS_PX
        if is_small and hole.area > max(MIN_HOLE_PX, MIN_HOLE_FILLING * ellipse_area):
            row = describe_loop(hole.coords[:, ::-1], np.nan, True)
            # A disc has half the variance of its rim, and the lines are about 3 px wide.
            row[2:5] = np.sqrt(2) * np.array(row[2:5]) + (1.5, 1.5, 0)
            rows += [row] * bool(hole.solidity > 0.9)
    return np.reshape(rows, (-1, 7))


def paint_example(seed: int, grounds: list[Ground]) -> Example:
    """Return lines and loops of a random look, on a painted or a measured background."""
    rng = np.random.default_rng(seed)
    canvas = Canvas(SIDE_PX, rng, half_range=0.0)
    if rng.random() < 0.6:
        paint_picture(canvas, grounds)
    else:
        surroundings.paint_background(canvas)
    style = random_style(rng, dark_field=False)
    style = replace(style, contrast=log_uniform(rng, 0.15, 0.7), fwhm=log_uniform(rng, 2.5, 8))
    texture = np.log(canvas.image) - ndimage.gaussian_filter(np.log(canvas.image), (0, 5, 5))
    weakening = rng.uniform(0.1, 0.4) * style.contrast / (texture.std() + 1e-9)
    canvas.image **= np.float32(min(1.0, weakening))

    subject = rng.choice(
        ["loops", "fringes", "curtains", "voids", ""], p=[0.45, 0.15, 0.1, 0.05, 0.25]
    )
    masks = []
    if subject == "fringes":
        masks.append((Origin.FRINGE, _paint_thickness_fringes(canvas, style.contrast)))
    elif subject == "curtains":
        look_alikes.paint_curtains(canvas, style.contrast)
    elif subject == "voids":
        look_alikes.paint_voids(canvas, style.contrast)
    groups = [line_group(SIDE_PX, rng.uniform(0, np.pi), rng) for _ in range(rng.integers(1, 5))]
    curves = [curve for group in groups for curve in group][:30]
    if subject == "loops":
        curves = curves[:6] + _draw_loops(rng)
    for number, curve in enumerate(curves):
        canvas.line(curve, random_appearance(curve, style, rng), number, 0.3 * style.contrast)
    if not subject and rng.random() < 0.4:
        cover_with_particles(canvas, curves, style.fwhm)
    surroundings.paint_distractors(canvas)

    image = ((canvas.image[0] / np.median(canvas.image[0]) - 1) / style.contrast).astype(np.float32)
    is_detected = detect(image + rng.normal(0, 0.05, image.shape)) > MIN_DETECTION
    masks += [(Origin.CURTAIN, is_detected)] * (subject == "curtains")
    masks.append((Origin.PARTICLE, canvas.label[0] & DISTRACTOR > 0))
    distances = measure_distances(np.vstack(curves)[:, :2], image.shape)
    outlines = [
        curve[:, :2] for curve in curves if np.allclose(curve[0, :2], curve[-1, :2], atol=1)
    ]
    loops = [
        describe_loop(outline, np.nan, np.ptp(outline, axis=0).max() < 2 * MAX_LOOP_RADIUS_PX)
        for outline in outlines
    ]
    plane = np.zeros(image.shape, np.uint8)
    return Example(
        image, label_origins(distances, masks), plane, is_detected, np.reshape(loops, (-1, 7))
    )


def paint_strained_example(seed: int) -> Example:
    """Return a scene of the second detector: a pile-up, or painted faults, traces or voids."""
    scene = strained_scene(seed, SIDE_PX)
    image, bits, subject = scene.clean[0], scene.label[0], scene.info["subject"]
    contrast = np.quantile(ndimage.gaussian_filter(image, 8) - image, 0.99)
    image = ((image - np.median(image)) / contrast).astype(np.float32)
    is_detected = detect(image) > MIN_DETECTION
    is_boundary = bits & BOUNDARY > 0
    masks = [
        (Origin.CURTAIN, is_detected & (subject == "curtains")),
        (Origin.PARTICLE, bits & DISTRACTOR > 0),
        (Origin.PLANE if subject == "faults" else Origin.FRINGE, is_boundary),
    ]
    distances = measure_distances(np.argwhere(bits & (LINE | IGNORE))[:, ::-1], image.shape) + 1.5
    plane = np.where(is_boundary, 1 if subject == "faults" else UNKNOWN, 0).astype(np.uint8)
    return Example(image, label_origins(distances, masks), plane, is_detected, np.zeros((0, 7)))


def _draw_loops(rng: np.random.Generator) -> list[np.ndarray]:
    """Draw loops of one population, of which the large ones are ragged."""
    median_radius = log_uniform(rng, 4, 24)
    angles = np.linspace(0, 2 * np.pi, 90)
    loops = []
    for _ in range(rng.integers(2, 4 + int(120 / median_radius))):
        radius = np.clip(median_radius * rng.lognormal(0, 0.4), 3, 0.9 * MAX_LOOP_RADIUS_PX)
        orders = np.arange(3, 9)[:, None]
        waves = np.cos(orders * angles + rng.uniform(0, 2 * np.pi, orders.shape)) / orders
        ripple = 1 + rng.uniform(0, 0.3) * min(radius / 15, 1) * waves.sum(axis=0)
        outline = radius * ripple * (np.cos(angles) + 1j * rng.uniform(0.25, 1) * np.sin(angles))
        outline = outline * np.exp(1j * rng.uniform(0, np.pi)) + rng.uniform(0, SIDE_PX, 2) @ (
            1,
            1j,
        )
        loops.append(resampled(np.column_stack([outline.real, outline.imag, 0.2 * np.cos(angles)])))
    return loops


def _paint_thickness_fringes(canvas: Canvas, contrast: float) -> np.ndarray:
    """Paint the wavy and beaded fringes of a wedge; return their crests."""
    rng, side = canvas.rng, canvas.side
    across = canvas.distance(rng.uniform(0, np.pi), 0, 0)[0]
    across = across * (1 + rng.uniform(-1, 1) * across / side)
    for knots, amplitude in ((2, 25), (6, 4), (25, 1)):
        across = across + rng.uniform(0, amplitude) * surroundings.smooth_field(side, knots, rng)
    wave = 0.5 + 0.5 * np.cos(2 * np.pi * across / log_uniform(rng, 7, 28))
    beads = rng.uniform(0, 0.5) * surroundings.smooth_field(side, int(rng.integers(25, 90)), rng)
    envelope = np.exp(beads + 0.4 * surroundings.smooth_field(side, 2, rng))
    darkening = contrast * log_uniform(rng, 0.3, 1.3) * envelope * wave ** rng.uniform(0.8, 2.5)
    canvas.multiply(np.exp(-darkening))
    return wave > 0.7
