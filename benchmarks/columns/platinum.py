"""Draw the dark-field image of a platinum particle that comes with the package.

``python -m benchmarks columns platinum FILE.npz`` simulates it probe by probe, in some minutes.
"""

import sys

import numpy as np

from hyperspy_stereo.columns import projected
from hyperspy_stereo.crystal import crystal
from hyperspy_stereo.simulation.annular_scan import annular_scan
from hyperspy_stereo.simulation.crystallite import random_crystallite

FIELD, STEP = 22.0, 0.25  # Angstrom
SEED = 479
N_SCANS = 4  # in one, the frozen vibrations scatter the cross-sections

if __name__ == "__main__":
    platinum = projected(crystal("Pt"))
    particle = random_crystallite(
        platinum, FIELD, SEED, most=8, vacancies=0.0, carbon=0.0, whole=True
    )
    sampling = {"grid": 0.036, "window": 320, "configurations": 8}
    scans = [annular_scan(particle, FIELD, STEP, **sampling, seed=seed) for seed in range(N_SCANS)]
    image = np.mean(scans, axis=0)
    columns = particle.columns.astype(np.float32)
    np.savez_compressed(sys.argv[1], image=image.astype(np.float32), step=STEP, columns=columns)
