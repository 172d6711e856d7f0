"""A series of bright-field images: from the signals and the notes to the joint fit."""
