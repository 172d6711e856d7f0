"""What the images of a segmented detector tell about the detector itself."""
