"""Whole scenes: a base or a painted foil, with dislocations, clutter, noise and lettering."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from benchmarks.detection.scenes import clutter, dislocations
from benchmarks.detection.scenes.bases import Base, measure_ridges, paint_base
from benchmarks.detection.scenes.foil import (
    IGNORE,
    LINE,
    SIDE_PX,
    TRACE,
    Foil,
    X,
    Y,
    bump,
    sometimes,
)
from benchmarks.detection.scenes.printing import print_scene
from benchmarks.training.recipe.strained import strained_scene
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.recipe import scene

# How often each is the subject of a scene, relative to the others.
SUBJECTS = {
    "mixed": 0.16,
    "plain": 0.04,
    "film": 0.1,
    "parallel": 0.06,
    "pile-up": 0.06,
    "strained": 0.08,
    "bowed": 0.06,
    "slipped": 0.06,
    "network": 0.06,
    "cells": 0.06,
    "lamellae": 0.03,
    "measured": 0.17,
}
WEAK_BEAM_FRACTIONS = {"film": 0.7, "parallel": 0.45, "network": 0.45}
MEASURED_GROUND_FRACTION = 0.3  # of the painted scenes
CLUTTERED_BASE_FRACTION = 0.6  # of the measured pictures with lines
VIGNETTED_FRACTION = 0.15
MIN_LIGHT = 0.25  # of the brightest, below which a line is not labelled
MIN_GREY_CONTRAST = 0.05  # of a labelled line, over the range from black to white
MIN_CLEAR_CONTRAST = 2.4  # of a labelled line, over the texture around it
MIN_ARRAY_CONTRAST = 1.5  # an array shows where one of its lines would not


class Sources(NamedTuple):
    """Measured pictures without and with dislocations; without any, all is painted."""

    grounds: Sequence[Base]
    lined: Sequence[Base]


def compose_scene(seed: int, sources: Sources) -> tuple[np.ndarray, np.ndarray]:
    """Return an image of 8 bits with dark lines, and its labels."""
    rng = np.random.default_rng(seed)
    foil = Foil(rng)
    odds = SUBJECTS if sources.lined else SUBJECTS | {"measured": 0.0}
    subject = rng.choice(list(odds), p=np.array(list(odds.values())) / sum(odds.values()))
    if subject == "measured":
        _clutter_base(foil, sources.lined[rng.integers(len(sources.lined))])
    elif subject == "strained":
        _paint_strained(foil, seed)
    elif subject == "plain":
        _paint_plain(foil)
    else:
        _paint_subject(foil, subject, sources.grounds)

    weak_beam_fraction = WEAK_BEAM_FRACTIONS.get(subject, 0.15)
    image = _expose(foil, is_weak_beam=rng.random() < weak_beam_fraction)
    return print_scene(image, foil.label, rng)


def _expose(foil: Foil, is_weak_beam: bool) -> np.ndarray:
    """Return the intensity, or the negative of a weak beam's; lines that it hides are ignored."""
    rng = foil.rng
    slow = ndimage.uniform_filter(foil.log, 41)
    max_range = log_uniform(rng, 1, 3.5) * foil.contrast
    # An operator sets the grey scale for the lines, and lets other parts saturate.
    log = foil.log - slow + max_range * np.tanh((slow - np.median(slow)) / max_range)
    exponent = -rng.uniform(0.5, 1.3) if is_weak_beam else rng.uniform(0.4, 1)
    ceiling = rng.uniform(2.5, 5) * foil.contrast * abs(exponent)
    image, without_lines = (
        np.sign(exponent) * np.exp(ceiling * np.tanh(exponent * each / ceiling))
        for each in (log, log - foil.lines)
    )
    black, white = np.percentile(image[::2, ::2], (0.3, 99.7))
    depth = ndimage.maximum_filter(ndimage.uniform_filter(np.abs(without_lines - image), 3), 7)
    is_faint = (foil.label & LINE > 0) & (depth < MIN_GREY_CONTRAST * (white - black))
    foil.label[ndimage.maximum_filter(is_faint, 3)] |= IGNORE
    if not is_weak_beam and rng.random() < VIGNETTED_FRACTION:
        image = _vignette(image, foil)
    return image.astype(np.float32)


def _vignette(image: np.ndarray, foil: Foil) -> np.ndarray:
    """Return an image under a beam so uneven that clear lines span only a few grey levels."""
    x, y = foil.rng.uniform(-0.3, 1.3, 2) * SIDE_PX
    light = bump(np.hypot(X - x, Y - y), foil.rng.uniform(0.4, 1) * SIDE_PX)
    light /= light.max()
    foil.label[(light < MIN_LIGHT) & (foil.label & LINE > 0)] |= IGNORE
    return light * (image + foil.rng.uniform(0.5, 3) * np.median(image))


def _clutter_base(foil: Foil, base: Base) -> None:
    """Paint clutter over true lines, so that a measured look says nothing of what a ridge is."""
    paint_base(foil, base)
    bare = foil.log.copy()
    clutter.paint_clutter(foil, int(foil.rng.random() < CLUTTERED_BASE_FRACTION))
    _paint_grain(foil, log_uniform(foil.rng, 0.01, 0.2))
    foil.lines = -measure_ridges(bare).clip(0)
    depth = ndimage.maximum_filter(-foil.lines, 5)
    is_hidden = depth < _measure_texture(foil.log - bare)
    foil.label[ndimage.maximum_filter(is_hidden & (foil.label & LINE > 0), 3)] |= IGNORE


