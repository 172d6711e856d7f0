"""Simulated and painted scenes to train on, their stores, and their augmentation."""
