"""Particles from the light field and from segments of drawn scans: recall, precision and sigma.

    python -m benchmarks particles light-field

Each detector pixel sees absorbing spheres along its own direction, with shot noise; the scan is
rotated by 25 degrees. Neither diameter nor polarity is given. A particle is found if one is
reported within a radius (at least 1 px) of it, in x, y and parallax at the rim, one to one.
"""

from __future__ import annotations

import warnings
from typing import Any

import numpy as np
from scipy import ndimage as ndi
from scipy.optimize import linear_sum_assignment

from hyperspy_stereo import Diffraction4DStereo, ParticleCloud

ANGLE_MRAD, ROTATION_DEG, STEP_NM = 60.0, 25.0, 2.0
DETECTOR_PX, DISC_RADIUS_PX = 20, 8.0
RIM_SLOPE = np.tan(ANGLE_MRAD / 1000)
SCENES: dict[str, dict[str, Any]] = {
    "dark, 2.5 px": {"radius": 1.25},
    "bright, 2.5 px": {"radius": 1.25, "contrast": 0.3},
    "dark, 8 px": {"radius": 4.0, "count": 15, "contrast": -0.15},
    "500 electrons": {"electrons": 500, "contrast": -0.5},
    "crowded": {"count": 150},
    "behind each other": {"stacked": True},
    "on a rough film": {"texture": 0.03},
    "in a bent crystal": {"band": 0.6},
}
WITH_SEGMENTS = ("dark, 2.5 px", "on a rough film")


def random_points(count: int, radius: float, side: int, seed: int, stacked: bool) -> np.ndarray:
    """Return x, y, z (N, 3) in px of spheres that do not touch; `stacked` ones come in pairs."""
    rng = np.random.default_rng(seed)
    points = rng.uniform([3, 3, -4 / RIM_SLOPE], [side - 4, side - 4, 4 / RIM_SLOPE], (count, 3))
    if stacked:
        upper = points[: count // 2] * (1, 1, 0.2) - (0, 0, 2.5 / RIM_SLOPE)
        offsets = rng.uniform(-0.7 * radius, 0.7 * radius, upper.shape) + np.array([0, 0, 1])
        points = np.vstack([upper, upper + offsets + (0, 0, 5 / RIM_SLOPE)])
    distance = np.linalg.norm(points[:, None] - points, axis=2)
    return points[~np.tril(distance < 2 * radius, -1).any(axis=1)]


def drawn_scan(
    radius: float = 1.5,
    count: int = 30,
    contrast: float = -0.3,
    electrons: float = 5000,
    texture: float = 0.0,
    band: float = 0.0,
    stacked: bool = False,
    side: int = 96,
    seed: int = 0,
) -> tuple[Diffraction4DStereo, np.ndarray]:
    """Return a calibrated scan of spheres, and their x, y, z (N, 3) in px of the scan.

    `contrast` is the logarithm of the transmission of a sphere's middle, `texture` its standard
    deviation in a film above the spheres, and `band` the depth of a Kikuchi band that the bending
    of a foil moves across the disc.
    """
    rng = np.random.default_rng(seed)
    points = random_points(count, radius, side, seed, stacked)
    film = ndi.gaussian_filter(rng.normal(size=(side, side)), 1.5)
    film *= texture / film.std()
    fine = (np.arange(3 * side) - 1) / 3  # three samples in each pixel
    bending = np.add.outer(np.linspace(-0.2, 0.2, side), 0.1 * np.sin(np.arange(side) / 15))
    cos, sin = np.cos(np.radians(ROTATION_DEG)), np.sin(np.radians(ROTATION_DEG))

    expected = np.zeros((side, side, DETECTOR_PX, DETECTOR_PX), np.float32)
    for row, column in np.ndindex(DETECTOR_PX, DETECTOR_PX):
        u, v = (np.array([column, row]) - (DETECTOR_PX - 1) / 2) / DISC_RADIUS_PX
        coverage = np.clip((1 - np.hypot(u, v)) * DISC_RADIUS_PX + 0.5, 0, 1)
        if coverage == 0:
            continue
        direction = np.array([u * cos - v * sin, u * sin + v * cos])
        chords = np.zeros((len(fine), len(fine)))
        for x, y in points[:, :2] - points[:, 2:] * RIM_SLOPE * direction:
            rows = slice(*np.searchsorted(fine, (y - radius, y + radius)))
            columns = slice(*np.searchsorted(fine, (x - radius, x + radius)))
            squared = np.add.outer((fine[rows] - y) ** 2, (fine[columns] - x) ** 2)
            chords[rows, columns] += np.sqrt(np.maximum(1 - squared / radius**2, 0))
        image = np.exp(contrast * chords).reshape(side, 3, side, 3).mean(axis=(1, 3))
        if texture:
            image *= np.exp(ndi.shift(film, 5 * direction[::-1], order=1, mode="reflect"))
        image *= 1 - band * np.exp(-(((v - bending) / 0.2) ** 2))
        expected[:, :, row, column] = coverage * image
    counts = rng.poisson(expected * electrons / (np.pi * DISC_RADIUS_PX**2)).astype(np.uint16)

    scan = Diffraction4DStereo(counts)
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = STEP_NM, "nm"
    scan.calibrate_disc(ANGLE_MRAD).calibrate_kikuchi(azimuth=0)
    return scan.calibrate_rotation(rotation=ROTATION_DEG), points


def depth_errors(cloud: ParticleCloud, truth: np.ndarray, radius: float) -> np.ndarray:
    """Return the error of the depth over its sigma, for each true particle that was found."""
    offsets = cloud.points_in_scan[:, None] - truth
    distance = np.linalg.norm(offsets * (1, 1, RIM_SLOPE), axis=2)
    tolerance = max(radius, 1.0)
    found, true = linear_sum_assignment(np.minimum(distance, tolerance))
    is_match = distance[found, true] < tolerance
    return (offsets[found, true, 2] * STEP_NM / cloud.sigma[found, 2])[is_match]


def main(n_seeds: int = 1) -> None:
    print("scene               views        particles  recall  precision  σz (nm)  within 2σ")
    for name, scene in SCENES.items():
        scans = [drawn_scan(**scene, seed=seed) for seed in range(n_seeds)]
        radius = scene.get("radius", 1.5)
        layouts: dict[str, dict[str, Any]] = {"light field": {"layout": "light field"}}
        if name in WITH_SEGMENTS:
            layouts["8 segments"] = {"segments": 8}
        for label, layout in layouts.items():
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")
                views = [scan.virtual_stereo(**layout) for scan, _ in scans]
                clouds = [v.detect_particles(show_progressbar=False).reconstruct() for v in views]
            pairs = zip(clouds, scans, strict=True)
            errors = np.concatenate([depth_errors(c, truth, radius) for c, (_, truth) in pairs])
            n_true = sum(len(truth) for _, truth in scans)
            sigma = np.concatenate([cloud.sigma[:, 2] for cloud in clouds])
            print(
                f"{name:20s}{label:13s}{n_true:9d}{len(errors) / n_true:8.2f}"
                f"{len(errors) / max(len(sigma), 1):11.2f}{np.median(sigma):9.1f}"
                f"{np.mean(np.abs(errors) < 2):11.2f}",
                flush=True,
            )


if __name__ == "__main__":
    main()
