"""3D dislocations and nanoparticles from two or more STEM views: a HyperSpy extension.

Nothing heavy is imported here: HyperSpy finds the signal classes through
``hyperspy_extension.yaml`` and imports them when a signal of their type is made.
"""

import os

from hyperspy_stereo.runtime.lazy import attach

# By default, the threads of PyTorch spin while they wait for each other. Beside other jobs they
# then take the core from the very thread that they wait for. OpenMP reads this when it is loaded.
os.environ.setdefault("OMP_WAIT_POLICY", "PASSIVE")

__getattr__, __dir__, __all__ = attach(__name__, __file__)
