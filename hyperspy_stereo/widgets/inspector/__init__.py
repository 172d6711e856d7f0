"""The lines of a scan on its image, in a section and in 3D, with the tools to correct them."""
