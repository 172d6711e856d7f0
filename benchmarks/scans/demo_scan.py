"""Simulate the scan of the demo, which comes with the package.

``python -m benchmarks scans demo-scan hyperspy_stereo/datasets/demo_scan.npz`` takes some minutes.
The file holds the expected counts, compressed; the counting noise is drawn when it is loaded.
"""

from __future__ import annotations

import json
import sys

import numpy as np

from hyperspy_stereo.datasets.demo_scan import ORIENTATION
from hyperspy_stereo.simulation import Microscope, Specimen, random_specimen
from hyperspy_stereo.simulation.imaging.scan_stack import ScanStack, scan_stack

SEED = 9  # of a foil whose lines are spread over the field
FIELD_NM, THICKNESS_NM = 336.0, 160.0
ELECTRONS = 30_000  # per position
MIN_G_DOT_B = 0.2  # of a visible line
N_COMPONENTS = 160
LOADING_STEP = 0.1  # in the square root of the counts, whose counting noise is 0.5


def demo_specimen() -> Specimen:
    """Return the foil; its dislocations are in the order of the lines in the file."""
    kinds = ("line", "loop", "threading", "junction")
    size = (FIELD_NM, FIELD_NM)
    return random_specimen(
        SEED, "Ni", size, THICKNESS_NM, 20, kinds, orientation=ORIENTATION, n_boundaries=0
    )


def simulate() -> ScanStack:
    """Return the scan without counting noise. The focus is above the foil."""
    microscope = Microscope(dose=np.inf, pixel_size=3.0, focus_depth=-80.0)
    return scan_stack(
        demo_specimen(),
        microscope,
        detector_shape=(32, 32),
        descan=np.zeros((2, 2)),
        slice_thickness=4.0,
        beams="many",
        converged=False,
    )


def save_compressed(path: str, scan: ScanStack) -> None:
    """Write the principal components of the scan's amplitudes, and its truth."""
    rows, columns, height, width = scan.stack.shape
    counts = scan.stack * np.float32(ELECTRONS / (np.pi * scan.disc_radius**2))
    amplitude = np.sqrt(counts).reshape(rows * columns, height * width)
    mean = amplitude.mean(axis=0)
    centred = amplitude - mean
    _, eigenvectors = np.linalg.eigh((centred.T @ centred).astype(float))
    factors = eigenvectors.T[::-1][:N_COMPONENTS].astype(np.float32)
    loadings = np.rint(factors @ centred.T / LOADING_STEP).astype(np.int16)

    g = ORIENTATION.g_vector()
    settings = {
        "beam_energy": scan.microscope.voltage,
        "convergence_angle": scan.convergence_angle,
        "step": scan.pixel_size,
        "thickness": scan.thickness,
        "scan_rotation": scan.scan_rotation,
    }
    np.savez_compressed(
        path,
        mean=mean.reshape(height, width),
        factors=(LOADING_STEP * factors).astype(np.float16).reshape(-1, height, width),
        loadings=loadings.reshape(-1, rows, columns),
        points=np.concatenate(scan.lines).astype(np.float32),
        is_visible=[abs(line.burgers @ g) > MIN_G_DOT_B for line in demo_specimen().dislocations],
        line_starts=np.cumsum([len(line) for line in scan.lines[:-1]]),
        settings=json.dumps(settings),
    )


if __name__ == "__main__":
    save_compressed(sys.argv[1], simulate())
