"""Networks in the formats of simulation programs."""
