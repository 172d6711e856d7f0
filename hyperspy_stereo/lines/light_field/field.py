"""The light field of a scan: the contrast of all its views, and how to refocus them.

Incidences are in disc radii. Depths are in px of parallax at the rim of the disc, so that a view of
incidence u shows a feature of depth z displaced by -u z px, whatever the microscope.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, replace

import torch
from scipy.fft import next_fast_len
from torch import Tensor

from hyperspy_stereo.lines.light_field.filters import blur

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
    """

    contrast: Tensor
    levels: Tensor
    inside: Tensor
    weight: Tensor
    incidence: Tensor

    @classmethod
    def from_views(
        cls, views: Tensor, inside: Tensor, weight: Tensor, incidence: Tensor
    ) -> LightField:
        """Make a light field from `views` (R, C, H, W) whose brightness is comparable.

        `inside` is (H, W), or (R, C, H, W) where each view has a border of its own.
        """
        coverage = blurred(inside, BACKGROUND_SIGMA_PX).clamp(min=1e-3)
        inside, coverage = inside.expand_as(views), coverage.expand_as(views)
        contrast, backgrounds = torch.zeros_like(views), torch.zeros_like(views[:, 0])
        fraction = weight / weight.sum(dim=1, keepdim=True).clamp(min=1e-12)
        for row, row_views in enumerate(views):
            background = blurred(row_views * inside[row], BACKGROUND_SIGMA_PX) / coverage[row]
            floor = MIN_BACKGROUND * background.mean(dim=(1, 2), keepdim=True).abs() + 1e-12
            background = torch.maximum(background, floor)
            contrast[row] = (row_views / background - 1) * inside[row]
            backgrounds[row] = torch.tensordot(fraction[row], background, 1)
        contrast[weight == 0] = 0
        present = weight.sum(dim=1) > 0
        levels = torch.zeros_like(backgrounds)
        levels[present] = backgrounds[present].log() - backgrounds[present].log().mean(dim=0)
        middle = inside[len(views) // 2].mean(dim=0)
        return cls(contrast, levels * middle, middle, weight, incidence)

    @property
    def shape(self) -> tuple[int, int]:
        """Rows and columns of the views."""
        return self.inside.shape[0], self.inside.shape[1]

    def window(self, top: int, left: int, height: int, width: int) -> LightField:
        """Return a part of all views; it may reach beyond them, where nothing is inside."""

        def cut(images: Tensor) -> Tensor:
            rows, columns = self.shape
            part = images[..., max(top, 0) : top + height, max(left, 0) : left + width]
            before = max(-left, 0), max(-top, 0)
            after = max(left + width - columns, 0), max(top + height - rows, 0)
            return torch.nn.functional.pad(part, (before[0], after[0], before[1], after[1]))

        return replace(
            self, contrast=cut(self.contrast), levels=cut(self.levels), inside=cut(self.inside)
        )

    def refocused(self, depth: float) -> LightField:
        """Return the light field whose depth 0 is `depth` of this one."""
        height, width = self.shape
        size = [next_fast_len(n + math.ceil(abs(depth)) + 2, real=True) for n in self.shape]
        ky = torch.fft.fftfreq(size[0])
        kx = torch.fft.rfftfreq(size[1])
        contrast = torch.empty_like(self.contrast)
        for row, shift in enumerate(depth * self.incidence):
            ramp = _phase_ramp(shift[:, 1], ky)[:, :, None] * _phase_ramp(shift[:, 0], kx)[:, None]
            spectrum = torch.fft.rfft2(self.contrast[row], s=size) * ramp
            contrast[row] = torch.fft.irfft2(spectrum, s=size)[:, :height, :width]
        return replace(self, contrast=contrast)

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


def _phase_ramp(shift: Tensor, frequencies: Tensor) -> Tensor:
    """Return the factors (..., n) of a spectrum that move its image by `shift` (...) px."""
    angle = -2 * math.pi * shift[..., None] * frequencies
    return torch.complex(angle.cos(), angle.sin())


def blurred(images: Tensor, sigma: float) -> Tensor:
    """Blur images (..., H, W) by a Gaussian of `sigma` px; outside they are 0."""
    return torch.from_numpy(blur(images.numpy(), sigma))
