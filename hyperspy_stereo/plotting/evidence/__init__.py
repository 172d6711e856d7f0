"""The figure that proves Burgers vectors: crops of some lines under each reflection."""
