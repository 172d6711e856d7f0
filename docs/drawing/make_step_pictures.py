"""Make the pictures of denoised patterns, interstitials, shapes and masked training.

``python -m docs.make_step_pictures``, from the root of the repository. All data are simulated.
"""

from pathlib import Path

import matplotlib

matplotlib.use("agg")

import matplotlib.pyplot as plt
import numpy as np

from benchmarks.columns.interstitials import PIXEL, crystal_with_interstitials
from benchmarks.columns.shapes import counted_particle
from hyperspy_stereo import Diffraction4DStereo

FOLDER = Path(__file__).parents[1] / "pictures"


def panels(images, **style):
    figure, axes = plt.subplots(
        1, len(images), figsize=(2.6 * len(images), 2.8), layout="constrained"
    )
    for ax, (title, image) in zip(axes, images.items(), strict=True):
        ax.imshow(image, cmap="gray", **style)
        ax.set(title=title, xticks=[], yticks=[])
    return figure, axes


def spot_pattern(angle, rng):
    y, x = np.indices((48, 48)) - 24
    orders = np.indices((7, 7)).reshape(2, -1) - 3
    centres = 9 * (orders[0] + 1j * orders[1]) * np.exp(1j * angle)
    heights = np.where(centres == 0, 10, rng.uniform(0.1, 1, len(centres)))
    return np.exp(-(np.abs((x + 1j * y)[..., None] - centres) ** 2) / 2) @ heights + 0.02


def denoised_patterns():
    rng = np.random.default_rng(0)
    grains = np.array([spot_pattern(angle, rng) for angle in (0.2, 0.7, 1.1)])
    truth = np.tile(grains[np.arange(24) // 8], (24, 1, 1, 1))
    counts = rng.poisson(truth)
    clean = Diffraction4DStereo(counts).denoise().data
    scans = {"recorded": counts, "denoise()": clean, "true": truth}
    return panels({title: scan[12, 8] for title, scan in scans.items()}, vmin=0, vmax=1)[0]


def interstitials():
    image, _, _ = crystal_with_interstitials("[110]", 1.0, 1e4, seed=0, field=32.0)
    listed = image.detect_columns("HAADF").interstitials()
    figure, axes = panels({"recorded": image.data, "interstitials()": image.data})
    axes[1].plot(listed["x"] / PIXEL, listed["y"] / PIXEL, "o", mfc="none", mec="orange", ms=11)
    return figure


def shapes():
    counted = counted_particle("decahedron", 28.0, (0, 0, 1), seed=1)
    figure, (left, right) = plt.subplots(1, 2, figsize=(7.8, 2.8), layout="constrained")
    left.imshow(counted.data, cmap="gray")
    left.set(title="recorded", xticks=[], yticks=[])
    compared = counted.shape()[::-1]
    bars = right.barh(compared.index, compared["misfit"])
    right.bar_label(bars, [f" p = {value:.2f}" for value in compared["probability"]])
    right.set(title="shape()", xlabel="misfit", xlim=(0, 1.4 * compared["misfit"].max()))
    return figure


if __name__ == "__main__":
    for draw in (denoised_patterns, interstitials, shapes):
        draw().savefig(FOLDER / f"{draw.__name__}.png", dpi=90)
