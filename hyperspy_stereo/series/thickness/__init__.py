"""The thickness of a foil, from the fringes of a convergent-beam pattern."""
