"""Train the U-Net that finds loops and black dots in one image.

    python -m benchmarks detection loop-training FOLDER [--steps N] [--out FILE]

FOLDER has measured images and their ``boxes.csv``; see the card of the weights.
"""

from __future__ import annotations

import argparse
from pathlib import Path

import numpy as np
import torch
from scipy import ndimage
from torch.nn import functional

from benchmarks.detection.loop_scenes.boxed import label_image, list_boxed
from benchmarks.detection.loop_scenes.painted import (
    MAX_RADIUS_PX,
    Scene,
    add_defects,
    expose,
    paint_foil,
)
from benchmarks.detection.scenes.foil import bump
from benchmarks.training.muon import Muon
from hyperspy_stereo.lines.detection import features
from hyperspy_stereo.lines.detection.network import normalised
from hyperspy_stereo.lines.projected import loop_finder
from hyperspy_stereo.neural.unet import ResidualUNet
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.weights.weight_files import FOLDER as SHIPPED
from hyperspy_stereo.weights.weight_files import load_weights, save_weights

TARGET = SHIPPED / "specimens" / f"{loop_finder.WEIGHTS}.safetensors"
FOIL_SEEDS = range(5_900_000, 5_900_500)
SIDE_PX = 128
SOURCES = ("measured",) * 4 + ("painted",) * 3 + ("lines",)  # of the crops of one step
N_STEPS = 2600
LEARNING_RATE = 0.012
OFFSET_RATE = 0.6  # of that rate, for the head, the biases and the normalisations
WEIGHT_DECAY = 0.01
WARMUP_STEPS = 30
STEPS_PER_REPORT = 200
HEAT_WEIGHTS = torch.tensor([60.0, 20.0])[:, None, None]  # of loops and dots, against the shape
MIN_RADIUS_PX = 2.5  # of a loop that is labelled
MAX_BACKGROUND_HEAT = 0.4  # above which a loop of a measured image may only lack its box
# Such loops are at first not held against the network, so that it learns the kinds without boxes.
# In the second part they are, a little, or else its false loops would stay.
LENIENT_STEPS, LATER_UNLABELLED_WEIGHT = 1400, 0.5


def cut_crop(scene: Scene, zoom: float, centre: np.ndarray, rng: np.random.Generator) -> Scene:
    """Return a rotated, enlarged and maybe mirrored window around x and y."""
    angle, mirror = rng.uniform(0, 2 * np.pi), rng.choice([-1, 1])
    rotation = np.array([[np.cos(angle), -np.sin(angle)], [np.sin(angle), np.cos(angle)]])
    to_crop = zoom * rotation * [1, mirror]
    pixels = np.indices((SIDE_PX, SIDE_PX))[::-1].reshape(2, -1) - SIDE_PX / 2
    x, y = (np.linalg.inv(to_crop) @ pixels + centre[:, None]).reshape(2, SIDE_PX, SIDE_PX)
    image = scene.image if zoom > 0.75 else ndimage.uniform_filter(scene.image, 2, origin=-1)
    shift = 0 if zoom > 0.75 else 0.5
    image = ndimage.map_coordinates(image, [y - shift, x - shift], order=1, mode="mirror")
    weight = ndimage.map_coordinates(scene.weight, [y, x], order=0)
    defects = scene.defects.copy()
    defects[:, :2] = (defects[:, :2] - centre) @ to_crop.T + SIDE_PX / 2
    defects[:, 2:4] *= zoom
    defects[:, 4] = mirror * defects[:, 4] + angle
    is_near = (np.abs(defects[:, :2] - SIDE_PX / 2) < SIDE_PX / 2 + 8).all(axis=1)
    return Scene(image, weight, defects[is_near], float(np.clip(zoom * scene.fwhm, 2, 9)))


def draw_crop(
    source: str, measured: list[Scene], foils: list[Scene], rng: np.random.Generator
) -> Scene:
    """Return a crop of one of the `SOURCES`, as a camera records it."""
    pool = measured if source == "measured" else foils
    scene = pool[rng.integers(len(pool))]
    size = np.array(scene.image.shape[::-1])
    centre, zoom = rng.uniform(0.2, 0.8, 2) * size, log_uniform(rng, 0.7, 1.25)
    if source == "measured":
        loops = scene.defects[scene.defects[:, 5] == 0]
        typical = np.median(loops[:, 2]) if len(loops) else 8.0
        zoom = np.clip(log_uniform(rng, 0.55, 1.5) * (8 / typical) ** 0.5, 0.45, 2.2)
        if len(loops) and rng.random() < 0.75:
            centre = rng.choice(loops)[:2] + rng.uniform(-45, 45, 2) / zoom
            centre = centre.clip(40 / zoom, size - 40 / zoom)
    crop = cut_crop(scene, zoom, centre, rng)
    if source == "painted" and rng.random() < 0.4:  # few lines, and faint clutter
        crop = crop._replace(image=crop.image * np.float32(rng.uniform(0.1, 0.6)))
    if source == "painted":
        crop = add_defects(crop, rng, log_uniform(rng, 0.04, 0.5))
    elif source == "measured" and rng.random() < 0.3:
        crop = add_defects(crop, rng, 0.04)
    return crop._replace(image=expose(crop.image, rng, 0.15 if source == "measured" else 0.35))


