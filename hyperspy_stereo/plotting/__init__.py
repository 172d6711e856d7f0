"""Figures: a renderer-independent 3D scene, its renderers, image overlays and charts."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
