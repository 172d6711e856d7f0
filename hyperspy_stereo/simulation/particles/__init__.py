"""Suspensions of particles with known g(r), and their views with exact truth."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
