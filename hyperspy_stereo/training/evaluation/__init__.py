"""Scores, and the test scenes: frozen ones, and crude ones that monitor a training."""
