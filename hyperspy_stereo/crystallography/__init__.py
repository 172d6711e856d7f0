"""Lines in a crystal: their shapes, junctions and Burgers vectors, and files for simulations."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
