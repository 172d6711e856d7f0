"""Train the network that finds the lines of micrographs, beside a teacher on DINOv2.

Processes draw specimens and paint scenes. The device simulates the specimens, keeps all scenes,
and makes the batches. A real training needs a CUDA card; a processor takes a few small steps.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

import numpy as np
import torch
from torch import Tensor

from benchmarks.detection.scenes.composing import Sources, compose_scene
from benchmarks.detection.scenes.foil import LINE, SIDE_PX
from benchmarks.detection.scenes.printing import add_lettering
from benchmarks.training.config import EngineSettings, save_config
from benchmarks.training.detector.crops import make_batch
from benchmarks.training.detector.defects import draw_specimen
from benchmarks.training.detector.losses import measure_losses, score_pictures
from benchmarks.training.detector.networks import Pair
from benchmarks.training.detector.pictures import Pictures, load_pictures
from benchmarks.training.detector.scenes import MARGIN_PX, N_PLANES, compile_contrast, simulate
from benchmarks.training.draws import integers, seed_torch
from benchmarks.training.engine import TrainingResult, check_folder, load_state, prepared, train
from benchmarks.training.kernels import empty
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.neural.line_finder import CELL_PX
from hyperspy_stereo.weights.weight_files import NETWORK, check_target, read_info, save_weights

WEIGHTS = "weights.safetensors"  # in the folder of a run
SHIPPED = "detector-lines-4"  # whose thresholds new weights take
# The first number of a seed says what it is for.
SPECIMEN_SEEDS, PAINTING_SEEDS, FOIL_SEEDS, CROP_SEEDS = range(4)
MIN_PAINTING_SEED = 14_000_000  # above those of all scenes that are scored
MIN_SIDE_PX = 32
LETTERINGS_PER_SUPPLY = 4
BACKGROUND_ZOOMS, UNLABELLED_ZOOMS = (0.5, 2.0), (0.6, 1.8)
TRUST_FRACTION = 0.2  # of the steps, over which the student comes to imitate the teacher


@dataclass(frozen=True)
class DetectorConfig:
    """Settings for training the detector.

    Attributes
    ----------
    engine : EngineSettings
        The length and the rates. Its `workers` draw and paint, and its `seed` chooses the scenes.
    widths, n_layers : tuple of int, int
        Channels and transformer layers of the `LineFinder`.
    n_teacher_layers : int
        Layers of DINOv2 that the teacher has, up to 12.
    side : int
        Side of a crop, px.
    simulated, painted, unlabelled : int
        Crops of each kind in a step.
    steps_per_supply, new_simulated, new_painted : int
        Steps between two supplies of new scenes, and the scenes of each kind in a supply. All
        scenes stay on the device, at 5 and 3 bytes for each pixel.
    """

    engine: EngineSettings
    widths: tuple[int, int, int, int] = (32, 64, 128, 256)
    n_layers: int = 4
    n_teacher_layers: int = 9
    side: int = SIDE_PX
    simulated: int = 28
    painted: int = 28
    unlabelled: int = 8
    steps_per_supply: int = 8
    new_simulated: int = 32
    new_painted: int = 64

    def __post_init__(self) -> None:
        if self.side % CELL_PX or not MIN_SIDE_PX <= self.side <= SIDE_PX:
            raise ValueError(
                f"side is {self.side}, but must be a multiple of {CELL_PX} from {MIN_SIDE_PX} to "
                f"{SIDE_PX}."
            )
        for field in fields(self):
            value = getattr(self, field.name)
            if isinstance(value, int) and value <= 0:
                raise ValueError(f"{field.name} is {value}, but must be above 0.")

    def count_supplies(self, step: int) -> int:
        """Return how many supplies have arrived for a step; the first step is 0."""
        return 1 + step // self.steps_per_supply


def run(
    config_path: str | Path, out: str | Path, resume: bool = False, folders: Sequence[Path] = ()
) -> TrainingResult:
    """Train with the pictures of some `folders`, and leave the student's weights in `out`."""
    config = load_config(config_path, DetectorConfig)
    out = Path(out)
    check_folder(config, out, resume)
    check_target(out / WEIGHTS, "detector")
    thresholds = read_info(SHIPPED, "detector")["thresholds"]
    compile_contrast(config.side + 2 * MARGIN_PX)  # a missing compiler is reported at once
    torch.manual_seed(config.engine.seed)
    pair = Pair(config.widths, config.n_layers, config.n_teacher_layers)
    pair.teacher.dino.load_pretrained()
    pictures = load_pictures(folders)
    save_config(config, out / "config.json")

    torch.backends.cudnn.benchmark = True
    result = train(
        pair,
        Batches(config, pictures),
        measure_losses,
        replace(config.engine, workers=0),  # only this process has the scenes
        out,
        validate=partial(score_pictures, pictures=pictures.validation),
        resume=resume,
        optimizer=pair.make_optimizer,
    )
    if result.best_step:
        pair.load_state_dict(load_state(out / "best.safetensors")[0])
        info = {"name": out.resolve().name, "version": "1", "kind": "detector"}
        info[NETWORK] = type(pair.student).__name__
        info |= {"architecture": pair.student.architecture, "thresholds": thresholds}
        save_weights(out / WEIGHTS, pair.student.state_dict(), info)
    return result


