"""The lattice that columns stand on."""

import numpy as np
import pytest

from hyperspy_stereo.columns import find_lattice, projected
from hyperspy_stereo.columns.lattice import strain
from hyperspy_stereo.columns.registration import placed
from hyperspy_stereo.crystal import crystal


def columns(name, axis=(1, 1, 0), side=35.0, angle=0.7):
    """Positions of the heavy columns of a rotated crystal."""
    seen = projected(crystal(name), axis)
    atom, positions = seen.filled((0, 0), (side, side))
    heavy = [seen.elements[k] == seen.heavy for k in atom]
    positions = np.unique(positions[heavy, :2].round(2), axis=0)
    rotation = np.array([[np.cos(angle), np.sin(angle)], [-np.sin(angle), np.cos(angle)]])
    return seen, positions @ rotation + 5


@pytest.mark.parametrize(("name", "basis"), [("CeO2", 1), ("Pt", 1), ("Si", 2), ("GaN", 2)])
def test_it_is_found_among_false_and_missing_columns(name, basis):
    rng = np.random.default_rng(0)
    _, positions = columns(name, (1, 1, -2, 0) if name == "GaN" else (1, 1, 0))
    seen = positions[rng.random(len(positions)) > 0.4]
    false = rng.uniform(positions.min(0), positions.max(0), (len(seen) // 3, 2))
    lattice = find_lattice(np.vstack([seen + rng.normal(0, 0.12, seen.shape), false]))
    assert len(lattice.basis) == basis
    assert np.median(np.linalg.norm(positions - lattice.nearest(positions)[1], axis=1)) < 0.08


def test_positions_at_random_have_none():
    positions = np.random.default_rng(0).uniform(0, 40, (150, 2))
    assert find_lattice(positions) is None and find_lattice(positions[:4]) is None


def test_a_crystal_is_laid_over_its_columns_and_another_does_not_fit():
    seen, positions = columns("CeO2")
    placement = placed(seen, find_lattice(positions))
    assert placement.strain < 0.01
    own = placement.to_crystal(positions)
    gap = seen._nearest(own[:, None] - seen.columns())
    assert np.linalg.norm(gap, axis=-1).min(axis=1).max() < 0.1
    assert placed(projected(crystal("Pt")), find_lattice(positions)).strain > 0.1


def test_strain_is_measured():
    _, positions = columns("Pt", angle=0.0)
    lattice = find_lattice(positions)
    middle = positions.mean(axis=0)
    stretched = middle + (positions - middle) * [1.01, 1.0]
    found = strain(lattice, stretched)
    assert np.nanmedian(found, axis=0) == pytest.approx([0.01, 0, 0], abs=1e-3)
