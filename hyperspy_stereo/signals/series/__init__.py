"""Several scans of one area: their common calibration, and their one network."""
