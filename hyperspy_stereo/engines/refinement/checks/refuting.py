"""Which lines a scan refutes: as they stand, they are false or at a wrong depth.

A lack of contrast refutes nothing, as a true line with g.b = 0 has none.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.engines.refinement.lines import Line

MIN_SUPPORT = 0.15  # of a line that the fit takes for a visible one
MIN_CORE_PROBABILITY = 0.3  # median along a line, by the U-Net; the same for something else there


def is_refuted(line: Line, cores: ScanCores) -> bool:
    """Return whether a line lacks the contrast of its g.b, or lies where something else shows."""
    if np.array_equal(line.points[0], line.points[-1]):
        return False  # a small loop has no ridge, and too few nodes for its contrast to be fitted
    if line.evidence is not None and line.support < MIN_SUPPORT:
        return True
    core, other = np.median(cores.core_and_other_matter(line.points[:, :2]), axis=1)
    return bool(core < MIN_CORE_PROBABILITY <= other)
