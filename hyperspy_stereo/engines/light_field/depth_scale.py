"""Sets the scale of the depths in a volume by a measured thickness of the foil."""

from __future__ import annotations

import json
import math
from dataclasses import asdict, replace

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.light_field.cores import DIP, LOOP_DEPTH, LOOP_SCALE, CoreVolume
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

MAX_DISAGREEMENT_SIGMAS = 3.0  # between a given thickness and the one that the U-Net sees
MAX_THICKNESS_RATIO = 3.0  # between them; beyond it the given one is taken for a slip


def scale_to_thickness(
    cores: CoreVolume, seen: float, given: float, given_error: float, units: str
) -> tuple[CoreVolume, float]:
    """Return a volume that is stretched towards a given thickness, and the factor.

    The thickness that the U-Net has `seen` and the `given` one count by their errors.
    """
    log_ratio = math.log(given / seen)
    variance = cores.thickness_error**2 + (given_error / given) ** 2
    fact = (
        f"The thickness is given as {given:.3g} {units}, but the scan shows about {seen:.3g} "
        f"{units} along the beam"
    )
    remedy = "Check the thickness, the scan step and the convergence angle."
    if abs(log_ratio) > math.log(MAX_THICKNESS_RATIO):
        report_doubt(f"{fact}. Only the density uses the given one. {remedy}", CalibrationWarning)
        return cores, 1.0
    if abs(log_ratio) > MAX_DISAGREEMENT_SIGMAS * math.sqrt(variance):
        report_doubt(
            f"{fact}. The depths follow the given one, with a wider sigma. {remedy}",
            CalibrationWarning,
        )
        # Two sigma then reach the depths that the scan shows by itself.
        widened = replace(cores.calibration, scale_error=abs(1 - seen / given) / 2)
        cores = replace(cores, calibration_text=json.dumps(asdict(widened)))
    factor = math.exp(log_ratio * cores.thickness_error**2 / variance)
    return stretch_volume(cores, factor), factor


def stretch_volume(cores: CoreVolume, factor: float) -> CoreVolume:
    """Return a volume with all depths further from the middle of the foil, by a `factor`.

    That middle stays where it is at each pixel, since the parallax gives the tilt of a foil.
    """
    if factor == 1 or not cores.searched.any():
        return cores
    middle = cores.faces.mean(axis=0)
    mean_middle = float(middle[cores.searched].mean())
    spots = cores.spots.copy()
    spots[LOOP_DEPTH] = middle + factor * (spots[LOOP_DEPTH] - middle)
    spots[LOOP_SCALE] *= factor

    # Wider planes stretch all about the mean middle; what is left is a shift at each pixel.
    spacing = factor * cores.plane_spacing
    has_core = cores.probability.any(axis=0) | cores.halves.any(axis=(0, 1))
    shifts = (1 - factor) * (middle[has_core] - mean_middle) / spacing
    n_added = math.ceil(np.abs(shifts).max(initial=0))

    def shift_planes(volume: np.ndarray, n_per_plane: int, mode: str) -> np.ndarray:
        n_bins = len(volume) + 2 * n_added * n_per_plane
        sources = np.arange(n_bins)[:, None] - n_per_plane * (n_added + shifts)
        pixels = np.broadcast_to(np.arange(len(shifts)), sources.shape)
        profiles = volume[:, has_core].astype(np.float32)
        moved = np.zeros((n_bins, *has_core.shape), volume.dtype)
        moved[:, has_core] = ndimage.map_coordinates(
            profiles, [sources, pixels], order=1, mode=mode
        )
        return moved

    orientation = np.stack([shift_planes(each, 1, "nearest") for each in cores.orientation])
    orientation[DIP] *= factor
    first_depth = mean_middle + factor * (cores.first_depth - mean_middle) - n_added * spacing
    return replace(
        cores,
        probability=shift_planes(cores.probability, cores.bins_per_plane, "grid-constant"),
        halves=np.stack([shift_planes(half, 1, "grid-constant") for half in cores.halves]),
        orientation=orientation,
        first_depth=first_depth,
        plane_spacing=spacing,
        faces=middle + factor * (cores.faces - middle),
        spots=spots,
    )
