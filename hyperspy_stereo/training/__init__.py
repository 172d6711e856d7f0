"""Training of a detector on a user's own labels, and the loop that it shares with benchmarks."""
