"""A detector for one's own microscope, from a few labelled pictures in a few minutes."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from tqdm import tqdm

from hyperspy_stereo.files import kinds
from hyperspy_stereo.lines.detection.adaptation import (
    PREFIX,
    SPREAD_LIKENESS,
    Adaptation,
    predict_adapted,
    split_state,
)
from hyperspy_stereo.lines.detection.area.valid_area import fill_missing
from hyperspy_stereo.lines.detection.causes import REMOVED_AREA
from hyperspy_stereo.lines.detection.detector import detector_info
from hyperspy_stereo.lines.detection.detector_weights import thresholds, weights_name
from hyperspy_stereo.lines.detection.line_network import LineNetwork
from hyperspy_stereo.lines.detection.network import Maps
from hyperspy_stereo.neural.line_finder import LineFinder
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.training.detector.examples import Example, examples_of
from hyperspy_stereo.training.detector.refitting import FRACTIONS, fit_mixture, pooled_f1
from hyperspy_stereo.training.detector.tuning import LEARNING_PARTS, tune
from hyperspy_stereo.training.recipe.labels import labelled_pair, labelme_scene
from hyperspy_stereo.training.recipe.scene import Scene
from hyperspy_stereo.weights.weight_files import (
    ADAPTED,
    NETWORK,
    build_network,
    check_target,
    file_of,
    load_weights,
    save_weights,
)

if TYPE_CHECKING:
    from hyperspy_stereo.signals.dislocation_map import DislocationMap

N_FOLDS = 2  # parts of the labels, each of which is held out once


@dataclass(frozen=True)
class AdaptedDetector(os.PathLike):
    """Weights fine-tuned on a user's labels; pass the object itself as ``weights=``.

    Attributes
    ----------
    path : Path
        The file of weights.
    before, after : float
        F1 of the centre lines within 3 px, on the labelled pictures while they were held out;
        NaN if there was only one picture. Equal if the starting weights were kept.
    """

    path: Path
    before: float
    after: float

    def __fspath__(self) -> str:
        return str(self.path)

    def __repr__(self) -> str:
        gain = f"F1 {self.before:.2f} -> {self.after:.2f} on pictures that it had not seen"
        if np.isnan(self.before):
            gain = "label a second picture to learn whether it has helped"
        return f"<AdaptedDetector {self.path.name}: {gain}>"


def adapt(
    labels: Sequence[DislocationMap | Scene | str | Path],
    to: str | os.PathLike,
    weights: Any = None,
    steps: int = 240,
    show_progressbar: bool = True,
) -> AdaptedDetector:
    """Fine-tune a detector on labelled pictures from one's own microscope.

    A copy of the last layers of the detector's network learns the pictures. Each half of them
    is held out once, to measure the gain and to fit the copy's weight, calibration and threshold;
    then it learns all. In a detection the copy is averaged with the starting weights' answer, but
    only in images that look like the given ones. All others get the same lines as before.

    Parameters
    ----------
    labels : sequence
        Editors or their corrected maps (``editor.maps``), labelme files, or scenes of
        `recipe.labels`. Every line of a picture must be labelled, but for its excluded area.
    to : str or Path
        File to write, ``.safetensors``. A ``.json`` of the same name is written beside it.
    weights : DetectorWeights, str or path, optional
        Weights to start from; by default the shipped detector.
    steps : int
        Steps of 8 crops in each of the three trainings: about a minute each time.
    show_progressbar : bool
        Whether to show the progress of the training.

    Raises
    ------
    ValueError
        If there are no labels, or a file is not a labelme file. Before any training, if `to` would
        replace the labels, the starting weights, or any other file than a detector's weights.

    Warns
    -----
    ImageQualityWarning
        If the held-out images gain nothing. The file then contains the starting weights.

    Examples
    --------
    >>> mine = adapt(["a.json", "b.json"], "mine.safetensors")  # doctest: +SKIP
    >>> pair.detect_dislocations(weights=mine)  # doctest: +SKIP
    """
    labels = [labels] if isinstance(labels, str | Path) else list(labels)
    if not labels:
        raise ValueError("There are no labels: give editors, their maps, or labelme files.")
    if steps < 1:
        raise ValueError(f"steps is {steps}; give at least 1, or leave it out.")
    name = weights_name(weights)
    check_target(to, "detector")
    if Path(to).exists() and Path(to).samefile(file_of(name, "detector")):
        raise ValueError(
            f"{Path(to).name} contains the weights to start from, which would be lost: give the "
            "adapted ones another name."
        )
    _, info = detector_info(name)
    if NETWORK not in info:
        raise ValueError(
            f"The weights {info['name']!r} are of an earlier version, whose network can no longer "
            "be adapted. Start from the default weights, and give their labels with the new ones."
        )
    scenes = [_scene(label) for label in labels]
    state, _ = load_weights(name, "detector")
    start_state, earlier_state = split_state(state)
    same = ("architecture", "calibration", "thresholds", NETWORK)
    about: dict[str, Any] = {key: info[key] for key in same if key in info}
    about |= {"name": Path(to).stem, "version": "1", "kind": "detector"}
    threshold, _ = thresholds(info)

    with tempfile.TemporaryDirectory() as folder:
        # Without any earlier adaptation, which the new one replaces.
        plain = save_weights(Path(folder) / "start.safetensors", start_state, about)
        groups = [examples_of(scene, plain) for scene in scenes]
    labelled = [example for group in groups for example in group]
    if not any(example.true_centre.any() for example in labelled):
        raise ValueError("The labels contain no dislocation outside the areas called 'ignore'.")

    appearances = _appearances(groups)
    model = build_network(LineFinder, start_state | earlier_state, info)
    model, answers = _cross_train(model, groups, steps, show_progressbar)

    # On an image that it has learned, the copy alone would always win.
    fractions = FRACTIONS if answers else FRACTIONS[:1]
    mixture = fit_mixture(answers or _answers(model, labelled), threshold, fractions)
    adaptation = Adaptation(*mixture, appearances)
    before = after = float("nan")
    if answers:
        before = pooled_f1({example: example.start[0] for example in labelled}, threshold)
        after = pooled_f1(_held_out_lines(adaptation, groups, answers), threshold)
    if after <= before:
        report_doubt(
            f"Adapting gains nothing on held-out images (F1 {before:.2f} before, {after:.2f} "
            "after), so the starting weights are kept. Label more images, and all lines in each.",
            ImageQualityWarning,
        )
        earlier = {ADAPTED: info[ADAPTED]} if earlier_state else {}
        return AdaptedDetector(save_weights(to, state, about | earlier), before, before)
    tensors = model.state_dict()
    adapted_state = {
        PREFIX + key: tensors[key] for key in tensors if key.startswith(LEARNING_PARTS)
    }
    path = save_weights(to, start_state | adapted_state, about | {ADAPTED: adaptation.as_entry()})
    return AdaptedDetector(path, before, after)


def _appearances(groups: Sequence[Sequence[Example]]) -> np.ndarray:
    """Return the mean appearance of the views in each group."""
    means = []
    for group in groups:
        views = [example.network.appearance(example.image) for example in group]
        means.append(np.mean(views, axis=0))
    return np.array(means)


def _cross_train(
    model: LineFinder, groups: Sequence[Sequence[Example]], steps: int, show_progressbar: bool
) -> tuple[LineFinder, dict[Example, Maps]]:
    """Return a copy that has learned all groups, and each one's maps from a copy that has not."""
    labelled = [example for group in groups for example in group]
    n_folds = N_FOLDS if len(groups) > 1 else 0
    n_steps = steps * (n_folds + 1)
    answers: dict[Example, Maps] = {}
    with tqdm(total=n_steps, unit="step", disable=not show_progressbar) as bar:
        for fold in range(n_folds):
            held_out = [example for group in groups[fold::n_folds] for example in group]
            learned = [example for example in labelled if example not in held_out]
            answers |= _answers(tune(model, learned, steps, bar.update), held_out)
        return tune(model, labelled, steps, bar.update), answers


