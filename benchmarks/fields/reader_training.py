"""Trains the perceptrons of `multiview.visibility.reader`, for `fields calibration`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np
import torch
from scipy import ndimage
from torch.nn import functional

from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.visibility import reader
from hyperspy_stereo.engines.multiview.visibility.appearance import Appearance, measure_appearance
from hyperspy_stereo.engines.multiview.visibility.evidence import MeasuredField, read_detection

ZOOMS = 0.8, 1.25  # of the degraded copies of a field
MAX_ADDED_NOISE = 1.5  # of the differences between neighbouring pixels
MAX_BLUR_PX = 1.2
SHIFT_SIGMA_PX = 0.6  # of each line in a copy
STRETCH_POINTS = 4, 66
POINTS_PER_EXAMPLE = 15  # of a line, which gives up to `MAX_EXAMPLES`
MAX_EXAMPLES = 3
N_SAMPLES = 8  # points that stand for a stretch
N_VIEWS = 8
MAX_CANDIDATES = 12
LONG_VECTOR_LOG_PRIOR = -2.0
ABSENT_LOG_PRIOR = -50.0
N_HIDDEN = 32
N_STEPS = 1500
BATCH_SIZE = 32
LEARNING_RATE = 0.01
WEIGHT_DECAY = 0.2
DROPOUT = 0.1
MIN_INPUT_STD = 0.2
JOINT_WEIGHT = 0.3  # of the loss of all views together, against that of single views
VIEW_INDEPENDENCE = 0.6  # factor on the sum of their evidence


class Example(NamedTuple):
    """A stretch of a line in S views, with its `true` one of 2 C candidates.

    Each of the `inputs` (S, n, F) stands for `counts` (S, n) points. The `terms` (S, C, T) belong
    to the outputs of a reader, and the `log_prior` (C,) is what it need not learn.
    """

    inputs: np.ndarray
    counts: np.ndarray
    terms: np.ndarray
    log_prior: np.ndarray
    true: int


def degrade(geometry: Geometry, zoom: float, rng: np.random.Generator) -> Appearance:
    """Return the appearance of lines that are a little off, in zoomed, blurred and noisy views."""
    lines = Polylines([zoom * (line + rng.normal(0, SHIFT_SIGMA_PX, 3)) for line in geometry.lines])
    of_views = []
    for view, camera in zip(geometry.views, geometry.cameras, strict=True):
        shape = tuple(int(zoom * side) for side in view.image.shape)
        image = ndimage.affine_transform(
            view.image, np.eye(2) / zoom, output_shape=shape, order=1, mode="nearest"
        )
        image += rng.normal(0, rng.uniform(0, MAX_ADDED_NOISE) * np.diff(image).std(), shape)
        image = ndimage.gaussian_filter(image, rng.uniform(0, MAX_BLUR_PX))
        positions = project(camera, lines.points / zoom)
        detection = read_detection(view, positions)
        of_views.append(measure_appearance(image, lines, zoom * positions, detection))
    return Appearance.stack(of_views)


def draw_examples(traced: tuple, field: MeasuredField, is_true: np.ndarray) -> Iterator[Example]:
    """Yield random stretches of a field, in which `is_true` (K, N) marks the true candidates."""
    geometry, _, modes, _ = traced
    rng = np.random.default_rng(0)
    inputs = [field.inputs]
    if len(modes) == N_VIEWS:
        inputs += [reader.list_inputs(degrade(geometry, z, rng), field.lines, modes) for z in ZOOMS]
    terms = reader.expand_terms(field.contrasts.terms, field.g_dot_b)
    terms = terms[:, field.members.argmax(axis=0)].swapaxes(0, 1)
    n_views, n_candidates = terms.shape[:2]
    lengths = np.array([np.linalg.norm(each.vector) for each in field.candidates])
    log_prior = np.full(MAX_CANDIDATES, ABSENT_LOG_PRIOR, np.float32)
    log_prior[:n_candidates] = LONG_VECTOR_LOG_PRIOR * ~np.isclose(lengths, lengths.min())

    def draw_example(run: np.ndarray, values: np.ndarray, true: int) -> Example:
        size = min(len(run), int(np.exp(rng.uniform(*np.log(STRETCH_POINTS)))))
        steps = (np.arange(N_SAMPLES) + rng.random()) * size / N_SAMPLES
        points = run[rng.integers(len(run) - size + 1) + steps.astype(int)]
        example = Example(
            np.zeros((N_VIEWS, N_SAMPLES, values.shape[2]), np.float32),
            np.zeros((N_VIEWS, N_SAMPLES), np.float32),
            np.zeros((N_VIEWS, MAX_CANDIDATES, terms.shape[3]), np.float32),
            log_prior,
            true % n_candidates + MAX_CANDIDATES * (true // n_candidates),
        )
        example.inputs[:n_views] = values[:, points]
        example.counts[:n_views] = field.inputs.is_inside[:, points] * size / N_SAMPLES
        example.terms[:n_views, :n_candidates] = terms[:, :, points].mean(axis=2)
        return example

    for true, has_it in enumerate(is_true):
        for run in field.lines.stretches(has_it):
            for each in inputs * min(1 + len(run) // POINTS_PER_EXAMPLE, MAX_EXAMPLES):
                yield draw_example(run, each.values, true)


def train_reader(examples: Sequence[Example]) -> reader.Reader:
    """Return the perceptron under which the true candidates of some examples are likeliest."""
    stacked = Example(*(torch.tensor(np.array(each)) for each in zip(*examples, strict=True)))
    sample = stacked.inputs[::10][stacked.counts[::10] > 0]
    parity = torch.ones(sample.shape[1])
    parity[-reader.N_ODD_INPUTS :] = -1
    mean = sample.mean(dim=0) * (parity > 0)
    std = sample.std(dim=0).clamp(min=MIN_INPUT_STD)
    stacked.inputs.sub_(mean).div_(std)

    torch.manual_seed(len(examples))
    layers = torch.nn.Sequential(
        torch.nn.Linear(len(parity), N_HIDDEN + 1),
        torch.nn.Linear(N_HIDDEN + 1, N_HIDDEN),
        torch.nn.Linear(N_HIDDEN, 1 + stacked.terms.shape[3]),
    )
    optimiser = torch.optim.AdamW(layers.parameters(), LEARNING_RATE, weight_decay=WEIGHT_DECAY)
    schedule = torch.optim.lr_scheduler.LinearLR(optimiser, 1.0, 0.0, N_STEPS)
    for step in range(N_STEPS):
        chosen = torch.randint(len(examples), (BATCH_SIZE,))
        batch = Example(*(each[chosen] for each in stacked))
        if step % 2:  # the same lines with the opposite sense
            opposite = (batch.true + MAX_CANDIDATES) % (2 * MAX_CANDIDATES)
            batch = batch._replace(inputs=parity * batch.inputs, true=opposite)
        optimiser.zero_grad()
        compute_loss(read_batch(layers, batch), batch).backward()
        optimiser.step()
        schedule.step()

    layers.requires_grad_(False)
    layers[0].weight /= std
    layers[0].bias -= layers[0].weight @ mean
    return reader.Reader(*(torch.vstack([each.weight.T, each.bias]).numpy() for each in layers))


def read_batch(layers: torch.nn.Sequential, batch: Example) -> torch.Tensor:
    """Return what `Reader.read` does, with gradients and dropout."""
    of_points = layers[0](batch.inputs)
    weights = torch.sigmoid(of_points[..., :1]) * batch.counts[..., None]
    totals = weights.sum(dim=2)
    means = (weights * of_points[..., 1:].relu()).sum(dim=2) / (totals + 1e-6)
    hidden = layers[1](torch.cat([means, totals / (totals + reader.LONG_POINTS)], dim=2)).relu()
    return layers[2](functional.dropout(hidden, DROPOUT)) * totals / (totals + reader.SILENT_POINTS)


def compute_loss(outputs: torch.Tensor, batch: Example) -> torch.Tensor:
    """Return the cross entropy of the visibility, and of the vector by one view and by all."""
    products = batch.terms * outputs[:, :, None, 1:]
    even = products[..., : -reader.N_ODD_TERMS].sum(dim=3)
    odd = products[..., -reader.N_ODD_TERMS :].sum(dim=3)
    evidence = torch.cat([even + odd, even - odd], dim=2)
    log_prior = batch.log_prior.repeat(1, 2)
    by_view = (evidence + log_prior[:, None]).flatten(0, 1)
    by_all = VIEW_INDEPENDENCE * evidence.sum(dim=1) + log_prior
    is_visible = batch.terms[torch.arange(BATCH_SIZE), :, batch.true % MAX_CANDIDATES, 0]
    return (
        functional.binary_cross_entropy_with_logits(outputs[..., 0], is_visible)
        + functional.cross_entropy(by_view, batch.true.repeat_interleave(N_VIEWS))
        + JOINT_WEIGHT * functional.cross_entropy(by_all, batch.true)
    )
