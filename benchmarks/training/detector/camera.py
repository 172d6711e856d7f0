"""From the calculated intensities to grey images: texture, blur, noise and the grey scale."""

from __future__ import annotations

from typing import NamedTuple

import torch
from torch import Tensor

from benchmarks.training import draws
from benchmarks.training.detector.fields import Fields, convolve, look_up, quantile, standardise
from benchmarks.training.detector.foils import MAX_GRAINS, Grains
from benchmarks.training.detector.specimens import Mode, Optics

MAX_INTENSITY = 8.0  # relative to that of the background
MAX_LOG_CONTRAST = 2.5
MIN_LINE_CONTRAST = 0.02  # of the logarithm, below which a scene has no lines to go by
MAX_GROOVE_HALF_WIDTH_PX = 4.0  # of a boundary that is etched


class Rendered(NamedTuple):
    """The maps (n, 1, H, W) that contrast.cu calculates."""

    with_lines: Tensor
    without_lines: Tensor
    absorbed: Tensor
    phase: Tensor
    squared_strain: Tensor
    in_particle: Tensor
    in_fault: Tensor


def record(
    fields: Fields, rendered: Rendered, optics: Optics[Tensor], grains: Grains, backgrounds: Tensor
) -> tuple[Tensor, Tensor]:
    """Return clean and noisy images (n, 2, H, W) from 0 to 1, each with and without the lines.

    The measured `backgrounds` (n, 1, H, W) lend their texture to some images.
    """
    shading = _shade_grains(fields, grains)
    log_images, contrast = _raise_contrast(fields, rendered, optics)
    log_images += _draw_inclusions(fields, rendered, optics, grains, contrast)
    texture = _draw_texture(fields, backgrounds) * (1 - 0.4 * optics.is_plain)
    lighting = fields.log_uniform(0.05, 1.6) * (fields.ramp() + 0.3 * fields.smooth_noise(50, 90))
    images = (log_images + contrast * (shading + texture + lighting)).exp()

    sigma = fields.log_uniform(0.35, 1.1)
    sigma += fields.bernoulli(0.3) * fields.uniform(0, 0.1) * optics.period
    halo = fields.uniform(0, 0.4)
    transfer = torch.lerp(fields.gaussian(sigma), fields.gaussian(3 * sigma + 1), halo)
    clean = convolve(images, transfer).clamp(min=0.01)
    noise = standardise(fields.blur(fields.white_noise(), 1.1 * fields.uniform(0, 1) ** 2 + 0.2))
    rows = draws.normal(1, fields.n, 1, fields.side, 1)
    noise += rows * fields.bernoulli(0.12) * fields.uniform(0, 0.6)
    noisy = clean + noise * clean.sqrt() * contrast * fields.log_uniform(0.015, 0.28)

    clipped = 0.0003 + fields.bernoulli(0.5, 2) * fields.uniform(0, 0.17, 2) ** 2
    black = quantile(noisy[:, :1], clipped[:, :1])
    white = quantile(noisy[:, :1], 1 - clipped[:, 1:])
    grey = (torch.cat([clean, noisy], 1) - black) / (white - black + 1e-6)
    grey = grey.clamp(0, 1) ** fields.log_uniform(0.6, 1.4)
    s_curve = grey**2 * (3 - 2 * grey)
    grey = torch.lerp(grey, s_curve, fields.bernoulli(0.3) * fields.uniform(0, 1))
    return grey[:, :2], grey[:, 2:]


def _shade_grains(fields: Fields, grains: Grains) -> Tensor:
    """Return a brightness of its own for each grain, which the other beams would give."""
    spacing = fields.uniform(0.02, 0.225)
    ranks = draws.uniform(0, 1, fields.n, MAX_GRAINS, 1, 1).argsort(1)
    levels = spacing * (ranks - (MAX_GRAINS - 1) / 2)
    return look_up(levels, grains.lower).lerp(look_up(levels, grains.upper), grains.upper_fraction)


