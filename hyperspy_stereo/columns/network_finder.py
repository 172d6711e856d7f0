"""Columns in noisy high-resolution images, found by a network."""

from __future__ import annotations

import warnings
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage as ndi
from scipy.spatial import cKDTree
from scipy.special import expit, logit
from skimage.feature import peak_local_max

from hyperspy_stereo.columns.counting import neighbours_of
from hyperspy_stereo.columns.found import FoundColumns, signal_to_noise
from hyperspy_stereo.columns.lattice import Lattice, find_lattice
from hyperspy_stereo.columns.network_input import CLEAREST, PIXEL, network_input
from hyperspy_stereo.image.tiles import in_tiles, resized

if TYPE_CHECKING:
    from hyperspy_stereo.lines.unet import ResidualUNet

WEIGHTS = "atomic-columns-1"
KIND = "columns"


@dataclass(frozen=True)
class FinderSettings:
    """How the network's answer is read; lengths in Angstrom."""

    likely: float = 0.65  # least confidence of a column
    possible: float = 0.08  # least answer of a peak that is looked at
    apart: float = 1.0  # least distance of two columns
    on_site: float = 0.6  # largest distance from a site of the lattice
    moved: float = 0.05  # how far columns are from their sites, standard deviation
    blurred: float = 0.15  # the same of the network's places at a signal-to-noise ratio of 1


SETTINGS = FinderSettings()


@lru_cache(maxsize=2)
def _network(weights: str, stamp: tuple[int, ...]) -> tuple[ResidualUNet, dict]:
    from hyperspy_stereo.lines.unet import ResidualUNet, folded
    from hyperspy_stereo.weights.loading import load_weights, restore

    state, info = load_weights(weights, KIND)
    network = ResidualUNet(**info["architecture"])
    restore(network, state, weights)
    return folded(network), info


def answer(image: np.ndarray, pixel: float, weights: str | Path = WEIGHTS) -> np.ndarray:
    """(1 + MOST, h, w) probability of a centre, and of each number of atoms; pixels of `PIXEL`."""
    import torch

    network, _ = _loaded(weights)
    rows, columns = (max(round(n * pixel / PIXEL), 16) for n in image.shape)
    noise = max(pixel / PIXEL / signal_to_noise(image), 1 / CLEAREST)
    relative = np.asarray(image, np.float32) / np.float32(np.mean(image))
    given = network_input(resized(relative, (rows, columns)), noise)

    def run(channels: np.ndarray) -> np.ndarray:
        with torch.inference_mode():
            found = network(torch.from_numpy(channels)[None])[0]
            return torch.cat([found[:1].sigmoid(), found[1:].softmax(dim=0)]).numpy()

    return in_tiles(run, given, multiple=network.multiple)


def _loaded(weights: str | Path) -> tuple[ResidualUNet, dict]:
    from hyperspy_stereo.weights.loading import file_of, stamp_of

    return _network(str(weights), stamp_of(file_of(weights, KIND)))


def find_by_network(
    image: np.ndarray,
    pixel: float,
    weights: str | Path = WEIGHTS,
    settings: FinderSettings = SETTINGS,
) -> tuple[FoundColumns, Lattice | None]:
    """Find the columns of a high-resolution image, and their lattice.

    Parameters
    ----------
    image : (H, W) array
        Of a wave that went through the particle; any scale, noisy as it is.
    pixel : float
        Angstrom.
    weights : str or Path, optional
        Name of shipped weights, or a file.
    settings : FinderSettings, optional
        How to read the network's answer.

    Returns
    -------
    FoundColumns
        With a calibrated confidence.
    Lattice or None
    """
    found = answer(image, pixel, weights)
    noise = max(pixel / PIXEL / signal_to_noise(image), 1 / CLEAREST)
    places, evidence, lattice = candidates(found[0], noise, settings)
    calibration = _loaded(weights)[1]["calibration"]
    own = calibration["lattice" if lattice is not None else "alone"]
    confidence = expit(evidence @ np.asarray(own))
    places, confidence = places[keep := confidence > settings.likely], confidence[keep]
    clear = (peak_local_max(found[0], 4, threshold_abs=0.5)[:, ::-1] + 0.5) * PIXEL
    # nearer ones may be the light columns of the same particle
    astray = clear[cKDTree(places).query(clear)[0] > 2.8]
    if len(astray) >= 15 and find_lattice(astray) is not None:
        warnings.warn(
            f"{len(astray)} columns stand on another lattice than the others, and are left out. "
            "Are there two particles or grains? Crop the image to one of them with isig[...].",
            stacklevel=4,
        )
    rows, columns = np.floor(places.T[::-1] / PIXEL).astype(int)
    rows, columns = np.clip(rows, 0, found.shape[1] - 1), np.clip(columns, 0, found.shape[2] - 1)
    atoms = found[1:, rows, columns].argmax(axis=0) + 1
    sigma = np.full((len(places), 2), np.hypot(0.02, settings.moved * min(noise, 1.0)))
    nothing = np.full(len(places), np.nan)
    return FoundColumns(places, sigma, confidence, nothing, nothing, atoms), lattice


