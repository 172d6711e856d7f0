"""Simulated scans with known Burgers vectors, for the refinement of lines."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation import Microscope, random_specimen, simulate_4dstem
from hyperspy_stereo.training.light_field.preparation import with_image_lines, with_split_cores

CRYSTALS = ("Ni", "CrMnFeCoNi", "Cu", "Fe", "CrMnFeCoNi", "Al")
SPLIT_WIDTHS_NM = {"CrMnFeCoNi": 6.0, "Cu": 3.0}
STEP_NM, CONVERGENCE_ANGLE = 3.0, 60.0
ORIENTATION_ERROR_DEG = 1.5  # of what the refinement is told


def simulated_scan(number: int, size: int = 80, n_lines: int = 8) -> dict:
    """Return a scan of `size` x `size` positions with its truth.

    It has what the fitted model lacks: crossing bands, dirt, astigmatism and, in every second foil,
    image lines at the faces. Lines in steel and copper are dissociated.
    """
    seed, name = 58_000 + number, CRYSTALS[number % len(CRYSTALS)]
    rng = np.random.default_rng(seed)
    field = (size * STEP_NM, size * STEP_NM)
    kinds = ("line", "threading", "loop", "junction")
    thickness = float(rng.uniform(120, 190))
    specimen = random_specimen(seed, name, field, thickness, n_lines, kinds, n_boundaries=0)
    imaged = specimen
    if name in SPLIT_WIDTHS_NM and n_lines:
        imaged = with_split_cores(imaged, SPLIT_WIDTHS_NM[name])
    elif number % 2 and n_lines:
        imaged = with_image_lines(imaged)
    focus = -float(rng.uniform(60, 110))
    microscope = Microscope(
        dose=float(rng.choice([12_000, 30_000])),
        convergence_angle=CONVERGENCE_ANGLE,
        pixel_size=STEP_NM,
        focus_depth=focus,
    )
    rotation = float(rng.uniform(-180, 180))
    signal, _ = simulate_4dstem(
        imaged,
        microscope,
        detector_shape=(40, 40),
        seed=seed,
        slice_thickness=4.0,
        beams="many",
        aberrations={"C12": (5.0, 3 * rotation)},
        scan_rotation=rotation,
    )
    cell = crystal(name).direct @ specimen.orientation.T
    lines, vectors = [], []
    for line in specimen.dislocations:
        points = evenly(line.points, 1.0)
        depth = points[:, 2]
        points = points[(depth > 0) & (depth < specimen.thickness_at(*points[:, :2].T))]
        if len(points) > 1:
            lines.append(points - (0, 0, focus))
            vectors.append(np.rint(6 * line.burgers @ np.linalg.inv(cell)) / 6)
    return {
        "counts": signal.data,
        "lines": lines,
        "burgers": np.reshape(vectors, (-1, 3)),
        "crystal": name,
        "cell": cell,
        "g": np.rint(cell @ specimen.beam.g).astype(int),
        "step": STEP_NM,
        "thickness": thickness,
        "focus": focus,
        "angle": CONVERGENCE_ANGLE,
        "beam_energy": microscope.voltage,
        "rotation": rotation,
    }


def nominal_foil(scan: dict) -> FoilOrientation:
    """Return the orientation as a microscopist knows it: zone axis and azimuth are a little off."""
    g = np.linalg.solve(scan["cell"], scan["g"])
    sideways = np.cross([0, 0, 1], g) / np.linalg.norm(g)
    up = np.radians(ORIENTATION_ERROR_DEG) * sideways - (0, 0, 1)
    uvw = up @ np.linalg.inv(scan["cell"])
    zone_axis = np.rint(60 * uvw / np.abs(uvw).max()).astype(int)
    azimuth = np.degrees(np.arctan2(g[1], g[0])) + ORIENTATION_ERROR_DEG
    return FoilOrientation(scan["crystal"], zone_axis.tolist(), scan["g"].tolist(), azimuth)
