"""Lines in space from tilted images of any mode, without a model of their contrast."""
