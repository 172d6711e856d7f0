"""A study: the micrographs of several specimens, and their densities."""
