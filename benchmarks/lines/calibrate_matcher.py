"""Constants of the curve matcher's confidence and sigma, from scenes that nothing else uses."""

from __future__ import annotations

import argparse
import itertools
import json
import logging
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import numpy as np
from scipy import ndimage as ndi
from sklearn.exceptions import ConvergenceWarning
from sklearn.isotonic import IsotonicRegression
from sklearn.neural_network import MLPClassifier, MLPRegressor

from benchmarks.training.recipe.augment import pair_sample
from benchmarks.training.recipe.kept import kept_scene
from benchmarks.training.recipe.shards import renderer_of
from benchmarks.training.seeds import CALIBRATION
from hyperspy_stereo.files.writing import check_writable, write_file
from hyperspy_stereo.lines.detection.detector_weights import thresholds
from hyperspy_stereo.lines.detection.neural_detector import detector_info, unet_probability
from hyperspy_stereo.lines.matches import MatchSettings
from hyperspy_stereo.lines.matching import confidence
from hyperspy_stereo.lines.matching.match import RawMatch, raw_matches
from hyperspy_stereo.simulation.geometric.curves import ARRANGEMENTS
from hyperspy_stereo.simulation.geometric.scenes import (
    CALIBRATION_SEEDS,
    NOISE_LEVELS,
    erase_pieces,
    stereo_scene,
)
from hyperspy_stereo.training.recipe.scene import AMBIGUOUS, IGNORE, LINE

LOGGER = logging.getLogger(__name__)
FOLDER = Path(confidence.__file__).parent
FILES = {"correlation": "calibration.json", "learned": confidence.LEARNED}
SIDE = 384  #: px
RIGHT = 3.0  #: px, error up to which a match counts as correct


def calibrate(
    kind: str, scenes: int = 40, data: str | Path = "training_data", to: str | Path = FOLDER
) -> dict[str, Any]:
    """Fit the constants for one way of comparing ("learned" or "correlation") and write them."""
    if kind not in FILES:
        raise ValueError(f"kind={kind!r}: choose 'learned' or 'correlation'.")
    check_writable(Path(to) / FILES[kind])
    features, errors, numbers = collect(kind, scenes, Path(data))
    command = f"python -m benchmarks lines calibrate-matcher --kind {kind}"
    constants = {
        "made_by": f"{command} --scenes {scenes}",
        **fit_constants(features, errors, numbers),
    }
    write_file(Path(to) / FILES[kind], json.dumps(constants) + "\n")
    wrong = 100 * np.mean(np.abs(errors) > RIGHT)
    LOGGER.info("%d points, %.2f %% wrong -> %s", len(errors), wrong, FILES[kind])
    return constants


