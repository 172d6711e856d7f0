"""Every figure of the documentation is printed here: ``python -m benchmarks``."""
