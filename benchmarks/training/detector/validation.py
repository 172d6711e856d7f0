"""Scores, calibration and threshold of a detector, on scenes it is not trained on."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np
import torch

from benchmarks.training.detector.config import ValidationSettings
from benchmarks.training.evaluation.crude import crude_noise, crude_pair, crude_scene
from benchmarks.training.evaluation.scores import line_scores, mask_scores, reliability_of
from benchmarks.training.recipe.kept import kept_scene
from benchmarks.training.recipe.noise import acquire
from benchmarks.training.recipe.physical import physical_scene
from benchmarks.training.seeds import CALIBRATION, CRUDE, VALID
from hyperspy_stereo.files.writing import replacing
from hyperspy_stereo.lines.detection.detector_weights import calibrated, fit_calibration
from hyperspy_stereo.lines.detection.neural_detector import normalised, unet_probability
from hyperspy_stereo.training.detector.refitting import scored_pixels
from hyperspy_stereo.training.recipe.scene import BOUNDARY, LINE, Scene
from hyperspy_stereo.weights.weight_files import save_weights

Picture = tuple[np.ndarray, np.ndarray]  #: a view, or a probability, with its labels
SCORES = ("f1", "precision", "recall", "cldice", "boundary_as_line")


class Validation:
    """Scores a network on fixed pictures."""

    def __init__(
        self, settings: ValidationSettings, folder: str | Path, watch: str | Path | None = None
    ) -> None:
        self.watched = None if watch is None else _annotated(Path(watch))
        stored, side = Path(folder) / "validation", settings.side
        self.pictures: dict[str, list[Picture]] = {"physical": [], "crude": []}
        for seed in VALID[: settings.physical]:
            scene = kept_scene(stored / f"physical_{seed}_{side}", physical_scene, seed, side)
            views = recorded(scene, settings.doses[seed % len(settings.doses)], seed, settings)
            self.pictures["physical"] += zip(views, scene.label, strict=True)
        for seed in CRUDE[: settings.crude]:
            scene = kept_scene(stored / f"crude_{seed}_{side}", crude_scene, seed, side)
            level = settings.crude_levels[seed % len(settings.crude_levels)]
            views = crude_noise(scene.clean, np.random.default_rng([seed, 1]), level)
            self.pictures["crude"] += zip(views, scene.label, strict=True)

    def __call__(self, model: torch.nn.Module) -> dict[str, float]:
        """Return the mean scores over all views, named as ``crude_f1``."""
        result = {}
        for name, pictures in self.pictures.items():
            rows = [line_scores(probabilities(model, view)[0], label) for view, label in pictures]
            for score in SCORES if rows else ():
                known = [row[score] for row in rows if np.isfinite(row[score])]
                result[f"{name}_{score}"] = float(np.mean(known)) if known else float("nan")
        if self.watched is not None:
            image, mask = self.watched
            result["watch_f1"] = mask_scores(probabilities(model, image)[0] >= 0.5, mask)["f1"]
        return result


def recorded(scene: Scene, dose: float, seed: int, settings: ValidationSettings) -> np.ndarray:
    """Both views of a scene, each from a scan of its own; `dose` in electrons per pixel."""
    views = []
    for view, clean in enumerate(scene.clean):
        rng = np.random.default_rng([seed, view])
        views.append(acquire(clean, dose, settings.row_gain, settings.row_jitter, rng))
    return np.stack(views)


def probabilities(model: torch.nn.Module, image: np.ndarray) -> np.ndarray:
    """Return the network's probabilities of a whole picture, as trained, without calibration."""
    height, width = image.shape
    padding = ((0, 0), (0, -height % 16), (0, -width % 16))
    channels = torch.from_numpy(np.pad(normalised(image), padding, mode="symmetric"))
    device = next(model.parameters()).device
    found = model(channels[None].to(device, memory_format=torch.channels_last)).sigmoid()
    return found[0, :, :height, :width].detach().cpu().numpy()


def _annotated(folder: Path) -> Picture:
    """Read a picture and the mask drawn on it."""
    from skimage.io import imread

    arrays = []
    for name in ("left.png", "left_mask.png"):
        if not (folder / name).is_file():
            raise ValueError(f"{folder} has no {name}: --watch needs left.png and left_mask.png.")
        array = np.asarray(imread(folder / name), np.float32)
        arrays.append(array[..., :3].mean(axis=-1) if array.ndim == 3 else array)
    image, mask = arrays
    if image.shape != mask.shape:
        raise ValueError(f"left.png is {image.shape}, left_mask.png {mask.shape}: they must match.")
    return image, mask > mask.max() / 2


