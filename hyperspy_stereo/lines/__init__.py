"""Dislocation lines: detect, trace, match, combine, fit; and the network that comes out."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
