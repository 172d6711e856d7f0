"""A trial of some settings before the microscope."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.datasets import simulate_4dstem, simulate_trial
from hyperspy_stereo.simulation import random_specimen


@pytest.mark.parametrize("setting", [{"thickness": 0.15}, {"density": 2e-4}, {"scan_shape": 64}])
def test_a_setting_in_a_wrong_unit_is_refused_by_name(setting):
    with pytest.raises(ValueError, match=f"^{next(iter(setting))} must be"):
        simulate_trial("Ni", **setting)


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_good_settings_give_the_lines_at_their_distance_from_the_focus():
    scan, truth = simulate_trial(
        "Ni", 120, 55, dose=40_000, defocus=-160, scan_shape=(56, 56), converged=False
    )
    score = truth.score(scan.reconstruct(defocus_sign=-1))
    assert score.found > 0.6 and score.right > 0.7 and abs(score.offset) < 20


def test_the_truth_of_any_simulated_scan_scores_lines():
    foil = random_specimen(0, size=(32, 32), thickness=80, n_lines=1)
    _, truth = simulate_4dstem(foil, scan_shape=(8, 8), detector_shape=(24, 24))
    points = truth.lines[0] + np.array([0, 0, 7])
    lines = DislocationNetwork(points, [0] * len(points), pixel_size=truth.pixel_size)
    score = truth.score(lines)
    assert score.right == 1 and score.offset == pytest.approx(7, abs=1)
