"""The light field of a scan: the contrast of all its views, and how to refocus them.

Incidences are in disc radii. Depths are in px of parallax at the rim of the disc, so that a view of
incidence u shows a feature of depth z displaced by -u z px, whatever the microscope.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, replace
from functools import lru_cache

import numpy as np
import torch
from scipy.fft import next_fast_len
from torch import Tensor

from hyperspy_stereo.engines.light_field.filters import blur

BACKGROUND_SIGMA_PX = 6.0
MIN_BACKGROUND = 0.05  # fraction of a view's mean; below it contrast would be noise alone


@dataclass(frozen=True, eq=False)
class LightField:
    """Views in R rows parallel to the Kikuchi band, which runs along x, and C columns.

    Attributes
    ----------
    contrast : (R, C, H, W) Tensor
        Each view relative to its background, minus 1; 0 outside the scan.
    levels : (R, H, W) Tensor
        Logarithm of the background of each row relative to that of all: the local rocking curve.
    inside : (H, W) Tensor
        1 within the scan, 0 outside.
    weight : (R, C) Tensor
        Inverse variance of the noise of `contrast`; 0 for views that are missing.
    incidence : (R, C, 2) Tensor
        x and y of each view, disc radii.
    unevenness : (R,) Tensor
        Relative standard deviation of the brightness within each row: other bands cross it.
    row_correlation : (R, R) Tensor, optional
        Correlation between the noise of the rows, where it has been measured.
    """

    contrast: Tensor
    levels: Tensor
    inside: Tensor
    weight: Tensor
    incidence: Tensor
    unevenness: Tensor
    row_correlation: Tensor | None = None

    @classmethod
    def from_views(
        cls, views: Tensor, inside: Tensor, weight: Tensor, incidence: Tensor
    ) -> LightField:
        """Make a light field from `views` (R, C, H, W) whose brightness is comparable."""
        coverage = smooth_to_background(inside).clamp(min=1e-3)
        contrast, backgrounds = torch.empty_like(views), torch.empty_like(views[:, 0])
        brightness = torch.empty_like(weight)
        fraction = weight / weight.sum(dim=1, keepdim=True).clamp(min=1e-12)
        for row, row_views in enumerate(views):
            background = smooth_to_background(row_views * inside).div_(coverage)
            brightness[row] = background.mean(dim=(1, 2)).abs() + 1e-12
            background.clamp_(min=MIN_BACKGROUND * brightness[row, :, None, None])
            torch.div(row_views, background, out=contrast[row]).sub_(1).mul_(inside)
            backgrounds[row] = (fraction[row] @ background.flatten(1)).view_as(inside)
        contrast[weight == 0] = 0
        present = weight.sum(dim=1) > 0
        levels = torch.zeros_like(backgrounds)
        levels[present] = backgrounds[present].log() - backgrounds[present].log().mean(dim=0)
        relative = brightness / (fraction * brightness).sum(dim=1, keepdim=True).clamp(min=1e-12)
        unevenness = (fraction * (relative - 1).clamp(max=10) ** 2).sum(dim=1).sqrt()
        return cls(contrast, levels * inside, inside, weight, incidence, unevenness)

    @property
    def shape(self) -> tuple[int, int]:
        """Rows and columns of the views."""
        return self.inside.shape[0], self.inside.shape[1]

    def window(self, top: int, left: int, height: int, width: int) -> LightField:
        """Return a part of all views; it may reach beyond them, where nothing is inside."""
        area = top, left, height, width
        return replace(
            self,
            contrast=cut_window(self.contrast, *area),
            levels=cut_window(self.levels, *area),
            inside=cut_window(self.inside, *area),
        )

    def mirrored(self, x: bool, y: bool) -> LightField:
        """Return the light field of the specimen mirrored along x, y or both; depths stay."""
        image_axes = [axis for axis, wanted in ((-1, x), (-2, y)) if wanted]
        view_axes = [axis for axis, wanted in ((1, x), (0, y)) if wanted]
        signs = self.incidence.new_tensor([-1 if x else 1, -1 if y else 1])
        return LightField(
            self.contrast.flip(image_axes + view_axes),
            self.levels.flip(image_axes + [0] * y),
            self.inside.flip(image_axes),
            self.weight.flip(view_axes),
            self.incidence.flip(view_axes) * signs,
            self.unevenness.flip([0] * y),
        )

    def inverted(self) -> LightField:
        """Return the light field for a scan rotation that differs by 180 degrees: depths mirror."""
        return LightField(
            self.contrast.flip(0, 1),
            self.levels.flip(0),
            self.inside,
            self.weight.flip(0, 1),
            -self.incidence.flip(0, 1),
            self.unevenness.flip(0),
        )

    def half(self, number: int) -> LightField:
        """Return the even (0) or the odd (1) columns: two sets of different electrons."""
        columns = slice(number, None, 2)
        return replace(
            self,
            contrast=self.contrast[:, columns],
            weight=self.weight[:, columns],
            incidence=self.incidence[:, columns],
        )


def cut_window(images: Tensor, top: int, left: int, height: int, width: int) -> Tensor:
    """Return a part of some images (..., H, W), which is 0 where it reaches beyond them."""
    rows, columns = images.shape[-2:]
    part = images[..., max(top, 0) : top + height, max(left, 0) : left + width]
    before = max(-left, 0), max(-top, 0)
    after = max(left + width - columns, 0), max(top + height - rows, 0)
    return torch.nn.functional.pad(part, (before[0], after[0], before[1], after[1]))


def shift_images(images: Tensor, shifts: Tensor) -> Tensor:
    """Return images (R, C, H, W), each moved by its x and y (R, C, 2), px."""
    height, width = images.shape[2:]
    room = math.ceil(float(shifts.abs().max())) + 2
    size = [next_fast_len(n + room, real=True) for n in (height, width)]
    ky = torch.fft.fftfreq(size[0])
    kx = torch.fft.rfftfreq(size[1])
    shifted = torch.empty_like(images)
    for row, shift in enumerate(shifts):
        ramp = _phase_ramp(shift[:, 1], ky)[:, :, None] * _phase_ramp(shift[:, 0], kx)[:, None]
        spectrum = torch.fft.rfft2(images[row], s=size) * ramp
        shifted[row] = torch.fft.irfft2(spectrum, s=size)[:, :height, :width]
    return shifted


def smooth_to_background(images: Tensor) -> Tensor:
    """Blur images (..., H, W) by `BACKGROUND_SIGMA_PX`; outside they are 0."""
    down, right = (_background_factor(size) for size in images.shape[-2:])
    return torch.from_numpy(down.T @ (down @ (images.numpy() @ right.T)) @ right)


@lru_cache(maxsize=4)
def _background_factor(size: int) -> np.ndarray:
    """Return the matrix F for which F.T @ F blurs by `BACKGROUND_SIGMA_PX`; it has few rows."""
    sigma, spacing = BACKGROUND_SIGMA_PX / math.sqrt(2), 0.75 * BACKGROUND_SIGMA_PX
    centres = torch.arange(-3 * sigma, size + 3 * sigma, spacing)
    distance = (centres[:, None] - torch.arange(size)) / sigma
    weights = torch.exp(-0.5 * distance**2) * (distance.abs() < 5)  # tinier numbers are slow
    return weights.numpy() * math.sqrt(spacing / (2 * math.pi)) / sigma


def _phase_ramp(shift: Tensor, frequencies: Tensor) -> Tensor:
    """Return the factors (..., n) of a spectrum that move its image by `shift` (...) px."""
    angle = -2 * math.pi * shift[..., None] * frequencies
    return torch.complex(angle.cos(), angle.sin())


def blurred(images: Tensor, sigma: float) -> Tensor:
    """Blur images (..., H, W) by a Gaussian of `sigma` px; outside they are 0."""
    return torch.from_numpy(blur(images.numpy(), sigma))
