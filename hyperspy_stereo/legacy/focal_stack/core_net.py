"""The 3D U-Net that reads a focal stack and says where the cores of dislocations are."""

from __future__ import annotations

import torch
from torch import Tensor, nn
from torch.nn import functional

from hyperspy_stereo.legacy.focal_stack.planes import N_FEATURES

BINS_PER_PLANE = 4  # of the depth; planes are 1 px of parallax apart
STRIDE = 8  # px; the sides of what the network sees are multiples of it
# Training has this many planes, always an even number.
MIN_PLANES, MAX_PLANES = 6, 14
N_ORIENTATION = 4


def plane_depths(n_planes: int) -> Tensor:
    """Return the depths of planes that lie evenly about 0."""
    return torch.arange(n_planes) - (n_planes - 1) / 2


class _Block(nn.Module):
    """A residual block: one convolution within the planes, one through them."""

    def __init__(self, width: int) -> None:
        super().__init__()
        self.within = nn.Conv3d(width, width, (1, 3, 3), padding=(0, 1, 1))
        self.through = nn.Conv3d(width, width, 3, padding=1)
        nn.init.kaiming_normal_(self.within.weight)
        # Each block begins as the identity, which does the work of a normalisation.
        nn.init.zeros_(self.through.weight)

    def forward(self, x: Tensor) -> Tensor:
        return x + self.through(functional.silu(self.within(functional.silu(x))))


class _OrientationHead(nn.Module):
    """Reads the last features, which are far from unit size, in each voxel and its neighbours."""

    def __init__(self, width: int) -> None:
        super().__init__()
        self.within = nn.Conv3d(width, width, (1, 3, 3), padding=(0, 1, 1))
        self.last = nn.Linear(width, N_ORIENTATION)
        nn.init.zeros_(self.last.weight)

    def forward(self, x: Tensor) -> Tensor:
        x = _channels_first(functional.layer_norm(_channels_last(x), x.shape[1:2]))
        return _channels_first(self.last(_channels_last(functional.silu(self.within(x)))))


class CoreNet(nn.Module):
    """From features (B, P, N_FEATURES, h, w) to the cores of lines and their orientation.

    The cores are logits (B, BINS_PER_PLANE * P, 2 h, 2 w): the sigmoid of their logsumexp over
    depth is the probability of a core at a pixel, their softmax the distribution of its depth.

    The orientation is (B, N_ORIENTATION, P, h, w): the cosine and sine of twice the azimuth of a
    line, and a vector (x, y) whose product with the line's tangent is the logit of g.b > 0, for g
    along y. It is 0 unless the network is `oriented`.

    Nothing is normalised across the image, so that tiles agree with the whole.
    """

    def __init__(self, widths: tuple[int, int, int] = (32, 64, 96), oriented: bool = False) -> None:
        super().__init__()
        fine, middle, coarse = widths
        self.architecture = {"widths": list(widths), "oriented": oriented}
        self.stem = nn.Linear(N_FEATURES, 2 * fine)
        self.fine_in, self.fine_out = _Block(fine), _Block(fine)
        self.gate = nn.Linear(fine, fine)
        self.gated = nn.Linear(fine, fine)
        self.to_middle = nn.Conv3d(fine, middle, (2, 4, 4), stride=2, padding=(0, 1, 1))
        self.middle_in, self.middle_out = _Block(middle), _Block(middle)
        self.to_coarse = nn.Conv3d(middle, coarse, (1, 4, 4), stride=(1, 2, 2), padding=(0, 1, 1))
        self.coarse = nn.Sequential(_Block(coarse), _Block(coarse))
        self.from_coarse = nn.Linear(coarse, 4 * middle)
        self.from_middle = nn.Linear(middle, 8 * fine)
        self.head = nn.Linear(fine, 4 * BINS_PER_PLANE)
        self.orientation = _OrientationHead(fine) if oriented else None
        nn.init.zeros_(self.gated.weight)
        nn.init.constant_(self.head.bias, -6.0)  # cores are rare
        self.to(memory_format=torch.channels_last_3d)  # type: ignore[call-overload]

    def forward(self, features: Tensor) -> tuple[Tensor, Tensor]:
        # A batch of products reads the features as they lie; `self.stem(...)` would copy them.
        voxels = features.flatten(3).flatten(0, 1).transpose(1, 2)
        weight = self.stem.weight.T.expand(len(voxels), -1, -1)
        mixed = torch.baddbmm(self.stem.bias, voxels, weight)
        start, raw = mixed.view(*features.shape[:2], *features.shape[3:], -1).chunk(2, dim=-1)
        fine = _channels_last(self.fine_in(_channels_first(start.contiguous())))
        # Parallax is a product: of the pattern that was recognised, and the moments of the rows.
        fine = _channels_first(fine + self.gated(torch.tanh(self.gate(fine)) * raw))
        middle = self.middle_in(self.to_middle(fine))
        coarse = self.coarse(self.to_coarse(middle))
        middle = self.middle_out(middle + _enlarged(self.from_coarse, coarse, 1))
        fine = self.fine_out(fine + _enlarged(self.from_middle, middle, 2))
        logits = _enlarged(self.head, fine, BINS_PER_PLANE)[:, 0]
        if self.orientation is None:
            return logits, torch.zeros_like(fine[:, :N_ORIENTATION])
        return logits, self.orientation(fine)


def _channels_first(x: Tensor) -> Tensor:
    return x.permute(0, 4, 1, 2, 3)


def _channels_last(x: Tensor) -> Tensor:
    return x.permute(0, 2, 3, 4, 1)


def _enlarged(layer: nn.Linear, x: Tensor, depth_factor: int) -> Tensor:
    """Apply a layer to each voxel, and spread its channels over depth_factor x 2 x 2 voxels."""
    batch, _, planes, height, width = x.shape
    blocks = layer(_channels_last(x)).view(batch, planes, height, width, depth_factor, 2, 2, -1)
    blocks = blocks.permute(0, 1, 4, 2, 5, 3, 6, 7)
    return _channels_first(blocks.reshape(batch, planes * depth_factor, 2 * height, 2 * width, -1))
