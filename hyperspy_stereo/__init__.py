"""3D dislocations and nanoparticles from two or more STEM views: a HyperSpy extension.

Nothing heavy is imported here: HyperSpy finds the signal classes through
``hyperspy_extension.yaml`` and imports them when a signal of their type is made.
"""

import importlib

from hyperspy_stereo.legacy.moved import MOVED, RELOCATED
from hyperspy_stereo.runtime.lazy import attach

_public, __dir__, __all__ = attach(__name__, __file__)


def __getattr__(name):
    if name in MOVED or name in RELOCATED:
        return importlib.import_module(f"{__name__}.{name}")
    return _public(name)
