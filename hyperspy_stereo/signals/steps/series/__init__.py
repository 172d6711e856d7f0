"""A series of scans of one area: their common calibration, and the fit of their joined lines."""
