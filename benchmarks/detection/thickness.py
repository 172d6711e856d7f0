"""The thickness from two-beam CBED patterns, against the truth or an author's value.

    python -m benchmarks detection thickness [FOLDER] [--first-seed N]

Patterns are simulated by Bloch waves of a row of nine beams with absorption, and get a diffuse
background, a blur and noise. The FOLDER has two measured patterns of jove1/CBED_thickness.
"""

from __future__ import annotations

import argparse
from pathlib import Path

import numpy as np
from scipy import linalg, ndimage

from hyperspy_stereo import fit_thickness
from hyperspy_stereo.crystal.extinction import electron_wavelength, extinction_parameters

REFLECTIONS = [
    *[("Al", g) for g in ((2, 2, 0), (2, 0, 0), (3, 1, 1))],
    *[
        ("Ni", (2, 2, 0)),
        ("Cu", (3, 1, 1)),
        ("Fe", (2, 0, 0)),
        ("Fe", (2, 1, 1)),
        ("Ni", (2, 0, 0)),
    ],
]
ORDERS = np.arange(-4, 5)
N_PATTERNS, FIRST_SEED = 128, 7_618_000  # the limits of the fit were chosen on lower seeds
MEASURED_NM = {"jove1_26.png": 233, "jove1_27.png": 122}
TOLERANCE = 0.04


def simulate_rocking_curves(
    crystal: str, g: tuple[int, ...], energy: float, thickness: float, tilts: np.ndarray
) -> np.ndarray:
    """Return the intensities (beam, tilt) of the row; tilts are in units of g, and 0 is Bragg's."""
    first = extinction_parameters(crystal, g, energy)
    couplings = [1j / first.xi_0_abs]
    for order in range(1, len(ORDERS)):
        each = extinction_parameters(crystal, tuple(order * np.array(g)), energy)
        couplings.append(1 / each.xi_g + 1j / each.xi_g_abs)
    matrix = linalg.toeplitz(couplings, couplings) / 2
    curvature = electron_wavelength(energy) * first.g_length**2 / 2
    s = -curvature * ORDERS * (ORDERS - 1 + 2 * tilts[:, None])
    propagators = linalg.expm(2j * np.pi * thickness * (matrix + s[:, None] * np.eye(len(ORDERS))))
    return np.abs(propagators[:, :, ORDERS == 0][..., 0].T) ** 2


def simulate_pattern(
    crystal: str, g: tuple[int, ...], energy: float, thickness: float, rng: np.random.Generator
) -> np.ndarray:
    """Return the counts of a camera, with a random rotation, probe, tilt and dose."""
    separation = rng.uniform(110, 190)
    radius, angle = separation * rng.uniform(0.3, 0.5), rng.uniform(0, 2 * np.pi)
    y, x = np.mgrid[-210:210, -210:210] + rng.uniform(-8, 8, (2, 1, 1))
    along = x * np.cos(angle) + y * np.sin(angle) + separation / 2
    across = y * np.cos(angle) - x * np.sin(angle)
    offsets = np.linspace(-radius, radius, 500)
    tilts = offsets / separation + rng.uniform(-0.08, 0.08)
    curves = simulate_rocking_curves(crystal, g, energy, thickness, tilts)
    image = np.zeros(x.shape)
    for order, curve in zip(ORDERS, curves, strict=True):
        in_disc = along - order * separation
        image += np.interp(in_disc, offsets, curve) * (np.hypot(in_disc, across) < radius)
    diffuse = rng.uniform(0.1, 0.6) * thickness / 150 * ndimage.gaussian_filter(image, radius)
    image = ndimage.gaussian_filter(image, rng.uniform(0.5, 1.2)) + diffuse
    return rng.poisson(image / image.max() * 10 ** rng.uniform(2, 4)).astype(float)


def score_simulated(first_seed: int) -> str:
    errors, sigmas = [], []
    for seed in range(first_seed, first_seed + N_PATTERNS):
        rng = np.random.default_rng(seed)
        crystal, g = REFLECTIONS[seed % len(REFLECTIONS)]
        energy, thickness = rng.choice([120, 200, 300]), rng.uniform(50, 300)
        pattern = simulate_pattern(crystal, g, energy, thickness, rng)
        try:
            fit = fit_thickness(pattern, crystal, g, energy)
        except ValueError:
            continue
        errors.append(abs(fit.thickness / thickness - 1))
        sigmas.append(fit.error / thickness)
    return (
        f"simulated: {N_PATTERNS} patterns, refused {N_PATTERNS - len(errors)}, wrong "
        f"{np.sum(np.array(errors) > TOLERANCE)}, median {np.median(errors):.1%}, worst "
        f"{max(errors):.1%}, covered {np.mean(np.divide(errors, sigmas) < 2):.0%}"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", nargs="?", type=Path)
    parser.add_argument("--first-seed", type=int, default=FIRST_SEED)
    options = parser.parse_args()
    for name, stated in MEASURED_NM.items() if options.folder else ():
        fit = fit_thickness(options.folder / name, "Al", (2, 2, 0), 200)
        print(f"{name}: stated {stated}, fitted {fit.thickness:.0f}, error {fit.error:.0f}")
    print(score_simulated(options.first_seed))


if __name__ == "__main__":
    main()
