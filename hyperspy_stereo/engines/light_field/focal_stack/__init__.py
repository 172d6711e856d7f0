"""Reads and traces the stored maps of the 3D U-Nets, which had no faces."""
