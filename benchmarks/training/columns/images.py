"""Simulated images of nanoparticles and slabs to train on, with their columns."""

from __future__ import annotations

import logging
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from functools import partial
from multiprocessing import get_context
from pathlib import Path

import numpy as np
from scipy import ndimage as ndi

from benchmarks.training.columns.specimens import KINDS, draw_specimen
from hyperspy_stereo.columns.multislice import GRID, Optics, exit_wave, image_of
from hyperspy_stereo.columns.neural_input import MOST, PIXEL, network_input
from hyperspy_stereo.files.writing import replacing

LOGGER = logging.getLogger(__name__)
TRAIN = range(1_000_000)  #: seeds of particles to train on
VALID = range(1_000_000, 1_100_000)  #: seeds of particles to monitor training with
SIDE = 128  #: px of an image
MARGIN = 32  #: px of the wave's grid beyond the image, on each side
SHARD = 250  #: particles in a file
#: Pixels that are wrongly calibrated, or lattices under strain: factors of all lengths.
SCALES = (0.94, 0.97, 1.0, 1.03, 1.06)


@dataclass(frozen=True)
class ImageSettings:
    """How the images differ; ranges are sampled uniformly."""

    # Images of each particle, each at a different focus.
    foci: int = 4
    # Angstrom; overfocus.
    defocus: tuple[float, float] = (10.0, 110.0)
    cs: tuple[float, float] = (-1.5e5, -4e4)
    focal_spread: tuple[float, float] = (20.0, 38.0)
    # Standard deviation of the tilt about either axis, degrees.
    tilt: float = 0.5
    # Share of the contrast that a camera leaves.
    contrast: tuple[float, float] = (0.6, 1.1)
    # Signal-to-noise ratio in vacuum: mean over standard deviation of a pixel of 0.25 Angstrom.
    signal_to_noise: tuple[float, float] = (0.6, 8.0)
    # Fraction of the specimens that are tilted three times as much.
    misaligned: float = 0.25
    # Fraction of the images that vibration or a camera softens; their blur as a standard
    # deviation in Angstrom, and the further factor of their contrast.
    soft: float = 0.5
    blur: tuple[float, float] = (0.1, 0.55)
    soft_contrast: tuple[float, float] = (0.6, 1.2)


def draw(
    seed: int, settings: ImageSettings, kind: str = "particle"
) -> tuple[np.ndarray, np.ndarray]:
    """(foci, SIDE, SIDE) images without noise, and (N, 3) columns: x, y in px, atoms."""
    rng = np.random.default_rng([seed, 1])
    grid, pixel = SIDE * round(PIXEL / GRID) + 2 * MARGIN, GRID * float(rng.choice(SCALES))
    particle = draw_specimen(kind, grid * pixel, seed)
    tilt = settings.tilt * (3 if rng.random() < settings.misaligned else 1)
    wave = exit_wave(
        particle.atoms,
        particle.elements,
        (grid, grid),
        debye_waller=particle.debye_waller,
        spacing=particle.spacing,
        grid=pixel,
        tilt=tuple(np.radians(rng.normal(0, tilt, 2))),
    )
    images = []
    for _ in range(settings.foci):
        optics = Optics(
            defocus=rng.uniform(*settings.defocus),
            cs=rng.uniform(*settings.cs),
            c5=rng.uniform(0, 6e7),
            focal_spread=rng.uniform(*settings.focal_spread),
        )
        image = image_of(wave, optics, pixel, foci=9 if rng.random() < 0.25 else 1)
        image = image[MARGIN:-MARGIN, MARGIN:-MARGIN].reshape(SIDE, 2, SIDE, 2).mean((1, 3))
        images.append(1 + rng.uniform(*settings.contrast) * (image - 1))
    columns = particle.columns.copy()
    columns[:, :2] = (columns[:, :2] / pixel - MARGIN) * GRID / PIXEL - 0.5
    inside = ((columns[:, :2] > -3) & (columns[:, :2] < SIDE + 2)).all(axis=1)
    return np.array(images, np.float16), columns[inside].astype(np.float32)


def write(folder: str | Path, count: int, settings: ImageSettings, workers: int = 2) -> None:
    """Draw the particles of the first seeds into files, unless they are there."""
    folder = Path(folder)
    folder.mkdir(parents=True, exist_ok=True)
    missing = [
        first
        for first in range(TRAIN.start, TRAIN.start + count, SHARD)
        if not (folder / f"{first:06d}.npz").exists()
    ]
    with ProcessPoolExecutor(workers, mp_context=get_context("spawn")) as pool:
        for number, _ in enumerate(pool.map(partial(_write, folder, settings), missing)):
            LOGGER.info("%d of %d files of particles drawn", number + 1, len(missing))


