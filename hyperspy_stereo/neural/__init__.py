"""What all neural networks share: blocks, files of weights, and the device."""
