"""What refutes a line, and what does not."""

from types import SimpleNamespace

import numpy as np
import pytest

from hyperspy_stereo.engines.refinement.checks.refuting import is_refuted
from hyperspy_stereo.engines.refinement.lines import Line

STRAIGHT = np.linspace((0, 0, 0), (60, 0, 20), 21)


@pytest.mark.parametrize(
    ("is_fitted", "support", "core", "other", "expected"),
    [
        pytest.param(True, 0.9, 0.9, 0.0, False, id="confirmed"),
        pytest.param(True, 0.0, 0.9, 0.0, True, id="without the contrast of its g.b"),
        pytest.param(False, 0.0, 0.7, 0.0, False, id="residual contrast"),
        pytest.param(False, 0.0, 0.0, 0.0, False, id="invisible"),
        pytest.param(True, 1.1, 0.1, 0.9, True, id="the rim of the hole"),
        pytest.param(True, 0.9, 0.9, 0.5, False, id="among precipitates"),
    ],
)
def test_a_lack_of_contrast_alone_refutes_nothing(is_fitted, support, core, other, expected):
    line = Line(STRAIGHT, *np.ones((2, 21)), support, evidence=object() if is_fitted else None)
    cores = SimpleNamespace(core_and_other_matter=lambda xy: np.tile([[core], [other]], len(xy)))
    assert is_refuted(line, cores) == expected
