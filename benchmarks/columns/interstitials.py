"""How many peaks between columns are found, and how many are false.

    python -m benchmarks columns interstitials [FILE.npz]

Simulated crystals of platinum, 6 atoms thick, have a single atom in one cell of twenty. Their
columns are no Gaussians, as in a microscope. FILE is a measured image (`image`, `pixel_A`), which
is searched as it is, and again with peaks added at places far from its columns.
"""

import argparse
import warnings

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo import AtomicImage
from hyperspy_stereo.columns.dark_field.gaussian_fit import windows

PIXEL, FIELD = 0.2, 50.0  # Angstrom
NEAR = 0.6  # Angstrom, within which a peak is the true one
PLATINUM = 0.035  # square Angstrom that an atom scatters to the detector
#: Unit cell in Angstrom; its columns and an interstitial site, as fractions of it.
LATTICES = {
    "[100]": ((1.96, 1.96), [(0, 0)], (0.5, 0.5)),
    "[110]": ((2.77, 3.92), [(0, 0), (0.5, 0.5)], (0.5, 0.125)),
}


def spots(positions, cross_sections, shape):
    """Return the image of atoms or columns: a narrow core and a wide tail."""
    index, dx, dy, is_inside = windows(positions / PIXEL, 3.5 / PIXEL, shape)
    squared = (dx**2 + dy**2) * PIXEL**2
    profile = sum(
        weight * np.exp(-squared / (2 * sigma**2)) / (2 * np.pi * sigma**2)
        for weight, sigma in ((0.7, 0.4), (0.3, 0.9))
    )
    values = np.reshape(cross_sections, (-1, 1)) * profile * is_inside
    return np.bincount(index.ravel(), values.ravel(), shape[0] * shape[1]).reshape(shape)


def calibrated(image, pixel=PIXEL):
    axes = [{"size": size, "scale": pixel, "units": "Å"} for size in image.shape]
    return AtomicImage(image, axes=axes)


def recorded(image, dose, rng):
    electrons = dose * PIXEL**2
    return calibrated(rng.poisson(image * electrons) / electrons)


def crystal_with_interstitials(zone, strength, dose, seed, field=FIELD):
    """Return an image, the positions of atoms of `strength` times platinum, and its cells."""
    rng = np.random.default_rng(seed)
    cell, basis, site = LATTICES[zone]
    angle = rng.uniform(0, np.pi)
    vectors = np.diag(cell) @ [[np.cos(angle), np.sin(angle)], [-np.sin(angle), np.cos(angle)]]
    corners = np.indices((61, 61)).reshape(2, -1).T - 30
    columns = (corners[:, None] + np.array(basis)).reshape(-1, 2) @ vectors + field / 2
    columns = columns[(np.abs(columns - field / 2) < field / 2 + 2).all(axis=1)]
    columns += rng.normal(0, 0.03, columns.shape)
    sites = (corners + site) @ vectors + field / 2
    sites = sites[(np.abs(sites - field / 2) < field / 2 - 2.5).all(axis=1)]
    extra = rng.choice(sites, len(sites) // 20, replace=False)
    shape = (round(field / PIXEL),) * 2
    atoms = 6 + rng.integers(-1, 2, len(columns))
    image = spots(columns, PLATINUM * atoms, shape) + spots(extra, PLATINUM * strength, shape)
    return recorded(image + 0.002, dose, rng), extra, len(sites)


def scores(image, truth):
    """Return the numbers of true and of false peaks that are listed."""
    listed = image.detect_columns("HAADF").interstitials()[["x", "y"]].to_numpy()
    n_found = int((cKDTree(listed).query(truth)[0] < NEAR).sum())
    return n_found, len(listed) - n_found


def print_measured(path):
    data = np.load(path)
    image, pixel = data["image"].astype(float), float(data["pixel_A"])
    columns = calibrated(image, pixel).detect_columns("HAADF")
    table = columns.columns
    print(f"\nmeasured image: {len(columns.interstitials())} peaks among {len(table)} columns")
    pixels = np.indices(image.shape)[::-1].transpose(1, 2, 0) * pixel
    distance = cKDTree(table[["x", "y"]]).query(pixels)[0]
    is_hollow = distance == ndimage.maximum_filter(distance, round(1 / pixel))
    margin = round(4 / pixel)
    hollows = pixels[margin:-margin, margin:-margin][is_hollow[margin:-margin, margin:-margin]]
    added = np.random.default_rng(0).choice(hollows, 20, replace=False)
    width = table["width"].median()
    squared = ((pixels[..., None, :] - added) ** 2).sum(axis=-1)
    peaks = np.exp(-squared / (2 * width**2)).sum(axis=-1) / (2 * np.pi * width**2)
    for fraction in (0.05, 0.1, 0.2):
        with_peaks = image + fraction * table["cross_section"].median() * peaks
        n_found, n_false = scores(calibrated(with_peaks, pixel), added)
        print(f"with 20 peaks of {fraction:.0%} of a column: {n_found} found, {n_false} others")


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("file", nargs="?")
    path = parser.parse_args().file
    warnings.simplefilter("ignore")
    print("zone   atom, of Pt  electrons/A^2  atoms  found  false in 100 cells")
    for zone in LATTICES:
        for strength, dose in ((1.0, 2e3), (1.0, 1e4), (0.3, 1e6), (3.0, 1e4)):
            totals = np.zeros(4)
            for seed in (10, 11):
                image, truth, n_cells = crystal_with_interstitials(zone, strength, dose, seed)
                totals += (*scores(image, truth), len(truth), n_cells)
            n_found, n_false, n_true, n_cells = totals
            print(
                f"{zone} {strength:12.1f} {dose:14,.0f} {n_true:6.0f} {n_found / n_true:6.0%}"
                f" {100 * n_false / n_cells:19.2f}",
                flush=True,
            )
    if path:
        print_measured(path)


if __name__ == "__main__":
    main()
