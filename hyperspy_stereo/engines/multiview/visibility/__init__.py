"""Burgers vectors from how strongly, and on which side, each reflection shows a line."""