def make_targets(crop: Scene) -> list[np.ndarray]:
    """Return the input, the heat of loops and dots with its weight, and the encoded shapes."""
    pixels = np.arange(SIDE_PX, dtype=np.float32)
    heat = np.zeros((2, SIDE_PX, SIDE_PX), np.float32)
    shapes = np.zeros((3, SIDE_PX, SIDE_PX), np.float32)
    weight = crop.weight.copy()
    for column, row, major, minor, angle, is_dot in crop.defects:
        sigma = np.clip(0.9 + 0.15 * major, 1.5, 5)
        peak = np.outer(bump(pixels - row, sigma), bump(pixels - column, sigma)).astype(np.float32)
        if major > 1.1 * MAX_RADIUS_PX or (major < MIN_RADIUS_PX and not is_dot):
            weight[peak > 0.02] = 0
            continue
        rotation = np.array([[np.cos(angle), -np.sin(angle)], [np.sin(angle), np.cos(angle)]])
        encoded = features.encode_shapes((rotation * [major, minor] @ rotation.T)[None])
        shapes[:, peak > np.maximum(*heat).clip(0.01)] = encoded.T
        heat[int(is_dot)] = np.maximum(heat[int(is_dot)], peak)
        weight[peak > 0.1] = np.clip(2.5 / sigma, 0.6, 1.3)
    return [normalised(crop.image), heat, weight[None], shapes]


def measure_losses(
    outputs: torch.Tensor, heat: torch.Tensor, weight: torch.Tensor, shapes: torch.Tensor, step: int
) -> tuple[torch.Tensor, torch.Tensor]:
    """Return a focal loss of the heat, and the loss of the shapes at its peaks."""
    logits = outputs[:, loop_finder.HEAT]
    predicted = logits.detach().sigmoid()
    is_measured = torch.tensor([each == "measured" for each in SOURCES])[:, None, None, None]
    is_sure = functional.max_pool2d(predicted, 7, 1, 3) > MAX_BACKGROUND_HEAT
    is_unlabelled = is_measured & is_sure & (heat.amax(1, keepdim=True) < 0.1)
    entropy = functional.binary_cross_entropy_with_logits(logits, heat, reduction="none")
    focus = (logits.sigmoid() - heat).abs()
    leniency = torch.where(is_unlabelled, LATER_UNLABELLED_WEIGHT * (step >= LENIENT_STEPS), 1.0)
    of_heat = (HEAT_WEIGHTS * entropy * focus * weight * leniency).mean()
    at_peaks = (heat[:, 0] + 0.3 * heat[:, 1]) ** 2 * weight[:, 0]
    errors = functional.smooth_l1_loss(
        outputs[:, loop_finder.SHAPE], shapes, reduction="none", beta=0.1
    )
    return of_heat, (errors.mean(dim=1) * at_peaks).sum() / at_peaks.sum().clamp(min=10)


def start_network() -> ResidualUNet:
    """Return the U-Net that reads the features of a series, with only its outputs for loops."""
    state, info = load_weights(features.WEIGHTS, features.KIND)
    kept = [features.LOOP, features.LOOP, *range(features.SHAPE.start, features.SHAPE.stop)]
    for name in ("head.0.weight", "head.0.bias"):
        state[name] = state[name].unflatten(0, (features.N_OUTPUTS, 4))[kept].flatten(0, 1)
    network = ResidualUNet(info["architecture"]["widths"], outputs=len(kept))
    network.load_state_dict(state)
    return network.train().to(memory_format=torch.channels_last)


def train(measured: list[Scene], foils: list[Scene], n_steps: int, path: Path) -> None:
    """Train with a rate that falls linearly to 0, and save the weights from time to time."""
    rng = np.random.default_rng(0)
    network = start_network()
    factors = {each: OFFSET_RATE for each in network.parameters() if each.ndim == 1}
    factors[network.head[0].weight] = OFFSET_RATE
    optimiser = Muon(network.parameters(), LEARNING_RATE, WEIGHT_DECAY, factors)
    history = []
    for step in range(n_steps):
        crops = [make_targets(draw_crop(source, measured, foils, rng)) for source in SOURCES]
        channels, *targets = (torch.from_numpy(np.array(each)) for each in zip(*crops, strict=True))
        # In a whole image, vacuum and other grains take a part of the range of grey.
        channels[:, 1] *= torch.empty(len(SOURCES), 1, 1).uniform_(0.4, 1.2)
        channels[:, 1] += 0.2 * torch.randn(len(SOURCES), 1, 1)
        outputs = network(channels.contiguous(memory_format=torch.channels_last))
        losses = measure_losses(outputs.contiguous(), *targets, step)
        optimiser.zero_grad()
        sum(losses).backward()
        rate = min((step + 1) / WARMUP_STEPS, 1, 1.3 * (1 - step / n_steps))
        optimiser.param_groups[0]["lr"] = LEARNING_RATE * rate
        optimiser.step()
        history.append([loss.item() for loss in losses])
        if (step + 1) % STEPS_PER_REPORT == 0 or step + 1 == n_steps:
            _save_network(network, path, n_steps)
            print(step + 1, np.mean(history[-STEPS_PER_REPORT:], axis=0).round(4), flush=True)


def _save_network(network: ResidualUNet, path: Path, n_steps: int) -> None:
    info = {
        "name": path.stem,
        "version": "1",
        "kind": loop_finder.KIND,
        "architecture": network.architecture,
        "command": f"python -m benchmarks detection loop-training FOLDER --steps {n_steps}",
        "config": {"start": features.WEIGHTS, "crop_px": SIDE_PX, "crops_per_step": len(SOURCES)},
    }
    save_weights(path, network.state_dict(), info)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--steps", type=int, default=N_STEPS)
    parser.add_argument("--out", type=Path, default=TARGET)
    options = parser.parse_args()
    torch.manual_seed(0)
    torch.set_flush_denormal(True)  # the tails of the peaks would slow every step
    measured = [label_image(*each) for each in list_boxed(options.folder, is_held_out=False)]
    train(measured, [paint_foil(seed) for seed in FOIL_SEEDS], options.steps, options.out)


if __name__ == "__main__":
    main()
