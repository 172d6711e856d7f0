"""One foil and one set of lines under all scans of a series, and how well they explain them."""
