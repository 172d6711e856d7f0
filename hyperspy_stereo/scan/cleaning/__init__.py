"""Finds the faults of a scan in one pass, and corrects them wherever the scan is read."""
