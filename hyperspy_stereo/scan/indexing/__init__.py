"""The orientation of a crystal from the Bragg lines in the mean pattern of a scan."""
