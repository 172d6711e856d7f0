"""Training of the network that reads lines from the light field of a scan."""
