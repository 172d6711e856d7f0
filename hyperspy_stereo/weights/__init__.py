"""Trained networks: files that hold numbers and nothing else, and what is known about each."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
