"""From the lines of each view to lines in space: trace, match, combine."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
