"""A probe that is too small for depths is named, with the way out."""

import pytest

from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::hyperspy_stereo.runtime.warning_classes.RecordedWarning")
def test_a_small_probe_is_advised_to_tilt():
    corner = load_demo_scan()[0].inav[:48, 48:96].deepcopy()
    with pytest.warns(ImageQualityWarning, match="hardly better than a guess.*tilt the specimen"):
        corner.calibrate_disc(10).reconstruct(defocus_sign=1)
