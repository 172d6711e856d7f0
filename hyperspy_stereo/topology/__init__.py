"""How far a segmentation is from the truth, by persistent homology, and what a mask holds."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
