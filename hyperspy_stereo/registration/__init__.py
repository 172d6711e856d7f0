"""Images of a tilted specimen, registered so that parallax runs along the rows."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
