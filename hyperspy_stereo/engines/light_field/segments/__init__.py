"""A few large detectors as a coarse light field: the segments of a ring, or two virtual slits."""
