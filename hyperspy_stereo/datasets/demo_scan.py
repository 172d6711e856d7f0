"""The scan of the demo: a dense foil with many-beam contrast, which loads without the simulator.

``python -m benchmarks scans demo-scan FILE.npz`` simulates it.
"""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.runtime.garbage import seldom_collecting_garbage
from hyperspy_stereo.simulation.scoring import Score as Score
from hyperspy_stereo.simulation.scoring import TrueFoil

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

FILE = Path(__file__).with_suffix(".npz")
ORIENTATION = FoilOrientation("Ni", zone_axis=(4, 7, 0), g=(0, 0, 2), azimuth=93)


def load_demo_scan(seed: int = 0) -> tuple[Diffraction4DStereo, TrueFoil]:
    """Return the uncalibrated scan, with the counting noise of `seed`, and its truth."""
    with np.load(FILE) as file:
        stored = dict(file)
    settings = json.loads(str(stored["settings"]))
    with ThreadPoolExecutor(1) as pool, seldom_collecting_garbage():
        drawing = pool.submit(_draw_counts, seed)
        import hyperspy_stereo.signals.scan  # noqa: F401 (its first import takes longer)
    counts = drawing.result()

    known = [settings[name] for name in ("step", "beam_energy", "convergence_angle")]
    scan = uncalibrated_scan(counts, "simulated nickel foil", *known)
    scan.metadata.General.original_filename = FILE.name
    truth = TrueFoil(
        lines=np.split(stored["points"].astype(float), stored["line_starts"]),
        thickness=settings["thickness"],
        step=settings["step"],
        scan_shape=(counts.shape[0], counts.shape[1]),
        scan_rotation=settings["scan_rotation"],
        is_visible=stored["is_visible"],
    )
    return scan, truth


def _draw_counts(seed: int) -> np.ndarray:
    """Return the counts of the scan, with the noise of a seed."""
    # The file holds the principal components of the square root of the expected counts.
    with np.load(FILE) as file:
        loadings = file["loadings"].astype(np.float32)
        factors = file["factors"].astype(np.float32)
        amplitude = file["mean"] + np.tensordot(loadings, factors, axes=(0, 0))
    return np.random.default_rng(seed).poisson(amplitude**2).astype(np.uint16)


def uncalibrated_scan(
    counts: np.ndarray, title: str, step: float, beam_energy: float, convergence_angle: float
) -> Diffraction4DStereo:
    """Return simulated counts with what an operator knows of a scan: in nm, keV and mrad."""
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

    microscope = {"beam_energy": beam_energy, "convergence_angle": convergence_angle}
    metadata = {
        "General": {"title": title},
        "Acquisition_instrument": {"TEM": microscope},
        "Stereo": {"scan_flip": False},
    }
    scan = Diffraction4DStereo(counts, metadata=metadata)
    for axis, name in zip(scan.axes_manager.navigation_axes, "xy", strict=True):
        axis.name = name
        axis.scale = step
        axis.units = "nm"
    return scan
