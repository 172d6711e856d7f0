"""Dislocation lines: their detection in images, and lines in space with all that they carry."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
