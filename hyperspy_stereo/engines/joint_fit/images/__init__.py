"""The fit of the contrast of bright-field images: its area, its poses and its start."""
