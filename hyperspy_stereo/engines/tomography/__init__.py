"""Tomograms of a tilt series, in the frame of the stereo results."""