def _raise_contrast(
    fields: Fields, rendered: Rendered, optics: Optics[Tensor]
) -> tuple[Tensor, Tensor]:
    """Return the logarithms of the images with and without lines, and the lines' contrast.

    Operators choose conditions in which lines stand out, and real fringes fade sooner than those
    of two beams.
    """
    images = torch.cat([rendered.with_lines, rendered.without_lines], 1)
    images /= quantile(rendered.without_lines, 0.7).clamp(min=1e-6)
    is_weak_beam = optics.mode == Mode.WEAK_BEAM
    diffuse = torch.where(is_weak_beam, fields.log_uniform(0.15, 2), fields.log_uniform(0.02, 0.6))
    images = MAX_INTENSITY * (images / MAX_INTENSITY).tanh() + diffuse
    with_lines, background = images.log().chunk(2, 1)

    lines = (with_lines - background) * fields.uniform(0.9, 1.6)
    scattered = (3 * optics.period * rendered.squared_strain) ** 2  # diffusely, by the cores
    sign = torch.where(is_weak_beam | (optics.mode == Mode.ANNULAR), 1, -1)
    lines += sign * fields.bernoulli(0.6) * fields.uniform(0, 0.7) * scattered / (1 + scattered)
    fading = fields.bernoulli(0.75) * fields.uniform(0.3, 1)
    background = background - fading * fields.blur(background, fields.log_uniform(0.5, 12))

    details = lines - fields.blur(lines, 0.4 * optics.period)
    peak = quantile(details.abs(), 0.997)
    contrast = torch.where(peak > MIN_LINE_CONTRAST, 1.3 * peak, fields.log_uniform(0.05, 0.5))
    with_lines = background + lines.clamp(-MAX_LOG_CONTRAST, MAX_LOG_CONTRAST)
    return torch.cat([with_lines, background], 1), contrast.clamp(0.04, 0.9)


def _draw_inclusions(
    fields: Fields, rendered: Rendered, optics: Optics[Tensor], grains: Grains, contrast: Tensor
) -> Tensor:
    """Return the absorption and Fresnel fringes of particles, cavities and etched boundaries."""
    groove = torch.exp(-0.5 * (grains.to_boundary / fields.uniform(0.7, 2.5)) ** 2)
    groove *= grains.half_width < MAX_GROOVE_HALF_WIDTH_PX
    groove *= 1 + 0.3 * fields.smooth_noise(8, 40)
    is_dark_field = optics.mode >= Mode.WEAK_BEAM
    groove_sign = torch.where(is_dark_field ^ fields.bernoulli(0.2), 1, -1)
    particle_sign = torch.where(is_dark_field & fields.bernoulli(0.5), 1, -1)
    groove_contrast = groove_sign * contrast * fields.uniform(0, 1) * fields.bernoulli(0.6)
    defocus = 40 * fields.k_squared * fields.gaussian(fields.uniform(0.7, 1.8))
    fringes = convolve(rendered.phase - groove, defocus) * fields.normal() * 0.6 * contrast
    return particle_sign * rendered.absorbed + groove_contrast * groove + fringes.clamp(-0.7, 0.7)


def _draw_texture(fields: Fields, backgrounds: Tensor) -> Tensor:
    """Return roughness, grain, curtains and measured texture, in units of the lines' contrast."""
    noise = fields.white_noise()
    spectrum = (fields.k_squared + 1e-4) ** -fields.uniform(0.35, 0.9) * fields.gaussian(0.6)
    texture = fields.log_uniform(0.01, 0.22) * standardise(convolve(noise, spectrum))
    texture *= (0.3 * fields.smooth_noise(20, 60)).exp()
    texture += fields.bernoulli(0.25) * fields.log_uniform(0.03, 0.2) * fields.smooth_noise(0.8, 4)

    angle = fields.uniform(0, 7)
    along = (fields.kx * angle.cos() + fields.ky * angle.sin()) * fields.log_uniform(40, 400)
    noise = fields.white_noise()
    spectrum = torch.exp(-20 * along**2) * fields.gaussian(fields.log_uniform(0.7, 7))
    curtains = standardise(convolve(noise, spectrum))
    texture += fields.bernoulli(0.15) * fields.log_uniform(0.03, 0.25) * curtains

    strength = fields.bernoulli(0.35) * fields.log_uniform(0.04, 0.3)
    details = backgrounds - fields.blur(backgrounds, fields.log_uniform(4, 30))
    return texture + strength * standardise(details)
