import numpy as np
import pytest

from benchmarks.training.recipe.noise import acquire, counted, flicker, random_storage

FLAT = np.full((128, 128), 0.5, np.float32)


@pytest.mark.parametrize("expected", [0.3, 5.0, 25.0, 60.0, 2000.0])
def test_counts_have_the_mean_and_variance_of_poisson(expected):
    counts = counted(np.full((200, 200), expected), np.random.default_rng(0))
    assert (counts == np.rint(counts)).all()
    assert counts.min() >= 0
    assert abs(counts.mean() / expected - 1) < 5 / np.sqrt(40_000 * expected) + 1e-4
    assert abs(counts.var() / expected - 1) < 0.05


def test_dose_is_that_of_the_background():
    view = acquire(FLAT, 400.0, 0.0, 0.0, np.random.default_rng(1))
    assert abs(view.mean() - 0.5) < 0.002
    assert abs(view.std() / 0.5 - 0.05) < 0.002


def test_row_gain_is_common_to_a_row():
    view = acquire(FLAT, 1e6, 0.02, 0.0, np.random.default_rng(2))
    rows = view.mean(axis=1)
    assert abs(rows.std() / rows.mean() - 0.02) < 0.005
    assert view.mean(axis=0).std() / rows.mean() < 0.001


def test_row_jitter_moves_rows_along_themselves():
    wave = np.tile(1 + 0.5 * np.sin(np.arange(128) * 2 * np.pi / 32), (128, 1))
    view = acquire(wave, 1e8, 0.0, 0.4, np.random.default_rng(3))
    phase = np.angle(np.fft.rfft(view, axis=1)[:, 4])
    shift = (phase - np.median(phase)) * 32 / (2 * np.pi)
    assert 0.3 < shift.std() < 0.5


def test_flicker_keeps_its_value_over_its_length():
    rng = np.random.default_rng(4)
    short, long = flicker((256, 256), 20.0, rng), flicker((256, 256), 500.0, rng)
    for field in (short, long):
        assert 0.75 < field.std() < 1.25
    near = [(f[:, :-100] * f[:, 100:]).mean() / f.var() for f in (short, long)]
    assert near[0] < 0.15 < 0.6 < near[1]


def test_glitches_are_stripes_in_few_rows():
    view = acquire(FLAT, 1e7, 0.0, 0.0, np.random.default_rng(5), glitches=5.0)
    struck = np.abs(view - 0.5) > 0.005
    assert 0 < struck.any(axis=1).sum() < 30
    assert struck.sum(axis=1).max() > 8


def test_views_of_one_scan_share_the_gain_but_not_the_counts():
    pair = np.stack([FLAT, FLAT])
    one = acquire(pair, 1e6, 0.02, 0.0, np.random.default_rng(6))
    rng = np.random.default_rng(6)
    two = np.stack([acquire(view, 1e6, 0.02, 0.0, rng) for view in pair])
    assert np.corrcoef(*one.mean(axis=2))[0, 1] > 0.99
    assert abs(np.corrcoef(*two.mean(axis=2))[0, 1]) < 0.3
    counts = acquire(pair, 100.0, 0.0, 0.0, np.random.default_rng(6))
    assert abs(np.corrcoef(counts[0].ravel(), counts[1].ravel())[0, 1]) < 0.03


def test_same_state_gives_same_view():
    how = {
        "flickering": 0.01,
        "glitches": 3.0,
        "read_noise": 1.0,
        "hot_pixels": 1e-3,
    }
    first, again = (
        acquire(FLAT, 80.0, 0.02, 0.3, np.random.default_rng(7), **how) for _ in range(2)
    )
    assert np.array_equal(first, again)
    other = acquire(FLAT, 80.0, 0.02, 0.3, np.random.default_rng(8), **how)
    assert not np.array_equal(first, other)


def test_stored_pictures_are_as_recorded_or_have_few_levels():
    ramp = np.linspace(-3, 7, 10_000, dtype=np.float32).reshape(100, 100)
    stored = [random_storage(ramp, np.random.default_rng(seed)) for seed in range(40)]
    same = [picture is ramp for picture in stored]
    assert 0.15 < np.mean(same) < 0.55
    for picture in (p for p, kept in zip(stored, same, strict=True) if not kept):
        assert np.unique(picture).size <= 256
        assert (picture.min(), picture.max()) == (0, 1)


def test_errors_say_what_is_needed():
    rng = np.random.default_rng(0)
    with pytest.raises(ValueError, match="dose is 0"):
        acquire(FLAT, 0, 0, 0, rng)
