"""Lines in fine arrays, and lines that may be clutter, are marked and warned of."""

import numpy as np
import pytest
from scipy import ndimage as ndi

from benchmarks.training.recipe.strained import strained_scene
from hyperspy_stereo import DislocationMap, Micrograph
from hyperspy_stereo.lines.detection.trust import warnings_for
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning


def stripes(period, side=150):
    return np.tile(np.arange(side) % period < 3, (side, 1)).astype(np.float32)


def test_the_warning_says_where_lines_may_be_traces():
    line, boundary = np.zeros((128, 128)), np.zeros((128, 128))
    line[10:118, 29:32] = line[10:118, 89:92] = 1
    image = 1 - 0.4 * ndi.gaussian_filter(line, 1)
    assert warnings_for(image, line, 0.5, boundary) == []
    boundary[:, 80:100] = 0.6
    (message,) = warnings_for(image, line, 0.5, boundary)
    assert "50 % of the length may be slip traces" in message
    assert "at x 8" in message or "at x 90" in message


def test_a_map_without_boundaries_has_no_doubtful_single_lines():
    assert not DislocationMap(stripes(40)).doubtful_mask().any()


@pytest.mark.slow
def test_a_pile_up_warns_and_is_marked():
    pile_up = strained_scene(2_550_110, subject="pile-up")
    with pytest.warns(ImageQualityWarning) as caught:
        maps = Micrograph(pile_up.clean[0]).detect_dislocations(show_progressbar=False)
    assert any("in fine arrays" in str(warning.message) for warning in caught)
    assert maps.doubtful_mask().sum() > 0.3 * maps.mask().sum()
    assert not (maps.doubtful_mask() & ~maps.mask()).any()
