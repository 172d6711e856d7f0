"""The published stereo network: features, two-sided volume, 3D hourglasses, soft-argmin."""

from __future__ import annotations

from collections.abc import Callable
from itertools import pairwise

import torch
from torch import Tensor, nn
from torch.nn import functional

SCALES = (1, 2, 4)


def conv_unit(inputs: int, outputs: int, stride: int = 1) -> nn.Sequential:
    """3 x 3 convolution, batch normalisation, ReLU."""
    return nn.Sequential(
        nn.Conv2d(inputs, outputs, 3, stride, 1, bias=False),
        nn.BatchNorm2d(outputs),
        nn.ReLU(inplace=True),
    )


class FeatureUNet(nn.Module):
    """U-Net whose output has one vector of features per cell of ``scale`` x ``scale`` px."""

    factor = 16  #: height and width must be multiples of it: the U-Net halves four times

    def __init__(self, inputs: int = 2, channels: int = 16, scale: int = 2) -> None:
        super().__init__()
        if scale not in SCALES:
            raise ValueError(f"scale={scale!r}: choose one of {SCALES} px per cell.")
        self.inputs, self.channels, self.scale = inputs, channels, scale
        widths = [channels, channels, 2 * channels, 2 * channels, 4 * channels]
        self.stem = conv_unit(inputs, widths[0])
        self.down = nn.ModuleList(
            nn.Sequential(conv_unit(a, b, 2), conv_unit(b, b)) for a, b in pairwise(widths)
        )
        levels = range(3, SCALES.index(scale) - 1, -1)  # those that are climbed to
        self.up = nn.ModuleList(conv_unit(widths[k + 1] + widths[k], widths[k]) for k in levels)
        last = widths[levels[-1]]
        self.last = nn.Sequential(conv_unit(last, channels), nn.Conv2d(channels, channels, 1))

    def forward(self, view: Tensor) -> Tensor:
        """Features (N, channels, H / scale, W / scale) of views (N, inputs, H, W)."""
        if view.ndim != 4 or view.shape[1] != self.inputs:
            raise ValueError(
                f"The views have the shape {tuple(view.shape)}; (N, {self.inputs}, H, W) is "
                "needed. Make the channels by lines.detection.neural_detector.normalised."
            )
        if view.shape[-2] % self.factor or view.shape[-1] % self.factor:
            raise ValueError(
                f"The views are {tuple(view.shape[-2:])} px; multiples of {self.factor} are "
                "needed. Pad them, as hyperspy_stereo.lines.matching.scm.disparity.scm_disparity "
                "does."
            )
        levels = [self.stem(view)]
        for down in self.down:
            levels.append(down(levels[-1]))
        x = levels.pop()
        for up in self.up:
            skip = levels.pop()
            x = functional.interpolate(x, scale_factor=2.0, mode="nearest")
            x = up(torch.cat([x, skip], 1))
        return self.last(x)


def conv_unit_hourglass(inputs: int, outputs: int, stride: int = 1) -> nn.Sequential:
    """3 x 3 x 3 convolution and batch normalisation."""
    return nn.Sequential(
        nn.Conv3d(inputs, outputs, 3, stride, 1, bias=False), nn.BatchNorm3d(outputs)
    )


def up_unit(inputs: int, outputs: int) -> nn.Sequential:
    """Transposed convolution to twice the size, and batch normalisation."""
    return nn.Sequential(
        nn.ConvTranspose3d(inputs, outputs, 3, 2, 1, 1, bias=False), nn.BatchNorm3d(outputs)
    )


class Hourglass(nn.Module):
    """Down to a quarter of the size and up again, with sums across."""

    def __init__(self, channels: int) -> None:
        super().__init__()
        inner = 2 * channels
        self.relu = nn.ReLU()
        self.down_once = nn.Sequential(
            conv_unit_hourglass(channels, inner, 2), nn.ReLU(), conv_unit_hourglass(inner, inner)
        )
        self.down_twice = nn.Sequential(
            conv_unit_hourglass(inner, inner, 2),
            nn.ReLU(),
            conv_unit_hourglass(inner, inner),
            nn.ReLU(),
        )
        self.up_once = up_unit(inner, inner)
        self.up_twice = up_unit(inner, channels)

    def forward(self, x: Tensor) -> Tensor:
        """Volume of the same shape (N, channels, D, H, W)."""
        half = self.down_once(x)
        inner = self.down_twice(self.relu(half))
        return self.up_twice(self.relu(self.up_once(inner) + half)) + x


