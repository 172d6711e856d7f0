"""Calibration of the confidence in a column, from the evidence of network and lattice."""

from __future__ import annotations

from typing import Any

import numpy as np
import torch
from scipy import ndimage as ndi
from scipy.spatial import cKDTree

from benchmarks.training.columns.images import (
    PIXEL,
    SIDE,
    ImageSettings,
    draw,
    labels,
    sample,
    soften,
)
from benchmarks.training.evaluation.scores import reliability_of
from hyperspy_stereo.columns.neural_finder import candidates
from hyperspy_stereo.neural.unet import ResidualUNet

#: Particles to calibrate with, which no training or validation sees.
CALIBRATION = range(1_100_000, 1_200_000)
#: Angstrom within which a position counts as that of a column.
NEAR = 0.8
#: No thin edges: a single atom there cannot be detected with confidence.
KINDS = ("steep", "slab", "steep")


def calibrate(network: ResidualUNet, settings: ImageSettings, particles: int = 240) -> dict:
    """Evidence weights ("lattice", "alone") and the calibration "error" on held-out particles."""
    from sklearn.linear_model import LogisticRegression

    network = network.eval()
    parts: dict[str, list[tuple[np.ndarray, np.ndarray]]] = {"lattice": [], "alone": []}
    for number in range(particles):
        rng = np.random.default_rng([number, 2])
        images, columns = draw(CALIBRATION.start + number, settings, KINDS[number % len(KINDS)])
        image = soften(images[0].astype(np.float32), settings, rng)
        noise = 1 / float(np.exp(rng.uniform(np.log(0.8), np.log(6))))
        painted = labels(columns, (SIDE, SIDE))
        given, centre, _ = sample(image, *painted, noise, rng)
        with torch.inference_mode():
            found = network(torch.from_numpy(given)[None])[0, 0].sigmoid().numpy()
        is_peak = (centre == ndi.maximum_filter(centre, 5)) & (centre > 0.7)
        true = (np.argwhere(is_peak)[:, ::-1] + 0.5) * PIXEL
        for way in ("lattice", "alone"):
            positions, evidence, lattice = candidates(found, noise, lattice=way == "lattice")
            if len(positions) and (lattice is not None) == (way == "lattice"):
                gap = (
                    cKDTree(true).query(positions)[0] if len(true) else np.full(len(positions), 9.0)
                )
                parts[way].append((evidence, gap < NEAR))
    result: dict[str, Any] = {}
    errors = []
    for way, found_parts in parts.items():
        fitted, left_out = found_parts[::2], found_parts[1::2]
        evidence, right = (np.concatenate(each) for each in zip(*fitted, strict=True))
        model = LogisticRegression(alpha=0.01, fit_intercept=False, max_iter=500)
        model.fit(evidence, right)
        result[way] = model.coef_[0].round(4).tolist()
        evidence, right = (np.concatenate(each) for each in zip(*left_out, strict=True))
        errors.append(reliability_of(model.predict_proba(evidence)[:, 1], right).error)
    return result | {"error": round(float(np.mean(errors)), 4)}
