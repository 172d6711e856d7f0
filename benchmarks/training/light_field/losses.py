"""How far what the network of the light field says is from what a crop contains."""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch.nn import functional

from benchmarks.training.engine import Batch
from benchmarks.training.light_field.labels import DEPTH, DIAMETER, SIGN, TANGENT, WEIGHT
from hyperspy_stereo.engines.light_field.line_net import Mixture, Reading, Spots
from hyperspy_stereo.engines.light_field.reconstruction import RIGHT_DEPTH

LOSS_WEIGHTS = {
    "where": 5.0,
    "crossing": 2.0,
    "depth": 1.6,
    "direction": 0.6,
    "sign": 0.5,
    "faces": 0.1,
    "inversion": 0.15,
    "loops": 20.0,
    "inclusions": 6.0,
    "kind": 200.0,
    "loop_depth": 1.6,
    "loop_shape": 0.8,
    "regions": 1.8,
}
USUAL_CORES = 700.0  # the weight of all samples of a crop; crops with more lines count more
FEW_CORES = 50.0  # a crop with this weight tells its common offset only by half
USUAL_LOOPS = 150.0  # the same for loops; one counts like 7 px of line


def loss(network: torch.nn.Module, batch: Batch) -> dict[str, torch.Tensor]:
    """Return the weighted `loss`, its parts, and the fraction of cores at the `right` depth."""
    reading = network(batch["features"], batch["settings"])
    with torch.autocast(batch["features"].device.type, enabled=False):
        batch = _with_common_offset(reading, batch)
        parts = _image_losses(reading, batch) | _line_losses(reading, batch)
        parts |= _foil_losses(reading, batch) | _spot_losses(reading, batch)
    weighted = [weight * parts[name] for name, weight in LOSS_WEIGHTS.items()]
    return {"loss": torch.stack(weighted).sum(), **parts}


def validation_losses(network: torch.nn.Module, batches: Sequence[Batch]) -> dict[str, float]:
    """Return the mean of each part of the loss, on batches of specimens that are not trained on."""
    device = next(network.parameters()).device
    losses = [
        loss(network, {name: tensor.to(device) for name, tensor in batch.items()})
        for batch in batches
    ]
    return {
        f"other_{name}": torch.stack([parts[name] for parts in losses]).mean().item()
        for name in losses[0]
    }


@torch.no_grad()
def _with_common_offset(reading: Reading, batch: Batch) -> Batch:
    """Return a batch whose true depths follow the fraction `free_offset` of each crop's mean error.

    Segments and small probes tell differences of depth much better than the distance from the
    focus. As an error of each pixel, that distance would teach vague depths.
    """
    samples, loops = batch["samples"].clone(), batch["loops"].clone()
    mixture = Mixture.of(_at_samples(reading.pixels, samples))
    error = (mixture.log_weight.exp() * mixture.depth).sum(dim=-1) - samples[..., DEPTH]
    weight = samples[..., WEIGHT]
    offset = batch["free_offset"] * (weight * error).sum(dim=1) / (weight.sum(dim=1) + FEW_CORES)
    samples[..., DEPTH] += offset[:, None]
    loops[..., DEPTH] += offset[:, None]
    faces = batch["faces"] + offset[:, None, None, None]
    return {**batch, "samples": samples, "loops": loops, "faces": faces}


def _image_losses(reading: Reading, batch: Batch) -> dict[str, torch.Tensor]:
    """Return the cross-entropies of the presence of a core, and of that of a second one."""
    entropy = functional.binary_cross_entropy_with_logits
    first, second = reading.pixels[..., :2].float().unbind(dim=-1)
    presence = batch["presence"]
    return {
        "where": entropy(first, presence, batch["weight"] * (1 + presence)),
        "crossing": entropy(second, batch["crossing"], presence),
    }


