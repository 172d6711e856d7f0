"""The figures of a paper on slip: character, stereogram, and views along the crystal."""
