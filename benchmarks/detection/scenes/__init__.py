"""The scenes from which the detector learns: painted, simulated and measured ones."""
