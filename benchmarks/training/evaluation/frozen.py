"""The frozen test set: physical scenes, recorded by the simulator's own microscope.

Training can never draw its seeds, and nothing about a network is chosen by looking at it.
"""

from __future__ import annotations

from collections.abc import Iterable
from concurrent.futures import ProcessPoolExecutor
from dataclasses import asdict, dataclass
from functools import partial
from multiprocessing import get_context
from pathlib import Path
from typing import Any

import numpy as np
from scipy.spatial import cKDTree

from benchmarks.training.recipe.apparent import apparent_lines
from benchmarks.training.recipe.augment import drowned
from benchmarks.training.recipe.kept import kept
from benchmarks.training.recipe.physical import scene_of
from benchmarks.training.seeds import FROZEN
from hyperspy_stereo.simulation.imaging.microscope import Microscope, ScanNoise
from hyperspy_stereo.simulation.imaging.stereo_views import stereo_views, tilt_views
from hyperspy_stereo.simulation.specimens.random import random_specimen
from hyperspy_stereo.topology.masks import near
from hyperspy_stereo.training.recipe.scene import AMBIGUOUS, IGNORE, LINE, Scene, near_points

FOLDER = Path("training_data/frozen")  #: where pairs are kept once they are made
SAMPLES = 96  #: incidences for a detector at most: enough for the fringes of nearly all of them
#: Electrons per position, relative rms of the rows' current, rms shift of rows (px).
NOISE_LEVELS = ((4000, 0.003, 0.05), (800, 0.008, 0.15), (250, 0.015, 0.25), (80, 0.02, 0.4))


@dataclass(frozen=True)
class PairRecipe:
    """What makes a test pair; the rest is drawn from the seed."""

    # From `config.FROZEN`.
    seed: int
    # Stereo angle, degrees.
    angle: float
    # Number of the noise level, 0 (least) to 3.
    noise: int
    # nm.
    pixel_size: float
    # Arrangement present in addition to single lines; drawn if None.
    kind: str | None = None
    # Drawn if None.
    crystal: str | None = None
    # Number of grain or lamella boundaries.
    boundaries: int = 0
    # Radius of the detectors, or the semi-angle of a tilted pair's cone, mrad; 0 is a point.
    detector: float = 0.0
    # The specimen is tilted between the views.
    tilt: bool = False
    # Drawn if None.
    n_lines: int | None = None
    # Height and width, px.
    side: int = 512

    def __post_init__(self) -> None:
        if self.seed not in FROZEN:
            raise ValueError(
                f"seed {self.seed} is not in the frozen test set: take one from {FROZEN.start} "
                f"to {FROZEN.stop - 1}."
            )
        if self.noise not in range(len(NOISE_LEVELS)):
            raise ValueError(f"noise={self.noise!r}: take a level from 0 to 3.")


@dataclass(frozen=True, eq=False)
class FrozenPair:
    """A recorded pair with its truth."""

    # (2, H, W) float32: As recorded: share of the incident electrons.
    images: np.ndarray
    # Clean views and labels in the frame of the recorded views, scan distortion included (except
    # the random shifts of rows, which nobody could undo).
    scene: Scene
    # Stereo angle, degrees.
    angle: float
    # Level, 0 to 3.
    noise: int