def _paint_strained(foil: Foil, seed: int) -> None:
    """Paint a foil as in-situ straining shows it, mostly with a pile-up as faint as its grain."""
    painted = strained_scene(seed, SIDE_PX, "pile-up" if foil.rng.random() < 0.7 else "faults")
    foil.log = np.log(painted.clean[0])
    foil.lines -= foil.contrast  # its labels know which lines show
    for bit, own_bit in ((scene.LINE, LINE), (scene.IGNORE, IGNORE), (scene.BOUNDARY, TRACE)):
        foil.label[painted.label[0] & bit > 0] |= own_bit


def _paint_plain(foil: Foil) -> None:
    """Paint even lines on an even foil: with no sign of a boundary, a straight line counts."""
    drawn = dislocations.paint_even_lines(foil)
    _paint_grain(foil, log_uniform(foil.rng, 0.01, 0.4))
    _merge_lines(foil, drawn, MIN_CLEAR_CONTRAST)


def _paint_subject(foil: Foil, subject: str, grounds: Sequence[Base]) -> None:
    rng = foil.rng
    is_measured = rng.random() < MEASURED_GROUND_FRACTION * (1.5 if subject == "mixed" else 0.6)
    if is_measured and grounds:
        paint_base(foil, grounds[rng.integers(len(grounds))])
    else:
        clutter.paint_background(foil)

    fwhm = log_uniform(rng, 2.0, 7.5)
    angle = rng.choice([np.pi / 2, np.pi / 2 + rng.normal(0, 0.2), rng.uniform(0, 2 * np.pi)])
    curves = []
    if subject in ("film", "parallel"):
        fwhm = log_uniform(rng, 2.0, 5.5)
        angle = angle if subject == "film" else rng.uniform(0, 2 * np.pi)
        curves = dislocations.draw_parallel(angle, rng)
        if subject == "parallel" and rng.random() < 0.35:
            curves += dislocations.draw_parallel(angle + rng.uniform(0.6, 2.5), rng)
    elif subject == "pile-up":
        spacing = log_uniform(rng, 4.5, 16)
        fwhm = min(fwhm, spacing * rng.uniform(0.35, 0.55))
        curves = dislocations.paint_slip_band(foil, spacing)
    elif subject == "bowed":
        fwhm = log_uniform(rng, 3, 8)
        curves = dislocations.paint_slip_band(foil, log_uniform(rng, 20, 140))
    elif subject == "slipped":
        curves = dislocations.paint_slip_band(foil, log_uniform(rng, 12, 90))
        clutter.paint_slip_systems(foil)
    elif subject == "network":
        curves = dislocations.draw_network(rng)
        if rng.random() < 0.4:  # the strain of the arms shades the meshes
            foil.log += foil.contrast * rng.uniform(0.05, 0.3) * foil.field(3, 12)
    elif subject == "cells":
        fwhm = log_uniform(rng, 3, 10)
        curves = dislocations.paint_cell_walls(foil)
    elif subject == "lamellae":
        curves = dislocations.paint_lamellae(foil)
    if subject == "mixed" or rng.random() < 0.45:
        curves += dislocations.draw_mixed(rng, 14 if subject == "mixed" else 4)
    if subject == "mixed" and rng.random() < 0.25:
        curves = dislocations.draw_segments(rng) + curves[: rng.integers(20)]
    if subject == "mixed" and rng.random() < 0.2:  # a lone line is no boundary
        curves = sorted(curves, key=len, reverse=True)[: rng.integers(4)]
    drawn = dislocations.paint_lines(foil, curves, fwhm)

    n_kinds = rng.choice(4, p=[0.1, 0.45, 0.33, 0.12])
    clutter.paint_clutter(foil, n_kinds // (1 if subject == "mixed" and not is_measured else 2))
    if subject == "cells" and rng.random() < 0.5:
        clutter.paint_damage(foil)
    if subject == "film":
        clutter.paint_film(foil, angle)
    _paint_grain(foil, log_uniform(rng, 0.03, 0.25 if is_measured else 0.4))
    _merge_lines(foil, drawn, MIN_ARRAY_CONTRAST if subject == "pile-up" else MIN_CLEAR_CONTRAST)


def _paint_grain(foil: Foil, strength: float) -> None:
    noise = foil.rng.standard_normal(foil.log.shape, np.float32)
    grain = ndimage.gaussian_filter(noise, 0.3 + sometimes(foil.rng, 0.8, 0, 1.2), truncate=2.5)
    foil.log += grain * float(foil.contrast * strength / grain.std())


def _measure_texture(log: np.ndarray) -> np.ndarray:
    return ndimage.uniform_filter(np.abs(measure_ridges(log)), 21)


def _merge_lines(foil: Foil, drawn: np.ndarray, min_contrast: float) -> None:
    """Add the painted lines to the image, and label those that an eye would be sure of."""
    foil.lines *= foil.matrix
    depth = ndimage.maximum_filter(ndimage.uniform_filter(np.abs(foil.lines), 3), 5)
    is_line = (drawn & scene.LINE > 0) & (foil.matrix > 0.2)
    is_sure = is_line & (depth > min_contrast * _measure_texture(foil.log)) & (foil.matrix > 0.6)
    is_unsure = ndimage.maximum_filter(is_line & ~is_sure, 3)
    is_unsure |= (drawn & scene.IGNORE > 0) & (foil.matrix > 0.2)
    foil.label[is_unsure] |= IGNORE
    foil.label[is_sure] = LINE
    foil.log += foil.lines
