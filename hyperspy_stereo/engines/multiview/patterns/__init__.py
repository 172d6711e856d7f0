"""From the diffraction patterns beside some images to their notes; begin with `indexing`."""
