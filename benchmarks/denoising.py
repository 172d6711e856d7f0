"""`denoise()` of single images, beside the Gaussian blur that is best by the truth.

    python -m benchmarks denoising [--only NAME ...] [--seed 0]

The photographs and micrographs are those that come with scikit-image, and the lattices are drawn
here. Shot noise is added at the given electrons per pixel. Figures are peak signal-to-noise ratios.
"""

from __future__ import annotations

import argparse
import warnings
from collections.abc import Callable

import numpy as np
from scipy.ndimage import gaussian_filter
from skimage import data, transform

from hyperspy_stereo import Micrograph

BLURS_PX = np.geomspace(0.3, 12, 60)


def draw_lattice(side: int, period: float, contrast: float) -> np.ndarray:
    """Return fringes of a hexagonal crystal that ends at a surface, in vacuum of intensity 1."""
    y, x = np.mgrid[:side, :side]
    angles = np.radians([13, 73, 133])
    waves = sum(np.cos(2 * np.pi * (x * np.cos(a) + y * np.sin(a)) / period) for a in angles)
    is_crystal = gaussian_filter((y + 0.2 * x > 0.45 * side).astype(float), 2)
    return 1 + contrast * is_crystal * waves / 3


def with_background(image: np.ndarray, background: float) -> np.ndarray:
    """Return an image of 8 bits on a background, which lowers its contrast."""
    return image / 255 + background


# The clean image, and its mean of electrons per pixel.
IMAGES: dict[str, tuple[Callable[[], np.ndarray], float]] = {
    "faint lattice": (lambda: draw_lattice(128, 14, 0.3), 1.0),
    "fine lattice": (lambda: draw_lattice(192, 6, 0.6), 4.0),
    "sparse lattice": (lambda: draw_lattice(384, 18, 0.5), 0.2),
    "coins": (lambda: with_background(data.coins()[:160, :200], 0.1), 3.0),
    "moon": (lambda: with_background(data.moon()[:128, :128], 0.1), 20.0),
    "gravel": (lambda: with_background(data.gravel()[:256, :256], 0.3), 10.0),
    "grass": (lambda: with_background(data.grass()[:128, :128], 0.1), 300.0),
    "brick": (lambda: with_background(data.brick(), 0.5), 2.0),
    "text": (lambda: with_background(data.text(), 0.0), 60.0),
    "camera": (lambda: transform.rescale(data.camera(), 2, order=3) + 0.02, 5.0),
}


def measure_decibels(image: np.ndarray, clean: np.ndarray) -> float:
    """Return the peak signal-to-noise ratio of an image."""
    return float(10 * np.log10(np.ptp(clean) ** 2 / np.mean((image - clean) ** 2)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--only", nargs="+", default=list(IMAGES), choices=IMAGES)
    parser.add_argument("--seed", type=int, default=0)
    options = parser.parse_args()
    gains, n_silent_losses = [], 0
    for name in options.only:
        make, electrons = IMAGES[name]
        clean = make()
        clean *= electrons / clean.mean()
        noisy = np.random.default_rng(options.seed).poisson(clean).astype(np.float32)
        blur = max(measure_decibels(gaussian_filter(noisy, width), clean) for width in BLURS_PX)
        with warnings.catch_warnings(record=True) as said:
            warnings.simplefilter("always", UserWarning)
            result = measure_decibels(Micrograph(noisy).denoise(show_progressbar=False).data, clean)
        gains.append(result - blur)
        n_silent_losses += result < blur and not said
        remark = ", warns" if said else ""
        size = f"{max(clean.shape)} px, {electrons:g} electrons"
        print(f"{name} ({size}): blur {blur:.1f} dB, denoised {result:.1f} dB{remark}", flush=True)
    least, median, most = np.quantile(gains, [0, 0.5, 1])
    print(f"gain over the best blur, dB: {least:.1f} to {most:.1f}, median {median:.1f}")
    print(f"worse than the blur: {np.sum(np.less(gains, 0))}, without a warning {n_silent_losses}")


if __name__ == "__main__":
    main()
