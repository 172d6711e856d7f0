"""The ways from recordings to 3D. Each takes arrays, and returns lines or a volume."""
