"""The matcher of pairs: from the lines of views at small angles to lines in space."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
