"""Lines in the frame of a crystal: directions, planes and Burgers vectors."""
