from dataclasses import replace
from functools import cache

import numpy as np
import pytest

from benchmarks.training.recipe import noise
from benchmarks.training.recipe.augment import drowned, pair_sample
from hyperspy_stereo.training.recipe.scene import AMBIGUOUS, BOUNDARY, IGNORE, LINE, Scene

SIDE = 160


@cache
def inclined_lines(boundary=False):
    """Two straight lines, dark, whose disparity changes along them by 10 px; 3 px wide."""
    row, column = np.mgrid[:SIDE, :SIDE].astype(np.float32)
    clean = np.ones((2, SIDE, SIDE), np.float32)
    label = np.zeros((2, SIDE, SIDE), np.uint8)
    disparity = np.full((2, SIDE, SIDE), np.nan, np.float32)
    for start, slope, first, change in ((40.0, 0.2, -4.0, 0.06), (125.0, -0.2, 6.0, -0.05)):
        for view, side in enumerate((-0.5, 0.5)):
            value = first + change * row
            off = column - (start + slope * row + side * value)
            steep = slope + side * change
            off /= np.sqrt(1 + steep**2)
            clean[view] *= 1 - 0.8 * np.exp(-0.5 * (off / 1.4) ** 2)
            near = np.abs(off) <= 1.5
            label[view][near] |= LINE
            disparity[view][near] = value[near]
    if boundary:
        label[:, 100:110] |= BOUNDARY
        label[:, 20:30, :80] |= IGNORE
    index = np.where(label & LINE, 0, -1).astype(np.int16)
    return Scene(0.5 * clean, label, disparity, index, {"geometry": "tiltless"})


def quiet(monkeypatch):
    """No noise and no change of light, so that pictures show where lines are."""
    monkeypatch.setattr(noise, "lit", lambda picture, rng: picture)
    monkeypatch.setattr(noise, "random_storage", lambda picture, rng: picture)
    steady = {"dose": 1e7, "row_gain": 0.0, "row_jitter": 0.0}
    monkeypatch.setattr(noise, "random_recording", lambda *arguments: steady)
    monkeypatch.setattr(noise, "uneven", lambda shape, rng: np.zeros(shape, np.float32))


def test_a_scene_that_is_too_small_is_refused():
    with pytest.raises(ValueError, match="too large for a scene of 160 x 160"):
        pair_sample(inclined_lines(), np.random.default_rng(0), 256, 256)


def line_centres(image, row):
    """Columns of the dark lines in a row, by parabolas."""
    profile = image[row]
    background = np.median(image)
    inner = np.arange(2, profile.size - 2)
    low = inner[(profile[inner] < profile[inner - 1]) & (profile[inner] <= profile[inner + 1])]
    low = low[profile[low] < 0.7 * background]
    a, b, c = profile[low - 1], profile[low], profile[low + 1]
    return low + 0.5 * (a - c) / (a - 2 * b + c)


@pytest.mark.parametrize("seed", range(8))
def test_disparity_is_exact_after_everything(monkeypatch, seed):
    quiet(monkeypatch)
    images, _, disparity = pair_sample(
        inclined_lines(), np.random.default_rng(seed), 128, 128, misalignment=0.0
    )
    errors = []
    for row in range(4, 124, 6):
        left, right = (line_centres(image, row) for image in images)
        for x in left:
            value = disparity[0, row, round(float(x))]
            if np.isfinite(value) and 3 < x + value < 124 and right.size:
                errors.append(np.abs(right - (x + value)).min())
    assert len(errors) > 10
    assert np.median(errors) < 0.12
    assert np.percentile(errors, 90) < 0.3


def test_both_views_have_the_same_disparity():
    _, _, disparity = pair_sample(
        inclined_lines(), np.random.default_rng(3), 128, 128, misalignment=0.0
    )
    rows, columns = np.nonzero(np.isfinite(disparity[0]))
    hit = np.rint(columns + disparity[0][rows, columns]).astype(int)
    inside = (hit >= 0) & (hit < 128)
    back = disparity[1][rows[inside], hit[inside]]
    assert np.isfinite(back).mean() > 0.9
    assert np.nanmax(np.abs(back - disparity[0][rows[inside], columns[inside]])) < 0.6


def test_pairs_keep_labels_and_repeat():
    scene = inclined_lines(boundary=True)
    label = scene.label.copy()
    label[:, 60:70][label[:, 60:70] & LINE > 0] |= AMBIGUOUS
    scene = replace(scene, label=label)
    first = pair_sample(scene, np.random.default_rng(5), 96, 112)
    again = pair_sample(scene, np.random.default_rng(5), 96, 112)
    assert all(np.array_equal(a, b, equal_nan=True) for a, b in zip(first, again, strict=True))
    images, label, disparity = first
    assert images.shape == label.shape == disparity.shape == (2, 96, 112)
    assert np.isfinite(images).all()
    assert not np.isfinite(disparity[label & LINE == 0]).any()
    assert np.isfinite(disparity[label & LINE > 0]).mean() > 0.99
    assert (label[label & AMBIGUOUS > 0] & LINE).all()


def test_right_view_can_be_misaligned(monkeypatch):
    scene = inclined_lines()
    clean = np.ones_like(scene.clean)
    clean[:, ::8] = 0.2  # a grating along the rows shows the shift
    scene = replace(scene, clean=clean)
    quiet(monkeypatch)
    shifted = []
    for misalignment in (0.0, 2.0):
        moved = 0
        for seed in range(12):
            images, *_ = pair_sample(
                scene, np.random.default_rng(seed), 96, 96, misalignment=misalignment
            )
            left, right = (np.fft.rfft(image.mean(axis=1))[1:] for image in images)
            strongest = np.abs(left).argmax()
            moved += abs(np.angle(left[strongest] / right[strongest])) > 0.05
        shifted.append(moved)
    assert shifted[0] == 0 < shifted[1] < 12


def two_lines(contrast=0.1):
    """A faint line at the left, a strong one at the right."""
    line = np.zeros((120, 120), np.uint8)
    line[:, 30:33] = line[:, 90:93] = 1
    picture = np.ones((120, 120), np.float32)
    picture[:, 30:33] -= 0.2 * contrast
    picture[:, 90:93] -= contrast
    return picture, line


@pytest.mark.parametrize("coarse", [1.0, 1.7])
def test_only_the_faint_line_drowns(coarse):
    picture, line = two_lines()
    if coarse > 1:
        at = np.arange(int(120 / coarse)) * coarse
        at = np.rint(at).astype(int)
        picture = picture[np.ix_(at, at)]
    hidden = drowned(picture, line, dose=60.0, coarse=coarse)
    assert hidden[10:-10, 30:33].mean() > 0.9
    assert not hidden[:, 90:93].any()
    assert not hidden[line == 0].any()


def test_more_dose_shows_and_read_noise_hides():
    picture, line = two_lines()
    assert not drowned(picture, line, dose=5000.0).any()
    assert drowned(picture, line, dose=60.0, read_noise=60.0)[line > 0].all()


def test_a_slope_of_the_background_is_no_contrast():
    line = two_lines()[1]
    slope = np.tile(np.linspace(0.8, 1.2, 120, dtype=np.float32), (120, 1))
    assert drowned(slope, line, dose=500.0)[line > 0].all()
