"""Scenes painted from geometry: fast, with the widest variation of appearance, for training."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy import ndimage as ndi

from benchmarks.training.recipe import surroundings
from benchmarks.training.recipe.along_lines import cover_with_particles, paint_trails
from benchmarks.training.recipe.canvas import Canvas
from benchmarks.training.recipe.line_appearance import random_appearance, random_style
from benchmarks.training.recipe.lines2d import along_trace, line_group
from benchmarks.training.recipe.surroundings import Wall
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.recipe.scene import IGNORE, LINE, Scene


def painted_scene(seed: int, side: int = 384) -> Scene:
    """Paint a random pair of views of lines in a foil, with exact labels and disparity.

    Nothing here solves a diffraction problem: lines are curves in space with a profile, and
    everything else is brightness and edges at the depth where it would be. What matters is
    variety: each ingredient may be present or not, with its own strength.

    Parameters
    ----------
    seed : int
        The same seed paints the same scene.
    side : int
        Height and width of the views, px; room for crops of 256 px after rotation.

    Raises
    ------
    ValueError
        If the seed is negative or the side below 64 px.

    Examples
    --------
    >>> painted_scene(5_000_000, side=128).clean.shape
    (2, 128, 128)
    """
    if seed < 0 or side < 64:
        raise ValueError(
            f"painted_scene needs a seed >= 0 and a side of at least 64 px; got seed={seed}, "
            f"side={side}. Paint a bigger scene and call Scene.crop for a small one."
        )
    rng = np.random.default_rng(seed)
    angle, thickness = rng.uniform(2, 12), rng.uniform(60, 400)
    half_range = log_uniform(rng, 2, 28) * side / 384
    canvas = Canvas(side, rng, half_range, float(rng.normal(0, 1.5)))
    dark_field = bool(rng.random() < 0.12)
    surroundings.paint_background(canvas)
    canvas.faint = max(canvas.faint, 0.5 * _roughness(canvas.image))  # below it is buried
    groups = int(rng.choice([0, 1, 2, 3], p=[0.35, 0.35, 0.2, 0.1]))
    walls = surroundings.paint_boundaries(canvas, groups)
    if rng.random() < 0.2:
        surroundings.paint_slip_traces(canvas)
    if dark_field:
        canvas.image *= np.float32(rng.uniform(0.15, 0.5))
    brightest = float(np.percentile(canvas.image[:, ::4, ::4], 99.5))
    if brightest > 0.9:  # next to nothing is brighter than the beam
        canvas.image *= np.float32(rng.uniform(0.6, 0.95) / brightest)
    hole = surroundings.paint_hole(canvas) if rng.random() < 0.06 else None
    curves = _cut(_curves(side, walls, rng), walls, hole, canvas)
    style, covered = random_style(rng, dark_field), not dark_field and rng.random() < 0.15
    if covered:  # thick dark lines under precipitates
        dark = float(rng.uniform(0.4, 0.9))
        style = replace(style, fwhm=float(rng.uniform(4, 9)), contrast=dark, black_white=0.0)
    faintest = max(0.045, 1.1 * _roughness(canvas.image))  # contrast of the faintest visible line
    for number, curve in enumerate(curves):
        canvas.line(curve, random_appearance(curve, style, rng), number, faintest)
    if covered:
        cover_with_particles(canvas, curves, style.fwhm)
    elif rng.random() < 0.15:
        paint_trails(canvas, curves)
    # a line stays a line where another one next to it cannot be seen
    canvas.label[(canvas.label & LINE) > 0] &= np.uint8(255 - IGNORE)
    surroundings.paint_distractors(canvas)
    surroundings.paint_light(canvas)
    clean = np.clip(canvas.image, 0.002, 1.2)
    if rng.random() < 0.4:
        clean = ndi.gaussian_filter(clean, (0, *(2 * [rng.uniform(0.3, 0.9)])))
    label = canvas.label
    lines = (label & LINE) > 0
    darkest = max(0.015, 0.04 * float(np.percentile(clean[:, ::4, ::4], 90)))
    label[lines & (ndi.uniform_filter(clean, (0, 15, 15)) < darkest)] |= IGNORE
    gone = lines & ((label & IGNORE) > 0)  # too dark, or under dirt
    label[gone] &= np.uint8(255 - LINE)
    canvas.disparity[gone] = np.nan
    canvas.line_index[gone] = -1
    info = {
        "seed": int(seed),
        "renderer": "painted",
        "angle": float(angle),
        "pixel_size": float(thickness * np.tan(np.deg2rad(angle) / 2) / half_range),
        "thickness": float(thickness),
        "lines": len(curves),
        "dark_field": dark_field,
        "fwhm": style.fwhm,
        "contrast": float(style.contrast),
        "boundaries": groups,
        "covered": bool(covered),
    }
    return Scene(clean.astype(np.float32), label, canvas.disparity, canvas.line_index, info)


def _roughness(image: np.ndarray) -> float:
    """Robust relative spread of what is finer than about the width of a line."""
    slow = ndi.uniform_filter(image, (0, 9, 9))
    rest = np.abs(image - slow)[:, ::3, ::3] / (slow[:, ::3, ::3] + 1e-6)
    return float(1.5 * np.median(rest))


def _curves(side: int, walls: list[Wall], rng: np.random.Generator) -> list[np.ndarray]:
    """Curves of a scene: none, one or two, or many of a few kinds."""
    draw = rng.random()
    angle = float(rng.choice([rng.uniform(0, np.pi), 0.0], p=[0.93, 0.07]))
    if draw < 0.05:
        return []
    if draw < 0.25:
        return line_group(side, angle, rng)[: rng.integers(1, 3)]
    curves: list[np.ndarray] = []
    spread = rng.choice([0.05, 0.3, 2.0])
    for _ in range(int(log_uniform(rng, 2, 16))):
        curves += line_group(side, angle + rng.normal(0, spread), rng)
    if walls and rng.random() < 0.35:
        angle, position, _ = walls[int(rng.integers(len(walls)))]
        curves = along_trace(side, (angle, position), rng) + curves
    return curves[:70]


def _cut(
    curves: list[np.ndarray], walls: list[Wall], hole: np.ndarray | None, canvas: Canvas
) -> list[np.ndarray]:
    """End lines at some of the walls and at the hole."""
    rng, middle = canvas.rng, 0.5 * (canvas.side - 1)
    stops = [wall for wall in walls if rng.random() < 0.35]
    pieces: list[np.ndarray] = []
    for curve in curves:
        keep = np.ones(len(curve), bool)
        for angle, position, slant in stops:
            x, y, z = curve.T
            gap = np.cos(angle) * (x - middle) + np.sin(angle) * (y - middle) - position - slant * z
            if rng.random() < 0.7:  # else the line crosses
                keep &= gap * np.sign(gap[len(gap) // 2] + 1e-9) > 0
        if hole is not None:
            column, row = np.clip(curve[:, :2].round().astype(int), 0, canvas.side - 1).T
            keep &= ~hole[row, column]
        edges = np.flatnonzero(np.diff(np.concatenate([[0], keep.astype(int), [0]])))
        pieces += [curve[a:b] for a, b in zip(edges[::2], edges[1::2], strict=True) if b - a >= 5]
    return pieces
