"""Muon: momentum whose update of each weight matrix is made orthogonal (K. Jordan et al., 2024).

Small convolutional networks learn several times faster with it than with Adam. PyTorch's own takes
no convolutions, and computes in bfloat16, which most processors only emulate.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import torch
from torch import Tensor

MOMENTUM = 0.92
SQUARES_DECAY = 0.99
BIAS_RATE = 0.3  # of the learning rate, for parameters that are no matrices and follow Adam
DAMPING = 1e-4  # of the mean squared singular value: directions below it are not blown up


class Muon(torch.optim.Optimizer):
    """Muon for weights with two or more dimensions, Adam for the others.

    `rate_factors` let some parameters learn faster than the rest.
    """

    def __init__(
        self,
        params: Iterable,
        lr: float,
        weight_decay: float,
        rate_factors: Mapping[Tensor, float] | None = None,
    ) -> None:
        super().__init__(params, {"lr": lr, "weight_decay": weight_decay})
        self._rate_factors = rate_factors or {}

    @torch.no_grad()
    def step(self, closure: None = None) -> None:  # type: ignore[override]
        """Update all parameters from their gradients."""
        for group in self.param_groups:
            for parameter in group["params"]:
                gradient, state = parameter.grad, self.state[parameter]
                momentum = state.setdefault("momentum", gradient.clone())
                momentum.lerp_(gradient, 1 - MOMENTUM)
                if parameter.ndim > 1:
                    update = orthogonalised(gradient.lerp(momentum, MOMENTUM))
                else:
                    squares = state.setdefault("squares", gradient**2)
                    squares.lerp_(gradient**2, 1 - SQUARES_DECAY)
                    update = BIAS_RATE * (momentum / (squares.sqrt() + 1e-8)).clamp(-1, 1)
                parameter.mul_(1 - group["lr"] * group["weight_decay"])
                parameter.sub_(update, alpha=group["lr"] * self._rate_factors.get(parameter, 1.0))


def orthogonalised(update: Tensor) -> Tensor:
    """Return an update (outputs, ...) with its singular values set to 1."""
    matrix = update.reshape(len(update), -1)
    is_tall = matrix.shape[0] > matrix.shape[1]
    wide = matrix.T if is_tall else matrix
    wide = wide / (wide.norm() + 1e-20)
    squares, vectors = torch.linalg.eigh(wide @ wide.T)
    inverse_roots = (squares.clamp(min=0) + DAMPING / len(squares)).rsqrt()
    wide = (vectors * inverse_roots) @ vectors.T @ wide
    return (wide.T if is_tall else wide).reshape(update.shape)
