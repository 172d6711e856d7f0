"""Corresponding points in the images of a series, by the mouse."""
