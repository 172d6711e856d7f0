"""The ways in which the search changes curves and foil, each judged by the misfit."""
