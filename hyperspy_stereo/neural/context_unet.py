"""A U-Net that is told what a vision transformer sees in each cell of the image."""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor, nn
from torch.nn import functional

from hyperspy_stereo.neural.unet import ResidualUNet

DILATIONS = (1, 2, 1)  # in cells


class Context(nn.Module):
    """Reduces the transformer's tokens to a few channels, and lets neighbouring cells confer."""

    def __init__(self, n_features: int, width: int, outputs: int) -> None:
        super().__init__()
        self.reduce = nn.Linear(n_features, width)
        self.blocks = nn.ModuleList(
            nn.Conv2d(width, width, 3, padding=each, dilation=each) for each in DILATIONS
        )
        self.head = nn.Conv2d(width, 4 * outputs, 1)

    def forward(self, tokens: Tensor) -> tuple[Tensor, Tensor]:
        """(N, h, w, n_features) -> channels (N, width, h, w) and logits (N, outputs, 2h, 2w)."""
        channels = self.reduce(tokens).permute(0, 3, 1, 2)
        for block in self.blocks:
            channels = channels + block(functional.gelu(channels))
        channels = functional.gelu(channels)
        return channels, functional.pixel_shuffle(self.head(channels), 2)


class ContextUNet(nn.Module):
    """A `ResidualUNet` whose coarser levels and logits get the output of a `Context` added.

    A cell of the context is as large as a pixel of the U-Net's coarsest level.
    """

    def __init__(
        self, widths: Sequence[int], outputs: int, n_features: int, context_width: int
    ) -> None:
        super().__init__()
        self.unet = ResidualUNet(widths, outputs=outputs)
        self.context = Context(n_features, context_width, outputs)
        self.inject = nn.Conv2d(context_width, sum(widths[1:]), 1)

    def forward(self, channels: Tensor, context: Tensor, coarse_logits: Tensor) -> Tensor:
        """Return the logits (N, outputs, H, W) for the U-Net's input and the context's output."""
        finest, *levels = self.unet.encoder(self.unet.stem(channels))
        parts = self.inject(context).split(list(self.unet.widths[1:]), dim=1)
        levels = [
            level + functional.interpolate(part, level.shape[2:])
            for level, part in zip(levels, parts, strict=True)
        ]
        logits = self.unet.head(self.unet.decoder([finest, *levels])).float()
        return logits + functional.interpolate(
            coarse_logits.to(torch.float32), logits.shape[2:], mode="bilinear"
        )
