"""What a network carries besides its points."""
