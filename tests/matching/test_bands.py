"""Matching in bands gives what matching everything at once gives."""

import numpy as np
import pytest

from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.lines.matching import bands, disparity
from hyperspy_stereo.lines.matching.match import raw_matches


@pytest.fixture(scope="module")
def views():
    pair = stereo_pair()
    return pair.data, pair.detect_dislocations("ridge").mask()


@pytest.mark.parametrize("transposed", [False, True])
def test_bands_change_hardly_any_disparity(views, monkeypatch, transposed):
    images, masks = (stack.swapaxes(1, 2) if transposed else stack for stack in views)
    offsets = np.array([[-0.5, 0], [0.5, 0]])[:, :: -1 if transposed else 1]
    whole = raw_matches(images, masks, None, offsets, (-12, 12))
    monkeypatch.setattr(bands, "MAX_COSTS", 10_000)
    for at_once, banded in zip(
        whole, raw_matches(images, masks, None, offsets, (-12, 12)), strict=True
    ):
        assert len(at_once.chains) > 600
        assert np.mean(np.abs(banded.disparity - at_once.disparity) < 0.15) > 0.97


def test_a_sample_in_groups_of_labels_finds_the_range(views, monkeypatch):
    whole = raw_matches(*views)[0]
    for module in (bands, disparity):
        monkeypatch.setattr(module, "SAMPLED_PX", 160)
    monkeypatch.setattr(disparity, "MAX_RANGE_LABELS", 30)
    monkeypatch.setattr(bands, "MAX_COSTS", 30_000)
    assert np.mean(np.abs(raw_matches(*views)[0].disparity - whole.disparity) < 0.3) > 0.9
