"""Micrographs as journals print them: clipped, lettered, resampled and compressed."""

from __future__ import annotations

import io
import string
from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import NamedTuple

import matplotlib
import numpy as np
from PIL import Image, ImageDraw, ImageFilter, ImageFont
from scipy import ndimage

from benchmarks.specimens.painted_examples import OF_DISLOCATIONS, OF_TEXTURE
from benchmarks.training.recipe import lines2d, surroundings
from benchmarks.training.recipe.canvas import Canvas
from benchmarks.training.recipe.line_appearance import random_appearance, random_style
from benchmarks.training.recipe.painted import painted_scene
from benchmarks.training.recipe.strained import strained_scene
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

SIDE_PX = 320
OVERSAMPLING = 2  # of the drawings, which gives them smooth edges
FONT_PATTERNS = (
    *("DejaVuSans.ttf", "DejaVuSans-*", "DejaVuSansMono.ttf", "DejaVuSerif.ttf", "DejaVuSerif-*"),
    *("STIXGeneral*", "cmss10.ttf", "cmss10.ttf", "cmr10.ttf"),
)
WORDS = (
    *("g", "g", "g =", "g = 200", "g=0002", "nm", "nm", "µm", "BF", "WB", "DF", "STEM", "(a)"),
    *("(b)", "(c)", "(d)", "a", "b", "c)", "A", "B", "1", "2", "Si", "Al", "Fe", "GB", "SF"),
    "loop",
)


class LetteredImage(NamedTuple):
    """An `image` of 8 bits, where it `is_drawn`, and where that `is_known` from the vicinity."""

    image: np.ndarray
    is_drawn: np.ndarray
    is_known: np.ndarray


def read_measured(folder: Path) -> list[np.ndarray]:
    """Return the measured images whose licence allows training; none of them has lettering."""
    names = [*OF_DISLOCATIONS, *OF_TEXTURE]
    return [np.array(Image.open(folder / f"{name}.png").convert("F")) for name in names]


def paint_specimen(seed: int, measured: Sequence[np.ndarray] = ()) -> np.ndarray:
    """Return a positive image without drawings: painted, or a part of a `measured` one."""
    rng = np.random.default_rng(seed)
    kind = rng.random()
    if kind < 0.3 and len(measured):
        picture = measured[rng.integers(len(measured))]
        side = round(min(log_uniform(rng, 0.7, 3) * SIDE_PX, *picture.shape))
        top, left = (rng.integers(size - side + 1) for size in picture.shape)
        part = Image.fromarray(picture[top : top + side, left : left + side])
        return np.array(part.resize((SIDE_PX, SIDE_PX), Image.BILINEAR)) + 1
    if kind < 0.5:
        return painted_scene(seed, SIDE_PX).clean[0]
    if kind < 0.6:
        return strained_scene(seed, SIDE_PX).clean[0]
    return _paint_strong_lines(rng)


def _paint_strong_lines(rng: np.random.Generator) -> np.ndarray:
    """Paint what is most like ink: strong lines and small loops, often straight and upright."""
    canvas = Canvas(SIDE_PX, rng, half_range=0.0)
    surroundings.paint_background(canvas)
    canvas.image **= np.float32(rng.uniform(0, 1))
    contrast = -log_uniform(rng, 1, 8) if rng.random() < 0.6 else rng.uniform(0.5, 0.95)
    style = replace(random_style(rng, False), contrast=contrast, fwhm=log_uniform(rng, 1.3, 8))
    angle = rng.choice([0, np.pi / 2, rng.uniform(0, np.pi)])
    painters = [lines2d.straight, lines2d.threading, lines2d.loops, lines2d.line_group]
    curves = []
    for painter in rng.choice(painters, rng.integers(1, 9), p=[0.4, 0.2, 0.15, 0.25]):
        curves += painter(SIDE_PX, angle, rng)
    for number, curve in enumerate(curves[:40]):
        curve = lines2d.resampled(curve)
        canvas.line(curve, random_appearance(curve, style, rng), number, 0.1)
    for _ in range(rng.integers(4) * (rng.random() < 0.4)):  # even lines, as of a misfit
        distance = canvas.distance(angle + np.pi / 2, rng.uniform(-0.5, 0.5) * SIDE_PX, 0)
        profile = np.exp(-(np.abs(distance / rng.uniform(1, 3)) ** rng.choice([2, 8])))
        canvas.multiply(1 - contrast * rng.uniform(0.3, 1) * profile)
    return canvas.image[0]


