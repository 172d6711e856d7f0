"""Scenes on disk, rendered once, and pools that draw from them."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from functools import partial
from multiprocessing import get_context
from pathlib import Path

import numba
import numpy as np
from tqdm import tqdm

from benchmarks.training.recipe.painted import painted_scene
from benchmarks.training.recipe.physical import physical_scene
from benchmarks.training.seeds import training_seed
from hyperspy_stereo.files.writing import replacing, write_file
from hyperspy_stereo.training.recipe.scene import Scene

SHARD_SCENES = 16  #: scenes in a shard
#: arrays of a scene, and how they are stored
TYPES = {"clean": np.float16, "label": np.uint8, "disparity": np.float16, "line_index": np.int16}


def renderer_of(name: str) -> Callable[[int, int], Scene]:
    """The function that draws a scene from a seed, by the renderer's name."""
    if name == "physical":
        return physical_scene
    if name == "painted":
        return painted_scene
    raise ValueError(f"renderer is {name!r}: choose 'physical' or 'painted'.")


def write_shard(shard: Path, scenes: Sequence[Scene]) -> None:
    """Write scenes of one size into a folder."""
    shard.mkdir(parents=True, exist_ok=True)
    for name, dtype in TYPES.items():
        with replacing(shard / f"{name}.npy") as temporary:
            np.save(temporary, np.stack([getattr(s, name) for s in scenes]).astype(dtype))
    # written last: its presence says that the shard is whole
    write_file(shard / "info.json", json.dumps([scene.info for scene in scenes]))


def render_shard(folder: Path, renderer: str, first: int, side: int) -> None:
    """Draw scenes and write them as one shard; a shard that is complete is left as it is."""
    numba.set_num_threads(1)
    shard = Path(folder) / f"shard_{first:07d}"
    if not (shard / "info.json").exists():
        draw = renderer_of(renderer)
        seeds = range(first, first + SHARD_SCENES)
        write_shard(shard, [draw(training_seed(seed), side) for seed in seeds])


def write_shards(
    folder: str | Path,
    renderer: str,
    first: int,
    count: int,
    side: int = 384,
    workers: int = 2,
    show_progressbar: bool = True,
) -> ShardStore:
    """Draw training scenes into a store, or continue where drawing stopped.

    Parameters
    ----------
    folder : str or Path
        Folder of the store.
    renderer : {"physical", "painted"}
        What draws the scenes.
    first, count : int
        Seeds ``first`` to ``first + count - 1``; `count` is rounded up to whole shards.
    side : int
        Height and width, px.
    workers : int
        Processes.
    show_progressbar : bool
        Show how many shards are done.

    Raises
    ------
    ValueError
        If a seed is not one to train on, or there is nothing to draw.
    """
    if count < 1:
        raise ValueError(f"count is {count}: give the number of scenes to draw, 1 or more.")
    starts = range(first, first + count, SHARD_SCENES)
    training_seed(first)
    training_seed(starts[-1] + SHARD_SCENES - 1)
    Path(folder).mkdir(parents=True, exist_ok=True)  # fails before minutes of drawing, not after
    work = partial(render_shard, Path(folder), renderer, side=side)
    with ProcessPoolExecutor(workers, mp_context=get_context("spawn")) as pool:
        done = pool.map(work, starts) if workers > 1 else map(work, starts)
        for _ in tqdm(done, total=len(starts), unit="shard", disable=not show_progressbar):
            pass
    return ShardStore(folder)


