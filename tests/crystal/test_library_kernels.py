"""The kernels of orix wait for their first call, and nothing else is changed."""

import subprocess
import sys

import pytest

SESSION = """
import sys
import numba
import numpy as np

decorators = numba.jit, numba.njit
import hyperspy_stereo.signals.scan
from orix.quaternion import _conversions

assert (numba.jit, numba.njit) == decorators
for module in list(sys.modules.values()):
    functions = [each for each in vars(module).values() if type(each) is type(lambda: 0)]
    assert "deferring_jit" not in [each.__name__ for each in functions], module
assert not _conversions.qu2om_single.signatures
quarter_turn = _conversions.qu2om_single(np.sqrt([0.5, 0, 0, 0.5]))
np.testing.assert_allclose(quarter_turn, [[0, -1, 0], [1, 0, 0], [0, 0, 1]], atol=1e-12)
"""


@pytest.mark.slow
def test_a_scan_compiles_no_idle_kernel_of_orix_and_leaves_numba_as_it_was():
    session = subprocess.run([sys.executable, "-c", SESSION], capture_output=True, text=True)
    assert session.returncode == 0, session.stderr
