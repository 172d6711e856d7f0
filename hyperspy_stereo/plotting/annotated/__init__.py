"""Pictures in which single lines can be found: by their numbers on the image, and in a section."""