def _line_losses(reading: Reading, batch: Batch) -> dict[str, torch.Tensor]:
    """Return the errors of depth, direction and sign of g.b at the samples of the cores."""
    samples = batch["samples"]
    mixture = Mixture.of(_at_samples(reading.pixels, samples))
    weight = samples[..., WEIGHT] / (USUAL_CORES * len(samples))
    error = samples[..., DEPTH, None] - mixture.depth
    log_density = mixture.log_weight + _log_logistic(error, mixture.scale)

    # Each component learns the direction of the lines whose depth it explains.
    responsibility = weight[..., None] * log_density.softmax(dim=-1).detach()
    x, y, _ = samples[..., None, TANGENT].unbind(dim=-1)
    direction = _products(samples[..., None, TANGENT])
    direction_error = ((mixture.direction[..., :5] - direction) ** 2).sum(dim=-1)
    sign = samples[..., SIGN, None]
    logit = mixture.direction[..., 5] * x + mixture.direction[..., 6] * y

    thickness = batch["faces"].diff(dim=1).mean(dim=(1, 2, 3))[:, None]
    likeliest = (mixture.log_weight - mixture.scale.log() / 2).argmax(dim=-1, keepdim=True)
    is_right = error.gather(-1, likeliest)[..., 0].abs() < RIGHT_DEPTH * thickness
    visible = weight * samples[..., SIGN].abs()
    return {
        "depth": -(weight * log_density.logsumexp(dim=-1)).sum(),
        "direction": (responsibility * direction_error).sum(),
        "sign": (responsibility * sign.abs() * functional.softplus(-sign * logit)).sum(),
        "right": (visible * is_right).sum() / visible.sum().clamp(min=1e-9),
    }


def _foil_losses(reading: Reading, batch: Batch) -> dict[str, torch.Tensor]:
    """Return the errors of faces and regions, and of what is said about the calibration."""
    depth, log_error = reading.faces.float().permute(0, 3, 1, 2).chunk(2, dim=1)
    log_error = log_error.clamp(-3.0, 2.0)
    surprise = (depth - batch["faces"]).abs() / log_error.exp() + log_error
    inversion = reading.inversion.float().mean(dim=(1, 2))
    regions = functional.binary_cross_entropy_with_logits(
        reading.regions.float().permute(0, 3, 1, 2), batch["regions"], reduction="none"
    )
    return {
        "faces": (batch["has_faces"] * surprise.sum(dim=1)).mean(),
        "regions": (batch["has_regions"] * regions).sum(dim=1).mean(),
        "inversion": functional.binary_cross_entropy_with_logits(inversion, batch["inverted"]),
    }


def _spot_losses(reading: Reading, batch: Batch) -> dict[str, torch.Tensor]:
    """Return the errors of the centres of loops and inclusions, and of what the loops are like."""
    centres = batch["centres"]
    logits = reading.spots[..., :2].float().permute(0, 3, 1, 2)
    entropy = functional.binary_cross_entropy_with_logits(
        logits, centres, batch["centre_weights"] * (1 + 2 * centres), reduction="none"
    )
    samples = batch["loops"]
    spots = Spots.of(_at_samples(reading.spots, samples))
    weight = samples[..., WEIGHT] / (USUAL_LOOPS * len(samples))
    log_density = _log_logistic(samples[..., DEPTH] - spots.depth, spots.scale)
    size_error = (spots.log_diameter - samples[..., DIAMETER].clamp(min=0.1).log()).abs()
    plane_error = ((spots.plane - _products(samples[..., TANGENT])) ** 2).sum(dim=-1)
    return {
        "loops": entropy[:, 0].mean(),
        "inclusions": entropy[:, 1].mean(),
        "kind": _kind_loss(logits, centres * batch["centre_weights"]),
        "loop_depth": -(weight * log_density).sum(),
        "loop_shape": (weight * (2 * size_error + plane_error / 2)).sum(),
    }


def _kind_loss(logits: torch.Tensor, centres: torch.Tensor) -> torch.Tensor:
    """Return the cross-entropy of loop against inclusion, at the centres (B, 2, H, W) it sees.

    The losses of the centres are mostly about where a spot is, and teach this too slowly.
    """
    log_probability = functional.logsigmoid(logits)
    is_seen = log_probability.detach().exp().sum(dim=1).clamp(max=1)
    entropy = -(centres * log_probability.log_softmax(dim=1)).sum(dim=1)
    return (is_seen * entropy).mean()


def _at_samples(images: torch.Tensor, samples: torch.Tensor) -> torch.Tensor:
    """Return the channels (B, n, C) of images (B, H, W, C) at the pixels of some samples."""
    crop = torch.arange(len(samples), device=samples.device)[:, None]
    return images[crop, samples[..., 1].long(), samples[..., 0].long()]


def _log_logistic(error: torch.Tensor, scale: torch.Tensor) -> torch.Tensor:
    scaled = (error / scale).abs()
    return -scaled - 2 * functional.softplus(-scaled) - scale.log()


def _products(vectors: torch.Tensor) -> torch.Tensor:
    """Return the five products of unit vectors (..., 3) that do not depend on their sense."""
    x, y, z = vectors.unbind(dim=-1)
    return torch.stack([x**2 - y**2, 2 * x * y, 2 * x * z, 2 * y * z, z**2], dim=-1)
