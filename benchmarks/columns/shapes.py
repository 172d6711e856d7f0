"""How often the shape of a particle is told from one dark-field image.

    python -m benchmarks columns shapes [FILE.npz] [--particles 6]

Platinum particles of 2 to 6 nm are built atom by atom, the twinned ones from tetrahedra, and a
tenth of their surface atoms is removed. Their images, sums of the atoms at 30,000 electrons per
square Angstrom, go through detection and counting. FILE is a measured image along [110] (`image`,
`pixel_A`) with the cross-sections of 1, 2, ... atoms (`library`).
"""

import argparse
import warnings
from itertools import combinations, product

import numpy as np
import pandas as pd
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from benchmarks.columns.interstitials import PIXEL, PLATINUM, calibrated, recorded, spots

BOND = 2.77  # Angstrom
DOSE = 3e4
GOLDEN = (1 + 5**0.5) / 2
AXES = {
    "cube": [(1, 0, 0), (1, 1, 0)],
    "octahedron": [(1, 1, 0), (1, 0, 0)],
    "truncated octahedron": [(1, 1, 0), (1, 0, 0)],
    "decahedron": [(0, 0, 1)],
    "icosahedron": [(0, 0, 1), (1, 1, 1), (0, 1, GOLDEN)],
    "sphere": [(1, 1, 0), (1, 0, 0)],
    "rod": [(1, 1, 0), (1, 0, 0)],
}
OTHER_SHAPES = ("sphere", "rod")


def single_crystal(shape, diameter, rng):
    sites = np.array(list(product(range(-17, 18), repeat=3)))
    atoms = sites[sites.sum(axis=1) % 2 == rng.integers(2)] * BOND / 2**0.5
    x, y, z = np.abs(atoms).T / (diameter / 2)
    largest = np.max([x, y, z], axis=0)
    is_inside = {
        "cube": largest < 0.85,
        "octahedron": x + y + z < 1.2,
        "truncated octahedron": (largest < 0.95) & (x + y + z < rng.uniform(1.35, 1.9)),
        "sphere": x**2 + y**2 + z**2 < 1,
        "rod": (np.hypot(x, y) < 0.55) & (z < 1.1),
    }
    return atoms[is_inside[shape]]


def decahedron(diameter, rng):
    """Return a plain, Ino or Marks decahedron."""
    shells, extra_layers, notch = round(diameter / BOND / 1.7), rng.integers(4), rng.integers(2)
    angles = np.deg2rad(72 * np.arange(6))
    radial = 0.866 * BOND * np.column_stack([np.cos(angles), np.sin(angles), np.zeros(6)])
    atoms = []
    for unit, i, j in product(range(5), range(shells + 1), range(shells + 1)):
        if i + j <= shells and max(i, j) <= shells - notch:
            length = shells + extra_layers - i - j
            heights = BOND * (np.arange(length + 1) - length / 2)
            atoms += [i * radial[unit] + j * radial[unit + 1] + [0, 0, z] for z in heights]
    return np.array(atoms)


def icosahedron(diameter):
    shells = round(diameter / BOND / 1.9)
    corners = np.array(list(product([0], (1, -1), (GOLDEN, -GOLDEN))))
    corners = np.vstack([np.roll(corners, turn, axis=1) for turn in range(3)])
    faces = [face for face in combinations(corners, 3) if np.linalg.norm(sum(face)) > 4.5]
    steps = np.array([step for step in product(range(shells + 1), repeat=3) if sum(step) <= shells])
    return np.vstack([steps @ face for face in faces]) * 0.97 * BOND / np.hypot(1, GOLDEN)


def particle(shape, diameter, axis, rng):
    """Return x and y of the atoms of a particle that is seen along `axis`."""
    if shape == "decahedron":
        atoms = decahedron(diameter, rng)
    elif shape == "icosahedron":
        atoms = icosahedron(diameter)
    else:
        atoms = single_crystal(shape, diameter, rng)
    atoms = np.delete(atoms, cKDTree(atoms).query_pairs(0.1, output_type="ndarray")[:, 1], axis=0)
    is_surface = cKDTree(atoms).query_ball_point(atoms, 1.15 * BOND, return_length=True) < 13
    atoms = atoms[~is_surface | (rng.random(len(atoms)) > 0.1)]
    upright = Rotation.align_vectors([0, 0, 1], axis)[0]
    return (Rotation.from_euler("z", rng.uniform(0, 2 * np.pi)) * upright).apply(atoms)[:, :2]


def counted_particle(shape, diameter, axis, seed):
    """Return the counted columns of the image of a particle."""
    rng = np.random.default_rng(seed)
    atoms = particle(shape, diameter, axis, rng)
    positions, counts = np.unique(atoms.round(2), axis=0, return_counts=True)
    half = np.abs(positions).max() + 5
    image = spots(positions + half, PLATINUM * counts, (round(2 * half / PIXEL),) * 2)
    image = recorded(image + 0.002, DOSE, rng)
    try:
        columns = image.detect_columns("HAADF")
    except ValueError:  # the twins of the smallest particles show no lattice planes
        columns = image.detect_columns("HAADF", spacing=2.3)
    zone_axis = (1, 1, 0) if shape.endswith(("decahedron", "icosahedron")) else axis
    return columns.count_atoms("Pt", zone_axis, curve=PLATINUM * np.arange(60))


def cases(number):
    for shape, axes in AXES.items():
        count = number // 2 if shape in OTHER_SHAPES else number
        for seed, diameter in enumerate(np.linspace(20, 60, count)):
            yield shape, diameter, axes[seed % len(axes)], seed


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("file", nargs="?")
    parser.add_argument("--particles", type=int, default=6, help="of each polyhedron")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    rows = []
    for case in cases(options.particles):
        best = counted_particle(*case).shape().iloc[0]
        rows.append({"built": case[0], "told": best.name, "probability": best.probability})
    table = pd.DataFrame(rows)
    for shape, told in table.groupby("built", sort=False)["told"]:
        print(f"{shape:21s}", ", ".join(f"{n} {name}" for name, n in told.value_counts().items()))
    table = table[~table["built"].isin(OTHER_SHAPES)]
    print(
        f"polyhedra: {(table['built'] == table['told']).mean():.0%} right, at a mean stated "
        f"probability of {table['probability'].mean():.0%}"
    )
    if options.file:
        data = np.load(options.file)
        columns = calibrated(data["image"], float(data["pixel_A"])).detect_columns()
        counted = columns.count_atoms("Pt", curve=np.r_[0, data["library"]])
        print("\nmeasured particle:", counted.shape().round(2), sep="\n")


if __name__ == "__main__":
    main()
