"""Records a prepared foil as a laboratory does: with descan, astigmatism, jitter and shot noise."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from hyperspy_stereo.simulation.imaging.detectors import disc_motion
from hyperspy_stereo.simulation.imaging.lattice_fringes import lattice_fringes
from hyperspy_stereo.simulation.imaging.many_beams import Camera, many_beam_planes
from hyperspy_stereo.simulation.imaging.microscope import Microscope, ScanPath, scan_path
from hyperspy_stereo.simulation.imaging.scan_stack import counted_patterns
from hyperspy_stereo.simulation.sampling import COARSE, Sampling
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

DETECTOR_SHAPE = (40, 40)
DISC_RADIUS_PX, EDGE_WIDTH_PX = (13, 16), 0.6  # the radius is drawn from this range
SLICE_THICKNESS_NM = 3.0
BACKGROUND = 0.002  # relative to the disc in vacuum
C5_NM, CORRECTED_ANGLE_RAD = 1e6, 0.06  # a wider probe needs a better corrector


class Recording(NamedTuple):
    """The `counts` of a scan, the `path` of its probe, and its astigmatism in nm and degrees."""

    counts: np.ndarray
    path: ScanPath
    astigmatism: tuple[float, float]


def record_foil(
    rng: np.random.Generator,
    foil: PreparedFoil,
    microscope: Microscope,
    shape: tuple[int, int],
    to_scan: np.ndarray,
    astigmatism_range: tuple[float, float] = (3.0, 10.0),
    supersampling: int = 2,
    is_coherent: bool = False,
    show_progressbar: bool = False,
    sampling: Sampling = COARSE,
) -> Recording:
    """Return a many-beam scan; `to_scan` (2, 2) takes directions on the detector to the scan."""
    cone, radius = 1e-3 * microscope.convergence_angle, rng.uniform(*DISC_RADIUS_PX)
    centre, descan = disc_motion(shape, DETECTOR_SHAPE, None, None, rng)
    camera = Camera(DETECTOR_SHAPE, centre, radius, EDGE_WIDTH_PX, to_scan, cone)
    astigmatism = rng.uniform(*astigmatism_range), rng.uniform(0, 180)
    aberrations: dict = {"C12": astigmatism, "C50": C5_NM * min(CORRECTED_ANGLE_RAD / cone, 1) ** 5}
    grid = shape, SLICE_THICKNESS_NM, supersampling
    planes = many_beam_planes(
        foil, microscope, camera, *grid, aberrations, show_progressbar, sampling
    )
    pixels = np.arange(len(planes)).reshape(DETECTOR_SHAPE)
    path = scan_path(microscope.scan, shape, microscope.pixel_size, rng)
    fringes = lattice_fringes(foil, microscope, camera, path, aberrations) if is_coherent else None
    counting = path, (1, 1), descan, BACKGROUND, microscope, rng
    counts, _ = counted_patterns(planes, pixels, camera.aperture, radius, *counting, fringes)
    return Recording(counts, path, astigmatism)
