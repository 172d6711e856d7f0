"""What the patterns of a scan cannot tell: from its operator, or from an earlier scan."""
