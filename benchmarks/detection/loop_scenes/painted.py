"""Loops and black dots, painted on foils with lines and clutter."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import ndimage

from benchmarks.detection.scenes import clutter, dislocations
from benchmarks.detection.scenes.foil import Foil, bump, sometimes, step
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

MAX_RADIUS_PX = 40.0
MIN_CLEAR_CONTRAST = 2.0  # of a labelled defect, over the texture around it
MIN_DEPTH = 0.3
KINDS = ("open", "face-on", "edge-on", "dot")


class Scene(NamedTuple):
    """An image (H, W) with dark defects, whose lines are about 1 deep.

    Attributes
    ----------
    weight : (H, W) ndarray
        From 0 to 1; how sure it is that a pixel without a label has no defect.
    defects : (n, 6) ndarray
        x, y, the two semi-axes, the angle in rad, and 1 for a black dot.
    fwhm : float
        Width of the lines, px.
    """

    image: np.ndarray
    weight: np.ndarray
    defects: np.ndarray
    fwhm: float


def paint_foil(seed: int) -> Scene:
    """Return a foil with lines and clutter, but without loops."""
    rng = np.random.default_rng(seed)
    foil = Foil(rng)
    clutter.paint_background(foil)
    foil.log *= rng.uniform(0.3, 1)
    fwhm = log_uniform(rng, 2.2, 8)
    painters = (
        lambda: dislocations.draw_mixed(rng),
        lambda: dislocations.draw_mixed(rng) + dislocations.draw_mixed(rng),
        lambda: dislocations.draw_mixed(rng, 3),
        lambda: dislocations.draw_network(rng),
        lambda: dislocations.draw_segments(rng) + dislocations.draw_mixed(rng, 4),
        lambda: dislocations.paint_cell_walls(foil),
        lambda: dislocations.paint_slip_band(foil, log_uniform(rng, 8, 60)),
        lambda: dislocations.draw_parallel(rng.uniform(0, np.pi), rng),
    )
    curves = painters[rng.integers(len(painters))]()
    open_curves = [curve for curve in curves if np.hypot(*(curve[0] - curve[-1])[:2]) > 4]
    dislocations.paint_lines(foil, open_curves, fwhm)
    n_kinds = rng.choice(3, p=[0.45, 0.45, 0.1])
    clutter.paint_clutter(foil, n_kinds)
    image = (foil.log + foil.lines * foil.matrix) / foil.contrast
    return Scene(image.astype(np.float32), np.ones_like(image), np.zeros((0, 6)), fwhm)


def add_defects(scene: Scene, rng: np.random.Generator, coverage: float) -> Scene:
    """Return a scene with one more population, which covers about a fraction of it."""
    image, weight = scene.image.copy(), scene.weight.copy()
    texture = ndimage.gaussian_filter(image, 1.2) - ndimage.uniform_filter(image, 13)
    min_depth = max(MIN_CLEAR_CONTRAST * np.median(np.abs(texture)), MIN_DEPTH)
    sigma = scene.fwhm / 2.355
    median_radius = max(scene.fwhm * log_uniform(rng, 1.0, 4.5), 3.5)
    frequencies = rng.dirichlet([2.5, 0.6, 1.0, 2.0])
    contrast = log_uniform(rng, 0.8, 2.2)
    habit = rng.uniform(0, np.pi)
    is_faulted = rng.random() < 0.2
    defects = list(scene.defects)
    for _ in range(1 + min(int(coverage * image.size / (3 * median_radius**2)), image.size // 500)):
        kind = rng.choice(KINDS, p=frequencies)
        major, minor = _draw_axes(kind, median_radius, sigma, rng)
        centre = rng.uniform(0, image.shape[::-1])
        if any(np.hypot(*(centre - each[:2])) < 0.75 * max(major, each[2]) + 3 for each in defects):
            continue
        angle = habit + np.pi / 2 * rng.integers(2) + rng.normal(0, 0.1)
        angle += np.pi / 4 * (kind == "open") + sometimes(rng, 0.3, 0, np.pi)

        margin = int(1.2 * major + 5 * sigma)
        left, top = np.maximum(centre.astype(int) - margin, 0)
        window = np.s_[top : int(centre[1]) + margin, left : int(centre[0]) + margin]
        y, x = np.indices(image[window].shape, np.float32)
        offsets = (x + left - centre[0] + 1j * (y + top - centre[1])) * np.exp(-1j * angle)
        offsets = offsets.astype(np.complex64)
        width = sigma * log_uniform(rng, 0.75, 1.25)
        if kind in ("open", "face-on"):
            depth = _shade_ring(offsets, major, minor, width, kind == "face-on", is_faulted, rng)
        else:
            depth = _shade_solid(offsets, major, minor, width, rng)
        depth *= contrast * rng.lognormal(0, 0.25)
        image[window] -= depth
        if depth.max() > min_depth:
            defects.append(np.array([*centre, major, minor, angle, kind == "dot"]))
        else:
            weight[window][np.abs(offsets) < 0.7 * major + 2] = 0
    return Scene(image, weight, np.reshape(defects, (-1, 6)), scene.fwhm)


def _draw_axes(
    kind: str, median_radius: float, sigma: float, rng: np.random.Generator
) -> tuple[float, float]:
    """Return the semi-axes. A loop that is no larger than its contrast is wide would be a dot."""
    if kind == "dot":
        radius = max(sigma * log_uniform(rng, 1.0, 2.6), 1.5)
        return radius, radius * rng.uniform(0.78, 1)
    radius = min(max(median_radius * rng.lognormal(0, 0.45), 2.5 * sigma, 3.2), MAX_RADIUS_PX)
    if kind == "edge-on":
        radius = min(max(radius, 3.2 * sigma), 12 * sigma)
        return radius, min(sigma * rng.uniform(0.9, 1.9), radius / 2.1)
    flattening = rng.uniform(0.85, 1) if kind == "face-on" else rng.uniform(0.35, 0.95)
    return radius, min(max(radius * flattening, 1.6 * sigma), radius)


def _shade_ring(
    offsets: np.ndarray,
    major: float,
    minor: float,
    sigma: float,
    is_face_on: bool,
    is_faulted: bool,
    rng: np.random.Generator,
) -> np.ndarray:
    """Return the depth of an open loop, at complex offsets along its axes."""
    on_circle = offsets.real / major + 1j * offsets.imag / minor
    phase = np.angle(on_circle)
    slope = np.hypot(np.cos(phase) / major, np.sin(phase) / minor)
    raggedness = rng.uniform(0, 0.06) * min(major / 12, 1)
    outline = 1 + sum(
        raggedness * rng.normal() * np.cos(n * phase + rng.uniform(0, 6.3)) for n in (3, 4, 6)
    )
    distance = (np.abs(on_circle) - outline) / slope
    inside = step(-2 * distance / sigma)

    # The contrast fades where the line is nearly parallel to g, and it differs from side to side.
    turn = rng.choice([0, np.pi / 2, rng.uniform(0, np.pi)])
    strength = 1 - rng.uniform(0, 0.8) * np.sin(phase + turn) ** 2
    strength -= sometimes(rng, 0.25, 0.5, 1) * strength * np.sin(phase + turn) ** 20
    strength *= 1 + rng.uniform(0, 0.35) * np.cos(phase + rng.uniform(0, 6.3))
    strength *= 1 + sometimes(rng, 0.4, 0, 0.3) * np.cos(rng.integers(4, 12) * phase)
    if is_face_on:  # only residual contrast, which is wide or double
        gap = min(rng.uniform(0.5, 1.5) * sigma, 0.25 * major)
        rims = bump(distance - gap, sigma) + rng.uniform(0.5, 1) * bump(distance + gap, sigma)
        return rng.uniform(0.25, 0.7) * (
            rims * (0.5 + 0.5 * strength) - rng.uniform(0, 0.3) * inside
        )
    rim = strength * bump(distance, sigma)
    filling = rng.uniform(-0.08, 0.5)
    if is_faulted and rng.random() < 0.6:
        fringes = np.cos(np.pi * offsets.imag / (sigma * rng.uniform(3, 7)) + rng.uniform(0, 3))
        filling = rng.uniform(0.4, 1) * (1 - rng.random() * fringes**2)
    return np.maximum(rim, 0.6 * rim + filling * inside) + np.minimum(filling, 0) * inside


def _shade_solid(
    offsets: np.ndarray, major: float, minor: float, sigma: float, rng: np.random.Generator
) -> np.ndarray:
    """Return the depth of a black dot or of a loop seen edge-on; some are cleft like a bean."""
    is_long = major > 2 * minor
    power = rng.uniform(2, 4) if is_long else 2
    radius = (np.abs(offsets.real / major) ** power + np.abs(offsets.imag / minor) ** 2) ** 0.5
    depth = np.exp(-0.7 * np.minimum(radius, 6) ** rng.uniform(2, 4))
    if is_long:
        depth *= 1 - sometimes(rng, 0.25, 0.3, 0.9) * bump(offsets.imag, 0.4 * sigma)
    return depth * (rng.uniform(1.2, 2.0) if is_long else rng.uniform(0.6, 1.7))


def expose(image: np.ndarray, rng: np.random.Generator, max_noise: float) -> np.ndarray:
    """Return the image as a camera records it, with grain and a curve of its own."""
    noise = ndimage.gaussian_filter(rng.standard_normal(image.shape), rng.uniform(0.3, 1.3))
    noise *= log_uniform(rng, 0.1, 1) * max_noise / noise.std()
    exponent = rng.uniform(0.1, 0.8) if rng.random() < 0.85 else -rng.uniform(0.05, 0.4)
    log = (image + noise - np.median(image)).clip(-4, 3)
    return (np.exp(exponent * log) / exponent).astype(np.float32)
