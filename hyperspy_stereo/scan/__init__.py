"""A scan of diffraction patterns: its disc, its calibration, and the views of virtual detectors."""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
