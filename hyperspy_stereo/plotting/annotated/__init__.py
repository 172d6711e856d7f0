"""Pictures in which single lines can be found: by their numbers on the image, and in a section."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
