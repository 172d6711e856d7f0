"""Training of the network that reads lines from the images of a segmented detector."""
