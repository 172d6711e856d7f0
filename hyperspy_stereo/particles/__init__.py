"""Nanoparticles: detection, matching and fitting; the resulting cloud and its g(r)."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
