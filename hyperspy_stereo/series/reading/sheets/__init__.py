"""Tables that people type: their cells, their rows, and the notes of a series of images."""
