"""How signals show themselves: as the last line of a cell, in a first plot, and in widgets."""
