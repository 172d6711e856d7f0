"""What resembles dislocations and is none: slip traces, fringes, moiré, voids and curtains.

Each painter takes the `contrast` of the scene's lines, so that strength does not tell them apart.
"""

from __future__ import annotations

import numpy as np
from scipy import ndimage as ndi
from scipy.special import expit

from benchmarks.training.recipe.canvas import Canvas
from benchmarks.training.recipe.surroundings import smooth_field, windows
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.recipe.scene import BOUNDARY, DISTRACTOR

DARKEST_FACTOR = 0.1  # nothing here makes the foil black


def paint_trace(canvas: Canvas, angle: float, position: float, contrast: float) -> None:
    """Paint one slip trace, whose normal is at `angle` (rad), `position` px from the centre."""
    rng, side = canvas.rng, canvas.side
    sigma = log_uniform(rng, 1.0, 4.0)
    roughness = rng.uniform(0, 0.9) * smooth_field(side, int(rng.integers(10, 30)), rng)
    curvature = rng.uniform(0, 1.5) * smooth_field(side, 1, rng)
    across = (canvas.distance(angle, position, 0) + roughness + curvature) / sigma
    # from dark over black-white to bright
    phase = rng.uniform(0, 2 * np.pi)
    profile = np.cos(phase) * np.exp(-0.5 * across**2)
    profile += np.sin(phase) * across * np.exp(0.5 - 0.5 * across**2)
    on_trace = np.abs(across) < 1.6
    if rng.random() < 0.5:  # a second step beside the first
        second = across - rng.uniform(2, 4) - rng.uniform(0, 0.8) * smooth_field(side, 4, rng)
        profile += rng.uniform(-1, 0.6) * np.exp(-0.5 * second**2)
        on_trace |= np.abs(second) < 1.6
    beads = rng.uniform(0.05, 0.4) * smooth_field(side, int(rng.integers(8, 40)), rng)
    canvas.multiply(np.maximum(np.exp(contrast * np.exp(beads) * profile), DARKEST_FACTOR))
    canvas.mark(on_trace, BOUNDARY)


def paint_trace_family(canvas: Canvas, contrast: float) -> None:
    """Paint the parallel traces of one slip system, unevenly spaced."""
    rng = canvas.rng
    angle = rng.uniform(0, np.pi)
    spread = rng.uniform(0.1, 0.5) * canvas.side
    for position in rng.uniform(-spread, spread, rng.integers(2, 9)):
        strength = contrast * log_uniform(rng, 0.5, 2.0)
        paint_trace(canvas, angle + rng.normal(0, 0.008), position, strength)


def paint_fault_ribbons(canvas: Canvas, contrast: float) -> None:
    """Paint inclined stacking faults in a wedge: their fringes fan out, bend a little and fade."""
    rng, side = canvas.rng, canvas.side
    angle = rng.uniform(0, np.pi)
    period = log_uniform(rng, 4, 18)
    for position in rng.uniform(-0.4, 0.4, rng.integers(1, 4)) * side:
        n_fringes = rng.uniform(2.5, 10)
        along = canvas.distance(angle + np.pi / 2, rng.uniform(-0.2, 0.2) * side, 0)
        half_width = 0.5 * n_fringes * period * np.exp(rng.uniform(-0.8, 0.8) * along / side)
        bend = rng.uniform(0, 3.0) * smooth_field(side, 2, rng)
        bend += rng.uniform(0, 0.7) * smooth_field(side, 12, rng)
        across = canvas.distance(angle + rng.normal(0, 0.05), position, 0) + bend
        half_length = log_uniform(rng, 0.15, 1.0) * side
        past_end = np.abs(along + rng.uniform(-1, 1) * across) - half_length
        inside = expit(half_width - np.abs(across)) * expit(-past_end / log_uniform(rng, 1, 10))
        depth = np.clip(across / half_width, -1, 1)
        wave = (0.5 + 0.5 * np.cos(np.pi * n_fringes * depth)) ** rng.uniform(0.7, 1.8)
        absorption = 1 - rng.uniform(0, 0.7) * (1 - depth**2)
        patches = np.exp(rng.uniform(0.05, 0.4) * smooth_field(side, 6, rng))
        darkening = contrast * log_uniform(rng, 0.6, 2.5) * patches
        darkening = darkening * (wave * absorption + rng.uniform(-0.4, 0.8))
        canvas.multiply(np.maximum(np.exp(-darkening * inside), DARKEST_FACTOR))
        canvas.mark(inside > 0.5, BOUNDARY)


def paint_moire(canvas: Canvas, contrast: float) -> None:
    """Paint patches of even fringes, where two lattices overlap."""
    rng, side = canvas.rng, canvas.side
    for _ in range(rng.integers(1, 3)):
        period = log_uniform(rng, 3.5, 16)
        across = canvas.distance(rng.uniform(0, np.pi), 0, 0)
        across = across + rng.uniform(0, 3) * smooth_field(side, 2, rng)
        outline = smooth_field(side, int(rng.integers(2, 6)), rng) - rng.uniform(0.2, 1.0)
        inside = np.broadcast_to(expit(outline * log_uniform(rng, 5, 40)), across.shape)
        wave = 0.5 * np.cos(2 * np.pi * across / period) + rng.uniform(-0.2, 1.2)
        canvas.multiply(np.exp(-contrast * log_uniform(rng, 0.7, 2.0) * wave * inside))
        canvas.mark(inside > 0.5, BOUNDARY)


def paint_voids(canvas: Canvas, contrast: float) -> None:
    """Paint round or faceted cavities out of focus: bright inside, with a dark Fresnel fringe."""
    rng = canvas.rng
    median_radius = log_uniform(rng, 4, 30)
    rim_sigma = log_uniform(rng, 0.8, 2.5)
    rim = contrast * log_uniform(rng, 0.7, 2.0)
    interior = rim * log_uniform(rng, 0.3, 1.5)  # unlike that of a loop, which is as the foil
    n_facets = rng.choice([4, 6, 8])
    faceting = rng.uniform(0, 1.2) / n_facets**2
    for _ in range(rng.integers(2, 4 + int(160 / median_radius))):
        radius = median_radius * np.exp(rng.normal(0, 0.3))
        centre = rng.uniform(0, canvas.side, 2)
        for view, window, dx, dy in windows(canvas, centre, 0, 1.2 * radius + 6 * rim_sigma):
            outline = radius * (1 + faceting * np.cos(n_facets * np.arctan2(dy, dx)))
            outside = (np.hypot(dx, dy) - outline) / rim_sigma
            factor = 1 + interior * expit(-2 * outside - 1) - rim * np.exp(-0.5 * outside**2)
            factor += 0.3 * rim * np.exp(-0.5 * (outside + 2.2) ** 2)
            canvas.image[view][window] *= np.maximum(factor, DARKEST_FACTOR)
            canvas.label[view][window][outside < 2] |= DISTRACTOR


def paint_curtains(canvas: Canvas, contrast: float) -> None:
    """Paint the streaks that ion milling leaves, of many widths and all in one direction."""
    rng, side = canvas.rng, canvas.side
    across = canvas.distance(rng.uniform(0, np.pi), 0, 0)
    positions = np.arange(-side, side)
    for sigma in (log_uniform(rng, 1, 3), log_uniform(rng, 3, 12)):
        profile = ndi.gaussian_filter1d(rng.standard_normal(positions.size), sigma)
        streaks = np.interp(across, positions, profile / profile.std())
        patches = np.exp(0.4 * smooth_field(side, 2, rng))
        canvas.multiply(np.exp(contrast * rng.uniform(0.15, 0.5) * patches * streaks))
