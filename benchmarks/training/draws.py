"""Random numbers on the device, from PyTorch's global generator."""

from __future__ import annotations

import math

import numpy as np
import torch
from torch import Tensor

from benchmarks.training.kernels import device, empty


def seed_torch(*numbers: int) -> None:
    """Seed the generator with several numbers, such as a purpose and a step."""
    torch.manual_seed(int(np.random.SeedSequence(numbers).generate_state(1)[0]))


def uniform(low: float, high: float, *shape: int) -> Tensor:
    """Draw numbers evenly between two limits."""
    return empty(*shape).uniform_(low, high)


def log_uniform(low: float, high: float, *shape: int) -> Tensor:
    """Draw numbers whose logarithms are even between those of two limits."""
    return uniform(math.log(low), math.log(high), *shape).exp()


def normal(sigma: float, *shape: int) -> Tensor:
    """Draw Gaussian numbers about 0."""
    return empty(*shape).normal_(0, sigma)


def bernoulli(probability: float, *shape: int) -> Tensor:
    """Draw booleans that are true with some probability."""
    return uniform(0, 1, *shape) < probability


def integers(count: int, *shape: int) -> Tensor:
    """Draw whole numbers below `count`, as floats."""
    return torch.randint(count, shape, dtype=torch.float32, device=device())


def arange(count: int) -> Tensor:
    """Return all whole numbers below `count`, as floats."""
    return torch.arange(count, dtype=torch.float32, device=device())