def _write(folder: Path, settings: ImageSettings, first: int) -> None:
    seeds = range(first, first + SHARD)
    drawn = [draw(seed, settings, KINDS[seed % len(KINDS)]) for seed in seeds]
    painted = [labels(columns, (SIDE, SIDE)) for _, columns in drawn]
    centre, atoms = (np.stack(part) for part in zip(*painted, strict=True))
    images = np.stack([images for images, _ in drawn])
    with replacing(folder / f"{first:06d}.npz") as path:
        np.savez(path, images=images, centre=centre.astype(np.float16), atoms=atoms.astype("u1"))


class Images:
    """The files of a folder, as a function that makes the batch of a step."""

    def __init__(
        self, folder: str | Path, count: int, batch: int, seed: int, settings: ImageSettings
    ) -> None:
        self.folder, self.count, self.batch, self.seed = folder, count, batch, seed
        self.settings = settings
        self._files: list[tuple[np.ndarray, ...]] = []

    def __call__(self, step: int) -> dict[str, np.ndarray]:
        """Images with noise of their own, rotated and mirrored, and their labels."""
        if not self._files:
            for first in range(TRAIN.start, TRAIN.start + self.count, SHARD):
                with np.load(Path(self.folder) / f"{first:06d}.npz") as file:
                    self._files.append((file["images"], file["centre"], file["atoms"]))
        rng = np.random.default_rng([self.seed, step])
        samples = []
        for _ in range(self.batch):
            images, centre, atoms = self._files[rng.integers(len(self._files))]
            number = rng.integers(len(images))
            image = images[number, rng.integers(images.shape[1])].astype(np.float32)
            image = soften(image, self.settings, rng)
            noise = 1 / np.exp(rng.uniform(*np.log(self.settings.signal_to_noise)))
            samples.append(sample(image, centre[number], atoms[number], noise, rng))
        image, centre, atoms = map(np.stack, zip(*samples, strict=True))
        return {"image": image, "centre": centre, "atoms": atoms}


def soften(image: np.ndarray, settings: ImageSettings, rng: np.random.Generator) -> np.ndarray:
    """Return the image as it is or, by chance, blurred and with another contrast."""
    if rng.random() >= settings.soft:
        return image
    sigma_px = rng.uniform(*settings.blur) * rng.uniform(0.85, 1.15, 2) / PIXEL
    return 1 + rng.uniform(*settings.soft_contrast) * (ndi.gaussian_filter(image, sigma_px) - 1)


def sample(
    image: np.ndarray,
    centre: np.ndarray,
    atoms: np.ndarray,
    noise: float,
    rng: np.random.Generator,
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """An image with noise as the network receives it, and its labels, rotated alike."""
    noisy = rng.poisson(np.maximum(image, 0) / noise**2) * noise**2
    if rng.random() < 0.2:  # a camera that spreads each electron
        noisy = ndi.gaussian_filter(noisy, rng.uniform(0.3, 0.6))
    # in an image without vacuum its intensity is not known, and the mean stands for it
    noisy = noisy / (1 + rng.random() * (noisy.mean() - 1))
    given = network_input(noisy, noise * rng.uniform(0.85, 1.15))
    turns, mirrored = int(rng.integers(4)), rng.random() < 0.5

    def oriented(array: np.ndarray) -> np.ndarray:
        array = np.rot90(array, turns, (-2, -1))
        return np.ascontiguousarray(array[..., ::-1] if mirrored else array)

    return oriented(given), oriented(centre.astype(np.float32)), oriented(atoms.astype(np.int64))


def labels(columns: np.ndarray, shape: tuple[int, int]) -> tuple[np.ndarray, np.ndarray]:
    """Smoothed positions of columns, and the number of atoms around each."""
    centre, atoms = np.zeros(shape, np.float32), np.zeros(shape, np.int64)
    reach = np.arange(-4, 5)
    for x, y, count in columns:
        rows, across = round(float(y)) + reach, round(float(x)) + reach
        rows = rows[(rows >= 0) & (rows < shape[0])]
        across = across[(across >= 0) & (across < shape[1])]
        if len(rows) and len(across):
            here = np.exp(-((rows[:, None] - y) ** 2 + (across - x) ** 2) / (2 * 1.5**2))
            window = np.ix_(rows, across)
            nearer = here > centre[window]
            centre[window] = np.where(nearer, here, centre[window])
            count = min(int(count), MOST)
            atoms[window] = np.where(nearer & (here > 0.4), count, atoms[window])
    return centre, atoms