def print_specimen(specimen: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return a specimen with noise, from 0 for black to 1 for white; much may be saturated."""
    image = np.rot90(specimen / np.median(specimen), rng.integers(4)).clip(0)
    noise = ndimage.gaussian_filter(rng.standard_normal(image.shape), rng.choice([0, 0, 0.6, 1]))
    image = image + log_uniform(rng, 0.004, 0.2) * np.sqrt(image) * noise / noise.std()
    clipped = [rng.choice([0, log_uniform(rng, 0.05, 8)]) for _ in range(2)]
    black, white = np.percentile(image, [clipped[0], 100 - clipped[1]])
    image = ((image - black) / (white - black)).clip(0, 1) ** log_uniform(rng, 0.7, 1.4)
    black, white = rng.uniform(0, 0.3, 2) * (rng.random(2) < 0.4)
    return black + (1 - black - white) * image


def letter_specimen(specimen: np.ndarray, rng: np.random.Generator) -> LetteredImage:
    """Return a specimen as a figure, with up to a dozen drawings."""
    image = print_specimen(specimen, rng)
    is_drawn, is_known = np.zeros(image.shape, bool), np.ones(image.shape, bool)
    size = log_uniform(rng, 9, 44)
    usual_ink = float(np.median(image) < rng.uniform(0.35, 0.85))
    drawers = [draw_text, draw_arrow, draw_bar, draw_frame, draw_dashes, draw_margin]
    count = 0 if rng.random() < 0.15 else rng.integers(2, 4 + int(120 / size))
    for drawer in rng.choice(drawers, count, p=[0.5, 0.22, 0.12, 0.08, 0.04, 0.04]):
        layer = Image.new("L", (OVERSAMPLING * SIDE_PX,) * 2)
        drawer(layer, OVERSAMPLING * size * log_uniform(rng, 0.8, 1.25), rng)
        is_smooth = rng.random() < 0.8
        layer = layer.resize((SIDE_PX, SIDE_PX), Image.BOX if is_smooth else Image.NEAREST)
        ink = rng.choice([usual_ink, 1 - usual_ink, rng.uniform(0, 1)], p=[0.7, 0.18, 0.12])
        layers = [(layer, ink)]
        if drawer in (draw_text, draw_bar, draw_arrow) and rng.random() < 0.25:
            layers.insert(0, (draw_underlay(layer, size, rng), float(ink < 0.5)))
        for each, grey in layers:
            opacity = np.array(each) / 255
            is_clear = np.abs(ndimage.uniform_filter(image, 9) - grey) > 0.15
            is_known &= is_clear | (opacity == 0) | is_drawn
            is_drawn |= opacity > 0.25
            image = image + opacity * (grey - image)
    # Deep within a box or a margin, nothing tells it from a saturated specimen.
    is_known &= ~ndimage.minimum_filter(is_drawn, 21)
    image = 1 - image if rng.random() < 0.5 else image
    return LetteredImage(_export(image, rng), ndimage.maximum_filter(is_drawn, 3), is_known)


def _export(image: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    image = ndimage.gaussian_filter(image, rng.choice([0, 0, rng.uniform(0.4, 1.1)]))
    picture = Image.fromarray(np.round(255 * image).astype(np.uint8))
    if rng.random() < 0.6:
        picture.save(file := io.BytesIO(), "JPEG", quality=int(rng.integers(55, 98)))
        picture = Image.open(file)
    return np.array(picture)


def draw_underlay(layer: Image.Image, size: float, rng: np.random.Generator) -> Image.Image:
    """Return an outline or a box on which a drawing stands."""
    box = layer.getbbox()
    if box is None or rng.random() < 0.4:
        return layer.filter(ImageFilter.MaxFilter(3 if size < 25 else 5))
    underlay = Image.new("L", layer.size)
    margin = size * rng.uniform(0.1, 0.7, 4) * (-1, -1, 1, 1)
    ImageDraw.Draw(underlay).rectangle((box + margin).tolist(), 255)
    return underlay


@cache
def _list_fonts() -> list[Path]:
    folder = Path(matplotlib.get_data_path()) / "fonts" / "ttf"
    return [path for pattern in FONT_PATTERNS for path in sorted(folder.glob(pattern))]


def _choose_font(size: float, rng: np.random.Generator) -> ImageFont.FreeTypeFont:
    if rng.random() < 0.25:
        return ImageFont.load_default(size)
    return ImageFont.truetype(_list_fonts()[rng.integers(len(_list_fonts()))], size)


def _choose_word(rng: np.random.Generator) -> str:
    digits = "".join(rng.choice(list("000111122345"), rng.integers(3, 5)))
    letters = "".join(rng.choice(list(string.ascii_letters), rng.integers(1, 8)))
    length = f"{rng.choice([1, 2, 5]) * 10 ** rng.integers(3)} nm"
    words = [rng.choice(WORDS), digits, f"[{digits}]", f"g = {digits}", letters, length]
    return str(rng.choice(words, p=[0.3, 0.1, 0.1, 0.1, 0.25, 0.15]))


def draw_text(layer: Image.Image, size: float, rng: np.random.Generator) -> None:
    pen, font = ImageDraw.Draw(layer), _choose_font(size, rng)
    x, y = rng.uniform(-0.05, 0.9, 2) * layer.width
    text = " ".join(_choose_word(rng) for _ in range(rng.choice([1, 1, 2])))
    stroke_width = round(size / 40) * int(rng.random() < 0.25)
    pen.text((x, y), text, 255, font, stroke_width=stroke_width)
    if text[-1] in "012]" and rng.random() < 0.5:  # the bar over a negative index
        left = x + size * 0.55 * rng.integers(len(text))
        pen.line((left, y, left + 0.5 * size, y), 255, max(2, round(size / 14)))
    if rng.random() < 0.2:
        layer.paste(layer.rotate(rng.choice([90, -90, rng.uniform(-60, 60)]), Image.BILINEAR))


def draw_arrow(layer: Image.Image, size: float, rng: np.random.Generator) -> None:
    pen = ImageDraw.Draw(layer)
    angle = rng.choice([np.pi / 2 * rng.integers(4), rng.uniform(0, 2 * np.pi)], p=[0.3, 0.7])
    tip = complex(*rng.uniform(0.05, 0.95, 2)) * layer.width
    width = max(2, round(size * log_uniform(rng, 0.05, 0.22)))
    head = max(size * rng.uniform(0.35, 0.8), 2.8 * width)
    length = head if rng.random() < 0.15 else head + size * log_uniform(rng, 0.5, 5)
    barb = -head + 1j * head * rng.uniform(0.25, 0.55)
    offsets = np.array([-length, -0.7 * head, barb, 0, barb.conjugate()])
    tail, neck, *corners = [(z.real, z.imag) for z in tip + np.exp(1j * angle) * offsets]
    if length > head and rng.random() < 0.3:
        pen.line(corners, 255, width, "curve")
        pen.line([tail, corners[1]], 255, width)
    else:
        pen.polygon(corners + [neck] * int(rng.random() < 0.3), 255)
        pen.line([tail, neck], 255, width)


def draw_bar(layer: Image.Image, size: float, rng: np.random.Generator) -> None:
    pen = ImageDraw.Draw(layer)
    x, y = rng.uniform(0, 0.9, 2) * layer.width
    length, height = size * rng.uniform(2, 6), max(3, size * log_uniform(rng, 0.08, 0.4))
    pen.rectangle((x, y, x + length, y + height), 255)
    if rng.random() < 0.2:
        for end in (x, x + length):
            pen.line((end, y - size / 4, end, y + height + size / 4), 255, max(2, int(height / 2)))
    text = f"{rng.choice([1, 2, 5]) * 10 ** rng.integers(3)} nm"
    position = (x + length / 2, y + rng.choice([-0.7 * size, height + 0.7 * size]))
    pen.text(position, text, 255, _choose_font(size, rng), anchor="mm")
    if rng.random() < 0.15:
        layer.paste(layer.rotate(rng.uniform(-90, 90), Image.BILINEAR))


def draw_frame(layer: Image.Image, size: float, rng: np.random.Generator) -> None:
    corner = rng.uniform(-0.2, 0.8, 2) * layer.width
    box = [*corner, *(corner + rng.uniform(0.1, 0.5, 2) * layer.width)]
    width = max(2, round(size * log_uniform(rng, 0.05, 0.16)))
    ImageDraw.Draw(layer).rectangle(box, None, 255, width)


def draw_dashes(layer: Image.Image, size: float, rng: np.random.Generator) -> None:
    start = complex(*rng.uniform(0, 1, 2)) * layer.width
    angle = rng.choice([0, np.pi / 2, rng.uniform(0, np.pi)])
    period = np.exp(1j * angle) * size * rng.uniform(0.4, 1)
    width, duty = max(2, round(size * rng.uniform(0.05, 0.13))), rng.uniform(0.45, 0.7)
    count = rng.integers(4, 15)
    for first in start + period * np.arange(-count, count):
        last = first + duty * period
        ImageDraw.Draw(layer).line((first.real, first.imag, last.real, last.imag), 255, width)


def draw_margin(layer: Image.Image, size: float, rng: np.random.Generator) -> None:
    """Draw the paper beside a panel, which may be rotated."""
    angle = rng.choice([np.pi / 2 * rng.integers(4), rng.uniform(0, 2 * np.pi)])
    distance = layer.width / 2 - size * log_uniform(rng, 0.1, 2)
    outline = distance + layer.width * np.array([1j, -1j, 1 - 1j, 1 + 1j])
    corners = (1 + 1j) * layer.width / 2 + np.exp(1j * angle) * outline
    ImageDraw.Draw(layer).polygon([(z.real, z.imag) for z in corners], 255)
