"""Make ``pictures/detector_places.png``: ``python docs/drawing/make_detector_picture.py``.

One simulated scan, seen through slits at five distances from the Kikuchi line.
"""

from pathlib import Path

import matplotlib

matplotlib.use("agg")

import matplotlib.pyplot as plt
import numpy as np

from hyperspy_stereo.datasets import simulate_4dstem
from hyperspy_stereo.plotting import stretch
from hyperspy_stereo.scan import detector_masks, project
from hyperspy_stereo.simulation import random_specimen
from hyperspy_stereo.simulation.imaging.microscope import Microscope

PLACES = np.array([-0.2, -0.1, 0.0, 0.1, 0.2])
"""Disc radii from the Kikuchi line."""
SEED = 8_008


def scan():
    """A calibrated scan of six lines in a foil of 140 nm."""
    specimen = random_specimen(
        SEED, voltage=200.0, size=(144, 144), thickness=140.0, n_lines=6, kinds=("line", "loop")
    )
    signal, truth = simulate_4dstem(
        specimen, Microscope(dose=60_000, pixel_size=1.5), detector_shape=(32, 32), seed=SEED
    )
    signal.calibrate_disc(vacuum=truth.vacuum, show_progressbar=False)
    return signal.calibrate_kikuchi(show_progressbar=False)


def main() -> None:
    signal = scan()
    stereo = signal.metadata.Stereo
    disc, azimuth = stereo.Disc, stereo.kikuchi_azimuth
    turn, half = np.deg2rad(azimuth), 0.3 * disc.radius
    line, normal = np.array([np.cos(turn), np.sin(turn)]), np.array([-np.sin(turn), np.cos(turn)])
    beside = stereo.kikuchi_offset + PLACES * disc.radius
    centres = np.array(disc.centre) + 2 * half * line + beside[:, None] * normal
    shape = signal.data.shape[2:]
    masks = detector_masks(shape, centres, half, "slit", azimuth, (half, 0.06 * disc.radius))
    images = project(signal.data, masks)
    mrad = signal.metadata.Acquisition_instrument.TEM.convergence_angle
    figure, axes = plt.subplots(1, len(PLACES), figsize=(15, 3.3), layout="constrained")
    for k, (ax, image) in enumerate(zip(axes, images, strict=True)):
        ax.imshow(stretch(image), cmap="gray", interpolation="nearest")
        ax.set(xticks=[], yticks=[])
        ax.set_title(f"{PLACES[k] * mrad:+.0f} mrad" if PLACES[k] else "on the Kikuchi line")
    figure.savefig(Path(__file__).parents[1] / "pictures" / "detector_places.png", dpi=90)


if __name__ == "__main__":
    main()
