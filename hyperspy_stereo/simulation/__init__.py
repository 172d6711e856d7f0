"""Specimens, two-beam images and whole scans with exact truth: the pipeline backwards.

Arrays in, arrays out. The four functions that make signals, `simulate_stereo_pair`,
`simulate_segments`, `simulate_tilt_series` and `simulate_4dstem`, live in
`hyperspy_stereo.datasets` and can be called from here too.
"""

from hyperspy_stereo.runtime.lazy import attach

__getattr__, __dir__, __all__ = attach(__name__, __file__)
