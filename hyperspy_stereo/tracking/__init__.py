"""Series over time: lines and particles are followed from frame to frame."""
