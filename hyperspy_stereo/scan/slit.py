"""Where in the disc a pair of detectors sees lines best: how far from the Kikuchi line, how wide.

On the Kikuchi line the crystal is at the Bragg condition: images of lines are broad and blurred
there. Some mrad to one side of it they are narrow and dark, to the other side bright, and a
detector that sees both sees neither. Which side and how far depends on the crystal, its thickness
and the counts.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np
from scipy.ndimage import gaussian_filter

from hyperspy_stereo.scan.dead_pixels import without_lost_frames
from hyperspy_stereo.scan.detectors import detector_masks
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.line_shifts import band_pass
from hyperspy_stereo.scan.projection import project

if TYPE_CHECKING:
    from dask.array import Array


@dataclass(frozen=True)
class SlitSettings:
    """Which slits are compared, and how; chosen on simulated scans. In disc radii or scan px."""

    # Disc radii along the Kikuchi line: many electrons, and two slits still differ in direction.
    half_length: float = 0.3
    # Disc radii across it, and from it.
    half_widths: tuple[float, ...] = (0.06, 0.12)
    offsets: tuple[float, ...] = tuple(0.05 * n for n in range(-6, 7))
    # px: images of lines lie between the first two blurs; brightness is relative to the third.
    fine: float = 1.5
    coarse: float = 4.0
    local: float = 8.0
    margin: int = 6
    # Positions on each side that are needed, and that are used: the middle of a larger scan is
    # enough.
    least_scan: int = 32
    largest_scan: int = 256
    # What is taken off the correlation of images whose lines are bright, and the skewness of such
    # images: diffracted light is mixed into that side of the disc, and other lines with it.
    bright: float = 0.2
    skewed: float = 0.5
    # Standard deviations by which two images must agree beyond chance.
    chance: float = 4.0


SETTINGS = SlitSettings()


@dataclass(frozen=True)
class Slit:
    """Shape and position of a detector in the disc, px."""

    # From the disc's centre along the normal (-sin, cos) of the Kikuchi line.
    offset: float
    # Along the Kikuchi line and across it.
    semi_axes: tuple[float, float]


def clearest_slit(
    stack: np.ndarray | Array,
    disc: Disc,
    azimuth: float,
    offset: float = 0.0,
    descan: np.ndarray | None = None,
    dead: np.ndarray | None = None,
) -> Slit:
    """Find the slit whose images show most of the specimen and least noise."""
    big = float(disc.radius)
    length = SETTINGS.half_length * big
    # Farther from the centre, the disc has no room for two detectors side by side.
    farthest = 0.95 * big - length
    circle = Slit(float(np.clip(offset, -farthest, farthest)), (length, length))
    if min(stack.shape[:2]) < SETTINGS.least_scan:
        return circle
    slits = [
        Slit(float(offset + big * shift), (length, big * width))
        for width in SETTINGS.half_widths
        for shift in SETTINGS.offsets
        if abs(offset + big * shift) < farthest
    ]
    slits.append(circle)
    # Each is tried twice, on either side of the disc's middle.
    phi = np.deg2rad(azimuth)
    line, normal = np.array([np.cos(phi), np.sin(phi)]), np.array([-np.sin(phi), np.cos(phi)])
    sides = disc.centre + np.outer((1, -1), length * line)
    masks = np.empty((len(slits), 2, *stack.shape[2:]), np.float32)
    for pair, slit in zip(masks, slits, strict=True):
        centres = sides + slit.offset * normal
        pair[:] = detector_masks(stack.shape[2:], centres, length, "slit", azimuth, slit.semi_axes)
    if dead is not None:
        masks[:, :, dead] = 0
    usable = np.flatnonzero(np.all(masks.any(axis=(2, 3)), axis=1))
    if not usable.size:
        return circle
    # the middle of a large scan is enough; the descan is the same about it
    cuts = [max((n - SETTINGS.largest_scan) // 2, 0) for n in stack.shape[:2]]
    middle = tuple(slice(cut, n - cut) for cut, n in zip(cuts, stack.shape[:2], strict=True))
    images = np.asarray(project(stack[middle], np.concatenate(masks[usable]), descan))
    images = without_lost_frames(images)
    clear, bright = np.transpose([_agreement(*images[k : k + 2]) for k in range(0, len(images), 2)])
    inner = np.prod([n - 2 * SETTINGS.margin for n in images.shape[1:]])
    if clear.max() < SETTINGS.chance * np.sqrt(4 * np.pi * SETTINGS.fine**2 / inner):
        return circle
    return slits[usable[(clear - SETTINGS.bright * bright).argmax()]]


def _agreement(left: np.ndarray, right: np.ndarray) -> tuple[float, float]:
    """Correlation of two images at the scale of lines, and from 0 to 1 how bright these are."""
    parts = []
    for image in (left, right):
        mean = float(image.mean())
        if mean <= 0:
            return 0.0, 0.0
        relative = image / np.maximum(gaussian_filter(image, SETTINGS.local), 0.05 * mean)
        passed = band_pass(relative, SETTINGS.fine, SETTINGS.coarse)
        parts.append(passed[SETTINGS.margin : -SETTINGS.margin, SETTINGS.margin : -SETTINGS.margin])
    power = float(np.sqrt(np.mean(parts[0] ** 2) * np.mean(parts[1] ** 2)))
    both = (parts[0] + parts[1]) / 2
    if power <= 0 or not both.any():
        return 0.0, 0.0
    skewness = float(np.mean(both**3) / np.mean(both**2) ** 1.5)
    correlation = float(np.mean(parts[0] * parts[1])) / power
    return correlation, float(np.clip(skewness / SETTINGS.skewed, 0, 1))
