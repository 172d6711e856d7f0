"""Dislocations from all views of a scan at once: refocused, read by a 3D network, traced."""
