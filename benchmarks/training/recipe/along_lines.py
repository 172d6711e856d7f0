"""What lies along lines: particles that cover them, and the traces that they leave behind."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from benchmarks.training.recipe.canvas import Canvas
from benchmarks.training.recipe.surroundings import windows
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.recipe.scene import BOUNDARY, LINE


def cover_with_particles(canvas: Canvas, curves: Sequence[np.ndarray], width: float) -> None:
    """Sprinkle dark precipitates along lines of a width, px; the labels stay those of lines."""
    rng = canvas.rng
    radius, depth = rng.uniform(0.3, 0.8) * width, rng.uniform(0.35, 0.9)
    spacing, sideways = rng.uniform(0.5, 2.5) * radius, rng.uniform(0.1, 0.5) * width
    for curve in curves:
        arc = np.concatenate([[0.0], np.cumsum(np.hypot(*np.diff(curve[:, :2], axis=0).T))])
        positions = np.cumsum(rng.exponential(spacing, int(2 * arc[-1] / spacing) + 2))
        at = np.column_stack([np.interp(positions[positions < arc[-1]], arc, c) for c in curve.T])
        at[:, :2] += rng.normal(0, sideways, (len(at), 2))
        for x, y, z in at:
            size, dark = radius * np.exp(rng.normal(0, 0.3)), depth * rng.uniform(0.5, 1.1)
            for view, window, dx, dy in windows(canvas, np.array([x, y]), z, 2.5 * size):
                disc = np.exp(-0.5 * (np.hypot(dx, dy) / np.float32(0.7 * size)) ** 4)
                canvas.image[view][window] *= np.maximum(1 - dark * disc, 0.04)


def paint_trails(canvas: Canvas, curves: Sequence[np.ndarray]) -> None:
    """Paint slip traces that begin at the ends of lines: where a moving line cut the surface."""
    rng, middle = canvas.rng, 0.5 * (canvas.side - 1)
    angle = rng.uniform(0, 2 * np.pi)
    width, depth = rng.uniform(0.6, 1.6), log_uniform(rng, 0.05, 0.4)
    sign = rng.choice([-1, 1])  # bright or dark
    for curve in curves:
        if rng.random() < 0.3:
            continue
        length, direction = rng.uniform(20, 0.8 * canvas.side), angle + rng.normal(0, 0.03)
        along = np.array([np.cos(direction), np.sin(direction)])
        for x, y, z in curve[[0, -1]][: rng.integers(1, 3)]:
            position = np.array([x, y]) - middle
            offset = float(position @ (-along[1], along[0]))
            sideways = canvas.distance(direction + np.pi / 2, offset, float(z))
            far = canvas.distance(direction, float(position @ along), float(z))
            inside = (far > 0) & (far < length)
            trace = np.exp(-0.5 * (sideways / width) ** 2) * inside * (1 - 0.6 * far / length)
            canvas.multiply(1 - sign * depth * trace)
            near = inside & (np.abs(sideways) < 2) & ((canvas.label & LINE) == 0)
            canvas.mark(near & (depth * trace > 0.5 * canvas.faint), BOUNDARY)
