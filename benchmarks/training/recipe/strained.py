"""Scenes of strained foils: faint pile-ups between slip traces, dark tangles, and look-alikes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from scipy import ndimage as ndi
from scipy.special import expit

from benchmarks.training.recipe import look_alikes
from benchmarks.training.recipe.canvas import Canvas
from benchmarks.training.recipe.line_appearance import Style, random_appearance, random_style
from benchmarks.training.recipe.lines2d import curved, half_loops, resampled, tangle
from benchmarks.training.recipe.surroundings import paint_background, smooth_field
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.recipe.scene import BOUNDARY, IGNORE, LINE, Scene

#: Least contrast over the grain of the image. An array shows where one of its lines would not.
MIN_CONTRAST_IN_ARRAY = 1.0
MIN_CONTRAST_ALONE = 2.5
#: What a scene is about, and how often.
SUBJECTS = {
    "pile-up": 0.42,
    "bowed lines": 0.10,
    "tangle": 0.05,
    "faults": 0.20,
    "traces": 0.08,
    "moire": 0.05,
    "voids": 0.06,
    "curtains": 0.04,
}
LOOK_ALIKES = {
    "faults": look_alikes.paint_fault_ribbons,
    "traces": look_alikes.paint_trace_family,
    "moire": look_alikes.paint_moire,
    "voids": look_alikes.paint_voids,
    "curtains": look_alikes.paint_curtains,
}


def strained_scene(seed: int, side: int = 256, subject: str | None = None) -> Scene:
    """Paint a foil as in-situ straining shows it; for the detector only, as it has no depth.

    Parameters
    ----------
    seed : int
        The same seed paints the same scene.
    side : int
        Height and width of the views, px.
    subject : str, optional
        One of `SUBJECTS`; by default the seed chooses.

    Examples
    --------
    >>> strained_scene(5_500_000, side=128, subject="pile-up").label.shape
    (2, 128, 128)
    """
    rng = np.random.default_rng(seed)
    subject = subject or str(rng.choice(list(SUBJECTS), p=list(SUBJECTS.values())))
    canvas = Canvas(side, rng, half_range=0.0)
    paint_background(canvas)
    contrast = log_uniform(rng, 0.18, 0.55)
    # The background is weakened until lines of this contrast can be told from its texture.
    texture = np.log(canvas.image) - ndi.gaussian_filter(np.log(canvas.image), (0, 4, 4))
    canvas.image **= np.float32(min(1.0, 0.2 * contrast / max(texture.std(), 1e-6)))

    min_contrast = MIN_CONTRAST_IN_ARRAY if subject == "pile-up" else MIN_CONTRAST_ALONE
    grain = contrast / log_uniform(rng, 1.3 * min_contrast, 10)
    style = replace(
        random_style(rng, dark_field=False),
        contrast=contrast,
        black_white=float(rng.choice([0.0, rng.uniform(0, 0.5)])),
        double=0.0,
        oscillation=float(rng.choice([0.0, rng.uniform(0, 0.5)])),
        shift=0.0,
        variety=rng.uniform(0, 0.5),
    )
    curves: list[np.ndarray] = []
    if subject in LOOK_ALIKES:
        LOOK_ALIKES[subject](canvas, contrast)
    elif subject == "tangle":
        curves = [resampled(curve) for curve in tangle(side, rng.uniform(0, np.pi), rng)]
        _darken_around(canvas, curves)
    else:
        is_dense = subject == "pile-up"
        spacing = log_uniform(rng, 4.5, 14) if is_dense else log_uniform(rng, 18, 60)
        curves = _slip_band(canvas, spacing, contrast)
        style = replace(style, fwhm=min(spacing * rng.uniform(0.35, 0.6), log_uniform(rng, 3, 9)))
    _draw_lines(canvas, curves, style, 0.7 * min_contrast * grain)

    if subject not in LOOK_ALIKES and rng.random() < 0.2:
        look_alikes.paint_trace_family(canvas, contrast)
    # Single lines beside all this, lest they be unlearned.
    kinds = rng.choice(2, size=rng.integers(0, 4), p=[0.8, 0.2])
    groups = [(curved, half_loops)[kind](side, rng.uniform(0, np.pi), rng) for kind in kinds]
    singles = [resampled(curve) for group in groups for curve in group]
    style = replace(style, contrast=max(contrast, 1.3 * MIN_CONTRAST_ALONE * grain))
    _draw_lines(canvas, singles, style, MIN_CONTRAST_ALONE * grain)
    canvas.label[(canvas.label & LINE) > 0] &= np.uint8(255 - IGNORE - BOUNDARY)

    _paint_grain(canvas, grain)
    clean = canvas.image / np.percentile(canvas.image, 99.5)
    info = {"seed": int(seed), "renderer": "strained", "subject": subject}
    no_depth = np.full_like(canvas.disparity, np.nan)
    return Scene(np.clip(clean, 0.002, 1.2), canvas.label, no_depth, canvas.line_index, info)


def _slip_band(canvas: Canvas, spacing: float, contrast: float) -> list[np.ndarray]:
    """Paint the two traces of a glide plane, and return the bowed lines that run between them."""
    rng, side = canvas.rng, canvas.side
    angle = rng.uniform(0, 2 * np.pi)
    normal = np.array([np.cos(angle), np.sin(angle)])
    glide_direction = np.array([-normal[1], normal[0]])
    half_width = log_uniform(rng, 18, 0.45 * side)
    position = rng.uniform(-0.15, 0.15) * side
    for edge in (position - half_width, position + half_width):
        if rng.random() < 0.75:
            look_alikes.paint_trace(canvas, angle, edge, contrast * log_uniform(rng, 0.7, 3.5))
    inside = expit(0.5 * (half_width - np.abs(canvas.distance(angle, position, 0))))
    canvas.multiply(np.exp(contrast * rng.normal(0, 0.4) * inside))

    across = np.linspace(-1, 1, 60)
    bow = rng.uniform(0.05, 0.5) * half_width
    slope = rng.uniform(-1.0, 1.0)
    skew = rng.normal(0, 0.3)
    flatness = rng.uniform(2, 3.5)  # above 2, lines turn only near the surfaces
    growth = rng.uniform(1.0, 1.09)
    unevenness = rng.uniform(0.05, 0.25)
    shortening = rng.choice([0.0, 0.08, 0.25])  # lines fade before they reach a trace
    centre = 0.5 * (side - 1) + position * normal
    advance = rng.uniform(-0.7, -0.1) * side
    curves = []
    for _ in range(rng.integers(8, 60)):
        shape = bow * (1 - np.abs(across) ** flatness) * (1 + skew * across)
        kinks = ndi.gaussian_filter1d(rng.standard_normal(across.size), 4)
        kinks *= 0.4 * unevenness * min(spacing, 12) / kinks.std()
        along = advance + slope * half_width * across + shape + kinks
        xy = centre + np.outer(half_width * across, normal) + np.outer(along, glide_direction)
        first, last = (across.size * rng.uniform(0, shortening, 2)).astype(int)
        curves.append(resampled(np.column_stack([xy, across])[first : across.size - last]))
        advance += spacing * np.hypot(1, slope) * np.exp(rng.normal(0, unevenness))
        spacing *= growth
        bow += rng.normal(0, 0.08 * spacing)
        if advance > 0.8 * side:
            break
    return curves


def _draw_lines(
    canvas: Canvas, curves: Sequence[np.ndarray], style: Style, min_contrast: float
) -> None:
    """Draw lines; where one is fainter than `min_contrast`, nothing is trained."""
    first_number = int(canvas.line_index.max()) + 1
    for number, curve in enumerate(curves, first_number):
        canvas.line(curve, random_appearance(curve, style, canvas.rng), number, min_contrast)


def _darken_around(canvas: Canvas, curves: Sequence[np.ndarray]) -> None:
    """Darken the foil where lines crowd, as their joint strain field does."""
    x, y, _ = np.vstack(curves).T
    edges = np.arange(canvas.side + 1)
    crowding = ndi.gaussian_filter(np.histogram2d(y, x, (edges, edges))[0], 10)
    canvas.multiply(np.exp(-canvas.rng.uniform(0.5, 2.0) * crowding / max(crowding.max(), 1e-9)))


def _paint_grain(canvas: Canvas, strength: float) -> None:
    """Paint the correlated noise of a camera or a video, and a fainter mottle."""
    rng = canvas.rng
    patches = np.exp(0.15 * smooth_field(canvas.side, 4, rng))
    for sigma, weight in (
        (log_uniform(rng, 0.5, 1.8), 1.0),
        (log_uniform(rng, 2, 6), rng.uniform(0, 0.7)),
    ):
        noise = ndi.gaussian_filter(rng.standard_normal(canvas.image.shape), (0, sigma, sigma))
        canvas.multiply(np.exp(strength * weight * patches * noise / noise.std()))
