"""Lines along a hexagonal c axis get their class, and no single vector."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.engines.multiview.visibility.threading_lines import are_threading, pool_classes
from hyperspy_stereo.lines.series.open_signs import MIN_PROBABILITY
from hyperspy_stereo.lines.series.verdicts import Verdict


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


def test_a_class_keeps_its_probability_and_a_screw_needs_its_extinction():
    classes = np.array(["<a>", "<a>", "<a>", "<c>"])
    g_dot_b = np.array([[0, 0, 0, 2], [2, 1, 1, 0]])  # of 0002 and 11-20
    probability = np.array([[0.9, 0, 0, 0], *[[0, 0, 0, 0.9]] * 3])
    shown, extinct = Verdict.VISIBLE, Verdict.INVISIBLE
    verdicts = [(extinct, shown), (shown, extinct), (shown, shown), (shown, Verdict.OVERLAPPED)]
    edge, screw, mixed, bundle = pool_classes(probability, classes, np.array(verdicts), g_dot_b)
    np.testing.assert_allclose(edge, [0.3, 0.3, 0.3, 0])
    assert max(mixed[3], bundle[3]) < MIN_PROBABILITY < screw[3]
    assert mixed.sum() == pytest.approx(0.9)
