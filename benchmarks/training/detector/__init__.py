"""The training of the U-Net that finds lines without DINOv2."""
