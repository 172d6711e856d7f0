"""Where each image lies on the foil, by its lines alone."""
