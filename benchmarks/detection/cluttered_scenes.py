"""Painted micrographs in which dislocations lie among artefacts that the detector takes for lines.

Lines and artefacts share one contrast, so that strength does not tell them apart.
"""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

import numpy as np
from scipy import ndimage
from scipy.special import expit

from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.recipe import lines2d, look_alikes, surroundings
from hyperspy_stereo.training.recipe.canvas import Canvas
from hyperspy_stereo.training.recipe.line_appearance import random_appearance, random_style
from hyperspy_stereo.training.recipe.scene import IGNORE, LINE
from hyperspy_stereo.training.recipe.strained import strained_scene

SIDE_PX = 224
# The seed chooses the kind of dislocations, in turn.
KINDS = ("mixed", "threading", "mixed", "strained", "mixed", "faint array")
MAX_LINES = 16
MIN_VISIBLE_CONTRAST = 0.25  # relative to that of the scene; fainter lines have no verdict


class ClutteredScene(NamedTuple):
    """An image (H, W), the mask of its dislocations, and the mask of those too faint to judge."""

    image: np.ndarray
    is_line: np.ndarray
    is_unsure: np.ndarray


def paint_cluttered_scene(seed: int) -> ClutteredScene:
    """Return the scene of a seed."""
    kind = KINDS[seed % len(KINDS)]
    if kind == "strained":
        scene = strained_scene(seed, SIDE_PX)
        return _with_masks(scene.clean[0], scene.label[0])

    rng = np.random.default_rng(seed)
    canvas = Canvas(SIDE_PX, rng, half_range=0.0)
    contrast = rng.uniform(0.2, 0.6)
    _paint_foil(canvas, contrast)
    frequencies, painters = zip(*ARTEFACTS, strict=True)
    for number in rng.choice(len(painters), 2, p=np.divide(frequencies, sum(frequencies))):
        painters[number](canvas, contrast)
    _paint_dislocations(canvas, kind, contrast)
    return _finish_scene(canvas, contrast)


def paint_specimen_scene(seed: int) -> ClutteredScene:
    """Return the scene of a seed, which imitates a film, a wedge or an aged alloy, in turn."""
    rng = np.random.default_rng(seed)
    canvas = Canvas(SIDE_PX, rng, half_range=0.0)
    contrast = rng.uniform(0.2, 0.6)
    _paint_foil(canvas, contrast)
    painters = (_paint_film, _paint_wedge, _paint_film, _paint_aged_alloy)
    painters[seed % len(painters)](canvas, contrast)
    return _finish_scene(canvas, contrast)


def _finish_scene(canvas: Canvas, contrast: float) -> ClutteredScene:
    """Add dirt and noise to the first view of a canvas."""
    rng = canvas.rng
    surroundings.paint_distractors(canvas)
    grain = ndimage.gaussian_filter(rng.standard_normal(canvas.x.shape), rng.uniform(0.3, 1.3))
    grain *= contrast * log_uniform(rng, 0.03, 0.25) / grain.std()
    return _with_masks(canvas.image[0] / np.median(canvas.image[0]) + grain, canvas.label[0])


def _with_masks(image: np.ndarray, label: np.ndarray) -> ClutteredScene:
    return ClutteredScene(image.astype(np.float32), (label & LINE) > 0, (label & IGNORE) > 0)


def _paint_foil(canvas: Canvas, contrast: float) -> None:
    """Paint a background whose texture is weaker than lines of a contrast."""
    surroundings.paint_background(canvas)
    logarithm = np.log(canvas.image[0])
    texture_std = np.std(logarithm - ndimage.gaussian_filter(logarithm, 4))
    max_texture_std = canvas.rng.uniform(0.1, 0.35) * contrast
    if texture_std > max_texture_std:
        canvas.image **= np.float32(max_texture_std / texture_std)


def _paint_dislocations(canvas: Canvas, kind: str, contrast: float) -> None:
    rng = canvas.rng
    angle = rng.uniform(0, np.pi)
    fwhm = rng.uniform(2.5, 7)
    if kind == "threading":
        curves = _draw_threading_lines(_choose_growth_angle(rng), rng)
    elif kind == "faint array":
        draw_group = (lines2d.array, lines2d.pile_up, lines2d.bundle)[rng.integers(3)]
        curves = [lines2d.resampled(curve) for curve in draw_group(SIDE_PX, angle, rng)]
        contrast *= rng.uniform(0.4, 0.8)
        fwhm = rng.uniform(2.5, 4.5)
    else:
        angles = rng.uniform(0, np.pi, rng.integers(1, 4))
        curves = [curve for each in angles for curve in lines2d.line_group(SIDE_PX, each, rng)]
    _paint_curves(canvas, curves, contrast, fwhm)


