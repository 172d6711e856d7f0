"""Between the methods of signals and the kernels: arrays go down, metadata come back."""
