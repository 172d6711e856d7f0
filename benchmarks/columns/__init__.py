"""Atomic columns and their atoms."""
