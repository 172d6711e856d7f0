"""Particles that are built atom by atom are told by their counts."""

import numpy as np
import pytest

from benchmarks.columns.shapes import AXES, BOND, OTHER_SHAPES, counted_particle, particle
from hyperspy_stereo.columns import shapes
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning


def test_only_one_whole_particle_has_a_shape():
    square, field = 3.0 * np.indices((5, 5)).reshape(2, -1).T, np.array([60.0, 60.0])
    with pytest.raises(ValueError, match="15 or more"):
        shapes.check_particle(square[:10], field)
    with pytest.raises(ValueError, match="2 separate particles"):
        shapes.check_particle(np.vstack([square + 5, square + 35]), field)
    with pytest.warns(ImageQualityWarning, match="edge of the image"):
        shapes.check_particle(square, field)


@pytest.mark.slow
@pytest.mark.parametrize("shape", AXES)
def test_exact_counts_give_the_shape(shape):
    axis = AXES[shape][0]
    atoms = particle(shape, 36.0, axis, np.random.default_rng(0))
    positions, counts = np.unique(atoms.round(2), axis=0, return_counts=True)
    compared = shapes.compare_shapes(positions, counts, 0 * counts, BOND**3 / 2**0.5, axis)
    assert sum(probability for probability, _ in compared.values()) == pytest.approx(1)
    assert compared[shapes.NO_SHAPE if shape in OTHER_SHAPES else shape][0] > 0.7


@pytest.mark.slow
def test_a_map_tells_its_shape_once_it_is_counted_as_a_cubic_crystal():
    counted = counted_particle("cube", 20.0, (1, 0, 0), seed=0)
    compared = counted.shape()
    assert compared.index[0] == "cube"
    assert compared.loc["cube", "misfit"] < 0.05
    with pytest.raises(ValueError, match="not counted"):
        counted.remove_columns(0).shape()
    with pytest.warns(UserWarning, match="lattice|crystal"):
        hexagonal = counted.count_atoms("Mg", (0, 0, 1), curve=0.035 * np.arange(30))
    with pytest.raises(ValueError, match="cubic crystals"):
        hexagonal.shape()
