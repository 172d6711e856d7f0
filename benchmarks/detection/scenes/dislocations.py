"""Arrangements of dislocations with the clutter that belongs to them, and their contrast.

A curve has the columns x and y in px, and the depth from -1 to 1.
"""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy import ndimage
from scipy.spatial import Voronoi

from benchmarks.detection.scenes.clutter import paint_boundary, paint_trace
from benchmarks.detection.scenes.foil import HALF_WIDTH_PX, SIDE_PX, Foil, bump, sometimes, step
from benchmarks.training.recipe import lines2d
from benchmarks.training.recipe.canvas import Canvas
from benchmarks.training.recipe.line_appearance import random_appearance, random_style
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.recipe import scene

MAX_LINES = 90
MIN_POINTS = 7
MIN_CONTRAST = 0.15  # of the usual one; a fainter line is not labelled
MIDDLE = complex(SIDE_PX / 2, SIDE_PX / 2)

Curves = list[np.ndarray]


def _to_curve(points: np.ndarray) -> np.ndarray:
    """Return the curve through complex points, which crosses the foil."""
    depth = np.linspace(-1, 1, len(points))
    return lines2d.resampled(np.column_stack([points.real, points.imag, depth]))


def _wander(n_points: int, sigma: float, rng: np.random.Generator) -> np.ndarray:
    """Return smooth random values of about unit spread."""
    return 1.9 * sigma**0.5 * ndimage.gaussian_filter1d(rng.standard_normal(n_points), sigma)


def draw_mixed(rng: np.random.Generator, max_groups: int = 14) -> Curves:
    """Return groups of any kind: arcs, loops, pile-ups, tangles and networks."""
    n_groups = int(log_uniform(rng, 1.2, max_groups))
    angles = rng.uniform(0, 3.2) + rng.choice([0.2, 2]) * rng.normal(size=n_groups)
    return [curve for angle in angles for curve in lines2d.line_group(SIDE_PX, angle, rng)]