def _held_out_lines(
    adaptation: Adaptation, groups: Sequence[Sequence[Example]], answers: dict[Example, Maps]
) -> dict[Example, np.ndarray]:
    """Return the probability of lines that each example would get as a new, similar image."""
    lines = {}
    for group, distance in zip(groups, adaptation.spacings(), strict=False):
        likeness = max(adaptation.likeness_at(distance), SPREAD_LIKENESS)
        for example in group:
            lines[example], _ = adaptation.merge(example.start, answers[example], likeness)
    return lines


def _answers(model: LineFinder, examples: Sequence[Example]) -> dict[Example, Maps]:
    """Return the probabilities of lines and boundaries that a trained copy gives each example."""
    network = LineNetwork(model, "cpu")
    return {example: predict_adapted(example.image, example.scale, network) for example in examples}


def _scene(label: Any) -> Scene:
    """One labelled picture or pair."""
    if isinstance(label, Scene):
        return label
    if isinstance(label, str | Path):
        if kinds.EDITS.is_in(Path(label)):
            raise ValueError(
                f"{Path(label).name} contains corrections, but not their image. Give the editor "
                f"that has opened it: adapt([detected.edit({str(label)!r})], ...)."
            )
        return labelme_scene(label)
    maps = getattr(label, "maps", label)  # of an editor
    images, masks = fill_missing(maps.attached("images")), maps.mask()
    outer = [0, len(masks) - 1]
    edges, removed = maps.attached("boundary"), maps.attached("removed")
    return labelled_pair(
        *images[outer],
        *masks[outer],
        boundary=None if edges is None else edges[outer] > 0.5,
        ignore=None if removed is None else removed[outer] == REMOVED_AREA,
    )
