"""Depths from series of tilts, as they are and after align().

    python -m benchmarks lines tilt-series      some minutes on one core

Simulated series with the tilt axis upright. "registered": as simulated. "misplaced": every view
but the middle one is moved by 3 px (rms, each way) and turned by up to half a degree, then aligned.

Columns: points within 3 px of a true line; median error of their depth after the common depth is
taken off, and median sigma, nm; share of them within two sigma.
"""

from __future__ import annotations

import warnings

import hyperspy.api as hs
import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.simulation import (
    Microscope,
    depth_errors,
    random_specimen,
    simulate_tilt_series,
)

SERIES = (
    ("TiAl", 5, (6, 0, -6)),
    ("CrMnFeCoNi", 3, (10, 0, -10)),
    ("Ni", 11, (8, 4, 0, -4, -8)),
    ("CrMnFeCoNi", 6, tuple(range(16, -17, -4))),
)
MOVED, TURNED = 3.0, 0.5


def misplaced(views: np.ndarray, seed: int) -> np.ndarray:
    """Views moved and turned at random about the middle, which stays."""
    rng, middle = np.random.default_rng(seed), (np.array(views.shape[1:]) - 1) / 2
    out = views.astype(np.float32)
    for number in range(len(views)):
        angle, shift = np.radians(rng.uniform(-TURNED, TURNED)), rng.normal(0, MOVED, 2)
        if number != len(views) // 2:
            back = np.array([[np.cos(angle), -np.sin(angle)], [np.sin(angle), np.cos(angle)]])
            offset = middle - back @ (middle + shift)
            out[number] = ndi.affine_transform(out[number], back, offset, mode="nearest")
    return out


def row(label: str, views, truth) -> str:
    """Detect, reconstruct, and compare with the truth."""
    network = views.detect_dislocations().reconstruct()
    error = depth_errors(network.points_in_scan, truth.lines, truth.pixel_size)
    found = np.isfinite(error)
    error, sigma = np.abs(error - np.median(error[found]))[found], network.sigma[found]
    within = 100 * np.mean(error < 2 * sigma)
    numbers = f"{found.sum():6d} {np.median(error):6.1f} {np.median(sigma):6.1f} {within:6.0f}"
    return f"{label:52s} {numbers}"


def main() -> None:
    warnings.simplefilter("ignore")
    hs.preferences.General.show_progressbar = False
    print(f"{'':52s} {'points':>6s} {'error':>6s} {'sigma':>6s} {'in 2 %':>6s}")
    for crystal, seed, tilts in SERIES:
        specimen = random_specimen(
            seed, crystal, (224, 224), 125.0, 8, "line", n_boundaries=0, distractors=False
        )
        series, truth = simulate_tilt_series(
            specimen, tilts, Microscope(dose=2500), seed=1, slice_thickness=3
        )
        name = f"{crystal}, {len(tilts)} tilts over {tilts[0] - tilts[-1]} deg"
        print(row(f"{name}, registered", series, truth), flush=True)
        print(row(f"{name}, registered, aligned", series.align(0.0), truth), flush=True)
        series.data = misplaced(series.data, seed)
        print(row(f"{name}, misplaced, aligned", series.align(0.0), truth), flush=True)


if __name__ == "__main__":
    main()
