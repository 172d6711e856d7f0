"""The U-Net that reads a light field, and says where lines are, how deep, and where they lead.

A foil is only a few pixels of parallax deep. So the network works in the image plane, and gives the
depth at each pixel as a mixture of a few distributions: rival depths of one line, or the lines
that cross there. Each has a direction in 3D, which says to which line it belongs.

Loops of a few pixels are no ridges, and are found by their centres. The network also says where the
field is not the crystal that the rows were laid out for.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn
from torch.nn import functional

from hyperspy_stereo.engines.light_field.features import N_FEATURES, N_SETTINGS
from hyperspy_stereo.weights.weight_files import restore

STRIDE = 8  # px; the sides of what the network sees are multiples of it
N_COMPONENTS = 3  # of the mixture
# For the unit tangent t of a line in nm: tx^2 - ty^2, 2 tx ty, 2 tx tz, 2 ty tz and tz^2, which do
# not depend on its sense; and a vector whose product with (tx, ty) is the logit of g.b > 0.
N_DIRECTION = 7
N_PER_PIXEL = 2 + N_COMPONENTS * (3 + N_DIRECTION)
N_PER_SPOT = 10
REGIONS = ("vacuum", "other grain", "planar fault")
RARE_LOGIT = -4.0  # with which the outputs for spots and regions begin
MIN_SCALE_PX = 0.012  # of a logistic distribution of depth
SMALL_BLOCKS = 2, 3, 2
CONTEXT_CELLS = 9  # side of the neighbourhood, at the coarsest level, that calibrates a cell


class Reading(NamedTuple):
    """What the network says. Depths are px of parallax from the plane of its features.

    Attributes
    ----------
    pixels : (B, H, W, N_PER_PIXEL) Tensor
        The numbers that `Mixture.of` interprets.
    faces : (B, H / 4, W / 4, 4) Tensor
        Depth of the entrance and of the exit face, and the logarithms of their mean errors.
    inversion : (B, H / 8, W / 8) Tensor
        Its mean is the logit that contrast and parallax disagree on which face is the exit.
    spots : (B, H, W, N_PER_SPOT) Tensor
        The numbers that `Spots.of` interprets.
    regions : (B, H / 4, W / 4, 3) Tensor
        The logit of each of the `REGIONS`.
    """

    pixels: Tensor
    faces: Tensor
    inversion: Tensor
    spots: Tensor
    regions: Tensor


class Mixture(NamedTuple):
    """The lines at some pixels (...)."""

    presence: Tensor  # (...): logit of a core at any depth
    crossing: Tensor  # (...): logit of a second line, given a first
    log_weight: Tensor  # (..., N_COMPONENTS)
    depth: Tensor  # (..., N_COMPONENTS)
    scale: Tensor  # (..., N_COMPONENTS), of logistic distributions
    direction: Tensor  # (..., N_COMPONENTS, N_DIRECTION)

    @classmethod
    def of(cls, pixels: Tensor) -> Mixture:
        """Interpret the numbers (..., N_PER_PIXEL) of a `Reading`."""
        components = pixels[..., 2:].float().unflatten(-1, (N_COMPONENTS, -1))
        return cls(
            pixels[..., 0].float(),
            pixels[..., 1].float(),
            components[..., 0].log_softmax(dim=-1),
            components[..., 1],
            MIN_SCALE_PX + components[..., 2].clamp(max=2.0).exp(),
            components[..., 3:],
        )


class Spots(NamedTuple):
    """The small defects whose centres may be at some pixels (...)."""

    loop: Tensor  # (...): logit of the centre of a loop
    inclusion: Tensor  # (...): the same for a precipitate or a cavity
    depth: Tensor  # (...), of the loop
    scale: Tensor  # (...), of its logistic distribution
    log_diameter: Tensor  # (...), px
    plane: Tensor  # (..., 5): the products of its unit normal that a line has of its tangent

    @classmethod
    def of(cls, spots: Tensor) -> Spots:
        """Interpret the numbers (..., N_PER_SPOT) of a `Reading`."""
        loop, inclusion, depth, log_scale, log_diameter = spots[..., :5].float().unbind(dim=-1)
        scale = MIN_SCALE_PX + log_scale.clamp(max=2.0).exp()
        return cls(loop, inclusion, depth, scale, log_diameter, spots[..., 5:].float())


def _convolved(layer: nn.Conv2d, x: Tensor) -> Tensor:
    """Apply a convolution to images (B, H, W, C); all others here act on the last axis."""
    return layer(x.permute(0, 3, 1, 2)).permute(0, 2, 3, 1)


def _normalised(x: Tensor) -> Tensor:
    """Normalise each pixel by itself, so that tiles agree with the whole."""
    return functional.layer_norm(x, x.shape[-1:])


def _enlarged(x: Tensor) -> Tensor:
    """Spread the channels of each pixel over 2 x 2 pixels."""
    batch, height, width, _ = x.shape
    blocks = x.reshape(batch, height, width, 2, 2, -1).transpose(2, 3)
    return blocks.reshape(batch, 2 * height, 2 * width, -1)


class _Block(nn.Module):
    """A residual block of two convolutions; a gate between them lets it multiply and divide."""

    def __init__(self, width: int, is_gated: bool = False, has_context: bool = False) -> None:
        super().__init__()
        self.first = nn.Conv2d(width, width, 3, padding=1)
        self.gate = nn.Linear(width, width) if is_gated else None
        self.context = nn.Linear(width, width) if has_context else None
        self.second = nn.Conv2d(width, width, 3, padding=1)
        nn.init.kaiming_normal_(self.first.weight, nonlinearity="linear")
        nn.init.zeros_(self.second.weight)  # each block begins as the identity

    def forward(self, x: Tensor) -> Tensor:
        normal = _normalised(x)
        hidden = functional.silu(_convolved(self.first, normal))
        if self.context is not None:
            around = functional.avg_pool2d(
                functional.pad(hidden.permute(0, 3, 1, 2), [CONTEXT_CELLS // 2] * 4, "replicate"),
                CONTEXT_CELLS,
                stride=1,
            )
            hidden = hidden + self.context(around.permute(0, 2, 3, 1))
        if self.gate is not None:
            hidden = torch.addcmul(hidden, hidden, self.gate(normal))
        return x + _convolved(self.second, hidden)


class LineNet(nn.Module):
    """From features (B, N_FEATURES, H / 2, W / 2) and settings (B, N_SETTINGS) to a `Reading`.

    Parameters
    ----------
    widths : sequence of int
        Channels at 1/2, 1/4 and 1/8 of the resolution.
    n_settings : int
        Number of the settings; segments have more than a whole light field.
    blocks : sequence of int, optional
        Residual blocks at 1/4 of the resolution on the way down, at 1/8, and at 1/4 again. With
        them, the settings also scale the last layers. By default the small network of segments.
    """

    def __init__(
        self,
        widths: Sequence[int] = (80, 128, 128),
        n_settings: int = N_SETTINGS,
        blocks: Sequence[int] | None = None,
    ) -> None:
        super().__init__()
        fine, middle, coarse = widths
        self.widths = fine, middle, coarse
        self.architecture: dict[str, Any] = {
            "widths": list(widths),
            "components": N_COMPONENTS,
            "regions": list(REGIONS),
        }
        self.n_settings = n_settings
        if self.reads_segments:
            self.architecture["settings"] = n_settings
        if blocks is not None:
            self.architecture["blocks"] = list(blocks)
        n_down, n_coarse, n_up = blocks or SMALL_BLOCKS
        self.settings = nn.Sequential(
            nn.Linear(n_settings, 64), nn.SiLU(), nn.Linear(64, 2 * fine + middle + coarse)
        )
        self.stem = nn.Linear(N_FEATURES, 2 * fine)
        self.fine_in = nn.Sequential(_Block(fine))
        self.gate, self.gated = nn.Linear(fine, fine), nn.Linear(fine, fine)
        self.fine_on = _Block(fine)
        self.to_middle = nn.Conv2d(fine, middle, 2, stride=2)
        self.middle_in = nn.Sequential(*(_Block(middle, True) for _ in range(n_down)))
        self.to_coarse = nn.Conv2d(middle, coarse, 2, stride=2)
        self.coarse = nn.Sequential(*(_Block(coarse, True, k < 2) for k in range(n_coarse)))
        self.from_coarse = nn.Linear(coarse, 4 * middle)
        self.middle_out = nn.Sequential(*(_Block(middle, True) for _ in range(n_up)))
        self.from_middle = nn.Linear(middle, 4 * fine)
        self.fine_out = _Block(fine)
        self.hidden = nn.Linear(fine, 2 * fine)
        self.pixel_head = nn.Linear(2 * fine, 4 * N_PER_PIXEL)
        self.face_head = nn.Linear(middle, 4)
        self.scan_head = nn.Linear(coarse, 1)
        self.spot_head = nn.Linear(2 * fine, 4 * N_PER_SPOT)
        self.region_head = nn.Linear(middle, len(REGIONS))
        # They turn a depth that is read from the contrast, in nm, into px of parallax.
        self.gains: nn.Sequential | None = None
        if blocks is not None:
            last_layer = nn.Linear(64, 2 * fine + middle)
            nn.init.zeros_(last_layer.weight)
            nn.init.zeros_(last_layer.bias)
            self.gains = nn.Sequential(nn.Linear(n_settings, 64), nn.SiLU(), last_layer)
        self._initialise()
        self.to(memory_format=torch.channels_last)  # type: ignore[call-overload]

    @property
    def reads_segments(self) -> bool:
        """Whether it takes the further settings that describe a segmented detector."""
        return self.n_settings > N_SETTINGS

    @torch.no_grad()
    def _initialise(self) -> None:
        heads = self.pixel_head, self.face_head, self.scan_head, self.spot_head, self.region_head
        for layer in (self.gated, *heads):
            nn.init.zeros_(layer.weight)
        self.region_head.bias.fill_(RARE_LOGIT)
        spot_bias = self.spot_head.bias.zero_().view(4, N_PER_SPOT)
        spot_bias[:, :5] = torch.tensor([RARE_LOGIT, RARE_LOGIT, 0.0, -1.0, 1.0])
        bias = self.pixel_head.bias.zero_().view(4, N_PER_PIXEL)
        bias[:, :2] = -2.5  # cores are rare
        components = bias[:, 2:].view(4, N_COMPONENTS, -1)
        components[..., 1] = torch.linspace(-0.6, 0.6, N_COMPONENTS)
        components[..., 2] = -1.0

    def forward(self, features: Tensor, settings: Tensor) -> Reading:
        fine_width, middle_width, coarse_width = self.widths
        parts = [fine_width, fine_width, middle_width, coarse_width]
        gain, *biases = self.settings(settings)[:, None, None].split(parts, dim=-1)
        start, raw = self.stem(features.permute(0, 2, 3, 1)).chunk(2, dim=-1)
        fine = self.fine_in(torch.addcmul(biases[0], start, 1 + gain))
        # Parallax is a product: of the pattern that was recognised, and the moments of the rows.
        fine = self.fine_on(fine + self.gated(self.gate(_normalised(fine)) * raw))
        middle = self.middle_in(_convolved(self.to_middle, fine) + biases[1])
        coarse = self.coarse(_convolved(self.to_coarse, middle) + biases[2])
        middle = self.middle_out(middle + _enlarged(self.from_coarse(coarse)))
        fine = self.fine_out(fine + _enlarged(self.from_middle(middle)))
        hidden = functional.silu(self.hidden(_normalised(fine)))
        inversion = self.scan_head(_normalised(coarse))[..., 0]
        for_faces = middle = _normalised(middle)
        if self.gains is not None:
            gains = 1 + self.gains(settings)[:, None, None]
            hidden = hidden * gains[..., : 2 * fine_width]
            for_faces = middle * gains[..., 2 * fine_width :]
        return Reading(
            _enlarged(self.pixel_head(hidden)),
            self.face_head(for_faces),
            inversion,
            _enlarged(self.spot_head(hidden)),
            self.region_head(middle),
        )


def trained_network(state: Mapping[str, Tensor], architecture: Mapping, name: str) -> LineNet:
    """Return the network of some weights; `name` is what an error calls them."""
    n_settings = architecture.get("settings", N_SETTINGS)
    network = LineNet(architecture["widths"], n_settings, architecture.get("blocks"))
    restore(network, state, name)
    return network
