"""``combine_reflections``: Burgers vectors from the images of a stereo pair per reflection."""
