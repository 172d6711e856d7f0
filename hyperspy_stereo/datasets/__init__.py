"""Simulated data as signals, with exact truth, and small ready examples."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
