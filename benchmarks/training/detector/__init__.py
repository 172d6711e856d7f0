"""Training of the network that finds the lines of micrographs."""
