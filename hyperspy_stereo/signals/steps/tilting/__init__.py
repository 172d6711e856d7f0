"""The stage of the microscope: the tilts that a file states, and those to go to next."""
