"""The readers behind ``load()``: those of HyperSpy, and of cameras that it lacks."""
