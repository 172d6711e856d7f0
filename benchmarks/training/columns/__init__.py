"""Training of the network that finds atomic columns."""
