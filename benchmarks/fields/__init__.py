"""Whole micrographs of every imaging mode, with their truth."""
