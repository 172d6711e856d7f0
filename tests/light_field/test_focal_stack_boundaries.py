import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo.engines.light_field.focal_stack.rules import is_boundary

Y, X = np.mgrid[:100, :100]
ROWS = np.sin(np.arange(16))[:, None, None]
STRAIGHT = np.column_stack([np.full(40, 50.0), np.arange(30.0, 70.0)])
CURVED = STRAIGHT + np.column_stack([3 * np.sin(np.linspace(0, 3, 40)), np.zeros(40)])
CHANGES = {
    "grain": 0.2 * (X > 50),
    "bend": 0.02 * X,
    "strain of the line itself": 0.2 * np.sign(X - 50) * (np.abs(Y - 50) < 20),
}


@pytest.mark.parametrize("cause", CHANGES)
def test_only_a_step_that_goes_on_is_a_boundary(cause):
    levels = ROWS * ndimage.gaussian_filter(CHANGES[cause], 6)
    assert is_boundary(STRAIGHT, levels) == (cause == "grain")
    assert not is_boundary(CURVED, levels)
