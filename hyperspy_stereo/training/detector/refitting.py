"""Calibration and threshold of an adapted detector, for its new images and for all others."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.lines.detection.detector_weights import calibrated, fit_calibration, thresholds
from hyperspy_stereo.lines.detection.neural_detector import detector_info, unet_probability
from hyperspy_stereo.neural.weights import save_weights
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.config import CRUDE
from hyperspy_stereo.training.detector.validation import Picture, scored_pixels
from hyperspy_stereo.training.evaluation.crude import crude_noise, crude_scene
from hyperspy_stereo.training.evaluation.scores import line_scores
from hyperspy_stereo.training.recipe.scene import LINE, Scene

N_OTHER_IMAGES = 12  # simulated by a renderer that nothing is trained on
OTHER_SIDE_PX = 256
MOTTLE_CONTRAST = (0.02, 0.12)  # range of its relative standard deviation
LEVELS = np.linspace(0.1, 0.7, 31).round(2)
MAX_AGREEMENT_LOSS = 0.01  # F1 against the earlier lines in the other images, below its best
CANDIDATE_FRACTION = 0.4  # of the threshold, as in the shipped weights


def refit_levels(
    state: dict[str, Any], info: dict[str, Any], scenes: Sequence[Scene], start: str
) -> dict[str, Any]:
    """Return the entries "calibration" and "thresholds" for the JSON of adapted weights.

    Parameters
    ----------
    state, info : dict
        Tensors and description of the adapted network.
    scenes : sequence of Scene
        Labelled images that it was adapted to.
    start : str
        Name or path of the weights before adapting.
    """
    others = [_simulate_other_image(seed) for seed in CRUDE[300 : 300 + N_OTHER_IMAGES]]
    labelled = [(scene.clean[0], scene.label[0]) for scene in scenes]
    with tempfile.TemporaryDirectory() as folder:
        uncalibrated: dict[str, Any] = info | {"calibration": {}}
        weights = save_weights(Path(folder) / "raw.safetensors", state, uncalibrated)
        raw_labelled = _detect(labelled, weights)
        raw_others = _detect(others, weights)
    table = fit_calibration(*scored_pixels(raw_labelled + raw_others, LINE))

    start_threshold, _ = thresholds(detector_info(start)[1])
    earlier_lines = [line > start_threshold for line, _ in _detect(others, start)]
    new_others = [
        (calibrated(line, table), LINE * earlier.astype(np.uint8))
        for (line, _), earlier in zip(raw_others, earlier_lines, strict=True)
    ]
    new_labelled = [(calibrated(line, table), label) for line, label in raw_labelled]
    agreement = np.array([_mean_f1(new_others, level) for level in LEVELS])
    harmless = LEVELS[agreement >= agreement.max() - MAX_AGREEMENT_LOSS]
    # Of equally good thresholds the highest, which has the fewest false lines.
    threshold = float(max(harmless[::-1], key=lambda level: _mean_f1(new_labelled, level)))
    return {
        "calibration": (info.get("calibration") or {}) | {"line": table},
        "thresholds": (threshold, round(CANDIDATE_FRACTION * threshold, 3)),
    }


def add_mottle(images: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return views (V, H, W) with the mottle of a real foil, in which false lines appear first."""
    for sigma in (log_uniform(rng, 0.8, 2), log_uniform(rng, 2, 6)):
        noise = ndi.gaussian_filter(rng.standard_normal(images.shape), (0, sigma, sigma))
        images = images * np.exp(log_uniform(rng, *MOTTLE_CONTRAST) * noise / noise.std())
    return images.astype(np.float32)


def _simulate_other_image(seed: int) -> Picture:
    rng = np.random.default_rng(seed)
    scene = crude_scene(seed, OTHER_SIDE_PX)
    return crude_noise(add_mottle(scene.clean, rng), rng, level=0.2)[0], scene.label[0]


def _detect(images: Sequence[Picture], weights: str | Path) -> list[Picture]:
    """Return the probability of lines in each image, with its labels."""
    return [
        (unet_probability(image, weights, straight_boundaries=False)[0], label)
        for image, label in images
    ]


def _mean_f1(maps: Sequence[Picture], threshold: float) -> float:
    scores = [line_scores(line, label, 3.0, threshold)["f1"] for line, label in maps]
    return float(np.nan_to_num(scores).mean())
