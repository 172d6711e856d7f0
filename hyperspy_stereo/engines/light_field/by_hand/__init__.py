"""Corrections of the lines of a scan by hand."""