class ShardStore:
    """Scenes of a folder that `write_shards` wrote, read through memory maps.

    Raises
    ------
    ValueError
        If there is no complete shard in it.
    """

    def __init__(self, folder: str | Path) -> None:
        self.folder = Path(folder)
        self._shards = sorted(p.parent for p in self.folder.glob("shard_*/info.json"))
        if not self._shards:
            raise ValueError(
                f"{self.folder} contains no shards: draw some with "
                "`python -m benchmarks training shards --help`."
            )
        self.infos = [json.loads((shard / "info.json").read_text()) for shard in self._shards]
        self._starts = np.cumsum([0, *(len(info) for info in self.infos)])

    def __len__(self) -> int:
        return int(self._starts[-1])

    @property
    def seeds(self) -> list[int]:
        """Seeds of all scenes; numbers of the scenes where labels have none."""
        infos = [info for shard in self.infos for info in shard]
        return [info.get("seed", number) for number, info in enumerate(infos)]

    @property
    def shape(self) -> tuple[int, int]:
        """Height and width of the scenes, px."""
        return tuple(np.load(self._shards[0] / "clean.npy", mmap_mode="r").shape[2:])

    def scene(self, index: int) -> Scene:
        """Scene number `index`."""
        return self.crop(index, 0, 0, *self.shape)

    def crop(self, index: int, row: int, column: int, height: int, width: int) -> Scene:
        """A window of scene number `index`, without reading the rest of it."""
        if not 0 <= index < len(self):
            raise ValueError(f"there is no scene {index}: {self.folder} contains {len(self)}.")
        number = int(np.searchsorted(self._starts, index, side="right")) - 1
        shard, k = self._shards[number], index - int(self._starts[number])
        window = (k, slice(None), slice(row, row + height), slice(column, column + width))
        clean, label, disparity, line_index = (
            np.array(np.load(shard / f"{name}.npy", mmap_mode="r")[window]) for name in TYPES
        )
        clean, disparity = clean.astype(np.float32), disparity.astype(np.float32)
        return Scene(clean, label, disparity, line_index, self.infos[number][k])


class SeedRanges:
    """The scenes of a store whose seeds lie in some ranges, whatever else was drawn into it."""

    def __init__(self, store: ShardStore, ranges: Sequence[Sequence[int]]) -> None:
        positions = {seed: position for position, seed in enumerate(store.seeds)}
        wanted = [seed for first, last in ranges for seed in range(first, last + 1)]
        missing = [seed for seed in wanted if seed not in positions]
        if missing:
            raise ValueError(
                f"{store.folder} lacks {len(missing)} of the {len(wanted)} scenes of this run: "
                "draw them with `python -m benchmarks training shards --first "
                f"{missing[0]} --count {missing[-1] + 1 - missing[0]} ...`, or start a new run."
            )
        self.store, self.positions = store, [positions[seed] for seed in wanted]

    def __len__(self) -> int:
        return len(self.positions)

    def scene(self, index: int) -> Scene:
        """Scene number `index` of the ranges."""
        return self.store.scene(self.positions[index])


@dataclass(frozen=True)
class ScenePool:
    """Several stores of scenes that are drawn from with given shares."""

    stores: Sequence[ShardStore | SeedRanges]  #: such as physical, painted and labelled scenes
    shares: Sequence[float]  #: how often each is drawn from; they need not add up to 1
    held: int = 0  #: last scenes of each store that only the validation sees

    def __post_init__(self) -> None:
        if len(self.stores) != len(self.shares) or not self.stores:
            raise ValueError(
                f"there are {len(self.stores)} stores and {len(self.shares)} shares: give one "
                "share for each store, and at least one store."
            )
        shares = np.asarray(self.shares, float)
        if not np.isfinite(shares).all() or (shares < 0).any() or not shares.any():
            raise ValueError(
                f"shares are {list(self.shares)}: give numbers of 0 or more, one of them above 0."
            )
        for number, store in enumerate(self.stores):
            if len(store) == 0:
                raise ValueError(f"store {number} contains no scenes: draw some or leave it out.")

    def draw(self, rng: np.random.Generator, valid: bool = False) -> Scene:
        """Return a random scene, to train on or to validate with."""
        shares = np.asarray(self.shares, float)
        store = self.stores[int(rng.choice(len(shares), p=shares / shares.sum()))]
        held = min(self.held, len(store) // 2)
        index = int(rng.integers(len(store) - held))
        if valid:
            index = len(store) - 1 - int(rng.integers(max(held, 1)))
        return store.scene(index)
