"""How long users wait for the calls of the README."""