class StackedHourglass(nn.Module):
    """Hourglasses one after another, each with its own scores."""

    factor = 4  #: planes, height and width of a volume must be multiples of it

    def __init__(self, inputs: int, channels: int = 16, hourglasses: int = 3) -> None:
        super().__init__()
        self.inputs = inputs
        self.first = nn.Sequential(
            conv_unit_hourglass(inputs, channels),
            nn.ReLU(),
            conv_unit_hourglass(channels, channels),
            nn.ReLU(),
        )
        self.second = nn.Sequential(
            conv_unit_hourglass(channels, channels),
            nn.ReLU(),
            conv_unit_hourglass(channels, channels),
        )
        self.hourglasses = nn.ModuleList(Hourglass(channels) for _ in range(hourglasses))
        self.heads = nn.ModuleList(
            nn.Sequential(
                conv_unit_hourglass(channels, channels),
                nn.ReLU(),
                nn.Conv3d(channels, 1, 3, 1, 1, bias=False),
            )
            for _ in range(hourglasses)
        )

    def forward(self, volume: Tensor) -> list[Tensor]:
        """Scores (N, D, H, W), one array per hourglass while training, else the last only."""
        if volume.ndim != 5 or volume.shape[1] != self.inputs:
            raise ValueError(
                f"The volume has the shape {tuple(volume.shape)}; (N, {self.inputs}, D, H, W) "
                "is needed."
            )
        if any(n % self.factor for n in volume.shape[2:]):
            raise ValueError(
                f"The volume has {tuple(volume.shape[2:])} planes, rows and columns; multiples "
                f"of {self.factor} are needed. Pad the views, or choose another reach."
            )
        x = self.first(volume)
        x = self.second(x) + x
        scores: list[Tensor] = []
        for hourglass, head in zip(self.hourglasses, self.heads, strict=True):
            x = hourglass(x)
            if self.training or head is self.heads[-1]:
                score = head(x)[:, 0]
                scores.append(score + scores[-1] if scores else score)
        return scores


def concatenated_volume(left: Tensor, right: Tensor, reach: int) -> Tensor:
    """Features of both views side by side, for each disparity."""
    if left.ndim != 4 or left.shape != right.shape:
        raise ValueError(
            f"The features have the shapes {tuple(left.shape)} and {tuple(right.shape)}; two of "
            "one shape (N, C, H, W) are needed."
        )
    if reach < 1:
        raise ValueError(f"reach={reach}: at least 1 cell is needed for two disparities.")
    n, channels, height, width = left.shape
    volume = left.new_zeros(n, 2 * channels, 2 * reach, height, width)
    for shift in range(max(-reach, 1 - width), min(reach, width)):
        # Columns of the left view with a counterpart, and those counterparts.
        here = slice(max(0, -shift), min(width, width - shift))
        there, plane = slice(here.start + shift, here.stop + shift), shift + reach
        volume[:, :channels, plane, :, here] = left[..., here]
        volume[:, channels:, plane, :, here] = right[..., there]
    return volume


def disparities(max_disparity: int, scale: int) -> Tensor:
    """Disparity in px of each plane after the planes were upsampled by ``scale``."""
    return torch.arange(2 * max_disparity, dtype=torch.float32) - max_disparity - (scale - 1) / 2


