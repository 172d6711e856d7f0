"""What reproduces the shipped weights that the engine of `hyperspy_stereo.training` has trained."""
