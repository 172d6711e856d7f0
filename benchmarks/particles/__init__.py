"""Nanoparticles in views and in space."""
