"""What the teacher and the student minimise, and their scores on traced pictures."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np
from torch import Tensor
from torch.nn.functional import binary_cross_entropy_with_logits as cross_entropy

from benchmarks.detection.scenes.bases import Base
from benchmarks.detection.scenes.foil import HALF_WIDTH_PX, IGNORE
from benchmarks.training.detector.networks import Pair
from benchmarks.training.evaluation.scores import line_scores
from benchmarks.training.kernels import on_device
from hyperspy_stereo.lines.detection.network import normalised
from hyperspy_stereo.neural.line_finder import CELL_PX, CORE, DIRECTION, RIDGE
from hyperspy_stereo.training.recipe import scene

LINES = slice(RIDGE, CORE + 1)
WEIGHTS = {"entropy": 5.0, "dice": 0.5, "direction": 0.15, "clutter": 0.5, "imitation": 5.0}
# Added to the areas of lines, so that a few pixels decide nothing.
DICE_PRIOR_PX, DIRECTION_PRIOR_PX = 300, 100
TOLERANCE_PX = 3.0


def measure_losses(pair: Pair, batch: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Return the loss with its parts. The student also imitates the teacher, on all pixels."""
    teacher_lines, teacher_clutter = pair.teacher(batch["channels"])
    student_lines, student_clutter = pair.student(batch["channels"])
    of_teacher = _compare(teacher_lines.float(), teacher_clutter.float(), batch)
    parts = _compare(student_lines.float(), student_clutter.float(), batch)
    taught = teacher_lines[:, LINES].detach().float().sigmoid()
    parts["imitation"] = batch["trust"] * cross_entropy(student_lines[:, LINES].float(), taught)

    parts = {name: WEIGHTS[name] * part for name, part in parts.items()}
    parts["teacher"] = sum(WEIGHTS[name] * part for name, part in of_teacher.items())
    return {"loss": sum(parts.values()), **parts}


def _compare(logits: Tensor, clutter: Tensor, batch: Mapping[str, Tensor]) -> dict[str, Tensor]:
    lines, weight = batch["lines"], batch["line_weight"]
    probability = logits[:, LINES].sigmoid()
    overlap = (weight * probability * lines).sum((2, 3))
    total = (weight * (probability + lines)).sum((2, 3))
    n_simulated = len(batch["direction"])  # only they have directions
    core = lines[:n_simulated, CORE, None]
    squared_errors = (logits[:n_simulated, DIRECTION] - batch["direction"]) ** 2
    return {
        "entropy": cross_entropy(logits[:, LINES], lines, weight * (1 + lines)),
        "dice": 1 - ((2 * overlap + DICE_PRIOR_PX) / (total + DICE_PRIOR_PX)).mean(),
        "direction": (core * squared_errors).sum() / (core.sum() + DIRECTION_PRIOR_PX),
        "clutter": cross_entropy(clutter, batch["clutter"], batch["clutter_weight"]),
    }


def score_pictures(pair: Pair, pictures: Sequence[Base]) -> dict[str, float]:
    """Return the mean F1 of each network's ridges, in one pass; nothing without pictures."""
    scores: dict[str, list[float]] = {}
    for picture in pictures:
        window = tuple(slice(side - side % CELL_PX) for side in picture.image.shape)
        channels = on_device(normalised(picture.image[window]))[None]
        label = scene.LINE * (picture.to_line < HALF_WIDTH_PX)
        label += scene.IGNORE * (picture.label & IGNORE > 0)
        for name, network in pair.named_children():
            ridge = network(channels)[0][0, RIDGE].sigmoid().cpu().numpy()
            f1 = line_scores(ridge, label[window], TOLERANCE_PX)["f1"]
            scores.setdefault(f"{name}_f1", []).append(f1)
    return {name: float(np.nan_to_num(values).mean()) for name, values in scores.items()}
