"""Test scenes and scores, and the tables of ``python -m hyperspy_stereo.training evaluate``."""
