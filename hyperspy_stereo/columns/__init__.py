"""Atomic columns: where they stand, how many atoms each holds, the particle in 3D."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
