"""The order of the steps for a series of images."""
