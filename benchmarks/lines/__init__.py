"""Dislocations from pairs and tilt series."""
