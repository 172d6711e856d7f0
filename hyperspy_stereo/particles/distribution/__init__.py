"""g(r), and what errors of the depth do to it."""