class SCMNet(nn.Module):
    """Stereo network with a two-sided feature volume; as published with its defaults.

    Superseded by :func:`match_views`, and kept for comparison.

    Parameters
    ----------
    channels : int, default 16
        Features per cell and channels of the 3D convolutions; the published number.
    max_disparity : int, default 64
        Disparities within -max_disparity to max_disparity - 1 px can be found; the published
        number.
    scale : {1, 2, 4}, default 2
        Size in px of the cells in which views and disparities are compared; scores are
        upsampled trilinearly. With 2 the cost of computing comes near the published one.
    hourglasses : int, default 3
        Stacked hourglasses.
    inputs : int, default 2
        Channels of a view.
    features : Module, optional
        Views (N, inputs, H, W) to features (N, C, H / scale, W / scale), instead of a
        `FeatureUNet`.
    volume : callable, default `concatenated_volume`
        Features of both views and the reach in cells to a volume (N, C', 2 reach, h, w).
    cost : Module, optional
        Volume to a list of scores (N, 2 reach, h, w), instead of a `StackedHourglass`; needed
        where ``volume`` does not give twice the features' channels.

    Raises
    ------
    ValueError
        If the reach is no multiple of what scale and hourglasses need; when called, if views
        or the injected modules have the wrong shapes.

    References
    ----------
    O. Altingövde et al., Ultramicroscopy 234 (2022) 113460; A. Kendall et al., Proc. ICCV
    (2017) 66 (soft-argmin); J.-R. Chang, Y.-S. Chen, Proc. CVPR (2018) 5410 (hourglasses).

    Examples
    --------
    >>> import torch
    >>> network = SCMNet(channels=2, max_disparity=8, hourglasses=1).eval()
    >>> views = torch.zeros(2, 1, 2, 32, 32)
    >>> network(*views)[-1].shape
    torch.Size([1, 16, 32, 32])
    """

    disparities: Tensor

    def __init__(
        self,
        channels: int = 16,
        max_disparity: int = 64,
        scale: int = 2,
        hourglasses: int = 3,
        inputs: int = 2,
        features: nn.Module | None = None,
        volume: Callable[[Tensor, Tensor, int], Tensor] = concatenated_volume,
        cost: nn.Module | None = None,
    ) -> None:
        super().__init__()
        if max_disparity < 2 * scale or max_disparity % (2 * scale):
            raise ValueError(
                f"max_disparity={max_disparity}: a multiple of {2 * scale} px is needed with "
                f"scale={scale}, as the volume is halved twice."
            )
        self.max_disparity, self.scale = max_disparity, scale
        self.features = features or FeatureUNet(inputs, channels, scale)
        self.volume = volume
        self.cost = cost or StackedHourglass(2 * channels, channels, hourglasses)
        self.register_buffer("disparities", disparities(max_disparity, scale), persistent=False)

    def forward(self, left: Tensor, right: Tensor) -> list[Tensor]:
        """Scores of the disparities at every pixel of the left view.

        Parameters
        ----------
        left, right : (N, inputs, H, W) Tensor
            Normalised views.

        Returns
        -------
        list of (N, 2 max_disparity, H, W) Tensor
            One per hourglass while training, else the last alone. Plane k stands for the
            disparity ``disparities[k]``; a softmax over the planes gives probabilities.
        """
        return [self.upsampled(score) for score in self.coarse(left, right)]

    def coarse(self, left: Tensor, right: Tensor) -> list[Tensor]:
        """Scores per cell, (N, 2 max_disparity / scale, H / scale, W / scale)."""
        if left.shape != right.shape:
            raise ValueError(
                f"The views have the shapes {tuple(left.shape)} and {tuple(right.shape)}; they "
                "must be on the same grid."
            )
        n, _, height, width = left.shape
        # both at once: batch normalisation then sees both views
        both = self.features(torch.cat([left, right]))
        size = (height // self.scale, width // self.scale)
        if both.shape[-2:] != size:
            raise ValueError(
                f"The features are {tuple(both.shape[-2:])} cells; views of {(height, width)} px "
                f"need {size} with scale={self.scale}. Give a feature network of that scale."
            )
        reach = self.max_disparity // self.scale
        volume = self.volume(both[:n], both[n:], reach)
        if volume.shape[2:] != (2 * reach, *size):
            raise ValueError(
                f"The volume has {tuple(volume.shape[2:])} planes, rows and columns; "
                f"{(2 * reach, *size)} are needed. See concatenated_volume."
            )
        scores = self.cost(volume)
        for score in scores:
            if score.shape != (n, 2 * reach, *size):
                raise ValueError(
                    f"The scores have the shape {tuple(score.shape)}; {(n, 2 * reach, *size)} "
                    "is needed. See StackedHourglass."
                )
        return scores

    def upsampled(self, score: Tensor) -> Tensor:
        """Scores per cell to scores per pixel and px of disparity."""
        if self.scale == 1:
            return score
        return functional.interpolate(
            score[:, None], scale_factor=float(self.scale), mode="trilinear", align_corners=False
        )[:, 0]

    def scores_at(self, score: Tensor, pixels: tuple[Tensor, ...]) -> Tensor:
        """What `upsampled` gives, at some pixels only: lines fill a few per cent of a view.

        Parameters
        ----------
        score : (N, 2 max_disparity / scale, H / scale, W / scale) Tensor
            Scores per cell.
        pixels : tuple of three (P,) int64 Tensor
            View, row and column, as ``mask.nonzero(as_tuple=True)`` gives them.

        Returns
        -------
        (P, 2 max_disparity) Tensor
        """
        view, row, column = pixels
        planes, height, width = score.shape[1:]
        cells = score.permute(0, 2, 3, 1).reshape(-1, planes)  # rows of the table are cells
        found = cells.new_zeros((len(view), planes))
        for r, share_r in _neighbours(row, self.scale, height):
            for c, share_c in _neighbours(column, self.scale, width):
                index = (view * height + r) * width + c
                found = found + cells[index] * (share_r * share_c)[:, None].to(cells.dtype)
        if len(view) == 0:  # a window without lines
            return found.new_zeros((0, planes * self.scale))
        if self.scale == 1:
            return found
        return functional.interpolate(
            found[None], scale_factor=float(self.scale), mode="linear", align_corners=False
        )[0]


def _neighbours(position: Tensor, scale: int, size: int) -> list[tuple[Tensor, Tensor]]:
    """The two nearest cells along an axis and their shares, as linear interpolation has them."""
    place = ((position + 0.5) / scale - 0.5).clamp_min(0.0)
    low = place.floor().long().clamp_max(size - 1)
    share = place - low
    return [(low, 1 - share), ((low + 1).clamp_max(size - 1), share)]


def moments(scores: Tensor, values: Tensor) -> tuple[Tensor, Tensor]:
    """Soft-argmin: mean and variance of the distribution of disparities."""
    if scores.shape[1] != len(values):
        raise ValueError(f"There are {scores.shape[1]} planes, but {len(values)} disparities.")
    probability = torch.softmax(scores.float(), 1)
    mean = torch.einsum("nd...,d->n...", probability, values)
    square = torch.einsum("nd...,d->n...", probability, values.square())
    return mean, (square - mean.square()).clamp_min(0.0)
