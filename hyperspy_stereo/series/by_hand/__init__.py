"""What a user decides about the network of a series, and the fit that respects it."""
