"""How work is run: threads, clusters, compiled kernels, lazy imports, and progress."""