def _recipes() -> tuple[PairRecipe, ...]:
    """The 24 pairs: each arrangement twice, each noise level six times, half with boundaries."""
    kinds = (
        "line",
        "threading",
        "loop",
        "helix",
        "pile-up",
        "dipole",
        "dissociated",
        "junction",
        "network",
        "tangle",
        "interface",
        None,
    )
    # arrangements that not every crystal has
    crystals = {"dissociated": "CrMnFeCoNi", "junction": "Al", "network": "Ni"}
    angles = (6, 10, 3, 8, 12, 5, 2, 9, 4, 11, 7, 12, 8, 2, 11, 5, 9, 3, 10, 6, 12, 4, 7, 8)
    # Virtual detectors are about a fifth of a disc; tilted pairs are taken with narrower cones.
    radii = np.geomspace(5.0, 18.0, 24)[(np.arange(24) * 11) % 24]
    seeds = {4: 104, 14: 114, 17: 117}  # the default seeds of these pairs show hardly any line
    sizes = np.exp(np.linspace(np.log(1.2), np.log(4.0), 24))[(np.arange(24) * 7) % 24]
    recipes = []
    for n in range(24):
        kind = kinds[n % 12]
        boundaries = max(int(kind == "interface"), (0, 1, 0, 2)[(n + n // 12) % 4])
        recipes.append(
            PairRecipe(
                seed=FROZEN.start + seeds.get(n, n),
                angle=float(angles[n]),
                noise=(n + n // 4) % 4,
                pixel_size=round(float(sizes[n]), 3),
                kind=kind,
                crystal=crystals.get(kind or ""),
                boundaries=boundaries,
                detector=round(float(radii[n]) / (2.5 if n % 4 == 2 else 1.0), 1),
                tilt=n % 4 == 2,
            )
        )
    return tuple(recipes)


FROZEN_PAIRS = _recipes()  #: what `frozen_pairs` makes


def make_pair(recipe: PairRecipe) -> FrozenPair:
    """Simulate and record a pair."""
    dose, gain, jitter = NOISE_LEVELS[recipe.noise]
    field = recipe.side * recipe.pixel_size
    kinds = None if recipe.kind is None else tuple(dict.fromkeys((recipe.kind, "line")))
    specimen = random_specimen(
        recipe.seed,
        recipe.crystal,
        size=(field, field),
        kinds=kinds,
        n_lines=recipe.n_lines,
        n_boundaries=recipe.boundaries,
    )
    microscope = Microscope(
        pixel_size=recipe.pixel_size,
        convergence_angle=125.0,
        source_size=recipe.pixel_size,
        dose=dose,
        scan=ScanNoise(row_gain=gain, row_jitter=jitter),
    )
    common: dict[str, Any] = {
        "seed": recipe.seed,
        "poisson_ratio": specimen.poisson_ratio,
        "detector_radius": recipe.detector,
        "max_samples": SAMPLES,
    }
    if recipe.tilt:
        tilts = (recipe.angle / 2, -recipe.angle / 2)
        views = tilt_views(specimen, tilts, microscope, **common)
    else:
        views = stereo_views(specimen, microscope, stereo_angle=recipe.angle, **common)
    info = {
        "renderer": "physical",
        **asdict(recipe),
        "geometry": views.truth.geometry,
        "crystal": specimen.crystal,
        "kinds": sorted(set(views.truth.kinds)),
        "incidence": views.incidence.tolist(),
        "thickness": float(specimen.thickness),
    }
    scene = scene_of(views.truth, info)
    # what nobody could see at this dose is not scored
    for clean, bits in zip(scene.clean, scene.label, strict=True):
        hidden = drowned(clean, (bits & LINE).astype(np.uint8), dose)
        bits[hidden] = (bits[hidden] & ~np.uint8(LINE)) | IGNORE
    # images of lines, or of a helix's turns, merge if they are nearer than 10 nm or 4 px
    lines, distance = apparent_lines(views.truth), max(4.0, 10.0 / recipe.pixel_size)
    if lines is None:
        return FrozenPair(views.images, scene, recipe.angle, recipe.noise)
    for view, (index, bits) in enumerate(zip(scene.line_index, scene.label, strict=True)):
        bits[merged_pixels(index, distance)] |= AMBIGUOUS
        for number in np.unique(index[index >= 0]):
            own = np.flatnonzero(lines.owner == number)
            placed = lines.placed[view, own]
            turns = placed[merged_turns(placed, lines.seen[view, own], distance)]
            bits[near_points(turns, index.shape, 3.0) & (index == number)] |= AMBIGUOUS
    return FrozenPair(views.images, scene, recipe.angle, recipe.noise)


def merged_pixels(index: np.ndarray, distance: float) -> np.ndarray:
    """Pixels of lines that are within `distance` px of another line."""
    drawn, merged = index >= 0, np.zeros(index.shape, bool)
    for number in np.unique(index[drawn]):
        own = index == number
        merged |= own & near(drawn & ~own, distance)
    return merged


def merged_turns(points: np.ndarray, visible: np.ndarray, distance: float) -> np.ndarray:
    """Points of one line that are near another part of it, as in a tight helix, px."""
    merged = np.zeros(len(points), bool)
    number = np.flatnonzero(visible)
    if number.size < 2:
        return merged
    step = np.linalg.norm(np.diff(points, axis=0), axis=1)
    along = np.concatenate([[0.0], np.cumsum(step)])
    pairs = cKDTree(points[number]).query_pairs(distance, output_type="ndarray")
    first, second = number[pairs[:, 0]], number[pairs[:, 1]]
    arc = np.abs(along[first] - along[second])
    if np.linalg.norm(points[0] - points[-1]) < 1.5 * np.median(step):  # closed
        arc = np.minimum(arc, along[-1] - arc)
    straight = np.linalg.norm(points[first] - points[second], axis=1)
    far = (arc > distance) & (arc > 1.5 * straight)
    merged[first[far]] = merged[second[far]] = True
    return merged


def make_pairs(
    recipes: Iterable[PairRecipe], folder: Path = FOLDER, workers: int = 2
) -> list[FrozenPair]:
    """Pairs of recipes, read from disk if they are cached."""
    kept_one = partial(_kept_pair, folder=Path(folder))
    if workers <= 1:
        return [kept_one(recipe) for recipe in recipes]
    with ProcessPoolExecutor(workers, mp_context=get_context("spawn")) as pool:
        return list(pool.map(kept_one, recipes))


def _kept_pair(recipe: PairRecipe, folder: Path) -> FrozenPair:
    """A pair from disk, simulated first if it is not cached."""

    def make() -> dict[str, Any]:
        pair = make_pair(recipe)
        return {**vars(pair.scene), "images": pair.images}

    # differs wherever the recipe, or how it is drawn, does
    name = "_".join(f"{value}" for value in asdict(recipe).values())
    found = kept(folder / f"{name}_m{SAMPLES}", make)
    return FrozenPair(found.pop("images"), Scene(**found), recipe.angle, recipe.noise)


def frozen_pairs(folder: Path = FOLDER, workers: int = 2) -> list[FrozenPair]:
    """Return the frozen test set, 24 pairs of 512 px; see `make_pairs`."""
    return make_pairs(FROZEN_PAIRS, folder, workers)
