"""From one 4D scan: the light field, calibration, detectors."""
