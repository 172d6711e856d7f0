"""Every measured result of the documentation is printed here: ``python -m benchmarks``."""
