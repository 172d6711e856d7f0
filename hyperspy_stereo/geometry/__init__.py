"""Incidence, parallax and triangulation: pure functions on arrays."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
