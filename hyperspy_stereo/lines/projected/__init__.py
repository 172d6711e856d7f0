"""The lines of one micrograph in its plane: their length, density and files."""
