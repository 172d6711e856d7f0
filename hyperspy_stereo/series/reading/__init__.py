"""From the files, tables and patterns of a series to checked images and notes."""
