"""The scan of the demo: a dense foil with many-beam contrast, which loads without the simulator.

``python -m benchmarks scans demo-scan FILE.npz`` simulates it.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from itertools import compress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.geometry.polyline import evenly

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

FILE = Path(__file__).with_suffix(".npz")
ORIENTATION = FoilOrientation("Ni", zone_axis=(4, 7, 0), g=(0, 0, 2), azimuth=93)
# In the image, between a point and the line that it belongs to: a third of the extinction distance.
MAX_DISTANCE_PX = 4.3
DEPTH_TOLERANCE = 0.12  # fraction of the foil's thickness


class Score(NamedTuple):
    """How a reconstruction compares with the true lines, as ``docs/accuracy.md`` defines it."""

    found: float  # fraction of the visible length in the scan that is found at the right depth
    right: float  # fraction of the reported points that are on a true line, at its depth
    depth_error: float  # nm, median of the points that are on a true line in the image
    offset: float  # nm by which all lines together are too deep; the others are without it


@dataclass(frozen=True, eq=False)
class TrueFoil:
    """The dislocations behind the scan, and the settings that a calibration should find."""

    lines: list[np.ndarray]  # each (n, 3), nm: x, y from the first position, z from the focus
    thickness: float  # nm, in the middle of the field
    step: float  # nm
    scan_shape: tuple[int, int]  # rows, columns
    scan_rotation: float  # degrees
    is_visible: np.ndarray  # for each line, whether g·b is other than 0

    def score(self, network: DislocationNetwork) -> Score:
        """Compare the lines that were found in the scan with the true ones."""
        true_lines = [evenly(line / self.step, 0.5) for line in self.lines]
        true_points = np.concatenate(list(compress(true_lines, self.is_visible)))
        last_position = np.array(self.scan_shape[::-1]) - 1
        in_scan = ((true_points[:, :2] >= 0) & (true_points[:, :2] <= last_position)).all(axis=1)
        points = network.points_in_scan
        offsets = _depth_offsets(points, true_lines)
        if not np.isfinite(offsets).any():
            return Score(0.0, 0.0, np.nan, np.nan)
        offset = float(np.median(offsets[np.isfinite(offsets)]))
        points = points - (0, 0, offset)
        found_lines = [points[network.line_index == line] for line in range(network.n_lines)]

        missed_by = self.step * np.abs(_depth_offsets(true_points[in_scan], found_lines))
        errors = self.step * np.abs(_depth_offsets(points, true_lines))
        tolerance = DEPTH_TOLERANCE * self.thickness
        return Score(
            found=float(np.mean(missed_by < tolerance)),
            right=float(np.mean(errors < tolerance)),
            depth_error=float(np.median(errors[np.isfinite(errors)])),
            offset=self.step * offset,
        )


def load_demo_scan(seed: int = 0) -> tuple[Diffraction4DStereo, TrueFoil]:
    """Return the uncalibrated scan, with the counting noise of `seed`, and its truth."""
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

    with np.load(FILE) as file:
        stored = dict(file)
    settings = json.loads(str(stored["settings"]))
    # The file holds the principal components of the square root of the expected counts.
    loadings = stored["loadings"].astype(np.float32)
    factors = stored["factors"].astype(np.float32)
    amplitude = stored["mean"] + np.tensordot(loadings, factors, axes=(0, 0))
    counts = np.random.default_rng(seed).poisson(amplitude**2).astype(np.uint16)

    microscope = {name: settings[name] for name in ("beam_energy", "convergence_angle")}
    metadata = {
        "General": {"title": "simulated nickel foil", "original_filename": FILE.name},
        "Acquisition_instrument": {"TEM": microscope},
        "Stereo": {"scan_flip": False},  # as an operator knows it of a camera
    }
    scan = Diffraction4DStereo(counts, metadata=metadata)
    for axis, name in zip(scan.axes_manager.navigation_axes, "xy", strict=True):
        axis.name = name
        axis.scale = settings["step"]
        axis.units = "nm"
    truth = TrueFoil(
        lines=np.split(stored["points"].astype(float), stored["line_starts"]),
        thickness=settings["thickness"],
        step=settings["step"],
        scan_shape=(counts.shape[0], counts.shape[1]),
        scan_rotation=settings["scan_rotation"],
        is_visible=stored["is_visible"],
    )
    return scan, truth


def _depth_offsets(points: np.ndarray, lines: list[np.ndarray]) -> np.ndarray:
    """Return how far each point is below the nearest of the lines that pass it; inf if none."""
    offsets = np.full(len(points), np.inf)
    for line in lines:
        in_image, nearest = cKDTree(line[:, :2]).query(points[:, :2])
        below = points[:, 2] - line[nearest, 2]
        is_nearer = (in_image <= MAX_DISTANCE_PX) & (np.abs(below) < np.abs(offsets))
        offsets[is_nearer] = below[is_nearer]
    return offsets
