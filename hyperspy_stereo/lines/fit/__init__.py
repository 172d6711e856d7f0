"""Lines fitted to all views at once, with error bars."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
