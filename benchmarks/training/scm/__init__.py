"""Training of the published stereo network."""
