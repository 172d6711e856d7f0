"""What the signals return that is no signal itself."""
