import numpy as np
import pytest
from scipy import ndimage
from skimage.feature import peak_local_max

from hyperspy_stereo.image.peaks import find_peaks


@pytest.mark.parametrize("decimals", [2, 12])  # few make plateaus
@pytest.mark.parametrize("border", [0, 4])
def test_peaks_are_those_of_scikit_image(decimals, border):
    image = ndimage.gaussian_filter(np.random.default_rng(0).random((90, 70)), 1.5).round(decimals)
    expected = peak_local_max(image, 4, threshold_abs=0.5, exclude_border=border)
    np.testing.assert_array_equal(find_peaks(image, 4, 0.5, border), expected)
