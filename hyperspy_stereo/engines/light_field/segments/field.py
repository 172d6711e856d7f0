"""The contrast of the images of segments, whatever the gains and offsets of their amplifiers."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
import torch
from torch import Tensor

from hyperspy_stereo.engines.light_field.field import (
    MIN_BACKGROUND,
    cut_window,
    shift_images,
    smooth_to_background,
)
from hyperspy_stereo.engines.light_field.filters import blur
from hyperspy_stereo.engines.light_field.segments.model import SegmentModel

# An offset changes all contrast by an unknown factor. So contrast is scaled to this variance,
# relative to that of the model, after a blur that takes away most of the noise.
USUAL_VARIANCE, CONTRAST_BLUR_PX = 0.011, 1.0
MIN_NOISE = 1e-4  # of the contrast, for simulations without any
# Shot noise tells how many electrons there are. The means have offsets if they disagree with it
# by more than this relative standard deviation, or if they are hardly above the noise.
MAX_LEVEL_SCATTER, MIN_SIGNAL_TO_NOISE = 0.22, 2.0
USUAL_ELECTRONS = 1e4  # in the disc; assumed where there are offsets


@dataclass(frozen=True, eq=False)
class SegmentField:
    """The images of S detectors, with the Kikuchi band along x. It is read like a `LightField`.

    Attributes
    ----------
    contrast : (S, H, W) Tensor
        Each image relative to its background, minus 1, and scaled to the usual strength. Its
        centroid is refocused by the defocus of the `model`. It is 0 outside the scan.
    levels : (S, H, W) Tensor
        Logarithm of the background of each image relative to its mean.
    inside : (H, W) Tensor
        1 within the scan, 0 outside.
    model : SegmentModel
        Detectors, noise, band and defocus.
    electrons : float
        Electrons in the whole disc for each pixel, as roughly as the noise tells.
    """

    contrast: Tensor
    levels: Tensor
    inside: Tensor
    model: SegmentModel
    electrons: float

    @classmethod
    def from_images(
        cls, images: Tensor, inside: Tensor, apertures: np.ndarray, convergence_angle: float
    ) -> SegmentField:
        """Make a field from images (S, H, W), without a defocus and with a central band."""
        is_inside = inside.numpy() > 0
        means = np.array([image[is_inside].mean() for image in images.numpy()])
        noise = measure_noise(images.numpy(), is_inside)
        model = SegmentModel(apertures, noise, convergence_angle)
        signals = remove_offsets(means, noise, model.areas)
        noise = np.maximum(noise / signals, MIN_NOISE)
        electrons = float(np.median(1 / (noise**2 * model.areas)))

        contrast = images - torch.tensor(means).float()[:, None, None]
        contrast.div_(torch.tensor(signals).float()[:, None, None]).mul_(inside)
        coverage = smooth_to_background(inside).clamp(min=1e-3)
        background = smooth_to_background(contrast).div_(coverage)
        contrast.sub_(background).mul_(inside)
        contrast /= background.add_(1).clamp_(min=MIN_BACKGROUND)

        # The mean absolute value cares less about a few particles than the variance does.
        blurred = blur(contrast.numpy(), CONTRAST_BLUR_PX)
        amplitudes = np.sqrt(np.pi / 2) * np.abs(blurred).sum(axis=(1, 2)) / is_inside.sum()
        variance = model.areas @ (amplitudes**2 + MIN_NOISE**2)
        scale = float(np.sqrt(USUAL_VARIANCE * model.areas @ model.relative_variances() / variance))
        model = replace(model, noise=scale * noise)
        return cls(contrast.mul_(scale), background.log_().mul_(inside), inside, model, electrons)

    @property
    def shape(self) -> tuple[int, int]:
        """Rows and columns of the images."""
        return self.inside.shape[0], self.inside.shape[1]

    def window(self, top: int, left: int, height: int, width: int) -> SegmentField:
        """Return a part of all images; it may reach beyond them, where nothing is inside."""
        area = top, left, height, width
        return replace(
            self,
            contrast=cut_window(self.contrast, *area),
            levels=cut_window(self.levels, *area),
            inside=cut_window(self.inside, *area),
        )

    def with_model(self, model: SegmentModel) -> SegmentField:
        """Return the field with another band and defocus, on which it is then refocused."""
        shifts = torch.tensor((model.defocus - self.model.defocus) * model.centroids).float()
        contrast = shift_images(self.contrast[:, None], shifts[:, None])[:, 0]
        return replace(self, contrast=contrast, model=model)

    def mirrored(self, x: bool, y: bool) -> SegmentField:
        """Return the field of the specimen mirrored along x, y or both; depths stay."""
        axes = [-1] * x + [-2] * y
        return replace(
            self,
            contrast=self.contrast.flip(axes),
            levels=self.levels.flip(axes),
            inside=self.inside.flip(axes),
            model=self.model.mirrored(x, y),
        )

    def inverted(self) -> SegmentField:
        """Return the field for a scan rotation that differs by 180 degrees: depths mirror."""
        model = self.model.mirrored(True, True)
        return replace(self, model=replace(model, defocus=-model.defocus))


def measure_noise(images: np.ndarray, is_inside: np.ndarray) -> np.ndarray:
    """Return the standard deviation (S,) of the noise in some images, from their Laplacian."""
    centre = np.s_[1:-1, 1:-1]
    neighbours = np.s_[:-2, 1:-1], np.s_[2:, 1:-1], np.s_[1:-1, :-2], np.s_[1:-1, 2:]
    is_inner = np.all([is_inside[side] for side in neighbours], axis=0)
    amplitudes = []
    for image in images:
        laplacian = sum(image[side] for side in neighbours) - 4 * image[centre]
        amplitudes.append(np.abs(laplacian[is_inner]).mean())
    variance_of_laplacian = 4**2 + len(neighbours)
    return np.sqrt(np.pi / 2 / variance_of_laplacian) * np.array(amplitudes, float)


def remove_offsets(means: np.ndarray, noise: np.ndarray, areas: np.ndarray) -> np.ndarray:
    """Return the part (S,) of each image's mean that electrons make; the rest is its offset."""
    by_shot_noise = np.maximum(noise, np.finfo(np.float32).tiny) * np.sqrt(USUAL_ELECTRONS * areas)
    if (means <= MIN_SIGNAL_TO_NOISE * noise).any():
        return by_shot_noise
    return means if np.log(means / by_shot_noise).std() < MAX_LEVEL_SCATTER else by_shot_noise