def draw_parallel(angle: float, rng: np.random.Generator) -> Curves:
    """Return long lines of one direction, as in a film or a slip band; some are in bundles."""
    curves = []
    waviness = rng.choice([0.0, log_uniform(rng, 0.01, 0.1), rng.uniform(0.05, 0.3)])  # rad
    scatter = rng.choice([0.004, 0.03, 0.15])  # rad
    median_length = log_uniform(rng, 0.3, 2) * SIDE_PX
    start = MIDDLE
    for number in range(int(log_uniform(rng, 2, 45))):
        if number and rng.random() < 0.35:
            start += np.exp(1j * angle) * complex(rng.normal(0, 25), rng.uniform(4.5, 12))
        else:
            start = MIDDLE + np.exp(1j * angle) * complex(*rng.uniform(-0.55, 0.55, 2)) * SIDE_PX
        n_points = int(np.clip(median_length * np.exp(rng.normal(0, 0.6)), 16, 2 * SIDE_PX))
        angles = angle + rng.normal(0, scatter)
        angles += waviness * _wander(n_points, rng.uniform(6, 30), rng)
        if rng.random() < 0.25:  # it bends over
            angles[rng.integers(n_points) :] += rng.normal(0, 0.5)
        path = np.cumsum(np.exp(1j * ndimage.gaussian_filter1d(angles, 5)))
        curves.append(_to_curve(start + path - path[n_points // 2]))
    return curves


def draw_segments(rng: np.random.Generator) -> Curves:
    """Return many short lines, as of steep dislocations and of loops seen edge-on."""
    habits = rng.uniform(0, np.pi, rng.integers(1, 5))
    curves = []
    for _ in range(int(log_uniform(rng, 6, 70))):
        length = log_uniform(rng, 13, 60)
        angles = rng.choice(habits) + rng.normal(0, 0.15) + rng.normal(0, 0.6) * np.linspace(-1, 1)
        path = np.cumsum(np.exp(1j * angles)) * length / len(angles)
        curves.append(_to_curve(complex(*rng.uniform(0, SIDE_PX, 2)) + path))
    return curves


def draw_network(rng: np.random.Generator) -> Curves:
    """Return the bowed arms of a network, whose meshes are hexagons or of any shape."""
    mesh_px = log_uniform(rng, 20, 190)
    numbers = np.arange(-5, 6)
    centres = (numbers + numbers[:, None] * np.exp(1j * np.pi / 3)).ravel()
    centres += log_uniform(rng, 0.04, 0.5) * (rng.normal(size=(len(centres), 2)) @ [1, 1j])
    meshes = Voronoi(np.column_stack([centres.real, centres.imag]))
    nodes = meshes.vertices @ [1, log_uniform(rng, 0.5, 2) * 1j]
    nodes = MIDDLE + mesh_px * np.exp(1j * rng.uniform(0, np.pi)) * nodes
    is_near = np.append(np.abs(nodes - MIDDLE) < min(3.5 * mesh_px, 1.3 * SIDE_PX), False)
    arms = [ends for ends in meshes.ridge_vertices if is_near[ends].all()]
    rng.shuffle(arms)
    arms = arms[: round(len(arms) * rng.choice([1, rng.uniform(0.6, 1)]))]
    bowing = rng.uniform(0.02, 0.16)
    along = np.linspace(0, 1, 30)
    curves = []
    while arms:  # a curve fades at its ends, so it runs through as many nodes as it can
        path = arms.pop()
        while arm := next((ends for ends in arms if path[-1] in ends), None):
            arms.remove(arm)
            path.append(sum(arm) - path[-1])
        bows = bowing * rng.normal(size=(len(path) - 1, 1)) * np.sin(np.pi * along)
        points = nodes[path[:-1], None] + np.diff(nodes[path])[:, None] * (along + 1j * bows)
        curves.append(_to_curve(points[:, 1:].ravel()))
    return curves


def paint_cell_walls(foil: Foil) -> Curves:
    """Return tangles and lone lines, and darken the foil where they crowd."""
    rng = foil.rng
    curves = draw_mixed(rng, 3)[:12]
    for angle in rng.uniform(0, np.pi, rng.integers(1, 5)):
        curves += [lines2d.resampled(each) for each in lines2d.tangle(SIDE_PX, angle, rng)]
    x, y, _ = np.vstack(curves[:MAX_LINES]).T
    edges = np.arange(SIDE_PX + 1)
    crowding = ndimage.gaussian_filter(np.histogram2d(y, x, (edges, edges))[0], rng.uniform(4, 12))
    crowding *= foil.patches(0.5, 8, 30) / (crowding.max() + 1e-9)
    foil.log -= foil.contrast * rng.uniform(0.5, 3) * crowding
    return curves


def paint_slip_band(foil: Foil, spacing: float) -> Curves:
    """Paint the traces of a glide plane, and return the lines between them, `spacing` px apart."""
    rng = foil.rng
    angle = rng.uniform(0, 2 * np.pi)
    half_width = log_uniform(rng, 16, 110)
    offset = rng.uniform(-0.25, 0.25) * SIDE_PX
    across = np.linspace(-1, 1, 60)
    bow = rng.uniform(0.05, 0.9 if spacing > 20 else 0.45) * (1 + rng.normal(0, 0.3) * across)
    bow *= 1 - np.abs(across) ** rng.uniform(2, 3.5)
    slope = rng.uniform(-1, 1) * (2 if spacing > 20 else 1)
    growth = rng.uniform(1, 1.08)
    unevenness = rng.uniform(0.05, 0.25)
    advance = rng.uniform(-0.6, 0) * SIDE_PX
    curves = []
    for _ in range(rng.integers(2, 50)):
        kinks = 0.4 * unevenness * min(spacing, 25) * _wander(len(across), 4, rng)
        if spacing > 20:  # obstacles hold each line in another shape
            kinks += rng.uniform(0, 0.3) * half_width * _wander(len(across), 8, rng)
        along = advance + half_width * (slope * across + bow) + kinks
        points = MIDDLE + np.exp(1j * angle) * (offset + half_width * across + 1j * along)
        curves.append(_to_curve(points))
        advance += spacing * np.hypot(1, slope) * np.exp(rng.normal(0, unevenness))
        spacing *= growth
        if advance > 0.7 * SIDE_PX:
            break
    is_swept = step((advance - foil.distance(angle + np.pi / 2, 0)) / 3)
    is_present = is_swept if rng.random() < 0.4 else 1.0
    for edge in (offset - half_width, offset + half_width):
        if rng.random() < 0.8:
            paint_trace(foil, foil.distance(angle, edge, rng.random()), is_present)
    inside = step(0.5 * (half_width - np.abs(foil.distance(angle, offset))))
    foil.log += foil.contrast * rng.normal(0, 0.4) * inside * is_present
    return curves


def paint_lamellae(foil: Foil) -> Curves:
    """Paint straight parallel boundaries, and return lines that hug them or bow out of them."""
    rng = foil.rng
    angle = rng.choice([np.pi / 2, rng.uniform(0, 2 * np.pi)])
    curves = []
    for offset in rng.uniform(-0.45, 0.45, rng.integers(1, 4)) * SIDE_PX:
        paint_boundary(foil, foil.distance(angle, offset, rng.choice([0, 1.5])))
        curves += lines2d.along_trace(SIDE_PX, (angle, offset), rng)[: rng.integers(1, 9)]
    return curves


def paint_even_lines(foil: Foil) -> np.ndarray:
    """Fill `foil.lines` with long lines of constant contrast, and return their labels."""
    rng = foil.rng
    angle = rng.choice([0, np.pi / 2, rng.uniform(0, np.pi)])
    sigma = log_uniform(rng, 0.8, 3)
    along = foil.distance(angle + np.pi / 2, 0)
    is_line = np.zeros(along.shape, bool)
    for offset in rng.uniform(-0.5, 0.5, int(log_uniform(rng, 1, 12))) * SIDE_PX:
        distance = foil.distance(
            angle + rng.choice([0, 0, 0, np.pi / 2, rng.normal(0, 0.5)]), offset
        )
        distance += sometimes(rng, 0.4, 0, 10) * np.sin(along / rng.uniform(12, 60))
        foil.lines -= foil.contrast * bump(distance, sigma)
        is_line |= np.abs(distance) < HALF_WIDTH_PX
    return np.uint8(scene.LINE) * is_line


def paint_lines(foil: Foil, curves: Curves, fwhm: float) -> np.ndarray:
    """Fill `foil.lines` with curves of about a width in px; return their `recipe.scene` labels."""
    rng = foil.rng
    curves = [curve for curve in curves if len(curve) >= MIN_POINTS][:MAX_LINES]
    contrast = 1 - np.exp(-foil.contrast * log_uniform(rng, 0.9, 2.6))
    style = random_style(rng, dark_field=False)
    style = replace(style, contrast=contrast, fwhm=fwhm, shift=0.4 * style.shift)
    style = replace(style, black_white=0.6 * style.black_white)
    jaggedness = sometimes(rng, 0.45, 0, 0.25 * fwhm)
    zigzag = sometimes(rng, 0.3, 0, 0.6 * fwhm)
    beading = sometimes(rng, 0.35, 0.2, 1)
    period = log_uniform(rng, 4, 20)  # points
    wide_fraction = sometimes(rng, 0.25, 1, 6) / (len(curves) + 1)
    narrow, wide = Canvas(SIDE_PX, rng, 0.0), Canvas(SIDE_PX, rng, 0.0)
    for number, curve in enumerate(curves):
        jitter = np.column_stack([_wander(len(curve), 4, rng) for _ in range(2)])
        curve = np.column_stack([curve[:, :2] + jaggedness * jitter, curve[:, 2]])
        appearance = random_appearance(curve, style, rng)
        if rng.random() < 0.7:  # the label stays in the middle
            phase = 2 * np.pi * np.arange(len(curve)) / (period * log_uniform(rng, 0.7, 1.4))
            appearance.shift[:] += zigzag * np.sin(phase + rng.uniform(0, 0.5) * np.sin(2 * phase))
            appearance.strength[:] *= 1 - 0.8 * beading * np.sin(phase / 2 + rng.uniform(0, 3)) ** 2
        canvas = wide if rng.random() < wide_fraction else narrow
        canvas.line(curve, appearance, number, MIN_CONTRAST * contrast)

    label = narrow.label[0] | wide.label[0]
    lines = np.log(narrow.image[0].clip(0.03))
    if wide_fraction:
        sigma = rng.uniform(1.5, 3.5)
        lines += sigma * ndimage.gaussian_filter(np.log(wide.image[0].clip(0.03)), sigma)
    if rng.random() < 0.1:  # particles decorate the lines
        sigma = rng.uniform(1.3, 2.6)
        is_near = ndimage.maximum_filter(label & scene.LINE > 0, 4)
        is_centre = is_near & (rng.random(label.shape) < rng.uniform(0.005, 0.03))
        particles = ndimage.gaussian_filter(is_centre.astype(np.float32), sigma)
        lines -= (8 * foil.contrast * sigma**2 * particles).clip(0, 2)
    if rng.random() < 0.35:  # the strain field beside the lines
        halo = ndimage.gaussian_filter(lines, rng.uniform(3, 7))
        lines += rng.uniform(-0.5, 1.2) * np.roll(halo, rng.integers(-3, 4, 2), (0, 1))
    if rng.random() < 0.35:  # one side of each line is brighter, as beside a boundary
        sigma = log_uniform(rng, 3, 14)
        down, right = np.gradient(ndimage.gaussian_filter(lines, sigma, truncate=3))
        angle = rng.uniform(0, 2 * np.pi)
        shading = float(np.cos(angle)) * down + float(np.sin(angle)) * right
        lines += rng.uniform(0.2, 0.9) * sigma**2 / fwhm * shading
    foil.lines = lines * foil.patches(rng.choice([0.15, 0.55]), 25, 110)
    return label
