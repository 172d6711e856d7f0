"""Whether lines belong to a scan."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.geometry.affine import apply_affine
from hyperspy_stereo.image.fingerprint import image_fingerprint, is_same_image
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning
from hyperspy_stereo.signals.results.network import DislocationNetwork

MIN_CORE_PROBABILITY = 0.3  # within a voxel of a point, at any depth
MIN_FRACTION_ON_CORES = 0.8  # of the points; in a dense foil, up to 0.7 are by chance


def check_same_scan(lines: DislocationNetwork, bright_field: np.ndarray, cores: ScanCores) -> None:
    """Refuse lines that are of another scan, and warn of those that may be."""
    overview = lines.scan_overview  # of files, only .npz keeps it
    if overview is not None and is_same_image(
        image_fingerprint(overview.dose), image_fingerprint(bright_field)
    ):
        return
    fraction = _fraction_on_cores(lines, cores)
    are_shown = fraction >= MIN_FRACTION_ON_CORES
    if overview is None and are_shown:
        return
    if overview is not None and not are_shown:
        raise ValueError(
            f"The lines were found in another scan: its image differs, and this one shows only "
            f"{fraction:.0%} of their length. Give the lines of s.reconstruct() on this scan."
        )
    fact = f"This scan shows only {fraction:.0%} of the length of the lines"
    if are_shown:
        fact = "This scan shows the lines, but its image is not the one that they were found in"
    message = f"{fact}: check that they are not of another scan."
    report_doubt(message, AlignmentWarning)


def check_on_cores(lines: DislocationNetwork, cores: ScanCores) -> None:
    """Warn of lines that may be of other segments than those whose volume is given."""
    if (fraction := _fraction_on_cores(lines, cores)) < MIN_FRACTION_ON_CORES:
        report_doubt(
            f"These views show only {fraction:.0%} of the length of the lines: check that the "
            "lines are not of another area.",
            AlignmentWarning,
        )


def _fraction_on_cores(lines: DislocationNetwork, cores: ScanCores) -> float:
    if lines.n_lines == 0:
        return 1.0
    presence = ndimage.maximum_filter(cores.cores.probability.sum(axis=0), 3)
    x, y = apply_affine(cores.to_voxels, lines.view_geometry.upright(lines.points)[:, :2]).T
    at_points = ndimage.map_coordinates(presence, [y, x], order=1, mode="nearest")
    return float((at_points > MIN_CORE_PROBABILITY).mean())
