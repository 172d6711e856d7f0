"""Lines in one view by a trained U-Net; without training, see `image.ridge_detector`."""
