"""What an operator notes for each image, and the orientation of the crystal that follows."""
