"""The steps by which the detector learns stored scenes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import deepcopy

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional

from benchmarks.detection.scenes.foil import CLUTTER_BITS, IGNORE, LINE, UNCHECKED
from benchmarks.detection.scenes.measured import TEACHER
from benchmarks.detection.scenes.store import MIN_RIDGE_PROBABILITY, N_CELLS, UNCHECKED_WEIGHT
from benchmarks.training.muon import Muon
from hyperspy_stereo.lines.detection.context_network import (
    CLUTTER,
    CLUTTER_GRID,
    DISLOCATION,
    RIDGE,
)
from hyperspy_stereo.lines.detection.network import normalised
from hyperspy_stereo.neural.context_unet import ContextUNet
from hyperspy_stereo.neural.device import working_precision
from hyperspy_stereo.neural.dinov2 import N_FEATURES
from hyperspy_stereo.weights.weight_files import load_weights

ARCHITECTURE = {
    "widths": [24, 48, 64, 96],
    "outputs": CLUTTER.start + len(CLUTTER_BITS),
    "n_features": N_FEATURES,
    "context_width": 96,
}
N_SCENES = 14  # in a step, from which the context learns
N_CROPS = 7  # of those scenes, from which the U-Net learns too
CROP_CELLS = 11
CONTEXT_STEPS = 1200  # at first, in which the context learns alone
UNET_RATE, CONTEXT_RATE = 2.5e-3, 1e-3
WARMUP_STEPS = 50
DROPPED_FEATURES = 0.2  # of the tokens, lest the context rely on what only painted scenes have
AVERAGED_STEPS = 200
PRIOR_LENGTH = 150.0  # px of line, which keep nearly empty scenes from dominating a loss


def start_network() -> ContextUNet:
    """Return a network that finds the ridges and boundaries of the plain U-Net."""
    network = ContextUNet(**ARCHITECTURE)
    state, _ = load_weights(TEACHER, "detector")
    line_weight, boundary_weight = state.pop("head.0.weight").chunk(2)
    line_bias, boundary_bias = state.pop("head.0.bias").chunk(2)
    network.unet.load_state_dict(state, strict=False)
    head = network.unet.head[0]
    n_kinds = len(CLUTTER_BITS)
    head.weight.data = torch.cat([line_weight, 0 * line_weight, *n_kinds * [0.3 * boundary_weight]])
    head.bias.data = torch.cat([line_bias, 0 * line_bias, *n_kinds * [0.3 * boundary_bias]])
    network.inject.weight.data *= 0.05
    network.inject.bias.data.zero_()
    network.context.head.weight.data *= 0.1
    return network.to(memory_format=torch.channels_last)


def fit(
    network: ContextUNet, files: Sequence[np.ndarray], n_steps: int, seed: int = 0
) -> Iterator[tuple[ContextUNet, float]]:
    """Train on some files of scenes; yield the running mean of the weights, and the loss."""
    rng = np.random.default_rng(seed)
    average = deepcopy(network).eval()
    network.train()
    optimisers = {
        Muon([*network.unet.parameters(), *network.inject.parameters()], 0, 0.01): UNET_RATE,
        torch.optim.AdamW(network.context.parameters(), weight_decay=0.1): CONTEXT_RATE,
    }
    for step in range(n_steps):
        scenes = _draw_scenes(files, N_SCENES, rng)
        with _autocast():
            context, coarse_logits, loss = _read_tokens(network, scenes)
            loss = 0.4 * loss + _measure_dense_loss(network, scenes, context, coarse_logits, rng)
        network.zero_grad()
        loss.backward()
        for optimiser, rate in optimisers.items():
            schedule = min((step + 1) / WARMUP_STEPS, 1, 1.5 * (1.01 - step / n_steps))
            optimiser.param_groups[0]["lr"] = rate * schedule
            optimiser.step()
        states = (each.state_dict().values() for each in (average, network))
        for mean, value in zip(*states, strict=True):
            if mean.is_floating_point():
                mean.lerp_(value, 1 / min(step + 1, AVERAGED_STEPS))
        yield average, loss.item()


def fit_context(network: ContextUNet, files: Sequence[np.ndarray]) -> None:
    """Let the context alone learn to tell true lines from false ones."""
    rng = np.random.default_rng(1)
    optimiser = torch.optim.AdamW(network.context.parameters(), weight_decay=0.1)
    schedule = torch.optim.lr_scheduler.OneCycleLR(optimiser, 2e-3, CONTEXT_STEPS, pct_start=0.1)
    for _ in range(CONTEXT_STEPS):
        with _autocast():
            _, _, loss = _read_tokens(network, _draw_scenes(files, N_SCENES, rng))
        optimiser.zero_grad()
        loss.backward()
        optimiser.step()
        schedule.step()


def _autocast() -> torch.autocast:
    return torch.autocast("cpu", torch.bfloat16, enabled=working_precision() == torch.bfloat16)


def _draw_scenes(files: Sequence[np.ndarray], count: int, rng: np.random.Generator) -> np.ndarray:
    chosen = [files[number] for number in rng.integers(len(files), size=count)]
    return np.concatenate([file[rng.integers(len(file))][None] for file in chosen])


def _as_tensor(scenes: np.ndarray, field: str) -> Tensor:
    return torch.from_numpy(scenes[field].copy())


def _read_tokens(network: ContextUNet, scenes: np.ndarray) -> tuple[Tensor, Tensor, Tensor]:
    """Return the output of the context, and the loss of its verdicts on true and false lines."""
    is_kept = torch.rand(len(scenes), 1, 1, N_FEATURES) > DROPPED_FEATURES
    tokens = _as_tensor(scenes, "tokens") * (is_kept / (1 - DROPPED_FEATURES)).half()
    context, logits = network.context(tokens.to(working_precision()))
    true, false = _as_tensor(scenes, "fractions").float().unbind(1)
    loss = _measure_verdict_loss(logits[:, DISLOCATION].float(), true, false, PRIOR_LENGTH / 8)
    return context, logits, loss


def _measure_verdict_loss(log_odds: Tensor, true: Tensor, false: Tensor, prior: float) -> Tensor:
    """Return the cross-entropy on ridges, in which a scene counts by the root of their length."""
    weights = ((true + false).sum((1, 2), keepdim=True) + prior).rsqrt()
    losses = true * functional.softplus(-log_odds) + false * functional.softplus(log_odds)
    return (weights * losses).sum() / ((weights * (true + false)).sum() + 1)


def _measure_dense_loss(
    network: ContextUNet,
    scenes: np.ndarray,
    context: Tensor,
    coarse_logits: Tensor,
    rng: np.random.Generator,
) -> Tensor:
    """Return the loss of all outputs in crops of the first scenes."""
    scenes = scenes[:N_CROPS]
    # Corners beyond the scene are moved onto its edge, which is thus seen as often as the middle.
    corners = rng.integers(-2, N_CELLS - CROP_CELLS + 3, (N_CROPS, 2)).clip(0, N_CELLS - CROP_CELLS)

    def crop(maps: Tensor) -> Tensor:
        cell = maps.shape[-1] // N_CELLS
        side = cell * CROP_CELLS
        windows = [np.s_[..., y : y + side, x : x + side] for y, x in cell * corners]
        return torch.stack([each[window] for each, window in zip(maps, windows, strict=False)])

    channels = np.stack([normalised(image.astype(np.float32)) for image in scenes["image"]])
    inputs = (torch.from_numpy(channels), context[:N_CROPS], coarse_logits[:N_CROPS])
    logits = network(*(crop(each).contiguous(memory_format=torch.channels_last) for each in inputs))
    label = crop(_as_tensor(scenes, "label"))
    look_alike = crop(_as_tensor(scenes, "look_alike")) / 255
    with torch.autocast("cpu", enabled=False):
        return _measure_pixel_loss(logits, label, look_alike)


def _measure_pixel_loss(logits: Tensor, label: Tensor, look_alike: Tensor) -> Tensor:
    is_line = (label & LINE > 0).float()
    is_clutter = label & sum(CLUTTER_BITS) > 0
    is_false = look_alike > MIN_RIDGE_PROBABILITY
    weights = (label & IGNORE == 0) * torch.where(label & UNCHECKED > 0, UNCHECKED_WEIGHT, 1.0)
    ridge, log_odds = logits[:, RIDGE].contiguous(), logits[:, DISLOCATION].contiguous()

    line = (ridge.sigmoid() * log_odds.sigmoid()).clamp(1e-5, 1 - 1e-5)
    entropy = functional.binary_cross_entropy(line, is_line, weights * (1 + 0.5 * is_false))
    overlap = (weights * line * is_line).sum((1, 2))
    total = (weights * (line + is_line)).sum((1, 2))
    dice = ((2 * overlap + PRIOR_LENGTH) / (total + PRIOR_LENGTH)).mean()

    # The ridges of clutter are traced too, so that a user can bring them back.
    is_ridge = torch.maximum(is_line, look_alike * is_clutter)
    ridge_loss = functional.binary_cross_entropy_with_logits(ridge, is_ridge, weights)
    true, false = weights * is_line, weights * is_false
    verdict_loss = _measure_verdict_loss(log_odds, true, false, 8 * PRIOR_LENGTH)
    kinds = torch.stack([label[:, *CLUTTER_GRID] & bit > 0 for bit in CLUTTER_BITS], 1).float()
    kind_loss = functional.binary_cross_entropy_with_logits(
        logits[:, CLUTTER, *CLUTTER_GRID], kinds
    )
    return 2 * entropy + 0.5 * (1 - dice) + ridge_loss + 0.3 * verdict_loss + 0.5 * kind_loss