class Supply(NamedTuple):
    """The tables of new specimens, and new painted scenes and letterings as `make_batch` takes."""

    tables: list[np.ndarray]
    painted: np.ndarray
    letters: np.ndarray


def make_supply(config: DetectorConfig, sources: Sources, number: int) -> Supply:
    """Return the supply of a number."""
    seed = config.engine.seed, number
    specimens = [
        draw_specimen([SPECIMEN_SEEDS, *seed, index], config.side + 2 * MARGIN_PX).tabulate()
        for index in range(config.new_simulated)
    ]
    tables = [np.stack(each) for each in zip(*specimens, strict=True)]

    rng = np.random.default_rng([PAINTING_SEEDS, *seed])
    painted = []
    for scene_seed in rng.integers(MIN_PAINTING_SEED, 2**31, config.new_painted).tolist():
        image, bits = compose_scene(scene_seed, sources)
        painted.append([image, bits, np.uint8(255) * (bits & LINE > 0)])
    black_and_white = np.array([0, 1], np.float32)[:, None, None]
    bits = np.zeros((SIDE_PX, SIDE_PX), np.uint8)
    letters = [add_lettering(black_and_white, bits, rng) for _ in range(LETTERINGS_PER_SUPPLY)]
    window = np.s_[..., : config.side, : config.side]
    grey_letters = np.rint(255 * np.array(letters)).astype(np.uint8)
    return Supply(tables, np.array(painted)[window], grey_letters[window])


class Batches:
    """The batch of each step, for steps that follow each other from any first one."""

    def __init__(self, config: DetectorConfig, pictures: Pictures) -> None:
        self.config = config
        self.pictures = pictures
        n_supplies = config.count_supplies(config.engine.steps - 1)
        make = partial(make_supply, config, pictures.sources)
        self._supplies = prepared(make, 0, replace(config.engine, steps=n_supplies))
        self._n_stored = 0

        def allocate(n_scenes: int, n_planes: int) -> Tensor:
            shape = n_supplies, n_scenes, n_planes, config.side, config.side
            return empty(*shape, dtype=torch.uint8)

        self._simulated = allocate(config.new_simulated, N_PLANES)
        self._painted = allocate(config.new_painted, 3)
        self._letters = allocate(LETTERINGS_PER_SUPPLY, 2)

    def __call__(self, step: int) -> dict[str, Tensor]:
        config = self.config
        while self._n_stored < config.count_supplies(step):  # a resumed run makes all again
            self._store(next(self._supplies))
        seed_torch(CROP_SEEDS, config.engine.seed, step)
        batch = make_batch(
            self._draw(self._simulated, config.simulated),
            self._draw(self._letters, config.simulated),
            self._draw(self._painted, config.painted),
            self.pictures.unlabelled.draw_windows(config.unlabelled, config.side, UNLABELLED_ZOOMS),
        )
        trust = min(step / (TRUST_FRACTION * config.engine.steps), 1.0)
        return batch | {"trust": torch.tensor(trust)}

    def _store(self, supply: Supply) -> None:
        config = self.config
        seed_torch(FOIL_SEEDS, config.engine.seed, self._n_stored)
        backgrounds = self.pictures.backgrounds.draw_windows(
            config.new_simulated, config.side + 2 * MARGIN_PX, BACKGROUND_ZOOMS
        )
        self._simulated[self._n_stored] = simulate(supply.tables, backgrounds)
        self._painted[self._n_stored] = torch.from_numpy(supply.painted)
        self._letters[self._n_stored] = torch.from_numpy(supply.letters)
        self._n_stored += 1

    def _draw(self, store: Tensor, n: int) -> Tensor:
        scenes = store[: self._n_stored].flatten(0, 1)
        return scenes[integers(len(scenes), n).long()]
