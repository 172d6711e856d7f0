"""The probabilities that the regressions give to the vectors of a line."""

import numpy as np
import pytest

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.engines.light_field.calibration import calibration_from_text
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.calibration import Evidence, probabilities, weigh_move
from hyperspy_stereo.engines.refinement.moves.burgers import Comparison
from hyperspy_stereo.engines.refinement.result import MIN_PROBABILITY
from hyperspy_stereo.engines.refinement.vectors import Vectors

N_NODES = 12
NICKEL = FoilOrientation("Ni", (0, 3, 2), (2, 0, 0))  # g.b is +1 or -1 for all that it shows


def of_both_signs(support, sign_probability, spherical_shift=0.0):
    """Return the probabilities of the fitted g.b and of its opposite."""
    vectors = Vectors(NICKEL, Row.of_foil(NICKEL, 200))
    numbers = np.arange(len(vectors.candidates))
    energies = np.full((1, len(numbers)), 50.0)
    misfits = np.repeat(-support * energies[..., None] / N_NODES, N_NODES, axis=2)
    evidence = Evidence(
        comparison=Comparison(slice(0, N_NODES), numbers, misfits, energies),
        nodes=np.linspace((0, 0, 0), (90, 20, 60), N_NODES),
        sigma=np.full(N_NODES, 8.0),
        move=3.0,
        height=70.0,
        order=1,
        sign_probability=sign_probability,
        thickness=150.0,
        explained=0.6,
        spherical_shift=spherical_shift,
    )
    return probabilities(evidence, vectors, calibration_from_text(""))[1].reshape(2, -1).sum(axis=1)


def test_a_line_that_the_scan_doubts_does_not_get_the_opposite_sign():
    fitted, opposite = of_both_signs(support=0.05, sign_probability=0.01)
    assert fitted < 0.15
    assert opposite <= fitted + 1e-9


def test_a_sign_is_surer_if_the_network_has_seen_it_too():
    agreed, disputed = of_both_signs(1.0, 0.999), of_both_signs(1.0, 0.01)
    assert agreed[0] > MIN_PROBABILITY > disputed[0]
    assert agreed.sum() == pytest.approx(1)


def test_a_scan_without_a_corrector_is_trusted_less():
    assert of_both_signs(1.0, 0.999, spherical_shift=9.0)[0] < of_both_signs(1.0, 0.999)[0] - 0.01


def test_a_depth_stays_as_traced_where_that_is_surer_than_the_fit():
    of_posterior, as_traced = np.array([2.0, 30.0, 2.0]), np.array([20.0, 5.0, 1.5])
    improved, vague_fit, sure_already = weigh_move(of_posterior, as_traced, 150.0, explained=0.9)
    assert improved > 0.9
    assert max(vague_fit, sure_already) < 0.1
    assert weigh_move(of_posterior, as_traced, 150.0, explained=0.3)[0] < 0.7
