"""Counting in phase contrast: the misfit of an image, and counts in frames and in films."""
