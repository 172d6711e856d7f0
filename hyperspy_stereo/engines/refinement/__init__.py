"""Fits dynamical contrast to a scan: whether its lines are there, and their Burgers vectors."""
