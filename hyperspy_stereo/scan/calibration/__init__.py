"""The calibration that a scan keeps: what it rests on, and how it follows slices and changes."""
