"""Superseded names say so to their user, and keep working."""

import numpy as np
import pytest

from hyperspy_stereo.lines import refine_disparity
from hyperspy_stereo.runtime.superseded import warn_superseded


def test_the_warning_names_the_successor_and_the_line_of_the_user():
    with pytest.warns(DeprecationWarning, match="superseded by match_views") as said:
        refined = refine_disparity(np.zeros((4, 8)), np.ones((4, 8), bool))
    assert refined.shape == (4, 8)
    assert said[0].filename == __file__


def test_the_package_does_not_warn_of_its_own_calls(recwarn):
    def old():
        warn_superseded("old()", "new()")

    exec("old()", {"__name__": "hyperspy_stereo.somewhere", "old": old})
    assert not recwarn
