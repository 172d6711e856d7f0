"""From a folder of files and a table of notes to the arguments of a series."""
