"""What the stored values of a scan depend on, and how they follow its changes."""
