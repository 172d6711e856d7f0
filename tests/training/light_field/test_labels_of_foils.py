"""What the network is taught about small loops, vacuum, grains and faults."""

from dataclasses import replace

import numpy as np
import pytest

from benchmarks.training.light_field import labels
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.simulation import Dislocation, Specimen
from hyperspy_stereo.simulation.dislocation import StackingFault
from hyperspy_stereo.simulation.specimen import Boundary
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil, Rim

BEAM = FoilOrientation("Ni", (0, 1, 1), (2, 0, 0), 90).two_beam(0.0)
SPECIMEN = Specimen((120, 120), 100.0, BEAM)
STEP, CONE = 3.0, 0.045


def ring(centre, diameter):
    angles = np.linspace(0, 2 * np.pi, 49)
    circle = np.column_stack([np.cos(angles), 0.6 * np.sin(angles), 0.8 * np.sin(angles)])
    return Dislocation(np.add(centre, diameter / 2 * circle), [0, 0.176, 0.176])


def test_a_small_loop_is_a_centre_and_a_large_one_a_line():
    loops = ring((30, 60, 70), 12.0), ring((80, 60, 50), 45.0)
    foil = PreparedFoil(replace(SPECIMEN, dislocations=loops, kinds=()))
    (small,) = labels.loop_labels(foil, STEP, CONE)
    np.testing.assert_allclose(small[:3], [10, 20, 20 * CONE / STEP], atol=1e-6)
    assert small[labels.DIAMETER] == pytest.approx(4, rel=0.01)
    assert abs(small[labels.NORMAL] @ (0, 0.8, -0.6)) == pytest.approx(1)
    (large,) = labels.core_labels(foil, STEP, CONE)
    assert large[:, labels.X].mean() == pytest.approx(80 / STEP, abs=0.2)


def test_regions_are_vacuum_the_other_grain_and_the_fault():
    fault = StackingFault([[40, 30, 10], [70, 30, 90]], [[40, 60, 10], [70, 60, 90]], BEAM.g / 96)
    foil = PreparedFoil(
        replace(SPECIMEN, faults=(fault,)),
        rim=Rim(np.array([20.0, 0]), np.array([1.0, 0]), gradient=6.0),
        boundary=Boundary((0, 90, 50), (0, 1, 0.2)),
    )
    vacuum, other_grain, faulted = labels.region_labels(foil, (40, 40), STEP)
    assert vacuum[:, :7].all() and not vacuum[:, 8:].any()
    assert other_grain[[20, 30, 39], 30] == pytest.approx([0, 0.5, 1], abs=0.1)
    assert faulted[11:20, 14:23].all() and faulted.sum() <= 11 * 11
