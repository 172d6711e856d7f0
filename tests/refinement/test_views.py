"""The views of a row of the disc are merged into one sharp image."""

import numpy as np
import pytest

from hyperspy_stereo.engines.refinement.views import merge_views

SIDE, STEP, APERTURE, DEFOCUS = 48, 3.0, 0.03, 200.0


@pytest.mark.parametrize("spherical", [0.0, 1.2e6])
def test_a_spot_is_as_dark_as_in_each_view_in_spite_of_the_lens(spherical):
    along = APERTURE * np.linspace(-0.85, 0.85, 12)
    incidence = np.column_stack([along, 0 * along])[:, None]
    centres = SIDE / 2 - (DEFOCUS * along + spherical * along**3) / STEP
    y, x = np.indices((SIDE, SIDE))
    squared = (x - centres[:, None, None]) ** 2 + (y - SIDE / 2) ** 2
    counts = 100 * (1 - 0.5 * np.exp(-squared / 4))[:, None]
    views = merge_views(
        counts,
        incidence,
        depths=np.zeros((SIDE, SIDE)),
        normal=np.array([0.0, 1.0]),
        band_centre=0.0,
        resolution=2e-3,
        step=STEP,
        defocus=DEFOCUS,
        aperture=APERTURE,
        spherical=spherical,
        is_slab=np.ones((SIDE, SIDE), bool),
    )
    assert views.contrast.reshape(SIDE, SIDE)[SIDE // 2, SIDE // 2] == pytest.approx(-0.5, abs=0.02)
    assert views.defocus == pytest.approx(DEFOCUS + spherical * np.mean(along**2), rel=1e-3)
