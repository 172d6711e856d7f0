"""Everything that one rotates, drags or clicks in a notebook."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
