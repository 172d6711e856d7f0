"""What only a series of bright-field images needs: its notes, orientations and registration."""
