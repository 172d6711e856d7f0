"""Columns in noisy high-resolution images, found by a network."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage as ndi
from scipy.spatial import cKDTree
from scipy.special import expit, logit

from hyperspy_stereo.columns.counting import neighbours_of
from hyperspy_stereo.columns.found import FoundColumns, signal_to_noise
from hyperspy_stereo.columns.lattice import Lattice, find_lattice
from hyperspy_stereo.columns.neural_input import CLEAREST, PIXEL, network_input
from hyperspy_stereo.image.peaks import find_peaks
from hyperspy_stereo.neural.tiles import in_tiles, resized
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.weights.weight_files import file_of, load_weights, restore, stamp_of

if TYPE_CHECKING:
    from hyperspy_stereo.neural.unet import ResidualUNet

WEIGHTS = "atomic-columns-2"
KIND = "columns"


@dataclass(frozen=True)
class FinderSettings:
    """How the network's output is interpreted; lengths in Angstrom."""

    likely: float = 0.75  # least confidence of a column
    possible: float = 0.08  # least output of a peak that is considered
    separation: float = 1.0  # least distance of two columns
    on_site: float = 0.6  # largest distance from a site of the lattice
    moved: float = 0.05  # how far columns are from their sites, standard deviation
    blurred: float = 0.15  # the same of the network's positions at a signal-to-noise ratio of 1


SETTINGS = FinderSettings()


@lru_cache(maxsize=2)
def _network(weights: str, stamp: tuple[int, ...]) -> tuple[ResidualUNet, dict]:
    from hyperspy_stereo.neural.unet import ResidualUNet, folded

    state, info = load_weights(weights, KIND)
    network = ResidualUNet(**info["architecture"])
    restore(network, state, weights)
    return folded(network), info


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
        HRTEM image on any scale, with its noise.
    pixel : float
        Angstrom.
    weights : str or Path, optional
        Name of shipped weights, or a file.
    settings : FinderSettings, optional
        How to interpret the network's output.

    Returns
    -------
    FoundColumns
        With a calibrated confidence.
    Lattice or None
    """
    import torch

    network, info = _network(str(weights), stamp_of(file_of(weights, KIND)))
    height, width = (max(round(n * pixel / PIXEL), 16) for n in image.shape)
    noise = max(pixel / PIXEL / signal_to_noise(image), 1 / CLEAREST)
    relative = np.asarray(image, np.float32) / np.float32(np.mean(image))
    relative = resized(relative, (height, width))

    def probabilities(channels: np.ndarray) -> np.ndarray:
        """Of a centre, then of each number of atoms."""
        with torch.inference_mode():
            logits = network(torch.from_numpy(channels)[None])[0]
            return torch.cat([logits[:1].sigmoid(), logits[1:].softmax(dim=0)]).numpy()

    channels = network_input(relative, noise)[: network.inputs]  # older weights take no fringes
    found = in_tiles(probabilities, channels, multiple=network.multiple)
    places, evidence, lattice = candidates(found[0], noise, settings)
    calibration = info["calibration"]["lattice" if lattice is not None else "alone"]
    confidence = expit(evidence @ np.asarray(calibration))
    places, confidence = places[keep := confidence > settings.likely], confidence[keep]
    clear = (find_peaks(found[0], 4, 0.5, border=4)[:, ::-1] + 0.5) * PIXEL
    # nearer ones may be the light columns of the same particle
    astray = clear[cKDTree(places).query(clear)[0] > 2.8]
    if len(astray) >= 15 and find_lattice(astray) is not None:
        report_doubt(
            f"{len(astray)} columns belong to a different lattice, and are left out. "
            "Are there two particles or grains? Crop the image to one of them with isig[...].",
            ImageQualityWarning,
        )
    rows, columns = np.floor(places.T[::-1] / PIXEL).astype(int)
    rows, columns = np.clip(rows, 0, found.shape[1] - 1), np.clip(columns, 0, found.shape[2] - 1)
    atoms = found[1:, rows, columns].argmax(axis=0) + 1
    sigma = np.full((len(places), 2), np.hypot(0.02, settings.moved * min(noise, 1.0)))
    nothing = np.full(len(places), np.nan)
    return FoundColumns(places, sigma, confidence, nothing, nothing, atoms), lattice


def candidates(
    centre: np.ndarray, noise: float, settings: FinderSettings = SETTINGS, lattice: bool = True
) -> tuple[np.ndarray, np.ndarray, Lattice | None]:
    """Positions (N, 2) that may be columns, the evidence (N, 6) for each, and their lattice."""
    centre = ndi.gaussian_filter(centre, 0.5)
    distance = max(round(settings.separation / PIXEL), 1)
    peaks = find_peaks(centre, distance, settings.possible)
    strength = centre[peaks[:, 0], peaks[:, 1]]
    places = (_refined(centre, peaks)[:, ::-1] + 0.5) * PIXEL
    clear = strength > 3 * settings.possible
    found = find_lattice(places[clear], strength[clear], least=0.35) if lattice else None
    if found is not None:
        # its sites replace the peaks: neighbours confirm a column that noise hides, and what lies
        # between the sites is dropped
        sites = found.at(found.around(places[clear], 0.1 + settings.on_site))
        size = np.array(centre.shape[::-1]) * PIXEL
        sites = sites[((sites > 0) & (sites < size)).all(axis=1)]
        gap, nearest = cKDTree(places).query(sites)
        near = gap < settings.on_site
        # noise moves the network's positions, and strain the columns
        weight = settings.moved**2 / (settings.moved**2 + (settings.blurred * noise) ** 2)
        strength = np.where(near, strength[nearest], settings.possible / 2)
        places = np.where(near[:, None], sites + weight * (places[nearest] - sites), sites)
    logits = logit(np.clip(strength, 0.002, 0.998))
    usual = logit(settings.possible / 2)
    near = neighbours_of(places, 1.3)
    full = max(map(len, near), default=1) or 1
    # beyond the edge of the particle there is no response
    around = [(logits[k].sum() + usual * (full - len(k))) / full for k in near]
    own = np.column_stack([np.ones(len(places)), logits, around])
    # the more noise, the more the neighbours count
    evidence = np.hstack([own, own * np.log(noise)])
    return places, evidence, found


def _refined(image: np.ndarray, peaks: np.ndarray) -> np.ndarray:
    """Peaks as the centre of mass around them."""
    steps = np.arange(-2, 3)
    windows = np.lib.stride_tricks.sliding_window_view(np.pad(image, 2), (5, 5))
    weight = windows[peaks[:, 0], peaks[:, 1]] ** 2 + 1e-12
    moments = [(weight * by).sum(axis=(1, 2)) for by in (steps[:, None], steps)]
    return peaks + np.column_stack(moments) / weight.sum(axis=(1, 2))[:, None]
