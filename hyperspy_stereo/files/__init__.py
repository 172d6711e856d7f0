"""Files as instruments and programs save them: reading, and where results are written."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
