"""The lines of several scans of one area."""
