"""Simulate the field of the demo, which comes with the package.

    python -m benchmarks fields demo-field hyperspy_stereo/datasets/nickel_field

It has the conditions of the first field of `ground`, with the same errors of the holder's angles.
"""

from __future__ import annotations

import sys
from pathlib import Path

import numpy as np
import pandas as pd
from scipy.spatial.transform import Rotation
from skimage.exposure import rescale_intensity
from tifffile import imwrite

from benchmarks.fields.ground import VOLTAGE_KV, Plan, simulate_field
from benchmarks.fields.spot_pattern import Exposure, simulate_spot_pattern
from benchmarks.scans.demo_images import save_truth
from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.datasets import demo_images
from hyperspy_stereo.simulation.scoring import TrueFoil

# The first seed from 118,000 with 45 to 60 lines of over 60 nm in the middle of its foil. It was
# fixed before any image was simulated, and no training or other study uses it.
SEED = 118_001
PLAN = Plan.of_field(0)
ORDER = [0, 3, 1, 4, 2, 5, 6, 7]  # both tilts of a reflection follow each other
PATTERN_SHAPE = 256, 256
PATTERN_PIXEL = 0.13  # 1/nm


def write_field(folder: Path, images: np.ndarray, field: dict) -> None:
    """Write the images, their patterns, the table of notes and the true lines."""
    folder.mkdir(exist_ok=True)
    for name, image in zip(demo_images.FIELD_IMAGES, images[ORDER], strict=True):
        imwrite(folder / name, rescale_intensity(image, out_range="uint8"), compression="zlib")
    for name, pattern in zip(demo_images.FIELD_PATTERNS, simulate_patterns(field), strict=True):
        imwrite(folder / name, pattern.astype(np.uint16), compression="zlib")
    alphas, betas = np.array(field["notes"]["holder_angles"])[ORDER].T
    table = {
        "file": demo_images.FIELD_IMAGES,
        "pattern": demo_images.FIELD_PATTERNS,
        "alpha": alphas,
        "beta": betas,
        "pixel size": PLAN.pixel_size,
        "energy": round(VOLTAGE_KV),
        "mode": PLAN.mode,
        "convergence angle": field["settings"]["convergence_angle"],
    }
    pd.DataFrame(table).to_csv(folder / demo_images.NOTES, index=False, lineterminator="\n")
    save_truth(folder, as_true_foil(field["truths"][0]))


def simulate_patterns(field: dict) -> list[np.ndarray]:
    """Return the pattern of the stopped probe at the tilt of each image."""
    truths = [field["truths"][index] for index in ORDER]
    reflectors = reflectors_of(crystal(PLAN.material), VOLTAGE_KV)
    exposure = Exposure(
        PATTERN_SHAPE,
        PATTERN_PIXEL,
        convergence_mrad=field["settings"]["convergence_angle"],
        thickness_nm=truths[0]["thickness_nm"],
        electrons=3e7,
    )
    rotation = Rotation.from_euler("z", -demo_images.FIELD_PATTERN_ROTATION_DEG, degrees=True)
    matrices = rotation.as_matrix() @ [truth["crystal_to_scan"] for truth in truths]
    rng = np.random.default_rng(SEED)
    return [simulate_spot_pattern(reflectors, matrix, exposure, rng) for matrix in matrices]


def as_true_foil(truth: dict) -> TrueFoil:
    """Return the lines that enter the first image, with depths from the middle of the foil."""
    lines = [line for line in truth["lines"] if any(line["in_field"])]
    middle = np.array([0, 0, np.mean(truth["faces_nm"])])
    cell = crystal(PLAN.material).direct @ np.transpose(truth["crystal_to_scan"])
    return TrueFoil(
        lines=[line["points_nm"] - middle for line in lines],
        thickness=truth["thickness_nm"],
        step=truth["step_nm"],
        scan_shape=tuple(truth["shape"]),
        scan_rotation=0.0,
        is_visible=np.array([line["g_dot_b"] != 0 for line in lines]),
        burgers=[line["burgers_uvw"] for line in lines] @ cell,
    )


if __name__ == "__main__":
    write_field(Path(sys.argv[1]), *simulate_field(SEED, PLAN))
