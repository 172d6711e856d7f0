"""Painted micrographs: what figures of papers rarely show, such as noise, ice and empty fields."""

from __future__ import annotations

import numpy as np
from PIL import Image, ImageDraw, ImageFont
from scipy import ndimage as ndi

SIDE_PX = 256
ROD_FRACTION = 0.35  # of the images, which show rods and not rounded particles
EMPTY_FRACTION = 0.08  # of the images, which have no particle
CAPTIONS = ("500 nm", "20 nm", "1 um", "100 nm", "(a)", "b", "C", "8.0 kV x60,000", "0.2 um")


def paint_micrograph(seed: int) -> tuple[np.ndarray, np.ndarray]:
    """Return an image and its labels."""
    rng = np.random.default_rng([48, seed])
    radius = _log_uniform(rng, 2.5, 30)
    aspect = 1.0 if rng.random() < 0.6 else _log_uniform(rng, 1, 4)
    centres, radii = _arrange(rng, radius, aspect)
    if rng.random() < EMPTY_FRACTION:
        centres, radii = centres[:0], radii[:0]
    if rng.random() < ROD_FRACTION:
        radius = _log_uniform(rng, 2.2, 10)
        thickness, labels = _paint_rods(rng, radius)
    else:
        thickness, labels = _paint_particles(rng, centres, radii, aspect)

    texture = _texture(rng, _log_uniform(rng, 0.7, 4))
    signal = thickness * (1 + rng.uniform(0, 0.15) * texture)
    halo = ndi.gaussian_filter(signal, radius * rng.uniform(0.3, 1.5))
    signal = signal + rng.uniform(-0.3, 0.5) * (rng.random() < 0.4) * halo
    signal = ndi.gaussian_filter(signal, rng.uniform(0, min(0.2 * radius, 2.0)))
    image = signal + _background(rng, radius)

    max_noise = min(0.09 * radius, 1.0)  # of the contrast; large particles stand more
    noise = max_noise * (_log_uniform(rng, 0.01, 1) if rng.random() < 0.5 else rng.random())
    grain = rng.choice([0, 0, 0.6, 1.0])
    image = image + noise / (1 + 1.5 * grain) * _texture(rng, grain)
    if rng.random() < 0.4:
        _add_lettering(rng, image, labels)
    return (rng.choice([-1, 1]) * image).astype(np.float32), labels


def _log_uniform(rng: np.random.Generator, low: float, high: float) -> float:
    return float(np.exp(rng.uniform(np.log(low), np.log(high))))


def _texture(rng: np.random.Generator, sigma: float) -> np.ndarray:
    """Return smooth noise with a standard deviation of 1."""
    noise = ndi.gaussian_filter(rng.normal(size=(SIDE_PX, SIDE_PX)), sigma)
    return noise / noise.std()


