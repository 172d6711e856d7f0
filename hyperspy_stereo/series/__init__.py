"""Several scans of one area, each under its own reflection, become one network."""
