"""How lines look: width, contrast along the line in both views, and profile."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.simulation.specimens.deformed import log_uniform


@dataclass(frozen=True)
class Style:
    """What the lines of one scene have in common."""

    # Typical width, px.
    fwhm: float
    # Typical contrast; negative for bright lines.
    contrast: float
    # Share of the black-white and of the second dip, 0 to 1.
    black_white: float
    double: float
    # Distance of the second dip, standard deviations of the profile.
    separation: float
    # Share of the contrast that oscillates with depth, and its period in half foils.
    oscillation: float
    period: float
    # Image shift against the geometric centre, standard deviations of the profile.
    shift: float
    # How much the views differ in contrast, 0 to 1.
    mismatch: float
    # How much the lines differ from each other, 0 to 1.
    variety: float


class LineAppearance(NamedTuple):
    """One line in both views: contrast, width and shift per point, and its profile."""

    strength: np.ndarray  # (2, n)
    sigma: np.ndarray  # (2, n) px
    shift: np.ndarray  # (2, n) px
    shape: np.ndarray  # (2, 4) weights of the kernel


def _one_of(rng, none: float, low, share: float = 1.0, high=(0.0, 0.0)) -> float:
    """Zero with probability `none`, else from `low` (up to probability `share`) or `high`."""
    draw, value = rng.random(), rng.random()
    if draw < none:
        return 0.0
    start, end = low if draw < none + share else high
    return float(start + (end - start) * value)


def random_style(rng: np.random.Generator, dark_field: bool) -> Style:
    """Draw the common appearance of a scene's lines."""
    contrast = log_uniform(rng, 0.08, 0.75)
    if dark_field:
        contrast *= -rng.uniform(1, 4)
    elif rng.random() < 0.04:
        contrast *= -0.7
    return Style(
        fwhm=float(np.exp(rng.normal(np.log(3.8), 0.38)).clip(2, 9)),
        contrast=contrast,
        black_white=_one_of(rng, 0.5, (0, 0.5), 0.35, (0.5, 1)),
        double=_one_of(rng, 0.88, (0.3, 1)),
        separation=rng.uniform(1.8, 3.2),
        oscillation=_one_of(rng, 0.5, (0.1, 0.6), 0.3, (0.6, 1.3)),
        period=rng.uniform(0.2, 1.2),
        shift=_one_of(rng, 0.4, (0, 1.1)),
        mismatch=rng.uniform(0, 0.5) ** 1.3,
        variety=rng.uniform(0, 1),
    )


def _slow(n: int, rng: np.random.Generator) -> np.ndarray:
    """Smooth random values along a line, mean 0, spread about 1."""
    knots = max(int(n / 40) + 2, 2)
    return np.interp(np.linspace(0, knots - 1, n), np.arange(knots), rng.normal(0, 1, knots))


def random_appearance(curve: np.ndarray, style: Style, rng: np.random.Generator) -> LineAppearance:
    """Draw the appearance of one line."""
    n, z, variety = len(curve), curve[:, 2], style.variety
    fwhm = np.clip(style.fwhm * np.exp(rng.normal(0, 0.25 * variety)), 2, 9)
    base = style.contrast * np.exp(rng.normal(0, 0.5 * variety))
    ripple = np.exp(0.25 * rng.uniform(0, 1) * _slow(n, rng))
    fade = np.ones(n)
    if rng.random() < 0.25:  # loses its contrast over a part of its length
        at, width = rng.uniform(0, n), rng.uniform(10, 60)
        fade -= rng.uniform(0.5, 1.05) * np.exp(-0.5 * ((np.arange(n) - at) / width) ** 2)
    if rng.random() < 0.2:  # grows fainter towards one end
        fade *= np.linspace(1, rng.uniform(0, 0.5), n) ** rng.choice([1, 2])
    if rng.random() < 0.3:  # weaker near a face
        fade *= 1 - rng.uniform(0.3, 0.9) * np.exp(-(1 - z * rng.choice([-1, 1])) / 0.25)
    black_white = style.black_white * rng.choice([-1, 1]) if variety > 0.5 else style.black_white
    phase, slip = rng.uniform(0, 2 * np.pi), rng.normal(0, 1.2) * style.mismatch
    # half of the double images lie astride the line, the others next to it
    middle = 0.5 * style.separation * (style.double > 0) * (style.period > 0.7)
    strength, sigma, shift, shape = [], [], [], []
    for view in (-0.5, 0.5):
        turn = np.cos(np.pi * z / style.period + phase + view * slip)
        # the symmetric part loses contrast by half turns, so that pieces seldom reverse
        wave = 1 - style.oscillation * (0.5 - 0.5 * turn)
        other = np.exp(view * rng.normal(0, 1.2) * style.mismatch)
        strength.append(np.clip(base * ripple * fade * wave * other, -4.0, 0.93))
        sigma.append(fwhm / 2.355 * np.exp(0.12 * variety * _slow(n, rng)))
        move = style.shift * (rng.uniform(0, 1) * _slow(n, rng) * 0.3 + view * rng.uniform(-1, 1))
        shift.append((np.clip(move, -1.1, 1.1) - middle) * fwhm / 2.355)
        bw = black_white * (1 + view * rng.normal(0, 1) * style.mismatch)
        shape.append([1 - abs(np.clip(bw, -1, 1)), bw, style.double, style.separation])
    if rng.random() < 0.5:  # ends fade out over a few px instead of stopping
        taper = np.clip(np.minimum(np.arange(n), np.arange(n)[::-1]) / rng.uniform(1, 6), 0.15, 1)
        strength = [values * taper for values in strength]
    return LineAppearance(*(np.array(values, float) for values in (strength, sigma, shift, shape)))
