"""Lattice fringes of a coherent probe: recognised by their phase, and separated from the image."""
