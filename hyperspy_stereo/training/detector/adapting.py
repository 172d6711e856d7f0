"""A detector for one's own microscope, from a few labelled pictures in a few minutes."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from tqdm import tqdm

from hyperspy_stereo.image.tiles import resized
from hyperspy_stereo.lines.detection.detector_weights import thresholds, weights_name
from hyperspy_stereo.lines.detection.line_width import line_width
from hyperspy_stereo.lines.detection.neural_detector import BEST_WIDTH, SEEN_WELL, unet_probability
from hyperspy_stereo.neural.weights import load_weights, save_weights
from hyperspy_stereo.training.config import EngineSettings, training_seed
from hyperspy_stereo.training.detector.config import DataSettings, DetectorConfig, ModelSettings
from hyperspy_stereo.training.detector.losses import LossWeights
from hyperspy_stereo.training.detector.masking import (
    hide_patches,
    model_labelled,
    unlabelled_images,
)
from hyperspy_stereo.training.detector.refitting import add_mottle, refit_levels
from hyperspy_stereo.training.detector.train import batches_of, inventory, loss_of, started
from hyperspy_stereo.training.engine import Batch, load_state, train
from hyperspy_stereo.training.evaluation.scores import line_scores
from hyperspy_stereo.training.recipe.labels import labelled_pair, labelme_scene, write_labelled
from hyperspy_stereo.training.recipe.painted import painted_scene
from hyperspy_stereo.training.recipe.scene import BOUNDARY, IGNORE, LINE, Scene
from hyperspy_stereo.training.recipe.shards import write_shard

if TYPE_CHECKING:
    from hyperspy_stereo.signals.dislocation_map import DislocationMap

SHARE = 0.5  # of the user's pictures; on painted ones the network is to answer as before
#: Unlabelled images stay in the training, lest a few labels undo what they taught.
SHARES_WITH_UNLABELLED = {"mine": 0.35, "unlabelled": 0.35, "painted": 0.3}
PAINTED = 64  # scenes
CROP_PX = 160
#: Of the way from the starting weights to the trained ones (M. Wortsman et al., CVPR 2022).
ADAPTED_FRACTION = 0.5
LOSS = LossWeights(line_bce=0.5, line_dice=1.0, boundary_bce=0.5, rehearsal=20.0)


@dataclass(frozen=True)
class AdaptedDetector(os.PathLike):
    """Weights fine-tuned on a user's labels; pass the object itself as ``weights=``.

    Attributes
    ----------
    path : Path
        The file of weights.
    before, after : float
        F1 of the centre lines on a picture that was held out, within 3 px; NaN if there was only
        one picture.
    """

    path: Path
    before: float
    after: float

    def __fspath__(self) -> str:
        return str(self.path)

    def __repr__(self) -> str:
        gain = f"F1 {self.before:.2f} -> {self.after:.2f} on a picture that it had not seen"
        if np.isnan(self.before):
            gain = "label a second picture to learn whether it has helped"
        return f"<AdaptedDetector {self.path.name}: {gain}>"


def adapt(
    labels: Sequence[DislocationMap | Scene | str | Path],
    to: str | os.PathLike,
    weights: Any = None,
    steps: int = 80,
    show_progressbar: bool = True,
    *,
    unlabelled: Any = None,
) -> AdaptedDetector:
    """Fine-tune a detector on labelled pictures from one's own microscope.

    The last picture is held out at first, to measure how much the others have helped; then the
    training is repeated with all. On simulated images the network is held to its earlier answers,
    and the result is averaged with the starting weights. Calibration and threshold are fitted
    anew, so that simulated images of other kinds show the same lines as before.

    Parameters
    ----------
    labels : sequence
        Maps that were corrected by hand (``editor.maps``), labelme files, or scenes of
        `recipe.labels`. Every line of a picture must be labelled.
    to : str or Path
        File to write, ``.safetensors``.
    weights : DetectorWeights, str or path, optional
        Weights to start from; by default the shipped detector.
    steps : int
        Steps of 8 crops, both before and after the test: about a minute each time.
    show_progressbar : bool
    unlabelled : sequence of arrays, signals or paths, optional
        Further images of the same microscope. The detector is first trained for `steps` more
        steps to find its own lines in them while a quarter of each image is hidden; then they
        accompany the labelled ones, with these lines.

    Raises
    ------
    ValueError
        If there are no labels, a file is not a labelme file, or `unlabelled` contains anything
        but grey images or shows the detector no line.

    Examples
    --------
    >>> mine = adapt(["a.json", "b.json"], "mine.safetensors")  # doctest: +SKIP
    >>> pair.detect_dislocations(weights=mine)  # doctest: +SKIP
    """
    labels = [labels] if isinstance(labels, str | Path) else list(labels)
    if not labels:
        raise ValueError("There are no labels: give maps of editor.maps, or labelme files.")
    scenes = [_scene(label) for label in labels]
    images = [] if unlabelled is None else unlabelled_images(unlabelled)
    name = weights_name(weights)
    start_state, info = load_weights(name, "detector")
    same = ("architecture", "calibration", "thresholds")
    about: dict[str, Any] = {key: info[key] for key in same if key in info}
    about |= {"name": Path(to).stem, "version": "1", "kind": "detector"}
    config = DetectorConfig(
        engine=EngineSettings(
            steps=steps,
            learning_rate=1.5e-4,  # a higher one forgets more than it learns
            warmup=10,
            ema=0.95,
            threads=os.cpu_count() or 1,
            validate_every=steps,
        ),
        model=ModelSettings(tuple(info["architecture"]["widths"])),
        data=DataSettings(
            {"mine": SHARE, "painted": 1 - SHARE}, size=CROP_PX, rehearsed=("painted",)
        ),
        loss=LOSS,
        start=name,
        keep_norms=True,
    )
    before = after = float("nan")
    rounds = [scenes] if len(scenes) == 1 else [scenes[:-1], scenes]
    n_steps = steps * (len(rounds) + bool(images))
    with (
        tempfile.TemporaryDirectory() as temporary,
        tqdm(total=n_steps, unit="step", disable=not show_progressbar) as bar,
    ):
        folder = Path(temporary)
        painted = [_rehearsal_scene(training_seed(5_400_000 + n)) for n in range(PAINTED)]
        guessed: list[Scene] = []
        if images:
            shown = tqdm(images, "Unlabelled images", leave=False, disable=not show_progressbar)
            guessed = [_at_detection_scale(scene) for scene in model_labelled(shown, name)]
            stores = {"mine": guessed, "painted": painted}
            state = _trained(config, stores, folder / "masked", len(rounds), bar, masked=True)
            start = save_weights(folder / "masked.safetensors", state, about)
            data = replace(config.data, shares=SHARES_WITH_UNLABELLED)
            config = replace(config, start=str(start), data=data)
        for number, used in enumerate(rounds):
            mine = [_at_detection_scale(scene) for scene in used]
            stores = {"mine": mine, "painted": painted, "unlabelled": guessed}
            state = _trained(config, stores, folder / f"round{number}", number, bar)
            state = _blend(start_state, state)
            refitted = refit_levels(state, about, used, name)
            path = save_weights(to, state, about | refitted)
            if len(rounds) == 2 and number == 0:
                before, after = (_f1(scenes[-1], each) for each in (name, path))
    return AdaptedDetector(path, before, after)


def _blend(start: dict[str, Any], trained: dict[str, Any]) -> dict[str, Any]:
    """Return weights between two sets, which keep most of what either does well."""
    return {
        key: start[key].lerp(tensor, ADAPTED_FRACTION) if tensor.is_floating_point() else tensor
        for key, tensor in trained.items()
    }


def _rehearsal_scene(seed: int) -> Scene:
    scene = painted_scene(seed)
    return replace(scene, clean=add_mottle(scene.clean, np.random.default_rng(seed)))


def _trained(
    config: DetectorConfig,
    stores: dict[str, list[Scene]],
    folder: Path,
    seed: int,
    bar: tqdm,
    masked: bool = False,
) -> dict[str, Any]:
    """Return the weights after one round of training on the stores that `config` names."""
    data = folder / "data"
    for name in config.data.shares:
        if name == "painted":
            write_shard(data / name / "shard_0", stores[name])
        else:
            write_labelled(data / name, stores[name])
    batches = batches_of(data, config.data, seed, inventory(data, config.data))

    def batch(step: int) -> Batch:
        bar.update()
        arrays = batches(step)
        return arrays | {"image": hide_patches(arrays["image"], step)} if masked else arrays

    engine = replace(config.engine, seed=seed)
    train(started(config), batch, loss_of(config), engine, folder / "run")
    return load_state(folder / "run" / "best.safetensors")[0]


def _scene(label: Any) -> Scene:
    """One labelled picture or pair."""
    if isinstance(label, Scene):
        return label
    if isinstance(label, str | Path):
        return labelme_scene(label)
    images, masks = label.attached("images"), label.mask()
    first, last = 0, len(masks) - 1
    edges = label.attached("boundary")
    edges = None if edges is None else edges[[first, last]] > 0.5
    return labelled_pair(images[first], images[last], masks[first], masks[last], boundary=edges)


def _at_detection_scale(scene: Scene) -> Scene:
    """A picture of wide lines reduced to the size at which the detector will see it."""
    width = line_width(scene.clean[0], scene.label[0] & LINE)
    if width is None or width <= SEEN_WELL[1]:
        return scene
    factor = BEST_WIDTH / width
    rows, columns = (round(factor * n) for n in scene.clean.shape[1:])

    def smaller(views: np.ndarray) -> np.ndarray:
        return np.stack([resized(view.astype(np.float32), (rows, columns)) for view in views])

    (left, right), lines = smaller(scene.clean), smaller(scene.label & LINE > 0) > factor / 2
    boundary, ignore = (smaller(scene.label & bit > 0) > 0.5 for bit in (BOUNDARY, IGNORE))
    second = lines[1] if lines[1].any() else None
    return labelled_pair(left, right, lines[0], second, boundary=boundary, ignore=ignore)


def _f1(scene: Scene, weights: str | Path) -> float:
    """F1 of the lines that weights find in the first view of a scene."""
    strict, _ = thresholds(load_weights(weights, "detector")[1])
    found, _ = unet_probability(scene.clean[0], weights)
    return line_scores(found, scene.label[0], tolerance=3.0, threshold=strict)["f1"]
