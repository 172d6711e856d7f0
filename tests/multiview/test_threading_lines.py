"""Lines along a hexagonal c axis get their class, and no single vector."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.lines.series.verdicts import Verdict
from hyperspy_stereo.multiview.visibility.naming import MIN_PROBABILITY
from hyperspy_stereo.multiview.visibility.threading_lines import are_threading, pool_classes


@pytest.mark.parametrize(
    ("name", "direction", "is_threading"),
    [
        ("GaN", (1, 0, 4), True),
        ("Ti", (0, 0, 1), True),
        ("GaN", (1, 0, 1), False),
        ("Ni", (0, 0, 1), False),
    ],
)
def test_the_direction_of_the_lines_decides_and_not_the_material(name, direction, is_threading):
    network = DislocationNetwork(np.outer(range(10), direction), np.zeros(10, int))
    material = crystal(name)
    network.crystal_frame = CrystalFrame(name, material.direct, material.hexagonal)
    assert are_threading(network) == is_threading


def test_a_class_keeps_its_probability_and_a_bundle_gets_no_vector():
    classes = np.array(["<a>", "<a>", "<a>", "<c>"])
    probability = np.array([[0.9, 0, 0, 0.05], [0, 0, 0, 0.9], [0, 0, 0, 0.9]])
    verdicts = np.full((3, 4), Verdict.VISIBLE)
    verdicts[2, :2] = Verdict.OVERLAPPED
    edge, screw, bundle = pool_classes(probability, classes, verdicts)
    np.testing.assert_allclose(edge, [0.3, 0.3, 0.3, 0.05])
    assert bundle[3] < MIN_PROBABILITY < screw[3]
