"""The order of the steps for a series of 4D scans, with their common calibration."""