def calibration_of(
    state: dict[str, Any],
    info: dict[str, Any],
    settings: ValidationSettings,
    data: str | Path,
    scenes: int,
    picture: Path | None = None,
) -> dict[str, Any]:
    """Calibrate a detector as it is used, with all passes and scales, and choose thresholds."""
    seeds, side = CALIBRATION[:scenes], settings.side
    with tempfile.TemporaryDirectory() as temporary:
        bare = {key: info[key] for key in ("name", "version", "kind", "architecture")}
        weights = save_weights(Path(temporary) / f"{info['name']}.safetensors", state, bare)
        # line, boundary and label of each view; the second half only measures the result
        halves: tuple[list, list] = ([], [])
        for number, seed in enumerate(seeds):
            path = Path(data) / "calibration" / f"physical_{seed}_{side}"
            scene = kept_scene(path, physical_scene, seed, side)
            # both halves cover all doses
            dose = settings.doses[number // 2 % len(settings.doses)]
            for view, label in zip(recorded(scene, dose, seed, settings), scene.label, strict=True):
                found = unet_probability(view, weights=weights, straight_boundaries=False)
                halves[number % 2].append((*found, label))
        crude = []
        for seed in CRUDE[200 : 200 + scenes]:
            views, scene = crude_pair(seed, side)
            found = unet_probability(views[0], weights=weights, straight_boundaries=False)
            crude.append((found[0], scene.label[0]))
    tables, errors = {}, {}
    curves: dict[str, Any] = {}
    for number, (kind, bit) in enumerate((("line", LINE), ("boundary", BOUNDARY))):
        fitted, (stated, truth) = (
            scored_pixels([(view[number], view[2]) for view in half], bit) for half in halves
        )
        _, fitted_truth = fitted
        if bit == BOUNDARY and not fitted_truth.any():
            continue  # few scenes have boundaries: their probability then stays as trained
        tables[kind] = fit_calibration(*fitted)
        before = reliability_of(stated, truth)
        after = reliability_of(calibrated(stated, tables[kind]), truth)
        errors[kind] = [before.error, after.error]
        curves |= {f"{kind}, as trained": before, f"{kind}, calibrated": after}
    if picture is not None:
        _draw(curves, picture)
    physical = [(line, label) for half in halves for line, _, label in half[::2]]
    levels = [0.15, 0.2, 0.25, 0.3, 0.35, 0.4, 0.45, 0.5]
    f1 = np.mean([_f1_at(levels, each, tables["line"]) for each in (physical, crude)], axis=0)
    # a little F1 is given up for fewer false lines, which become wrong depths
    best = levels[np.flatnonzero(f1 >= f1.max() - 0.007)[-1]]
    return {
        # a table that does not hold on the other scenes is left out
        "calibration": {k: table for k, table in tables.items() if errors[k][1] <= errors[k][0]},
        "thresholds": (best, round(0.4 * best, 3)),
        "threshold_scores": {"levels": levels, "f1": f1.tolist()},
        "calibration_error": errors,
        "calibration_scenes": [len(seeds[start::2]) for start in (0, 1)],
    }


def _f1_at(levels: Sequence[float], pictures: Sequence[Picture], table: Any) -> np.ndarray:
    """Mean F1 of the calibrated probabilities of some pictures at each threshold."""
    f1 = []
    for probability, label in pictures:
        line = calibrated(probability, table)
        f1.append([line_scores(line, label, threshold=level)["f1"] for level in levels])
    return np.nanmean(f1, axis=0)


def _draw(curves: dict[str, Any], picture: Path) -> None:
    """Draw reliability diagrams of pixels that nothing was fitted to."""
    from matplotlib.figure import Figure

    figure = Figure(figsize=(5, 5), layout="constrained")
    axes = figure.subplots()
    axes.plot([0, 1], [0, 1], color="0.7", linewidth=1)
    for name, curve in curves.items():
        shown = curve.count >= 20  # fewer say nothing about a share
        label = f"{name} ({curve.error:.3f})"
        axes.plot(curve.said[shown], curve.true[shown], "o-", markersize=4, label=label)
    axes.set(xlabel="probability", ylabel="share that is true", xlim=(0, 1), ylim=(0, 1))
    axes.legend(fontsize=8, title="expected calibration error")
    with replacing(picture) as temporary:
        figure.savefig(temporary, dpi=110)
