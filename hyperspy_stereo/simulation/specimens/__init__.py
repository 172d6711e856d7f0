"""Random but physical specimens, and the arrangements of dislocations that they are made of."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