def candidates(
    centre: np.ndarray,
    noise: float,
    settings: FinderSettings = SETTINGS,
    lattice: bool = True,
) -> tuple[np.ndarray, np.ndarray, Lattice | None]:
    """Places that may be columns, and what speaks for each.

    Where the answers stand on a lattice, its sites are the places: a column that noise hides is
    then confirmed by those around it, and what stands between them is none. Without `lattice` none
    is looked for.

    Returns
    -------
    places : (N, 2) array
        x and y in Angstrom.
    evidence : (N, 6) array
        1, logit of the answer, mean of it over the neighbours; and each times the logarithm of the
        noise.
    lattice : Lattice or None
    """
    centre = ndi.gaussian_filter(centre, 0.5)
    peaks = peak_local_max(
        centre,
        min_distance=max(round(settings.apart / PIXEL), 1),
        threshold_abs=settings.possible,
        exclude_border=False,
    )
    strength = centre[peaks[:, 0], peaks[:, 1]]
    places = (_refined(centre, peaks)[:, ::-1] + 0.5) * PIXEL
    clear = strength > 3 * settings.possible
    found = find_lattice(places[clear], strength[clear], least=0.35) if lattice else None
    if found is not None:
        sites = found.at(found.around(places[clear], 0.1 + settings.on_site))
        size = np.array(centre.shape[::-1]) * PIXEL
        sites = sites[((sites > 0) & (sites < size)).all(axis=1)]
        gap, nearest = cKDTree(places).query(sites)
        near = gap < settings.on_site
        # noise moves the network's places, and strain the columns
        weight = settings.moved**2 / (settings.moved**2 + (settings.blurred * noise) ** 2)
        strength = np.where(near, strength[nearest], settings.possible / 2)
        places = np.where(near[:, None], sites + weight * (places[nearest] - sites), sites)
    said = logit(np.clip(strength, 0.002, 0.998))
    usual = logit(settings.possible / 2)
    near = neighbours_of(places, 1.3)
    full = max(map(len, near), default=1) or 1
    # beyond the edge of the particle nothing answers
    around = [(said[k].sum() + usual * (full - len(k))) / full for k in near]
    own = np.column_stack([np.ones(len(places)), said, around])
    # the more noise, the more the neighbours count
    evidence = np.hstack([own, own * np.log(noise)])
    return places, evidence, found


def _refined(image: np.ndarray, peaks: np.ndarray, reach: int = 2) -> np.ndarray:
    """Peaks as the centre of mass around them."""
    steps = np.arange(-reach, reach + 1)
    padded = np.pad(image, reach)
    rows = peaks[:, 0, None, None] + reach + steps[:, None]
    columns = peaks[:, 1, None, None] + reach + steps
    weight = padded[rows, columns] ** 2 + 1e-12
    moments = [(weight * by).sum(axis=(1, 2)) for by in (steps[:, None], steps)]
    return peaks + np.column_stack(moments) / weight.sum(axis=(1, 2))[:, None]
