"""Trains the decoder of a copy of the detector further, on random crops of labelled images."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from copy import deepcopy

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional

from hyperspy_stereo.lines.detection.line_network import N_EXTENDED_KINDS
from hyperspy_stereo.neural.device import working_precision
from hyperspy_stereo.neural.line_finder import RIDGE, LineFinder
from hyperspy_stereo.training.detector.examples import Example, draw_batch

LEARNING_RATE = 1e-3
WARMUP_STEPS = 10
FINAL_RATE_FRACTION = 0.01
WEIGHT_DECAY = 1e-4  # of kernels, and not of biases and norms
MAX_GRADIENT_NORM = 1.0
AVERAGE_DECAY = 0.95  # per step, of the moving average of the weights
BOUNDARY_WEIGHT = 0.5  # in the loss
LEARNING_PARTS = ("spread.", "up.", "lines.", "clutter.")  # the decoder


def tune(
    start: LineFinder, examples: Sequence[Example], steps: int, on_step: Callable[[], object]
) -> LineFinder:
    """Return the moving average of a copy of a network that learns some examples."""
    device = "cuda" if torch.cuda.is_available() else "cpu"
    is_bfloat16 = working_precision(device) == torch.bfloat16
    network = deepcopy(start).to(device, memory_format=torch.channels_last)  # type: ignore[call-overload]
    network.eval()  # a few images would spoil the statistics of the batch norms
    average = deepcopy(network).requires_grad_(False)
    for name, parameter in network.named_parameters():
        parameter.requires_grad_(name.startswith(LEARNING_PARTS))
    learning = [each for each in network.parameters() if each.requires_grad]
    kernels = [each for each in learning if each.ndim > 1]
    others = [each for each in learning if each.ndim == 1]
    optimiser = torch.optim.AdamW(
        [{"params": kernels, "weight_decay": WEIGHT_DECAY}, {"params": others, "weight_decay": 0.0}]
    )

    windows = [window for example in examples for window in example.windows]
    for step in range(steps):
        batch = draw_batch(windows, np.random.default_rng(step))
        crops, tokens = (torch.from_numpy(each).to(device) for each in batch)
        with torch.autocast(device, torch.bfloat16, enabled=is_bfloat16):
            logits = _predict_logits(network, crops[:, :2], tokens)
        optimiser.zero_grad()
        _measure_loss(logits.float(), *crops[:, 2:].unbind(1)).backward()
        torch.nn.utils.clip_grad_norm_(learning, MAX_GRADIENT_NORM)
        for group in optimiser.param_groups:
            group["lr"] = _learning_rate(step, steps)
        optimiser.step()

        decay = min(AVERAGE_DECAY, (1 + step) / (10 + step))
        for mean, value in zip(average.parameters(), network.parameters(), strict=True):
            if value.requires_grad:
                mean.lerp_(value.detach(), 1 - decay)
        on_step()
    return average.cpu()


def _predict_logits(network: LineFinder, channels: Tensor, tokens: Tensor) -> Tensor:
    """Return the logits (N, 2, H, W) of lines and of boundaries."""
    levels = network.encode(channels.contiguous(memory_format=torch.channels_last))
    lines, clutter = network.decode(tokens, levels)
    extended = clutter[:, :N_EXTENDED_KINDS].amax(dim=1, keepdim=True)
    boundary = functional.interpolate(extended, lines.shape[2:])
    return torch.cat([lines[:, RIDGE, None], boundary], dim=1)


def _learning_rate(step: int, steps: int) -> float:
    """Return the rate of a step: a linear warm-up, then half a cosine."""
    if step < WARMUP_STEPS:
        return LEARNING_RATE * (step + 1) / WARMUP_STEPS
    progress = (step - WARMUP_STEPS) / (steps - WARMUP_STEPS)
    fall = 0.5 * (1 + math.cos(math.pi * progress))
    return LEARNING_RATE * (FINAL_RATE_FRACTION + (1 - FINAL_RATE_FRACTION) * fall)


def _measure_loss(logits: Tensor, line: Tensor, boundary: Tensor, weight: Tensor) -> Tensor:
    """Return the cross-entropies of lines and of boundaries, plus the Dice loss of the lines."""

    def cross_entropy(logit: Tensor, target: Tensor) -> Tensor:
        terms = functional.binary_cross_entropy_with_logits(logit, target, reduction="none")
        return (terms * weight).sum() / weight.sum()

    line_logit = logits[:, 0]
    line_entropy = cross_entropy(line_logit, line)
    probability = line_logit.sigmoid()
    overlap = (weight * probability * line).sum()
    total = (weight * (probability + line)).sum()
    dice_loss = 1 - (2 * overlap + 1e-3) / (total + 1e-3)
    return line_entropy + dice_loss + BOUNDARY_WEIGHT * cross_entropy(logits[:, 1], boundary)
