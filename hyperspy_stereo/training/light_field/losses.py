"""How far what the network of the light field says is from what a crop contains."""

from __future__ import annotations

import torch
from torch.nn import functional

from hyperspy_stereo.lines.light_field.line_net import Mixture, Reading
from hyperspy_stereo.lines.light_field.reconstruction import RIGHT_DEPTH
from hyperspy_stereo.training.engine import Batch
from hyperspy_stereo.training.light_field.scenes import DEPTH, SIGN, TANGENT, WEIGHT

LOSS_WEIGHTS = {
    "where": 5.0,
    "crossing": 2.0,
    "depth": 1.6,
    "direction": 0.6,
    "sign": 0.5,
    "faces": 0.1,
    "inversion": 0.15,
}
USUAL_CORES = 700.0  # the weight of all samples of a crop; crops with more lines count more


def loss(network: torch.nn.Module, batch: Batch) -> dict[str, torch.Tensor]:
    """Return the weighted `loss`, its parts, and the fraction of cores at the `right` depth."""
    reading = network(batch["features"], batch["settings"])
    with torch.autocast(batch["features"].device.type, enabled=False):
        parts = _image_losses(reading, batch) | _line_losses(reading, batch)
        parts |= _foil_losses(reading, batch)
    weighted = [weight * parts[name] for name, weight in LOSS_WEIGHTS.items()]
    return {"loss": torch.stack(weighted).sum(), **parts}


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
    crop = torch.arange(len(samples), device=samples.device)[:, None]
    mixture = Mixture.of(reading.pixels[crop, samples[..., 1].long(), samples[..., 0].long()])
    weight = samples[..., WEIGHT] / (USUAL_CORES * len(samples))
    error = samples[..., DEPTH, None] - mixture.depth
    scaled = (error / mixture.scale).abs()
    log_density = (
        mixture.log_weight - scaled - 2 * functional.softplus(-scaled) - mixture.scale.log()
    )

    # Each component learns the direction of the lines whose depth it explains.
    responsibility = weight[..., None] * log_density.softmax(dim=-1).detach()
    x, y, z = samples[..., None, TANGENT].unbind(dim=-1)
    direction = torch.stack([x**2 - y**2, 2 * x * y, 2 * x * z, 2 * y * z, z**2], dim=-1)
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
    """Return the errors of the faces, and of what is said about the calibration."""
    depth, log_error = reading.faces.float().permute(0, 3, 1, 2).chunk(2, dim=1)
    log_error = log_error.clamp(-3.0, 2.0)
    surprise = (depth - batch["faces"]).abs() / log_error.exp() + log_error
    inversion = reading.inversion.float().mean(dim=(1, 2))
    is_upright = 1 - batch["inverted"]
    return {
        "faces": (is_upright * surprise.sum(dim=1).mean(dim=(1, 2))).mean(),
        "inversion": functional.binary_cross_entropy_with_logits(inversion, batch["inverted"]),
    }