def _arrange(
    rng: np.random.Generator, radius: float, aspect: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return centres and radii: close-packed in rafts or layers, or scattered."""
    if aspect == 1 and rng.random() < 0.35:
        spacing = 2 * radius * rng.uniform(0.95, 1.15)
        count = int(SIDE_PX / spacing) + 2
        row, column = np.mgrid[-count:count, -count:count].reshape(2, -1)
        lattice = spacing * (column + row / 2 + 0.5j * np.sqrt(3) * row)
        lattice = lattice * np.exp(1j * rng.uniform(0, np.pi)) + SIDE_PX * (0.5 + 0.5j)
        centres = np.c_[lattice.imag, lattice.real] + rng.normal(0, 0.04 * radius, (len(row), 2))
        centres = centres[((centres > -radius) & (centres < SIDE_PX + radius)).all(axis=1)]
        islands = ndi.map_coordinates(_texture(rng, 1.5 * radius), centres.T, mode="nearest")
        centres = centres[islands > rng.uniform(-3, 1)]
        return centres, radius * rng.normal(1, 0.03, len(centres))

    size_sigma = rng.choice([0.05, 0.15, 0.3, 0.6])
    attempts = max(3, int(_log_uniform(rng, 0.01, 0.8) * SIDE_PX**2 / (np.pi * radius**2)))
    clearance = rng.uniform(0.8, 1.3) * aspect**0.4
    centres, radii = np.empty((0, 2)), np.empty(0)
    for _ in range(min(attempts, 900)):
        size = np.clip(radius * rng.lognormal(0, size_sigma), 2, 60)
        centre = rng.uniform(0, SIDE_PX, 2)
        if (np.hypot(*(centres - centre).T) > clearance * (radii + size)).all():
            centres, radii = np.vstack([centres, centre]), np.append(radii, size)
    return centres, radii


def _paint_particles(
    rng: np.random.Generator, centres: np.ndarray, radii: np.ndarray, aspect: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return the projected thickness of particles of one kind, about 1, and their labels."""
    thickness = np.zeros((SIDE_PX, SIDE_PX))
    labels = np.zeros((SIDE_PX, SIDE_PX), np.int32)
    nearest = np.ones((SIDE_PX, SIDE_PX))
    corners = rng.choice([0, 0, 0, 0, 3, 4, 4, 6])
    roughness = rng.choice([0, 0, 0.04, 0.1])
    dome = rng.choice([0, 0.25, 0.5, 0.5])  # exponent of the profile: flat, or a sphere's
    contrast_sigma = rng.choice([0, 0.1, 0.3])
    size_exponent = rng.choice([0, 0.7]) if dome else 0
    for number, (centre, radius) in enumerate(zip(centres, radii, strict=True), start=1):
        extent = 1.8 * radius * np.sqrt(aspect) + 2
        low, high = np.clip([centre - extent, centre + extent], 0, SIDE_PX).astype(int)
        window = np.s_[low[0] : high[0], low[1] : high[1]]
        y, x = np.mgrid[window]
        offset = (x - centre[1] + 1j * (y - centre[0])) * np.exp(1j * rng.uniform(0, 2 * np.pi))
        stretch = np.sqrt(aspect ** rng.uniform(0.6, 1))
        offset = offset.real / stretch + 1j * offset.imag * stretch
        angle = np.angle(offset)
        outline = np.ones_like(angle)
        if corners:
            wedge = 2 * np.pi / corners
            outline = np.sqrt(np.cos(wedge / 2)) / np.cos(angle % wedge - wedge / 2)
        for order in (2, 3, 5):
            outline += roughness * 2 / order * np.cos(order * angle + rng.uniform(0, 2 * np.pi))
        relative = np.abs(offset) / (radius * outline)
        coverage = np.clip((1 - relative) * radius + 0.5, 0, 1)
        profile = np.maximum(1 - relative**2, 0.5 / radius) ** dome
        contrast = rng.lognormal(0, contrast_sigma) * (radius / np.median(radii)) ** size_exponent
        thickness[window] += contrast * coverage * profile
        is_nearest = relative < nearest[window]
        labels[window][is_nearest] = number
        nearest[window][is_nearest] = relative[is_nearest]
    return thickness, labels


def _paint_rods(rng: np.random.Generator, radius: float) -> tuple[np.ndarray, np.ndarray]:
    """Return thickness and labels of rods of a radius, alone or side by side in bundles."""
    thickness = np.zeros((SIDE_PX, SIDE_PX))
    labels = np.zeros((SIDE_PX, SIDE_PX), np.int32)
    aspect, rounding = _log_uniform(rng, 1.5, 7), rng.choice([0, 0.5, 1, 1])
    dome, contrast_sigma = rng.choice([0, 0.25, 0.5]), rng.choice([0, 0.15, 0.35])
    max_bundle, gap = rng.choice([1, 1, 3, 6]), rng.uniform(0, 0.9) * radius
    attempts = int(_log_uniform(rng, 0.05, 4) * SIDE_PX**2 / (4 * aspect * radius**2)) + 3
    for _ in range(min(attempts, 500)):
        centre = complex(*rng.uniform(0, SIDE_PX, 2))
        direction = np.exp(1j * rng.uniform(0, np.pi))
        for _ in range(rng.integers(1, max_bundle + 1)):
            half_width = radius * rng.lognormal(0, 0.08)
            half_length = half_width * aspect * rng.lognormal(0, 0.12)
            centre += direction * complex(rng.normal(0, 0.15 * half_length), 2.1 * radius + gap)
            extent = half_length + half_width + gap + 2
            corners = np.add.outer([-extent, extent], [centre.imag, centre.real])
            low, high = np.clip(corners, 0, SIDE_PX).astype(int)
            window = np.s_[low[0] : high[0], low[1] : high[1]]
            y, x = np.mgrid[window]
            offset = (x + 1j * y - centre) / direction
            corner = rounding * half_width
            along = np.abs(offset.real) - half_length + corner
            across = np.abs(offset.imag) - half_width + corner
            outside = np.hypot(np.maximum(along, 0), np.maximum(across, 0))
            distance = outside + np.minimum(np.maximum(along, across), 0) - corner
            if labels[window][distance < 0.7 * gap].any():
                continue
            relative = np.clip(1 + distance / half_width, 0, 1)
            profile = np.maximum(1 - relative**2, 0.5 / half_width) ** dome
            coverage = np.clip(0.5 - distance, 0, 1)
            thickness[window] += rng.lognormal(0, contrast_sigma) * coverage * profile
            labels[window][distance < 0] = labels.max() + 1
    return thickness, labels


def _background(rng: np.random.Generator, radius: float) -> np.ndarray:
    """Return a ramp, with clouds or the soft steps of ice and support films."""
    y, x = np.indices((SIDE_PX, SIDE_PX)) / SIDE_PX
    background = rng.normal(0, 0.25) * y + rng.normal(0, 0.25) * x
    if rng.random() < 0.5:
        background += rng.uniform(0, 0.25) * _texture(rng, rng.uniform(3, 6) * min(radius, 8))
    if radius < 10 and rng.random() < 0.4:
        patches = _texture(rng, rng.uniform(15, 35)) > rng.uniform(0, 1)
        edge_sigma = rng.uniform(1.5, 5)
        background += rng.uniform(-0.6, 0.6) * ndi.gaussian_filter(patches * 1.0, edge_sigma)
    return background


def _add_lettering(rng: np.random.Generator, image: np.ndarray, labels: np.ndarray) -> None:
    """Burn a caption and a scale bar into the image, in place."""
    sheet = Image.new("L", (SIDE_PX, SIDE_PX))
    draw = ImageDraw.Draw(sheet)
    height = int(rng.integers(10, 36))
    x, y = rng.integers(0, SIDE_PX - 2 * height, 2).tolist()
    font = ImageFont.load_default(height)
    draw.text((x, y), str(rng.choice(CAPTIONS)), 255, font, stroke_width=int(rng.integers(2)))
    bar_top = y + 1.3 * height
    draw.rectangle((x, bar_top, x + rng.uniform(2, 5) * height, bar_top + rng.uniform(1, 7)), 255)
    ink = np.asarray(sheet) / 255
    grey = rng.choice([image.min(), image.max()]) * rng.uniform(1, 1.3)
    image += ink * (grey - image)
    labels[ndi.binary_opening(ink > 0.5, iterations=2)] = 0
