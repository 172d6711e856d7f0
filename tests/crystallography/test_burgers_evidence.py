"""Which |g.b| an image shows: right where counts allow it, silent where they do not."""

import numpy as np
import pytest

from hyperspy_stereo.crystallography.evidence import burgers_evidence, candidate_images
from hyperspy_stereo.simulation import Dislocation, TwoBeam, bright_dark_field

SIDE, THICKNESS = 56, 120.0
CANDIDATES = ([0, 0.2, 0], [0, 0.4, 0], [0, 0.6, 0], [0.2, 0.2, 0], [0.15, 0.4, 0.1])
GRID = np.arange(SIDE, dtype=float)


def scene(seed):
    """A straight inclined line with one of the candidates' vectors, imaged exactly."""
    rng = np.random.default_rng(seed)
    beam = TwoBeam([0, 5, 0], rng.uniform(-0.01, 0.02), 45, 720, 650)
    turn = rng.uniform(-0.9, 0.9)
    along = np.array([np.cos(turn), np.sin(turn)])
    t = np.linspace(-1, 1, 21)[:, None]
    z = 60 + rng.uniform(30, 50) * t
    line = np.column_stack([SIDE / 2 + 24 * t * along, z])
    b = np.array(CANDIDATES[seed % 5]) * rng.choice([-1, 1])
    image, _ = bright_dark_field(
        Dislocation(line[[0, -1]], b), beam, THICKNESS, GRID, GRID, slice_thickness=2.0
    )
    return rng, beam, line, abs(float(beam.g @ b)), image


def test_noise_gives_no_answer():
    rng, beam, line, _, _ = scene(0)
    noise = rng.normal(100, 5, (SIDE, SIDE))
    evidence = burgers_evidence(noise, 5.0, line, CANDIDATES, beam, THICKNESS)
    assert evidence.answer is None
    assert evidence.misfit == pytest.approx(1, abs=0.15)


@pytest.mark.slow
def test_the_answer_is_right_at_5000_counts_and_never_wrong_at_3():
    right = []
    for seed in range(10):
        rng, beam, line, truth, image = scene(seed)
        traced = line[[0, -1]] + rng.normal(0, 0.2, 3) * (1, 1, 0)
        models = candidate_images(image.shape, traced, CANDIDATES, beam, THICKNESS)
        high, low = (
            models.evidence(rng.poisson(counts * image / np.median(image)), counts**0.5)
            for counts in (5000, 3)
        )
        right.append(high.answer == pytest.approx(truth, abs=1e-3))
        assert low.answer in (None, pytest.approx(truth, abs=1e-3))
    assert np.mean(right) >= 0.9


def test_absolute_depth_is_found():
    rng, beam, line, truth, image = scene(1)
    counts = rng.poisson(5000 * image / np.median(image))
    evidence = burgers_evidence(
        counts, 70.0, line - (0, 0, 20), CANDIDATES[:3], beam, THICKNESS, depths=(0, 10, 20, 30)
    )
    assert evidence.answer == pytest.approx(truth)
    assert evidence.depth[evidence.chi2.argmin()] == 20


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"image": np.ones(5)}, r"\(H, W\)"),
        ({"candidates": []}, "at least one"),
        ({"noise": 0.0}, "above 0"),
        ({"points": [[900, 900, 0], [990, 900, 9]]}, "px of this image"),
    ],
)
def test_refusals_teach(change, words):
    given = {"image": np.ones((40, 40)), "noise": 1.0, "points": [[5, 5, 10], [30, 30, 60]]}
    given |= {"candidates": CANDIDATES} | change
    with pytest.raises(ValueError, match=words):
        burgers_evidence(beam=TwoBeam([0, 5, 0], 0.0, 45), thickness=100.0, **given)
