"""Routes through a crystal with a double-tilt holder, and the notes that an operator takes."""

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.extinction import electron_wavelength
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.crystal.symmetry import laue_operations, proper_rotations
from hyperspy_stereo.engines.multiview.notes.notes import Notes

ROUTES = {
    "one zone": ("Ni", [(2, 0, 0), (1, 1, -1), (1, -1, 1)], [(0, 1, 1)] * 3),
    "two zones": ("Ni", [(2, 0, 0), (1, 1, -1), (2, -2, 0)], [(0, 1, 1), (0, 1, 1), (1, 1, 2)]),
    "bcc 111": ("Fe", [(1, -1, 0), (1, 0, -1), (0, 1, -1)], [(1, 1, 1)] * 3),
    "bcc 001": ("Fe", [(1, 1, 0), (1, -1, 0), (2, 0, 0)], [(0, 0, 1)] * 3),
    "hcp": ("Ti", [(1, -1, 0), (1, 0, -1), (0, 1, -1)], [(1, 1, 1)] * 3),
    "TiAl": ("TiAl", [(2, 0, 0), (1, 1, -1), (2, -2, 0)], [(0, 1, 1), (0, 1, 1), (1, 1, 2)]),
    "TiAl 110": ("TiAl", [(0, 0, 2), (1, -1, 1), (1, -1, -1)], [(1, 1, 0)] * 3),
}


def unit(vector):
    return vector / np.linalg.norm(vector)


def route(name, count=6, seed=0, errors=1.0):
    """Return the crystal, notes with consistent signs, and the true matrices of the images."""
    rng = np.random.default_rng(seed)
    material, reflections, zones = ROUTES[name]
    material = crystal(material)
    reflections = np.array(reflections) * rng.choice([-1, 1], (3, 1))
    zones = np.array(zones, float)
    middle = unit(sum(unit(zone @ material.direct) for zone in zones))
    flat = Rotation.align_vectors([[0, 0, -1]], [middle])[0]
    askew = Rotation.from_rotvec([*rng.normal(0, 6, 2), 0], degrees=True)
    in_cradle = askew * Rotation.from_euler("z", rng.uniform(0, 7)) * flat
    axis, beta_sign = rng.uniform(0, 360), rng.choice([-1.0, 1.0])
    apart = rng.uniform(10, 18, 3)
    first_tilts = rng.uniform(-20, 20 - apart)
    tilts = np.concatenate([first_tilts, first_tilts + apart])
    which = np.arange(count) % 3

    angles, arrows, matrices = [], [], []
    for index, tilt in zip(which, tilts[:count], strict=True):
        g = reflections[index] @ material.reciprocal
        zone = unit(zones[index] @ material.direct)
        beam = -Rotation.from_rotvec(tilt * unit(g), degrees=True).apply(zone)
        lean = rng.uniform(0, electron_wavelength(200) * np.linalg.norm(g) / 2 + 0.01)
        x, y, z = in_cradle.apply(unit(beam - lean * unit(g)))
        alpha, beta = np.degrees([np.arcsin(y), np.arctan2(-x, z)])
        rotation = Rotation.from_euler("ZXY", [axis, alpha, beta], degrees=True) * in_cradle
        angles.append((alpha, beta_sign * beta))
        arrows.append(np.degrees(np.arctan2(*rotation.apply(g)[1::-1])))
        matrices.append(rotation.as_matrix())
    notes = Notes(
        [f"image {letter}" for letter in "abcdef"[:count]],
        reflections[which],
        zones[which],
        np.array(arrows) + errors * rng.normal(0, 2, count),
        np.array(angles) + errors * rng.normal(0, 0.5, (count, 2)),
        axis + errors * rng.normal(0, 2),
        beta_sign,
    )
    return material, notes, np.array(matrices)


def careless(notes, material, seed=0):
    """Give each image other equivalent indices, and its g and its zone axis any sign."""
    rng = np.random.default_rng(seed)
    operations = np.array(laue_operations(material))
    for index in range(len(notes)):
        operation = operations[rng.integers(len(operations))]
        notes.g[index] = rng.choice([-1, 1]) * np.rint(notes.g[index] @ np.linalg.inv(operation))
        notes.zone_axis[index] = rng.choice([-1, 1]) * operation @ notes.zone_axis[index]
    return notes


def misorientation(foils, matrices, material):
    """Return the largest angle in degrees from the truth, in the best common setting."""
    oriented = np.array([foil.matrix for foil in foils])
    traces = np.einsum("sij,rjk,sik->rs", oriented, proper_rotations(material), matrices)
    return np.degrees(np.arccos(np.clip((traces.min(axis=1).max() - 1) / 2, -1, 1)))