def _paint_curves(canvas: Canvas, curves: list[np.ndarray], contrast: float, fwhm: float) -> None:
    rng = canvas.rng
    style = replace(random_style(rng, dark_field=False), contrast=contrast, fwhm=fwhm)
    for number, curve in enumerate(curves[:MAX_LINES]):
        appearance = random_appearance(curve, style, rng)
        canvas.line(curve, appearance, number, MIN_VISIBLE_CONTRAST * contrast)


def _choose_growth_angle(rng: np.random.Generator) -> float:
    """Return the growth direction (rad) of a film, which figures often show upright."""
    return np.pi / 2 if rng.random() < 0.5 else rng.uniform(0, np.pi)


def _draw_threading_lines(growth_angle: float, rng: np.random.Generator) -> list[np.ndarray]:
    """Return long lines that follow the growth direction of a film."""
    curves = []
    for _ in range(rng.integers(3, 13)):
        n_points = int(SIDE_PX * rng.uniform(0.4, 1.8))
        wander = ndimage.gaussian_filter1d(rng.standard_normal(n_points), rng.uniform(10, 30))
        angles = growth_angle + rng.normal(0, 0.04) + rng.uniform(0, 0.7) * wander
        path = np.cumsum(np.column_stack([np.cos(angles), np.sin(angles)]), axis=0)
        path += rng.uniform(0, SIDE_PX, 2) - path[n_points // 2]
        curves.append(np.column_stack([path, np.linspace(-1, 1, n_points)]))
    return curves


def _random_field(canvas: Canvas, min_knots: int, max_knots: int) -> np.ndarray:
    n_knots = int(canvas.rng.integers(min_knots, max_knots + 1))
    return surroundings.smooth_field(canvas.side, n_knots, canvas.rng)


def _distance_from_curve(canvas: Canvas, angle: float, max_bend_px: float) -> np.ndarray:
    """Return the signed distance (H, W), px, from a bent and rough trace through the image."""
    rng = canvas.rng
    distance = canvas.distance(angle, rng.uniform(-0.35, 0.35) * canvas.side, 0)[0]
    bend = rng.random() * _random_field(canvas, 1, 3)
    roughness = 0.1 * rng.random() * _random_field(canvas, 6, 12)
    return distance + max_bend_px * (bend + roughness)


def _paint_lath_boundaries(canvas: Canvas, contrast: float) -> None:
    """Paint dark, uneven boundaries between grains that differ in brightness and texture."""
    rng = canvas.rng
    angle = rng.uniform(0, np.pi)
    max_bend_px = rng.choice([0, 3, 20])
    for _ in range(rng.choice([1, 1, 2, 3])):
        distance = _distance_from_curve(canvas, angle + rng.normal(0, 0.1), max_bend_px)
        sigma = log_uniform(rng, 1.2, 4) * np.exp(
            rng.uniform(0, 0.3) * _random_field(canvas, 4, 12)
        )
        mottle = np.exp(rng.uniform(0, 0.7) * _random_field(canvas, 25, 90))
        wall = rng.uniform(0.7, 2.5) * mottle * np.exp(-0.5 * (distance / sigma) ** 2)
        neighbour = rng.normal(0, 0.9) + rng.uniform(0, 0.3) * _random_field(canvas, 10, 70)
        canvas.multiply(np.exp(contrast * (neighbour * expit(2 * distance / sigma) - wall)))


def _paint_thickness_fringes(canvas: Canvas, contrast: float) -> None:
    """Paint the fringes of a wedge, everywhere or in a band as on an inclined boundary."""
    rng = canvas.rng
    distance = _distance_from_curve(canvas, rng.uniform(0, np.pi), max_bend_px=20)
    period = log_uniform(rng, 6, 24)
    fringes = np.cos(np.pi * distance / period) ** 2
    fringes **= rng.uniform(1, 2.5)
    half_width = period * log_uniform(rng, 1.5, 20)
    envelope = expit((half_width - np.abs(distance)) / 3)
    patches = 0.4 * _random_field(canvas, 2, 4) + rng.uniform(0, 0.4) * _random_field(
        canvas, 40, 70
    )
    canvas.multiply(
        np.exp(-contrast * rng.uniform(0.3, 1.2) * fringes * envelope * np.exp(patches))
    )


def _paint_particles(canvas: Canvas, contrast: float) -> None:
    """Paint dark precipitates of irregular outline, which gather in some parts of the foil."""
    rng = canvas.rng
    field = _random_field(canvas, 12, 45) + rng.uniform(0.3, 0.9) * _random_field(canvas, 3, 6)
    coverage = log_uniform(rng, 0.03, 0.15)
    is_particle = field > np.quantile(field, 1 - coverage)
    thickness = ndimage.gaussian_filter(is_particle.astype(float), rng.uniform(0.7, 1.5))
    canvas.multiply(np.exp(-contrast * rng.uniform(1.2, 2.8) * thickness))


def _paint_twins(canvas: Canvas, contrast: float) -> None:
    painter = surroundings.twins if canvas.rng.random() < 0.6 else surroundings.lamellae
    painter(canvas, canvas.rng.uniform(0, np.pi))


def _paint_any_boundary(canvas: Canvas, contrast: float) -> None:
    surroundings.paint_boundaries(canvas, 1)


def _paint_film(canvas: Canvas, contrast: float) -> None:
    """Paint the cross-section of a film: threading lines that end at a spotty interface."""
    rng = canvas.rng
    growth_angle = _choose_growth_angle(rng)
    foil = canvas.image.copy()
    curves = [*_draw_threading_lines(growth_angle, rng), *_draw_threading_lines(growth_angle, rng)]
    _paint_curves(canvas, curves, contrast, fwhm=rng.uniform(2.2, 5.5))
    beads = np.exp(rng.uniform(0, 0.5) * _random_field(canvas, 20, 70))
    height = canvas.distance(growth_angle, rng.uniform(-0.45, -0.1) * canvas.side, 0)[0]
    height *= rng.choice([-1, 1], p=[0.15, 0.85])
    canvas.image = (foil * (canvas.image / foil) ** (beads * expit(height))).astype(np.float32)
    canvas.label[:, height < 0] = 0

    height += rng.uniform(0, 1.5) * _random_field(canvas, 15, 50)
    sigma = log_uniform(rng, 1.2, 5)
    spots = np.exp(rng.uniform(0.1, 0.9) * _random_field(canvas, 25, 80))
    interface = rng.uniform(0.6, 2) * spots * np.exp(-0.5 * (height / sigma) ** 2)
    substrate = rng.normal(0.2, 0.6) * expit(-height)
    canvas.multiply(np.exp(contrast * (substrate - interface)))


def _paint_wedge(canvas: Canvas, contrast: float) -> None:
    """Paint dislocations across thickness fringes that wander and change their spacing."""
    rng = canvas.rng
    distance = canvas.distance(rng.uniform(0, np.pi), 0, 0)[0]
    distance += rng.uniform(3, 25) * _random_field(canvas, 2, 4)
    distance += rng.uniform(0, 2.5) * _random_field(canvas, 8, 20)
    fringes = np.cos(np.pi * distance / log_uniform(rng, 5, 22)) ** 2
    fringes **= rng.uniform(0.7, 2)
    strength = np.exp(rng.uniform(0.2, 0.8) * _random_field(canvas, 1, 3))
    speckle = np.exp(rng.uniform(0, 0.4) * _random_field(canvas, 50, 100))
    canvas.multiply(np.exp(-contrast * rng.uniform(0.3, 1.3) * strength * speckle * fringes))
    _paint_dislocations(canvas, rng.choice(["mixed", "threading"]), min(1.4 * contrast, 0.8))


def _paint_aged_alloy(canvas: Canvas, contrast: float) -> None:
    """Paint dislocations beside a cluster of dark plates on two habit planes, and voids."""
    rng = canvas.rng
    habit_angles = rng.uniform(0, np.pi) + np.array([0, rng.uniform(1, 2)])
    cluster_centre = rng.uniform(0.2, 0.8, 2) * canvas.side
    thickness = np.zeros(canvas.x.shape)
    raggedness = rng.uniform(0.3, 1.5) * _random_field(canvas, 25, 60)
    for _ in range(rng.integers(8, 45)):
        x, y = rng.normal(cluster_centre, 0.17 * canvas.side)
        offset = (canvas.x - x + 1j * (canvas.y - y)) * np.exp(1j * rng.choice(habit_angles))
        half_width = log_uniform(rng, 1.5, 7)
        half_length = half_width * rng.uniform(1, 4)
        inside = np.minimum(half_length - np.abs(offset.real), half_width - np.abs(offset.imag))
        thickness += rng.uniform(0.8, 2.5) * expit(1.5 * (inside + raggedness))
    canvas.multiply(np.exp(-contrast * np.minimum(thickness, 3)))
    if rng.random() < 0.4:
        look_alikes.paint_voids(canvas, contrast)
    _paint_dislocations(canvas, "mixed", contrast)


# How often each kind of artefact is painted.
ARTEFACTS = (
    (5, _paint_lath_boundaries),
    (3, _paint_thickness_fringes),
    (3, look_alikes.paint_trace_family),
    (2, _paint_particles),
    (2, _paint_twins),
    (1.5, look_alikes.paint_voids),
    (1, _paint_any_boundary),
    (1, look_alikes.paint_fault_ribbons),
    (0.5, look_alikes.paint_curtains),
)