def collect(kind: str, scenes: int, data: Path) -> tuple[np.ndarray, ...]:
    """Match calibration scenes; return the features, error (px) and scene of each point."""
    cases = [_drawn("physical", scenes, data), _drawn("painted", scenes, data), _geometric(scenes)]
    if kind == "correlation":
        cases.append(_geometric(scenes // 2, with_images=False))
    settings = MatchSettings(descriptor=kind)
    features, errors, numbers = [], [], []
    for number, (images, masks, candidates, *truth) in enumerate(itertools.chain(*cases)):
        for view, raw in enumerate(raw_matches(images, masks, candidates, settings=settings)):
            error, use = errors_of(raw, *(array[view] for array in truth))
            use = np.flatnonzero(use)[::3]  # neighbours are alike
            features.append(raw.features[use])
            errors.append(error[use])
            numbers.append(np.full(len(use), number))
        if number % 10 == 9:
            LOGGER.info("matched %d scenes", number + 1)
    return np.concatenate(features), np.concatenate(errors), np.concatenate(numbers)


#: Images (None for geometry alone), strict and permissive masks (None if there is one only), and
#: the truth: pixels of lines, those that are scored, disparity.
Case = tuple[np.ndarray | None, np.ndarray, np.ndarray | None, np.ndarray, np.ndarray, np.ndarray]


def _drawn(renderer: str, count: int, data: Path) -> Iterator[Case]:
    """Physical or painted scenes, recorded at random as for training."""
    draw = renderer_of(renderer)
    # the first thousand seeds belong to the detector
    for turn, seed in enumerate(CALIBRATION[1000 : 1000 + count]):
        path = data / "calibration" / f"{renderer}_{seed}_{SIDE}"
        scene = kept_scene(path, draw, seed, SIDE)
        rng = np.random.default_rng([seed, 3])
        images, label, disparity = pair_sample(scene, rng, SIDE, SIDE, misalignment=0.5)
        lines = (label & LINE) > 0
        scored = lines & ((label & (AMBIGUOUS | IGNORE)) == 0)
        yield images, *_masks(images, lines, turn, seed), lines, scored, disparity


def _geometric(count: int, with_images: bool = True) -> Iterator[Case]:
    """Scenes of lines without physics."""
    kinds = list(ARRANGEMENTS)
    for turn, seed in enumerate(CALIBRATION_SEEDS[:count]):
        rng = np.random.default_rng(seed + 1_000_000)
        noise = int(rng.integers(len(NOISE_LEVELS)))
        kind = kinds[rng.integers(len(kinds))]
        scene = stereo_scene(seed, rng.uniform(2, 12), noise, kind, shift=rng.uniform(-8, 8))
        masks, candidates = scene.masks, None
        if with_images and turn % 4:
            masks, candidates = _masks(scene.images, scene.masks, turn, seed)
        images = scene.images if with_images else None
        scored = np.isfinite(scene.disparity) & ~scene.ambiguous
        yield images, masks, candidates, scene.masks, scored, scene.disparity


def _masks(
    images: np.ndarray, lines: np.ndarray, turn: int, seed: int
) -> tuple[np.ndarray, np.ndarray | None]:
    """Strict and permissive masks: detected three times out of four, else flawed true ones."""
    if turn % 8 == 3:
        return np.stack([erase_pieces(m, 0.2, seed + view) for view, m in enumerate(lines)]), None
    if turn % 8 == 7:
        return np.stack([rough_mask(m, seed + view) for view, m in enumerate(lines)]), None
    found = np.stack([unet_probability(image)[0] for image in images])
    strict, permissive = thresholds(detector_info()[1])
    return found > strict, found > permissive


def rough_mask(mask: np.ndarray, seed: int) -> np.ndarray:
    """Displace a mask by a smooth random field, as an unsteady hand or detector would."""
    rng = np.random.default_rng(seed)
    field = np.stack([ndi.gaussian_filter(rng.normal(size=mask.shape), 5) for _ in range(2)])
    grid = np.mgrid[: mask.shape[0], : mask.shape[1]] + 0.8 / field.std() * field
    return ndi.map_coordinates(mask.astype(float), grid, order=1, mode="nearest") > 0.5


def errors_of(
    raw: RawMatch, lines: np.ndarray, scored: np.ndarray, disparity: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Error (px) of each point of a view, and whether it counts: within 2 px of a scored line."""
    height, width = lines.shape
    x, y = np.round(raw.chains.points).astype(int).T
    x, y = np.clip(x, 0, width - 1), np.clip(y, 0, height - 1)
    if not lines.any():
        return np.zeros(len(x)), np.zeros(len(x), bool)
    distance, nearest = ndi.distance_transform_edt(~lines, return_indices=True)
    row, column = nearest[0][y, x], nearest[1][y, x]
    truth = disparity[row, column]
    use = (distance[y, x] <= 2) & scored[row, column] & np.isfinite(truth)
    return raw.disparity - truth, use


def fit_constants(features: np.ndarray, errors: np.ndarray, scenes: np.ndarray) -> dict[str, Any]:
    """Fit the probability of a correct match, and sigma."""
    mean, scale = features.mean(0), features.std(0) + 1e-3
    x = np.clip((features - mean) / scale, -4, 4)
    right = np.abs(errors) <= RIGHT

    def logit(model: MLPClassifier, rows: np.ndarray) -> np.ndarray:
        p = np.clip(model.predict_proba(rows)[:, 1], 1e-6, 1 - 1e-6)
        return np.log(p / (1 - p))

    classifier, score = _fitted(MLPClassifier, x, right, scenes, logit)
    isotonic = IsotonicRegression(out_of_bounds="clip").fit(score, right)
    knots = np.unique(np.round(np.quantile(score, np.linspace(0.002, 0.998, 24)), 4))
    log_error, of_right = np.log(np.abs(errors[right]) + 0.02), errors[right]
    regressor, spread = _fitted(
        MLPRegressor, x[right], log_error, scenes[right], MLPRegressor.predict
    )
    at, sigma = [], []  # against the predicted logarithm of the error
    for low, high in itertools.pairwise(np.quantile(spread, np.linspace(0, 1, 17))):
        inside = (spread >= low) & (spread <= high)
        robust = 1.4826 * np.median(np.abs(of_right[inside]))
        plain = np.sqrt(np.mean(of_right[inside] ** 2))
        at.append(np.median(spread[inside]))
        sigma.append(robust**0.7 * plain**0.3)
    return {
        "features": list(confidence.FEATURES),
        "mean": np.round(mean, 5).tolist(),
        "scale": np.round(scale, 5).tolist(),
        "right": {
            "layers": classifier,
            "score": knots.tolist(),
            "probability": np.round(isotonic.predict(knots), 4).tolist(),
        },
        "sigma": {
            "layers": regressor,
            "score": np.round(at, 4).tolist(),
            "sigma": np.round(np.maximum.accumulate(sigma), 4).tolist(),
        },
    }


def _fitted(
    kind: type, x: np.ndarray, target: np.ndarray, scenes: np.ndarray, predict: Callable
) -> tuple[list, np.ndarray]:
    """Layers of a small network, and scores of points by others that have not seen their scene."""

    def fit(use: np.ndarray) -> Any:
        model = kind(hidden_layer_sizes=(16, 8), alpha=3.0, max_iter=24, random_state=0)
        with warnings.catch_warnings():
            # Few iterations on purpose: they keep the networks from learning the scenes by heart.
            warnings.simplefilter("ignore", ConvergenceWarning)
            return model.fit(x[use], target[use])

    scores = np.empty(len(x))
    for fold in range(4):
        held = scenes % 4 == fold
        if held.any():
            scores[held] = predict(fit(~held), x[held])
    whole = fit(np.ones(len(x), bool))
    layers = zip(whole.coefs_, whole.intercepts_, strict=True)
    return [[np.round(part, 4).tolist() for part in layer] for layer in layers], scores


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kind", choices=FILES, default="learned")
    parser.add_argument("--scenes", type=int, default=40, help="scenes of each sort")
    parser.add_argument("--data", default="training_data", help="folder of the stores of scenes")
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    calibrate(**vars(parser.parse_args()))
