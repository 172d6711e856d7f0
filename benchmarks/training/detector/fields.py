"""Random numbers and fields for a batch of square images, and operations on such batches."""

from __future__ import annotations

import math

import torch
from torch import Tensor
from torch.nn import functional

from benchmarks.training import draws
from benchmarks.training.kernels import device


class Fields:
    """Draws numbers (n, channels, 1, 1) and fields (n, 1, side, side); lengths are px."""

    def __init__(self, n: int, side: int) -> None:
        self.n, self.side = n, side
        self.x = draws.arange(side)
        self.y = self.x[:, None]
        self.kx = torch.fft.rfftfreq(side, device=device())
        self.ky = torch.fft.fftfreq(side, device=device())[:, None]
        self.k_squared = self.kx**2 + self.ky**2

    def uniform(self, low: float, high: float, channels: int = 1) -> Tensor:
        return draws.uniform(low, high, self.n, channels, 1, 1)

    def log_uniform(self, low: float, high: float, channels: int = 1) -> Tensor:
        return draws.log_uniform(low, high, self.n, channels, 1, 1)

    def normal(self, channels: int = 1) -> Tensor:
        return draws.normal(1, self.n, channels, 1, 1)

    def bernoulli(self, probability: float, channels: int = 1) -> Tensor:
        return draws.bernoulli(probability, self.n, channels, 1, 1)

    def white_noise(self) -> Tensor:
        return draws.normal(1, self.n, 1, self.side, self.side)

    def smooth_noise(self, min_sigma: float, max_sigma: float) -> Tensor:
        """Draw blurred noise with the standard deviation 1."""
        return standardise(self.blur(self.white_noise(), self.log_uniform(min_sigma, max_sigma)))

    def ramp(self) -> Tensor:
        """Draw a slope in any direction, which rises by 1 over the side."""
        angle = self.uniform(0, 2 * math.pi)
        middle = self.side / 2
        return (angle.cos() * (self.x - middle) + angle.sin() * (self.y - middle)) / self.side

    def gaussian(self, sigma: Tensor | float) -> Tensor:
        """Return the transfer function of a blur."""
        return torch.exp(-2 * math.pi**2 * sigma**2 * self.k_squared)

    def blur(self, images: Tensor, sigma: Tensor | float) -> Tensor:
        return convolve(images, self.gaussian(sigma))


def convolve(images: Tensor, transfer: Tensor) -> Tensor:
    """Return images whose spectra are multiplied by a transfer function."""
    return torch.fft.irfft2(torch.fft.rfft2(images) * transfer, images.shape[-2:])


def standardise(images: Tensor) -> Tensor:
    """Return images with the mean 0 and the standard deviation 1."""
    centred = images - images.mean((2, 3), keepdim=True)
    return centred / (centred.std((2, 3), keepdim=True) + 1e-12)


def quantile(images: Tensor, fraction: Tensor | float) -> Tensor:
    """Return a quantile (n, 1, 1, 1) of each image (n, 1, H, W), from every third pixel."""
    ordered = images[:, 0, ::3, ::3].flatten(1).sort(dim=1).values
    rank = fraction * ordered.new_full((len(images), 1, 1, 1), ordered.shape[1] - 1)
    return look_up(ordered, rank.long())


def look_up(tables: Tensor, index: Tensor) -> Tensor:
    """Return the entries of each scene's table (n, ...) at its indices (n, ...)."""
    return tables.flatten(1).gather(1, index.flatten(1)).view(index.shape)


def sample(maps: Tensor, points: Tensor, mode: str = "bilinear") -> Tensor:
    """Return the values (n, c, ...) of maps (n, c, side, side) at points (n, ..., 2)."""
    grid = points.reshape(len(points), 1, -1, 2) * (2 / (maps.shape[-1] - 1)) - 1
    values = functional.grid_sample(maps, grid, mode, "border", align_corners=True)
    return values[:, :, 0].unflatten(2, points.shape[1:-1])
