"""3D dislocations and nanoparticles from two or more STEM views: a HyperSpy extension.

Nothing heavy is imported here: HyperSpy finds the signal classes through
``hyperspy_extension.yaml`` and imports them when a signal of their type is made.
"""

import os

from hyperspy_stereo.runtime.lazy import attach

# The threads of PyTorch spin while they wait for each other. Beside other jobs they then take the
# core from the very thread that they wait for; but if they sleep at once, a lone job is slower.
# So they spin a thirtieth of GNU OpenMP's default, which it reads when it is loaded.
if "OMP_WAIT_POLICY" not in os.environ:
    os.environ.setdefault("GOMP_SPINCOUNT", "10000")

__getattr__, __dir__, __all__ = attach(__name__, __file__)
