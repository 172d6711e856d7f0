"""Simulated foils under three reflections, with their true lines."""

import pickle
from dataclasses import dataclass
from pathlib import Path

import numpy as np
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.orientation import rotated_foil
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation import (
    Microscope,
    random_specimen,
    simulate_4dstem,
    simulate_stereo_pair,
    tilted_specimen,
)

# Beam direction and reflection. Those of the last crystal belong to one zone, [011]: vectors that
# differ by its axis have the same g·b under all three.
CONDITIONS = {
    "Ni": [((2, 5, 7), (1, 1, -1)), ((3, 3, 7), (2, -2, 0)), ((0, 3, 7), (2, 0, 0))],
    "TiAl": [((7, 5, 2), (-1, 1, 1)), ((7, 3, 0), (0, 0, 2)), ((7, 3, 3), (0, 2, -2))],
    "CrMnFeCoNi": [((1, 5, 6), (1, 1, -1)), ((0, 5, 7), (2, 0, 0)), ((-1, 5, 6), (1, -1, 1))],
}
KINDS = ("line", "threading", "junction", "loop", "pile-up")
SIDE_NM, THICKNESS_NM = 320.0, 130.0
ORIENTATION_ERROR_DEG = 2.0
ON_LINE_NM = 12.0


@dataclass
class Scene:
    """Networks with nominal orientations; true lines in nm in the first one's scan, and their b."""

    networks: list
    foils: list
    lines: list
    vectors: list  # uvw
    lines_of_each: list | None = None  # the true lines in the scan of each network

    def true_line(self, network, chosen):
        """Return the number of the true line that some points follow, or None."""
        xy = network.points_in_scan[chosen, :2] * network.pixel_size
        distances = np.array([cKDTree(line[:, :2]).query(xy)[0] for line in self.lines])
        support = np.exp(-((distances / ON_LINE_NM) ** 2)).mean(axis=1)
        best = int(support.argmax())
        return best if np.median(distances[best]) < ON_LINE_NM else None


def nominal(foil, rng):
    """Return an orientation as an operator would know it."""
    axis = rng.normal(size=3)
    error = np.radians(ORIENTATION_ERROR_DEG) * axis / np.linalg.norm(axis)
    return rotated_foil(foil, Rotation.from_rotvec(error).as_matrix())


def orientations(number, rng):
    """Return three two-beam conditions that follow from each other by tilting."""
    name = list(CONDITIONS)[number % len(CONDITIONS)]
    foils = [FoilOrientation(name, *CONDITIONS[name][0], rng.uniform(0, 360))]
    for zone, g in CONDITIONS[name][1:]:
        x, y, _ = foils[0].g_vector(g)
        foils.append(FoilOrientation(name, zone, g, np.degrees(np.arctan2(y, x))))
    return foils


def simulated(seed, as_scans):
    """Return a foil recorded as three pairs, or as three scans with many beams."""
    rng = np.random.default_rng(seed)
    foils = orientations(seed, rng)
    specimen = random_specimen(
        seed, None, (SIDE_NM,) * 2, THICKNESS_NM, 12, KINDS, orientation=foils[0], n_boundaries=0
    )
    networks, specimens = [], []
    for number, foil in enumerate(foils):
        s = rng.uniform(0.5, 1.5) / foil.two_beam(0.0).xi_g
        tilted = tilted_specimen(specimen, foil, s, rng.uniform(-15, 15, 2) * (number > 0))
        if as_scans:
            microscope = Microscope(dose=30_000.0, pixel_size=4.0, focus_depth=-60.0)
            scan, _ = simulate_4dstem(
                tilted,
                microscope,
                detector_shape=(32, 32),
                slice_thickness=4.0,
                beams="many",
                converged=False,
            )
            networks.append(scan.reconstruct(defocus_sign=1))
        else:
            microscope = Microscope(dose=3000.0, pixel_size=1.6)
            pair, truth = simulate_stereo_pair(
                tilted, microscope, stereo_angle=6.5, slice_thickness=3.0, seed=seed
            )
            networks.append(pair.detect_dislocations().reconstruct())
            tilted = truth.specimen  # rotated until the parallax runs along the rows
        specimens.append(tilted)
    foils = [
        rotated_foil(f, s.orientation @ f.matrix.T) for f, s in zip(foils, specimens, strict=True)
    ]
    specimen = specimens[0]
    to_lattice = np.linalg.inv(foils[0].crystal.direct @ foils[0].matrix.T)
    lines = [[evenly(line.points, 1.0) for line in each.dislocations] for each in specimens]
    vectors = [line.burgers @ to_lattice for line in specimen.dislocations]
    return Scene(networks, [nominal(foil, rng) for foil in foils], lines[0], vectors, lines)


def kept(folder, name, make):
    """Return a scene from a folder of earlier runs, or make it and keep it there."""
    if folder is None:
        return make()
    path = Path(folder) / f"{name}.pickle"
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(pickle.dumps(make()))
    return pickle.loads(path.read_bytes())
